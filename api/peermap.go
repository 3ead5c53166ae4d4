package api

import (
	"cmp"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// PeerMap is the state of a CID on the members.
type PeerMap struct {
	Entries []pinset.Holding // with the words and meanings of ipfs-cluster
	Details []pinset.Holding // in pinfold's own words, for the members that Entries changes or leaves out
}

// Translate gives a status the meaning that it has in ipfs-cluster.
//
// ipfs-cluster assigns no pin to a peer that is off or full, and its client stops waiting at the first
// error. So such a holder is no error while others make up for it. It must not always be left out,
// because the client lowers its goal to the number of entries.
func Translate(s *pinset.Summary) PeerMap {
	isForAll := s.Want.Max == pinset.Everywhere
	isMadeUp := ableHolders(s) >= neededHolders(s)

	m := PeerMap{Entries: make([]pinset.Holding, 0, len(s.Holdings))}
	for _, own := range s.Holdings {
		h := own
		switch {
		case isBusy(h) && h.Assigned:
			h.Status = pinset.StatusPinning
		case !h.Answers() && (isForAll || !h.Assigned || isMadeUp && h.Status != pinset.StatusPinned):
			m.Details = append(m.Details, own)
			continue
		case !h.Answers():
			h.Status = pinset.StatusClusterError
			h.Error = cmp.Or(h.Error, "this member does not answer")
		case isNodeDown(h) && h.Status == pinset.StatusUnexpected: // it has had the data
			h.Status = pinset.StatusClusterError
		case cannotTake(h) && (!h.Assigned || isMadeUp && !isForAll):
			h.Status = pinset.StatusRemote
			h.Error = ""
		default:
			h.Status = clusterWord(s, h)
		}

		m.Entries = append(m.Entries, h)
		if h != own {
			m.Details = append(m.Details, own)
		}
	}
	return m
}

// isBusy reports whether a member may only be slow. pinfold waits much less for an answer than ipfs-cluster, so that is no error yet.
func isBusy(h pinset.Holding) bool { return h.Late && !h.Offline }

func isNodeDown(h pinset.Holding) bool {
	return h.Reason == pinset.ReasonNodeDown || h.Reason == pinset.ReasonDiskAway
}

func cannotTake(h pinset.Holding) bool {
	return h.Status == pinset.StatusRefused || h.Assigned && isNodeDown(h)
}

// clusterWord returns the status of a member that answers.
func clusterWord(s *pinset.Summary, h pinset.Holding) pinset.Status {
	switch h.Status {
	case pinset.StatusRefused:
		return pinset.StatusPinError
	case pinset.StatusWaiting:
		return pinset.StatusPinning
	case pinset.StatusPinned:
		hasOnlyParts := s.Split != nil && !slices.Contains(s.Split.Whole, h.Peer)
		if hasOnlyParts && (!s.Stored() || s.Split.Online == 0) { // otherwise the client would count each member with some parts as a whole copy
			return pinset.StatusPinning
		}
	case pinset.StatusUndefined, pinset.StatusRemote, pinset.StatusUnpinned: // it may not have heard of the last change
		switch {
		case len(s.Pins) == 0:
			return pinset.StatusUnpinned
		case h.Assigned || slices.Contains(s.StandIns, h.Peer):
			return pinset.StatusQueued
		}
		return pinset.StatusRemote
	}
	return h.Status
}

// ableHolders counts the members that answer, and that have a CID or are about to fetch it.
func ableHolders(s *pinset.Summary) int {
	n := len(s.StandIns)
	for _, h := range s.Holdings {
		isHolder := h.Assigned || h.Temporary || h.Status == pinset.StatusPinned
		isAble := (h.Answers() || isBusy(h)) && !cannotTake(h)
		if isHolder && isAble && !slices.Contains(s.StandIns, h.Peer) {
			n++
		}
	}
	return n
}

// neededHolders returns the minimum of copies as a number, also if it is one for each region.
func neededHolders(s *pinset.Summary) int {
	if s.Want.Min < 0 {
		return len(s.Allocation)
	}
	return s.Want.Min
}
