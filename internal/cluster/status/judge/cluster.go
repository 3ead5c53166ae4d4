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

	AllHere     bool // whether this peer has every item that exists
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
func (p Proofs) Gaps(c Counts) Gaps {
	var maxSilence time.Duration
	if c.AllHere { // nothing depends on the others, who may just be asleep
		maxSilence = MaxOffline
	}
	return Gaps{Counted: p.Counted.gap(MaxLate), Heard: p.Heard.gap(maxSilence), Reported: p.Reported.gap(MaxLate)}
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

// AreCurrent reports whether an item may be called safe; see Proven.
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

// CodeOnlyMember is the code of the finding that items lack copies because there is no other member.
const CodeOnlyMember = "only-member"

// Cluster returns the first verdict that fits.
func Cluster(c Counts, findings []health.Finding, p Proofs) pinset.Verdict {
	has := func(states ...pinset.State) bool {
		return slices.ContainsFunc(states, func(s pinset.State) bool { return c.States[s] > 0 })
	}
	found := func(severity health.Severity) bool {
		return slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Severity == severity })
	}

	isOtherAlarm := func(f health.Finding) bool { return f.IsAlarm() && f.Code != CodeOnlyMember }
	needsHelp := has(pinset.StateRefused) || c.Stalled > 0 || slices.ContainsFunc(findings, isOtherAlarm)
	g := p.Gaps(c)
	gaps := []health.Severity{g.Counted, g.Heard, g.Reported}

	switch {
	case has(pinset.StateLost, pinset.StateNoCopyOnline):
		return pinset.VerdictDanger
	case has(pinset.StateShortOfCopies) && c.NeverShared && !needsHelp:
		return pinset.VerdictAlone
	case has(pinset.StateShortOfCopies) || needsHelp:
		return pinset.VerdictAttention
	case found(health.Unknown) || slices.Contains(gaps, health.Unknown):
		return pinset.VerdictUnknown
	case has(pinset.StateFetching, pinset.StateWaiting, pinset.StateUnknown) || slices.Contains(gaps, health.Note):
		return pinset.VerdictBusy
	case has(pinset.StateNotFound, pinset.StatePartlyFound) || found(health.Note):
		return pinset.VerdictNoted
	}
	return pinset.VerdictOK
}
