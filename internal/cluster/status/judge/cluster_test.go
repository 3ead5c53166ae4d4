package judge_test

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func TestVerdict(t *testing.T) {
	holds := judge.Proof{Holds: true}
	all := judge.Proofs{Counted: holds, Heard: holds, Reported: holds}
	items := func(states ...pinset.State) judge.Counts {
		c := judge.Counts{States: map[pinset.State]int{pinset.StateSafe: 5}}
		for _, s := range states {
			c.States[s]++
		}
		return c
	}
	stalled := items(pinset.StateWaiting)
	founder := items(pinset.StateShortOfCopies)
	stalled.Stalled = 1
	founder.NeverShared = true
	moving := items()
	moving.Coming = 1
	onlyMember := health.Finding{Code: judge.CodeOnlyMember, Severity: health.Warning}
	found := func(s health.Severity) []health.Finding { return []health.Finding{{Severity: s}} }
	excused := func(code string, s health.State) []health.Finding {
		return []health.Finding{{Code: code, Severity: health.Note, State: s}}
	}
	deaf := judge.Proofs{Counted: holds, Reported: holds}
	gone := health.Finding{Code: judge.CodeNoCopyOnline, Severity: health.Error, State: health.Hidden}

	for name, tc := range map[string]struct {
		counts   judge.Counts
		findings []health.Finding
		proofs   judge.Proofs
		want     pinset.Verdict
	}{
		"nothing is known":         {want: pinset.VerdictUnknown},
		"all is well":              {items(), found(health.Info), all, pinset.VerdictOK},
		"a note":                   {items(), found(health.Note), all, pinset.VerdictNoted},
		"dead addresses":           {items(pinset.StateNotFound, pinset.StatePartlyFound), nil, all, pinset.VerdictNoted},
		"fetching":                 {items(pinset.StateFetching, pinset.StateNotFound), nil, all, pinset.VerdictBusy},
		"safe copies on their way": {moving, nil, all, pinset.VerdictBusy},
		"waiting":                  {items(pinset.StateWaiting), nil, all, pinset.VerdictBusy},
		"waiting for too long":     {stalled, nil, all, pinset.VerdictAttention},
		"short of copies":          {items(pinset.StateShortOfCopies), nil, all, pinset.VerdictAttention},
		"refused":                  {items(pinset.StateRefused), nil, all, pinset.VerdictAttention},
		"a warning":                {items(), found(health.Warning), all, pinset.VerdictAttention},
		"a warning without proofs": {items(), found(health.Error), judge.Proofs{}, pinset.VerdictAttention},
		"a founder":                {founder, []health.Finding{onlyMember}, all, pinset.VerdictAlone},
		"a founder with a warning": {founder, append(found(health.Warning), onlyMember), all, pinset.VerdictAttention},
		"lost":                     {items(pinset.StateLost, pinset.StateShortOfCopies), nil, all, pinset.VerdictDanger},
		"no copy online":           {items(pinset.StateNoCopyOnline), nil, judge.Proofs{}, pinset.VerdictDanger},

		"a check cannot run": {items(), found(health.Unknown), all, pinset.VerdictUnknown},
		"never counted":      {items(), nil, judge.Proofs{Heard: holds, Reported: holds}, pinset.VerdictUnknown},
		"a recount":          {items(), nil, judge.Proofs{Counted: judge.Lapsed(judge.MaxLate), Heard: holds, Reported: holds}, pinset.VerdictBusy},
		"a long recount":     {items(), nil, judge.Proofs{Counted: judge.Lapsed(time.Hour), Heard: holds, Reported: holds}, pinset.VerdictUnknown},
		"a late report":      {items(), nil, judge.Proofs{Counted: holds, Heard: holds, Reported: judge.Lapsed(0)}, pinset.VerdictBusy},
		"a very late report": {items(), nil, judge.Proofs{Counted: holds, Heard: holds, Reported: judge.Lapsed(time.Hour)}, pinset.VerdictUnknown},
		"nobody answers":     {items(), nil, judge.Proofs{Counted: holds, Heard: judge.Lapsed(time.Minute), Reported: holds}, pinset.VerdictUnknown},

		"a night alone":              {items(), excused(judge.CodeCutOff, health.Pending), deaf, pinset.VerdictBusy},
		"a pending problem":          {items(), excused("any", health.Pending), all, pinset.VerdictBusy},
		"a muted problem":            {items(), excused("any", health.Muted), all, pinset.VerdictNoted},
		"the only holder sleeps":     {items(pinset.StateNoCopyOnline), excused(judge.CodeNoCopyOnline, health.Pending), all, pinset.VerdictBusy},
		"one sleeps, one is gone":    {items(pinset.StateNoCopyOnline), append(excused(judge.CodeNoCopyOnline, health.Pending), gone), all, pinset.VerdictDanger},
		"a muted shortage":           {items(pinset.StateShortOfCopies), excused(judge.CodeCopiesMissing, health.Muted), all, pinset.VerdictNoted},
		"a loss beside another mute": {items(pinset.StateLost), excused(judge.CodeCopiesMissing, health.Muted), all, pinset.VerdictDanger},
	} {
		if got := judge.Cluster(tc.counts, tc.findings, tc.proofs); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}
