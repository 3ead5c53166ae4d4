package judge_test

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

func TestWhenWaitingBecomesAnAlarm(t *testing.T) {
	for name, tc := range map[string]struct {
		members reports
		want    time.Time
	}{
		"safe":                         {reports{"ann": holding}, time.Time{}},
		"a fetch gets a day":           {reports{"ann": holding, "bob": searching}, noon.AddDate(0, 0, 1)},
		"an offline member gets three": {reports{"ann": holding, "asleep": {}}, noon.AddDate(0, 0, 3)},
		"but not for the first copy":   {reports{"asleep": {}}, noon.AddDate(0, 0, 1)},
		"no copy is expected":          {reports{"gone": {}}, noon},
	} {
		a := judge.Item(assignedTo(tc.members), atNoon, nil)
		at, ok := a.StallsAt(noon, []peer.ID{"asleep", "gone"})
		same(t, name+": StallsAt", at, tc.want)
		same(t, name+": ok", ok, !tc.want.IsZero())
	}
}

func TestItemWaitsForTheMemberThatNeedsHelp(t *testing.T) {
	for want, members := range map[string]reports{
		"":       {"ann": holding},
		"cat":    {"ann": holding, "bob": receiving, "cat": refusing},
		"gone":   {"ann": holding, "asleep": {}, "gone": {}},
		"asleep": {"ann": refusing, "asleep": holding},
	} {
		a := judge.Item(assignedTo(members), atNoon, nil)
		same(t, "WaitsFor", string(a.WaitsFor(noon, nil).Peer), want)
	}
}

func TestWhatAMissingCopySaysAboutItsMember(t *testing.T) {
	for name, tc := range map[string]struct {
		cause                     judge.Cause
		reason                    pinset.Reason
		awaitsTurn, refusesAnyway bool
	}{
		"queued":                {cause: judge.CauseQueued, reason: pinset.ReasonQueued, awaitsTurn: true},
		"queued after a search": {cause: judge.CauseQueued, reason: pinset.ReasonNotFound},
		"it lends too little":   {cause: judge.CauseFull, reason: pinset.ReasonLentSpace},
		"its disk is full":      {cause: judge.CauseFull, reason: pinset.ReasonDiskFull, refusesAnyway: true},
	} {
		m := judge.MissingCopy{Cause: tc.cause, Reason: tc.reason}
		same(t, name+": AwaitsTurn", m.AwaitsTurn(), tc.awaitsTurn)
		same(t, name+": RefusesAnyway", m.RefusesAnyway(), tc.refusesAnyway)
	}
}

func TestWorstStateNeedsCurrentCounts(t *testing.T) {
	holds := judge.Proof{Holds: true}
	c := judge.Counts{States: map[pinset.State]int{pinset.StateSafe: 5, pinset.StateWaiting: 1, pinset.StateLost: 0}}
	same(t, "Worst", judge.Worst(c, judge.Proofs{Counted: holds, Heard: holds}), pinset.StateWaiting)
	same(t, "Worst without news", judge.Worst(c, judge.Proofs{Counted: holds}), pinset.StateUnknown)
	same(t, "Worst without a count", judge.Worst(c, judge.Proofs{Heard: holds}), pinset.StateUnknown)
}

func TestRowWithADeadLinkIsPartlyFound(t *testing.T) {
	for link, want := range map[pinset.State]pinset.State{
		pinset.StateSafe:     pinset.StateSafe,
		pinset.StateUnknown:  pinset.StateUnknown,
		pinset.StateFetching: pinset.StateFetching,
		pinset.StateNotFound: pinset.StatePartlyFound,
		pinset.StateLost:     pinset.StatePartlyFound,
	} {
		same(t, "a safe row whose link is "+link.String(), judge.Linking(pinset.StateSafe, link), want)
	}
}

func TestOmittedFilesExcuseNoMissingData(t *testing.T) {
	for name, a := range map[string]judge.Answer{
		"short of copies": {State: pinset.StateShortOfCopies, Omitted: 1},
		"only a remnant":  {State: pinset.StatePartlyFound, Omitted: 1, Remnant: &pinset.Remnant{}},
		"nothing omitted": {State: pinset.StatePartlyFound},
	} {
		same(t, name+": HasMinimum", a.HasMinimum(), false)
	}
}

func TestRowThatAMemberHasHadIsNotOnlySought(t *testing.T) {
	a := judge.Item(onceHad(assignedTo(reports{"ann": searching})), atNoon, nil)
	same(t, "IsSought", a.IsSought(), false)
}
