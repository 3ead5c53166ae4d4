package copies

import (
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// Assignment lists the members that should hold a CID, based on all its pins.
type Assignment struct {
	Pins        []pinset.Pin
	Size        uint64 // size of the DAG in bytes, as published by members
	Replication pinset.Replication
	Mode        pinset.Mode
	Needed      int           // how many copies the CID needs: the highest minimum of all its pins
	Shortage    pinset.Reason // as in allocation.Placement
	Reason      string        // why fewer copies than Needed are assigned, "" if there are enough
	Holders     []peer.ID
	Required    []peer.ID // holders whose copies count towards the minimum
	Chosen      []peer.ID // holders without the mirrors and the holder of the off-site copy; see allocation.Placement.Chosen
}

// Assign returns the members that should hold a CID with the given pins. The size is 0 if
// it is unknown.
func Assign(view *allocation.View, pins []pinset.Pin, size uint64) Assignment {
	a := Assignment{Pins: pins, Size: size, Mode: pinset.Direct}
	for _, p := range pins {
		it := allocation.ItemOf(p, size)
		placed := view.Allocate(it)
		a.Holders = union(a.Holders, placed.Holders)
		a.Required = union(a.Required, placed.Holders[:min(placed.Required, len(placed.Holders))])
		a.Chosen = union(a.Chosen, placed.Chosen())
		if placed.Short > 0 && a.Reason == "" {
			a.Shortage = placed.Shortage
			a.Reason = placed.Reason
		}
		if needed := placed.Required + placed.Short; needed > a.Needed || a.Replication.IsDefault() {
			a.Needed = max(needed, a.Needed)
			a.Replication = view.CopiesOf(it)
		}
		if p.Mode == pinset.Recursive {
			a.Mode = pinset.Recursive
		}
	}
	return a
}

// union returns the IDs in a, followed by the IDs in b that are not in a. The result
// can share memory with a or b, but appending to it changes neither.
func union(a, b []peer.ID) []peer.ID {
	if len(a) == 0 && len(b) > 0 {
		return slices.Clip(b)
	}
	a = slices.Clip(a)
	for _, id := range b {
		if !slices.Contains(a, id) {
			a = append(a, id)
		}
	}
	return a
}

// Includes reports whether a member should hold the CID.
func (a Assignment) Includes(id peer.ID) bool { return slices.Contains(a.Holders, id) }

// Summary counts the copies of a CID, given its status at each member.
func (a Assignment) Summary(k cid.Cid, holdings []pinset.Holding) pinset.Summary {
	s := pinset.Summary{CID: k, Pins: a.Pins, Allocation: a.Chosen, Want: a.Replication, Holdings: holdings, Shortage: a.Shortage}
	s.Copies = CountWhole(HoldersOf(a.Pins, holdings, nil)).Copies
	s.Short = max(0, a.Needed-s.Copies)
	if s.Reason = a.Reason; s.Short > 0 && s.Reason == "" {
		s.Reason = refusals(holdings)
	}
	return s
}

func refusals(holdings []pinset.Holding) string {
	var out []string
	for _, h := range holdings {
		switch {
		case h.Status != pinset.StatusRefused:
		case h.Assigned:
			out = append(out, h.Name+" refuses it: "+h.Error)
		default:
			out = append(out, h.Name+" refuses a temporary copy: "+h.Error)
		}
	}

	slices.Sort(out) // the holdings come in any order
	return strings.Join(out, "; ")
}
