package pinset

import (
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// A request waits for one of two quorums. Whoever deletes something because of the answer needs the
// strict one, Stored. All others get the sloppy one, which never waits for a member that is offline.

// Minimum returns how many copies make a CID Stored: those that its pins need, or one on each assigned member.
func (s *Summary) Minimum() int {
	able := len(s.Allocation)
	if s.Want.Min < 0 {
		return max(1, able)
	}
	return max(1, min(s.Want.Min, able))
}

// Stored reports whether the CID has its Minimum of copies.
func (s *Summary) Stored() bool { return s.Copies >= s.Minimum() }

// Arrived returns the summary as it will be when the copies count whose data is there. It is for those who only
// hand data on, and who promise nothing.
func (s Summary) Arrived() Summary {
	s.Holdings = slices.Clone(s.Holdings)
	for i, h := range s.Holdings {
		if h.HasData() && h.Status != StatusPinned {
			s.Holdings[i].Status = StatusPinned
			s.Copies++
		}
	}
	return s
}

// HasSloppyQuorum reports whether the CID is Stored, or has a copy online and no other is coming.
// Another member's External copy is not enough, because the owner of its IPFS node may remove it at any time.
func (s *Summary) HasSloppyQuorum(self peer.ID) bool {
	isFirm := s.Split != nil || slices.ContainsFunc(s.Holdings, func(h Holding) bool {
		return h.Status == StatusPinned && (!h.External || h.Peer == self)
	})
	return s.Stored() || isFirm && s.HasCopyOnline() && s.Outlook() != CopyComing
}

// HasCopyOnline reports whether the members that are not offline have all data of the CID.
func (s *Summary) HasCopyOnline() bool {
	if s.Copies == 0 {
		return false
	}
	if s.Split != nil && s.Split.Online > 0 {
		return true
	}

	return slices.ContainsFunc(s.Holdings, func(h Holding) bool {
		isWhole := s.Split == nil || slices.Contains(s.Split.Whole, h.Peer)
		return isWhole && h.Status == StatusPinned && !h.Offline
	})
}

// Outlook says whether a further copy is coming. A higher value is better.
type Outlook uint8

const (
	NoCopyComing  Outlook = iota // nobody should make one, or all of those refuse
	CopyPostponed                // the member is offline, has paused, is outside its hours or at its traffic limit
	CopyStalled                  // the member's IPFS node or disk does not work; if that lasts, it gets a stand-in
	CopyComing                   // the member is fetching the data, or is about to
)

// Outlook returns the best outlook among the holders and stand-ins that lack their copy.
func (s *Summary) Outlook() (best Outlook) {
	isUnasked := func(id peer.ID) bool {
		return !slices.ContainsFunc(s.Holdings, func(h Holding) bool { return h.Peer == id })
	}
	if s.isBeingCut() || slices.ContainsFunc(s.StandIns, isUnasked) {
		return CopyComing
	}

	for _, h := range s.awaited() {
		best = max(best, h.Outlook())
	}
	return best
}

// Outlook returns that of a member which should make a copy.
func (h Holding) Outlook() Outlook {
	switch {
	case h.Reason.IsHeldBack():
		return CopyPostponed
	case h.Status == StatusRefused:
		return NoCopyComing
	case h.Offline:
		return CopyPostponed
	case h.Reason == ReasonNodeDown, h.Reason == ReasonDiskAway:
		return CopyStalled
	}
	return CopyComing
}

// ConnectTime is how long the members get to connect before a request does without them. A peer that
// has just started takes all others for offline.
const ConnectTime = 10 * time.Second

// isBeingCut reports whether the parts that get holders are still being made.
func (s *Summary) isBeingCut() bool {
	return slices.ContainsFunc(s.Pins, func(p Pin) bool { return p.IsSplit() && p.Manifest == "" })
}

// awaited returns the holders and stand-ins that lack their copy.
func (s *Summary) awaited() (out []Holding) {
	for _, h := range s.Holdings {
		isExpected := h.Assigned || slices.Contains(s.StandIns, h.Peer)
		if isExpected && h.Status != StatusPinned {
			out = append(out, h)
		}
	}
	return out
}

// WaitsFor returns the sorted names of the members whose copies are missing, as in "bob (offline)".
func (s *Summary) WaitsFor() (names []string) {
	for _, h := range s.awaited() {
		switch {
		case h.Offline, h.Silent:
			names = append(names, h.Name+" (offline)")
		case h.Status == StatusRefused, h.Reason.IsHeldBack():
			names = append(names, h.Name+" ("+h.Error+")")
		default:
			names = append(names, h.Name)
		}
	}

	slices.Sort(names)
	return names
}

// maxObstacles is the number of members that Obstacles names at most.
const maxObstacles = 3

// Obstacles says why members lack their copies, as in "bob: offline; carol: the disk is full".
// It returns "" if they are only fetching.
func (s *Summary) Obstacles() string {
	var reasons []string
	for _, h := range s.awaited() {
		switch {
		case h.Offline:
			reasons = append(reasons, h.Name+": offline")
		case h.Error != "":
			reasons = append(reasons, h.Name+": "+h.Error)
		}
	}
	slices.Sort(reasons) // the holdings come in any order
	return strings.Join(reasons[:min(len(reasons), maxObstacles)], "; ")
}
