package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Answer says whether a CID is safe, and what it lacks.
type Answer struct {
	State   pinset.State `json:"state"`
	Until   time.Time    `json:"until,omitzero"`    // when the item will go; zero if it stays
	Omitted int          `json:"omitted,omitempty"` // number of entries that this version of a followed folder lacks, because they could not be read

	Size    uint64        `json:"size"` // size in bytes, 0 if not known
	Copies  int           `json:"copies"`
	Online  int           `json:"copies_online"`     // like Copies, but only on the members that are online
	Want    int           `json:"want"`              // number of copies that the item needs to be safe, but never less than Copies
	Holders []peer.ID     `json:"holders,omitempty"` // members that have the item
	Missing []MissingCopy `json:"missing,omitempty"` // copies that do not exist yet, the most important one first

	Temporary []TemporaryCopy `json:"temporary,omitempty"` // only for a single item: copies on members to which it is not assigned

	Had bool `json:"had,omitempty"` // only set if there is no copy: whether a member has ever had the item, or what exists of it

	Split *pinset.SplitStatus `json:"split,omitempty"` // copies of the parts, if the item is split; each holder then has only a share

	Path *pinset.PathStatus `json:"path,omitempty"` // where the path leads, if the item is an address with one

	// Remnant is what the members keep if nobody has all of the item. Unless a member once had it, State,
	// Size and Missing are then about the remnant.
	Remnant        *pinset.Remnant `json:"remnant,omitempty"`
	RemnantHolders []peer.ID       `json:"keepers,omitempty"` // members that have the remnant

	MembersNeeded int `json:"members_needed"` // number of members that the item needs for its minimum of copies, or for its shards

	IsStalled bool `json:"stalled,omitempty"` // whether it waits or moves, and no copy is expected
	IsMoving  bool `json:"moving,omitempty"`  // only in the overview: whether it has its minimum only with surplus copies
}

// AddLasting takes the answer that the item gets without its surplus copies. The state stays, but the
// work is not finished while that answer lacks copies.
func (a *Answer) AddLasting(lasting Answer, now time.Time) {
	isKept := func(s pinset.State) bool {
		return s == pinset.StateSafe || s == pinset.StatePartlyFound || s.LacksKeys()
	}
	isOnlyOffline := lasting.State == pinset.StateNoCopyOnline &&
		(lasting.Copies >= lasting.Want || lasting.Remnant != nil && lasting.Remnant.Short == 0)
	if !isKept(a.State) || isKept(lasting.State) || isOnlyOffline {
		return
	}

	a.IsMoving = true
	a.Missing = slices.DeleteFunc(lasting.Missing, func(m MissingCopy) bool { return m.HasData && lasting.Split == nil })
	isComing := lasting.State == pinset.StateWaiting || lasting.State == pinset.StateFetching
	if lasting.State == pinset.StateNoCopyOnline {
		isComing = !slices.ContainsFunc(a.Missing, func(m MissingCopy) bool { return !comesLater(m, now) })
	}
	a.IsStalled = len(a.Missing) > 0 && (lasting.IsStalled || !isComing)
}

// IsCoded reports whether the item is kept with an erasure code. Copies then says how many whole
// copies would survive the same losses.
func (a *Answer) IsCoded() bool { return a.Split != nil && a.Split.Raid != 0 }

// HasMinimum reports whether all data of the CID has its minimum of copies. The version of a folder can
// still lack files.
func (a *Answer) HasMinimum() bool {
	isOnlyOmitted := a.State == pinset.StatePartlyFound && a.Omitted > 0 && a.Remnant == nil
	return a.State == pinset.StateSafe || a.State.LacksKeys() || isOnlyOmitted
}

// Coming returns how many assigned copies of data that exists are on their way. An item can be safe meanwhile,
// because of its other copies. Members that are offline, fail or refuse do not count.
func (a *Answer) Coming() (n int) {
	if !a.hasData() || a.State.IsOutOfReach() {
		return 0
	}
	for _, m := range a.Missing {
		switch m.Cause {
		case CauseFetching, CauseUnconfirmed, CauseQueued, CausePaused:
			n++
		}
	}
	return n
}

// StallsAt returns when waiting becomes an alarm for an item that has made no progress since the given
// time. unheard are the members that this peer does not hear. ok is false if the item does not wait for copies.
func (a *Answer) StallsAt(since time.Time, unheard []peer.ID) (at time.Time, ok bool) {
	isOwedOnline := slices.ContainsFunc(a.Missing, func(m MissingCopy) bool { return !slices.Contains(unheard, m.Peer) })
	switch {
	case a.State != pinset.StateWaiting && a.State != pinset.StateFetching:
		return time.Time{}, false
	case a.IsStalled:
		return since, true
	case a.hasData() && !isOwedOnline:
		return since.Add(MaxOffline), true
	}
	return since.Add(MaxWaiting), true
}

