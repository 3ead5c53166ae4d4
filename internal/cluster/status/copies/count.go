package copies

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Every number of copies that people or programs see comes from the pure functions in this file
// and in countsplit.go. Data has n copies if it survives the loss of any n-1 IPFS nodes.

// Holder is a member that has a complete copy of a pin.
type Holder struct {
	Member  peer.ID
	Node    peer.ID // its IPFS node, which other members can use too; "" if not known
	Offline bool
}

// Count says how many IPFS nodes must be lost before some data cannot be read.
type Count struct {
	Copies int
	Online int // the same if the members that are offline are lost already
}

// HoldersOf returns the members whose copies are good for all pins of a CID. offline can be nil.
func HoldersOf(pins []pinset.Pin, holdings []pinset.Holding, offline map[peer.ID]time.Time) (out []Holder) {
	needsDAG := slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Mode == pinset.Recursive })
	for _, h := range holdings {
		if h.Status != pinset.StatusPinned || needsDAG && h.Mode != pinset.Recursive {
			continue
		}
		_, isOffline := offline[h.Peer]
		out = append(out, Holder{h.Peer, h.IPFS, isOffline})
	}
	return out
}

// CountWhole counts the copies of data of which each holder has everything.
func CountWhole(holders []Holder) (n Count) {
	for i, h := range holders {
		isFirst := true
		isFirstOnline := !h.Offline
		if h.Node != "" {
			for _, earlier := range holders[:i] {
				if earlier.Node == h.Node {
					isFirst = false
					isFirstOnline = isFirstOnline && earlier.Offline
				}
			}
		}
		if isFirst {
			n.Copies++
		}
		if isFirstOnline {
			n.Online++
		}
	}
	return n
}

// CountOnline returns how many of an item's copies are on members that are online.
func CountOnline(s pinset.Summary, offline map[peer.ID]time.Time) int {
	if s.Path != nil && len(s.Path.Pins) > 0 {
		online := s.Copies
		for _, needed := range s.Path.Pins {
			online = min(online, CountOnline(needed, offline))
		}
		return online
	}
	if s.Split == nil {
		return CountWhole(HoldersOf(s.Pins, s.Holdings, offline)).Online
	}

	whole := slices.DeleteFunc(slices.Clone(s.Holdings), func(h pinset.Holding) bool { return !slices.Contains(s.Split.Whole, h.Peer) })
	return max(s.Split.Online, CountWhole(HoldersOf(s.Pins, whole, offline)).Online)
}

// CountStripe counts the copies of a stripe, given the holders of each shard. A shard that
// several members have counts for only one of them. The result can then be too low, but it is
// never too high, and it is 0 only if the stripe cannot be read.
func CountStripe(shards [][]Holder, raid pinset.Raid) Count {
	all := map[peer.ID]int{}
	online := map[peer.ID]int{}
	for _, holders := range shards {
		if len(holders) > 0 {
			all[holders[0].node()]++
		}
		if i := slices.IndexFunc(holders, func(h Holder) bool { return !h.Offline }); i >= 0 {
			online[holders[i].node()]++
		}
	}
	need := shardsNeeded(len(shards), raid)
	copies := nodesToLose(all, need)
	return Count{copies, min(copies, nodesToLose(online, need))}
}

func (h Holder) node() peer.ID { return cmp.Or(h.Node, h.Member) }

// shardsNeeded returns how many of the shards with one placement key must exist. In rare cases, two stripes
// have the same placement key. All missing shards can then belong to one of them.
func shardsNeeded(shards int, raid pinset.Raid) int {
	return max(raid.Data(), shards-raid.Parity())
}

// nodesToLose returns how many nodes must be lost so that fewer than need shards are left. The
// nodes with the most shards go first.
func nodesToLose(shardsOn map[peer.ID]int, need int) (lost int) {
	left := 0
	for _, n := range shardsOn {
		left += n
	}
	for _, n := range slices.Backward(slices.Sorted(maps.Values(shardsOn))) {
		if left < need {
			break
		}
		lost++
		left -= n
	}
	return lost
}
