package pinset

import (
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// A request waits for one of two quorums. Whoever deletes something because of the answer needs the
// strict one, Stored. All others get the sloppy one, which never waits for a member that is offline.

// Stored reports whether the CID has enough copies, or one on each assigned member.
func (s *Summary) Stored() bool {
	need := s.Want.Min
	able := len(s.Allocation)
	if need < 0 || need > able {
		need = able
	}
	return s.Copies >= max(1, need)
}

// HasSloppyQuorum reports whether the CID is Stored, or has a copy online and no member that is
// online will make another. A pin by the owner of an IPFS node can go at any time, so it is enough
// only on self, which pins a fallback beside it.
func (s *Summary) HasSloppyQuorum(self peer.ID) bool {
	isFirm := s.Split != nil || slices.ContainsFunc(s.Holdings, func(h Holding) bool {
		return h.Status == StatusPinned && (!h.External || h.Peer == self)
	})
	return s.Stored() || isFirm && s.HasCopyOnline() && !s.isCopyComing()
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

func (s *Summary) isCopyComing() bool {
	return s.isBeingCut() || slices.ContainsFunc(s.awaited(), func(h Holding) bool {
		isDown := h.Reason == ReasonNodeDown || h.Reason == ReasonDiskAway
		return !h.isOut() && !isDown
	})
}

// NeedsOfflineMember reports whether the only members that can take the CID are offline.
func (s *Summary) NeedsOfflineMember() bool {
	if s.Split != nil || len(s.StandIns) > 0 {
		return false
	}

	awaited := s.awaited()
	isAnyOffline := slices.ContainsFunc(awaited, func(h Holding) bool { return h.Offline })
	return isAnyOffline && !slices.ContainsFunc(awaited, func(h Holding) bool { return !h.isOut() })
}

// ConnectTime is how long the members get to connect before a request does without them. A peer that
// has just started takes all others for offline.
const ConnectTime = 10 * time.Second

// ErrNeedsOfflineMember returns the error of a request that ends because of NeedsOfflineMember.
func (s *Summary) ErrNeedsOfflineMember() error {
	return Errorf(KindUnavailable, "pin %s: no member that is online can take the data (%s)", s.CID, s.Obstacles()).
		WithHint("pinfold keeps the item. Keep the data available until a member has fetched it")
}

// isOut reports whether a member is offline or refuses its copy.
func (h Holding) isOut() bool { return h.Offline || h.Status == StatusRefused }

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
		case h.Status == StatusRefused:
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
	return strings.Join(reasons[:min(len(reasons), maxObstacles)], "; ")
}