// WaitsFor returns the missing copy that explains best why an item is not safe, and the zero value if none is
// missing. It prefers a copy that will not come without help. refusing has the members whose last report refuses
// the item, and their copies count as such even while they are offline. Otherwise the choice would change whenever
// a full member sleeps, and the problem would be sent again as a new one.
func (a *Answer) WaitsFor(now time.Time, refusing []peer.ID) MissingCopy {
	if len(a.Missing) == 0 {
		return MissingCopy{}
	}
	if a.State.IsOutOfReach() {
		return a.Missing[0]
	}

	rank := func(m MissingCopy) int {
		if comesLater(m, now) && !slices.Contains(refusing, m.Peer) {
			return 1
		}
		return 0
	}
	return slices.MinFunc(a.Missing, func(m, n MissingCopy) int { return cmp.Or(rank(m)-rank(n), cmp.Compare(m.Peer, n.Peer)) })
}

// hasData reports whether a member has some of the data.
func (a *Answer) hasData() bool { return a.Copies+len(a.Holders) > 0 || a.Remnant != nil }

func (a *Answer) lacksFor(cause Cause) bool {
	return slices.ContainsFunc(a.Missing, func(m MissingCopy) bool { return m.Cause == cause })
}

// Cause is the class of a missing copy, from which the state of its item follows. People read its pinset.Reason.
type Cause string

const (
	CauseFetching    Cause = "fetching"    // the member is fetching it
	CauseUnconfirmed Cause = "unconfirmed" // the member has not reported yet whether it has the item, for example because the pin has just changed
	CauseQueued      Cause = "queued"      // the member fetches other items first
	CausePaused      Cause = "paused"      // fetching is paused, or allowed only at certain hours
	CauseOffline     Cause = "offline"     // the member is offline
	CauseDiskAway    Cause = "disk_away"   // the member's IPFS node or its disk does not work
	CauseFull        Cause = "full"        // the member refuses the copy, or cannot write
	CauseNoProvider  Cause = "no_provider" // no IPFS node that is online has the data
	CauseNoNetwork   Cause = "no_network"  // no member has ever had the data, and this one cannot reach the public IPFS network to search for it
	CauseError       Cause = "error"       // the member's IPFS node reports an error, or the member has stopped reporting
	CauseTooFew      Cause = "too_few"     // the cluster has too few members for this number of copies
	CauseUnfinished  Cause = "unfinished"  // a user is still adding the item, or a member is still splitting it
)

// MissingCopy describes a copy that a member should have but does not have.
type MissingCopy struct {
	Cause    Cause           `json:"cause"`
	Reason   pinset.Reason   `json:"reason,omitempty"` // the exact reason, as the member or the allocation has given it
	Peer     peer.ID         `json:"peer,omitempty"`   // member that should make the copy, or that has one but is offline; "" for CauseTooFew
	Name     string          `json:"peername,omitempty"`
	Since    time.Time       `json:"since,omitzero"` // when the member went offline, or when the problem began
	Retry    time.Time       `json:"retry_at,omitzero"`
	Error    string          `json:"error,omitempty"` // the message of the member's IPFS node
	Progress pinset.Progress `json:"progress,omitzero"`
	Left     time.Duration   `json:"left,omitempty"` // estimated time until the copy is complete in nanoseconds, 0 if not known

	IsUncounted bool `json:"uncounted,omitempty"` // whether the member's copies no longer count, so that nobody expects this one
	HasData     bool `json:"has_data,omitempty"`  // whether the member has the data or a part of it, and is only out of reach
}

// AwaitsTurn reports whether the member is not known to have tried this copy yet.
func (m MissingCopy) AwaitsTurn() bool {
	searches := []pinset.Reason{pinset.ReasonSearching, pinset.ReasonNotFound, pinset.ReasonNoNetwork}
	return slices.Contains([]Cause{CauseQueued, CausePaused, CauseOffline, CauseUnconfirmed}, m.Cause) && !slices.Contains(searches, m.Reason)
}

// RefusesAnyway reports whether the member would also refuse the copy if it lent more.
func (m MissingCopy) RefusesAnyway() bool {
	return m.Cause == CauseFull && m.Reason.IsTrouble() && !m.Reason.NeedsLentSpace()
}

// TemporaryCopy says why a member still has an item.
type TemporaryCopy struct {
	Peer   peer.ID       `json:"peer"`
	Reason pinset.Reason `json:"reason"`
}

// Causes returns those missing copies that explain the state. Nobody can make a copy of data that is out of reach,
// so then only its holders matter, or else the first reason.
func (a *Answer) Causes() []MissingCopy {
	if a.State != pinset.StateNotFound && !a.State.IsOutOfReach() {
		return a.Missing
	}
	holders := 0
	for holders < len(a.Missing) && a.Missing[holders].HasData { // they come first
		holders++
	}
	return a.Missing[:max(holders, 1)]
}
