package judge

import (
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Counts sums up the answers for all items.
type Counts struct {
	States  map[pinset.State]int // number of items in each state
	Stalled int                  // number of CIDs for which waiting has become an alarm; see Answer.StallsAt
	Coming  int                  // see Answer.Coming
	Moving  int                  // number of CIDs; see Answer.IsMoving

	NeverShared bool // whether the cluster has never had a second member
}

// Proofs say whether the counts can be trusted. The zero value proves nothing. The third proof, that
// every check has run, is in the findings: a check that cannot run returns one with health.Unknown.
type Proofs struct {
	Counted  Proof // the counts include all that this peer knows
	Heard    Proof // this peer hears the others
	Reported Proof // the report of each member that is online is current
}

// Proof is something that must hold before everything is all right.
type Proof struct {
	Holds bool
	Age   time.Duration // if it does not hold, how long ago it last did; 0 if it never did
}

// Lapsed returns a proof that last held some time ago.
func Lapsed(ago time.Duration) Proof { return Proof{Age: max(ago, time.Nanosecond)} }

// Gaps says how much each missing proof weighs: health.Note while it is expected soon, and otherwise
// health.Unknown. It is "" for a proof that holds.
type Gaps struct{ Counted, Heard, Reported health.Severity }

// Gaps returns the weight of the missing proofs.
func (p Proofs) Gaps() Gaps {
	return Gaps{Counted: p.Counted.gap(MaxLate), Heard: p.Heard.gap(0), Reported: p.Reported.gap(MaxLate)}
}

func (p Proof) gap(limit time.Duration) health.Severity {
	switch {
	case p.Holds:
		return ""
	case p.Age > 0 && p.Age <= limit:
		return health.Note
	}
	return health.Unknown
}

// AreCurrent reports whether all items together may be called safe; see Proven.
func (p Proofs) AreCurrent() bool { return p.Counted.Holds && p.Heard.Holds }

// Worst returns the state of the worst item, or unknown if the counts are not current.
func Worst(c Counts, p Proofs) pinset.State {
	if !p.AreCurrent() {
		return pinset.StateUnknown
	}

	worst := pinset.StateSafe
	for s, n := range c.States {
		if n > 0 {
			worst = Worse(worst, s)
		}
	}
	return worst
}

// The codes of the findings that say the same as a count, or as a missing proof.
const (
	CodeLost          = "lost"
	CodeNoCopyOnline  = "no-copy-online"
	CodeCopiesMissing = "copies-missing"
	CodeOnlyMember    = "only-member" // items lack copies because there is no other member
	CodeNotCounted    = "not-counted"
	CodeCutOff        = "cut-off"
	CodeReportLate    = "report-late"
)

// isExcused reports whether there are problems with some codes, and all are pending or muted.
func isExcused(findings []health.Finding, codes ...string) (found bool) {
	for _, f := range findings {
		if !slices.Contains(codes, f.Code) {
			continue
		}
		if f.Severity.AtLeast(health.Unknown) {
			return false
		}
		found = found || f.State == health.Pending || f.State == health.Muted
	}
	return found
}

// Cluster returns the first verdict that fits. The findings come from a health.Alerter. A bad count or a
// missing proof is an alarm, unless a pending or muted problem explains it.
func Cluster(c Counts, findings []health.Finding, p Proofs) pinset.Verdict {
	has := func(states ...pinset.State) bool {
		return slices.ContainsFunc(states, func(s pinset.State) bool { return c.States[s] > 0 })
	}
	found := func(severity health.Severity) bool {
		return slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Severity == severity })
	}

	isLost := has(pinset.StateLost) && !isExcused(findings, CodeLost)
	isOffline := has(pinset.StateNoCopyOnline) && !isExcused(findings, CodeNoCopyOnline)
	isShort := has(pinset.StateShortOfCopies) && !isExcused(findings, CodeCopiesMissing, CodeOnlyMember)
	isStuck := (has(pinset.StateRefused) || c.Stalled > 0) && !isExcused(findings, CodeCopiesMissing)
	needsHelp := isStuck || slices.ContainsFunc(findings, func(f health.Finding) bool { return f.IsAlarm() && f.Code != CodeOnlyMember })
	isPending := slices.ContainsFunc(findings, func(f health.Finding) bool { return f.State == health.Pending || f.Kind != nil && f.Kind.IsWork })

	g := p.Gaps()
	var gaps []health.Severity
	for code, gap := range map[string]health.Severity{CodeNotCounted: g.Counted, CodeCutOff: g.Heard, CodeReportLate: g.Reported} {
		if !isExcused(findings, code) {
			gaps = append(gaps, gap)
		}
	}

	switch {
	case isLost || isOffline:
		return pinset.VerdictDanger
	case isShort && c.NeverShared && !needsHelp:
		return pinset.VerdictAlone
	case isShort || needsHelp:
		return pinset.VerdictAttention
	case found(health.Unknown) || slices.Contains(gaps, health.Unknown):
		return pinset.VerdictUnknown
	case isPending || c.Coming+c.Moving > 0 || has(pinset.StateFetching, pinset.StateWaiting, pinset.StateUnknown) || slices.Contains(gaps, health.Note):
		return pinset.VerdictBusy
	case has(pinset.StateNotFound, pinset.StatePartlyFound, pinset.StateOneKey, pinset.StateNoKey) || found(health.Note):
		return pinset.VerdictNoted
	}
	return pinset.VerdictOK
}
