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
