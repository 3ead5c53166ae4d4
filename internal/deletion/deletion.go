package deletion

import "time"

// Claim is what this peer knows about the cluster's interest in some data.
type Claim uint8

const (
	// Unknown means that no pin lists the data, and that this peer has not seen a removal.
	Unknown Claim = iota
	// Pinned means that the pinset has a pin of the data.
	Pinned
	// Removed means that this peer has seen the signed removal of the data's last pin.
	Removed
	// Garbage means that this peer has stored the data itself, and that it is not a copy: it has
	// never counted as one, or Decide has already let the peer unpin it.
	Garbage
)

// Age is the time since the change that has removed a pin, or has changed its options.
type Age struct {
	Clock   time.Duration // by the computer's clock, which can jump
	Running time.Duration // the part in which this peer has run, which no clock can lengthen
}

// Facts is the input of Decide. With the zero value, the data stays.
type Facts struct {
	Claim   Claim
	Consent bool // the person at this computer has asked to delete this data

	// The following fields matter if the pin was removed or changed.
	Trash     time.Duration // the policy's trash
	Keep      time.Duration // the local setting tracker.keep
	Age       Age
	Needed    bool // the copy is fresh trash, and its space is needed, which ends Trash and Keep
	Rescued   bool // the data came from the network, so Needed counts only after UndoTime
	Collected bool // a client has asked this peer to collect garbage, which ends UndoTime
	Requested bool // an admin has asked to empty the trash, which ends Trash but not Keep
	Elsewhere bool // the copy has never had lent space, and another member has confirmed the data in its trash
	Awaited   bool // a restored split pin may need the data, although its pin is not back yet

	// The following fields matter if the data is pinned.
	Confirmed bool // the holders that the pin requires have confirmed their copies
	Holders   int  // number of members that have confirmed a copy
	Changed   bool // the options of the pin, or the policy, have changed since this peer got its copy
}

// Reason says why data may be deleted.
type Reason uint8

const (
	None         Reason = iota // the data stays
	GivenUp                    // the cluster has given it up, and the holder's own time has passed
	KeptByOthers               // others keep it, and have shown that they can read it
	OwnerSaysSo                // the person at this computer says so
	NotACopy                   // the peer does not keep this data for the cluster
)

func (r Reason) String() string {
	return [...]string{"none", "given up", "kept by others", "the owner says so", "not a copy"}[r]
}

// Verdict is the result of Decide.
type Verdict struct {
	Reason Reason
	// Wait is how much longer the data stays in the trash if the peer keeps running. It is 0 if
	// the data may be deleted, or if waiting alone does not change that.
	Wait time.Duration
}

// Allowed reports whether the data may be deleted.
func (v Verdict) Allowed() bool { return v.Reason != None }

// SafeHolders is how many confirmed holders a change of options must leave. With fewer, the
// change counts as a removal.
const SafeHolders = 2

// UndoTime is the running time for which fresh trash of a rescue stays although its space is needed.
// Nobody may have an original, and a mistaken removal must be noticed first.
const UndoTime = time.Hour

// Decide returns whether data may be deleted now, and why. The result depends only on the facts.
func Decide(f Facts) Verdict {
	switch {
	case f.Claim == Garbage:
		return Verdict{Reason: NotACopy}
	case f.Claim == Pinned:
		return decidePinned(f)
	case f.Consent:
		return Verdict{Reason: OwnerSaysSo}
	case f.Claim == Removed:
		return decideRemoved(f)
	}
	return Verdict{}
}

func decideRemoved(f Facts) Verdict {
	if f.Elsewhere && !f.Awaited {
		return Verdict{Reason: KeptByOthers}
	}
	if wait := f.timeLeft(); wait > 0 || f.Awaited {
		return Verdict{Wait: wait}
	}
	return Verdict{Reason: GivenUp}
}

// decidePinned needs the holders even with consent, which only ends the time in the trash.
func decidePinned(f Facts) Verdict {
	if !f.Confirmed {
		return Verdict{}
	}
	countsAsRemoval := f.Changed && f.Holders < SafeHolders
	if wait := f.timeLeft(); countsAsRemoval && !f.Consent && wait > 0 {
		return Verdict{Wait: wait}
	}
	return Verdict{Reason: KeptByOthers}
}

func (f Facts) timeLeft() time.Duration {
	left := remaining(f.Keep, f.Age.Running)
	if !f.Requested {
		left = max(left, remaining(f.Trash, f.Age.Clock))
	}

	switch {
	case !f.Needed:
		return left
	case f.Rescued && !f.Collected:
		return min(left, remaining(UndoTime, f.Age.Running))
	}
	return 0
}

// remaining returns how much of a period is left. A negative age comes from a clock that was set
// back, and counts as none.
func remaining(period, age time.Duration) time.Duration {
	return max(period-max(age, 0), 0)
}
