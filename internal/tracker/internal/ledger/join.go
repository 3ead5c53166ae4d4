package ledger

import (
	"context"
	"errors"
	"iter"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Join calls visit for every CID that has pins or a ledger entry, sorted by the text
// of the CIDs. Both sequences must be sorted in that way.
func Join(ctx context.Context, all iter.Seq2[pinset.Pin, error], entries iter.Seq2[Replica, error], visit func(k cid.Cid, pins []pinset.Pin, e Entry) error) error {
	nextPins, stopPins := iter.Pull2(groupByCID(all))
	defer stopPins()
	nextEntry, stopEntries := iter.Pull2(entries)
	defer stopEntries()

	g, err1, pinned := nextPins()
	it, err2, known := nextEntry()
	for pinned || known {
		err := errors.Join(err1, err2, ctx.Err())
		var k cid.Cid
		var pins []pinset.Pin
		var e Entry
		order := 0
		if pinned && known {
			order = pinset.CompareCIDs(g.cid, it.CID)
		}

		usePins := pinned && order <= 0
		useEntry := known && order >= 0
		if usePins {
			k = g.cid
			pins = g.pins
			g, err1, pinned = nextPins()
		}
		if useEntry {
			k = it.CID
			e = it.Entry
			it, err2, known = nextEntry()
		}
		if err == nil {
			err = visit(k, pins, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type cidPins struct {
	cid  cid.Cid // always a CIDv1
	pins []pinset.Pin
}

func groupByCID(pins iter.Seq2[pinset.Pin, error]) iter.Seq2[cidPins, error] {
	return func(yield func(cidPins, error) bool) {
		var g cidPins
		for p, err := range pins {
			if err != nil {
				yield(cidPins{}, err)
				return
			}
			if k := pinset.V1(p.CID); k != g.cid {
				if g.cid.Defined() && !yield(g, nil) {
					return
				}
				g = cidPins{cid: k}
			}
			g.pins = append(g.pins, p)
		}

		if g.cid.Defined() {
			yield(g, nil)
		}
	}
}
