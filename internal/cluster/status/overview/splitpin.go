package overview

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// areParts reports whether a CID has only derived pins. Such a CID is no item.
func areParts(pins []pinset.Pin) bool {
	return !slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() })
}

func isPart(p pinset.Pin) bool {
	return p.Type().Fragment()
}

// Share returns what a member has of a split pin. It is zero for other items.
func (it *Item) Share(id peer.ID) pinset.SplitShare {
	if it.Split != nil {
		for _, m := range it.Split.Members {
			if m.Peer == id {
				return m
			}
		}
	}
	return pinset.SplitShare{}
}

// toFetch returns how many bytes a member still has to fetch.
func (it *Item) toFetch(m judge.MissingCopy) uint64 {
	if it.Split != nil {
		return it.Share(m.Peer).Missing
	}
	return it.Size - min(it.Size, m.Progress.Bytes)
}

// lacking returns the total size of the copies that the item lacks.
func (it *Item) lacking() (bytes uint64) {
	a := it.Split
	if it.Remnant != nil && it.Remnant.Short > 0 {
		return it.Remnant.Size * uint64(it.Remnant.Short)
	}
	if a == nil {
		return it.Size * uint64(it.Want-it.Copies)
	}
	for copies, n := range a.ByCopies {
		bytes += n * uint64(max(0, it.Want-copies)) / uint64(max(1, a.Raid.Shards()))
	}
	return bytes
}

// isSplitOnlyOn reports whether some data of a split pin would be lost without some members.
// With several members and an erasure code, it can also report true if their shards belong to
// different stripes.
func isSplitOnlyOn(it Item, ids []peer.ID) bool {
	a := it.Split
	if !areAmong(a.Whole, ids) {
		return false
	}
	if len(a.Whole) > 0 && a.Copies == 0 {
		return true
	}

	holders := 0
	for _, id := range ids {
		share := it.Share(id)
		if share.Sole {
			return true
		}
		if share.Held > 0 {
			holders++
		}
	}

	return holders > 1 && slices.ContainsFunc(a.Each, func(p pinset.PartCopies) bool {
		return len(p.Holders) > 0 && areAmong(p.Holders, ids) && p.Copies <= holders
	})
}
