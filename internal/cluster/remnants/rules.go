package remnants

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/pinset"
)

// parentsAmong returns the pins that can have remnants.
func parentsAmong(pins []pinset.Pin) []pinset.Pin {
	return slices.DeleteFunc(slices.Clone(pins), func(p pinset.Pin) bool { return !p.MayHaveRemnant() })
}

// follow compares remnants with the pins of their parent's CID. It returns those that need
// other options, with these options, and those that have no parent.
func follow(pins, children []pinset.Pin) (changed, orphans []pinset.Pin) {
	for _, c := range children {
		i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.IsParentOf(c) })
		if i < 0 || pins[i].Mode == pinset.Direct {
			orphans = append(orphans, c)
			continue
		}

		p := pins[i]
		placementKey := allocation.PlacementKeyOf(p)
		p.Replication, p.Include = p.PlainCopies()
		sameHolders := c.PlacementKey == placementKey && c.Replication == p.Replication && slices.Equal(c.Tags, p.Tags) && slices.Equal(c.Include, p.Include)
		if sameHolders && c.By.Includes(p.By) && c.Name == p.Name && c.Priority == p.Priority {
			continue
		}

		c.PlacementKey = placementKey
		c.Replication = p.Replication
		c.Tags = p.Tags
		c.Include = p.Include
		c.Name = p.Name
		c.Priority = p.Priority
		changed = append(changed, c.AddedBy(p.By))
	}
	return changed, orphans
}

// family is an item with the remnants that the pinset has of it.
type family struct {
	item   pinset.Summary
	pins   []pinset.Pin     // of the remnants, for all owners of the item
	listed []pinset.Summary // the remnants, the largest first
}

// familyOf reads the family of an item from the pinset and the status reports.
func (ct *Controller) familyOf(ctx context.Context, item cid.Cid) (f family, err error) {
	if f.item, err = ct.cfg.Copies(ctx, item); err != nil {
		return f, err
	}
	for _, parent := range parentsAmong(f.item.Pins) {
		for p, err := range ct.cfg.State.QueryPins(ctx, pinset.PinQuery{Owner: parent.OwnerOfRemnants(), Owned: true}) {
			if err != nil {
				return f, err
			}
			f.pins = append(f.pins, p)
		}
	}

	slices.SortFunc(f.pins, func(a, b pinset.Pin) int {
		return cmp.Or(cmp.Compare(b.Size, a.Size), pinset.CompareCIDs(a.CID, b.CID))
	})
	for _, p := range f.pins {
		if f.lists(p.CID) {
			continue
		}
		s, err := ct.cfg.Copies(ctx, p.CID)
		if err != nil {
			return f, err
		}
		if len(s.Pins) > 0 { // it may have just been removed
			f.listed = append(f.listed, s)
		}
	}
	return f, nil
}

func (f family) lists(c cid.Cid) bool {
	return slices.ContainsFunc(f.listed, func(s pinset.Summary) bool { return s.CID.Equals(c) })
}

// hasCopies reports whether an item or a remnant has enough copies to justify a removal.
func (ct *Controller) hasCopies(s pinset.Summary) bool { return s.Stored() && ct.hasCopy(s) }

// hasCopy reports whether somebody other than guests reports a copy.
func (ct *Controller) hasCopy(s pinset.Summary) bool {
	return s.Copies > 0 && !ct.members.RestsOnGuests(s)
}

// needsRemnant reports whether an item is pinned, and nobody has all of it.
func (ct *Controller) needsRemnant(item pinset.Summary) bool {
	return len(parentsAmong(item.Pins)) > 0 && !ct.hasCopy(item)
}

// isKept reports whether somebody has a remnant of the item, or whether its parts have what exists.
func (ct *Controller) isKept(f family) bool {
	return slices.ContainsFunc(f.listed, ct.hasCopy) || ct.isInParts(f.item)
}

func (ct *Controller) isInParts(item pinset.Summary) bool {
	return item.Split != nil && item.Split.Copies > 0 && ct.hasCopy(item.Existing())
}

// isReplaced reports whether the item or its parts have all that its remnants have, with enough copies.
func (ct *Controller) isReplaced(ctx context.Context, f family) bool {
	if len(f.listed) == 0 || !ct.isInParts(f.item) || ct.members.CheckWriter() != nil {
		return ct.hasCopies(f.item)
	}

	var old []cid.Cid
	for _, s := range f.listed {
		old = append(old, s.CID)
	}
	return ct.cfg.Replaces(ctx, f.item.CID, old)
}

// Awaits implements tracker.Remnants. If in doubt, it returns true.
func (ct *Controller) Awaits(ctx context.Context, item cid.Cid) bool {
	f, err := ct.familyOf(ctx, item)
	return err != nil || ct.needsRemnant(f.item) && !ct.isKept(f)
}

// settle applies the rules to an item that has remnants.
func (ct *Controller) settle(ctx context.Context, item cid.Cid, w *watch) error {
	f, err := ct.familyOf(ctx, item)
	held := ct.cfg.Tracker.Remnants(item)
	switch {
	case err != nil:
		return err
	case len(f.item.Pins) == 0, len(f.pins)+len(held) == 0: // an event brings the item back
		delete(ct.watched, item)
		return nil
	case ct.isReplaced(ctx, f):
		w.joined = nil
		w.own = offer{}
		return ct.loop.Commit(ctx, nil, f.pins)
	}

	contained, err := ct.findContained(ctx, f, w)
	isContained := func(p pinset.Pin) bool { return slices.Contains(contained, p.CID) }
	var set, remove []pinset.Pin
	for _, p := range f.pins {
		if isContained(p) {
			remove = append(remove, p)
		} else { // an owner who pins the item later gets its remnants, too
			set = f.appendMissing(set, offerOf(item, p))
		}
	}

	err = cmp.Or(ct.loop.Commit(ctx, set, remove), err)
	if len(held) == 0 || !ct.needsRemnant(f.item) {
		return err
	}
	return cmp.Or(ct.pinOwn(ctx, f, w, held), err)
}

// appendMissing appends the pins of a remnant for those owners of the item who lack one.
func (f family) appendMissing(set []pinset.Pin, o offer) []pinset.Pin {
	for _, parent := range parentsAmong(f.item.Pins) {
		p := parent.Remnant(o.CID, o.Size, allocation.PlacementKeyOf(parent), o.Kept)
		isSame := func(other pinset.Pin) bool { return other.Key() == p.Key() }
		if !slices.ContainsFunc(f.pins, isSame) && !slices.ContainsFunc(set, isSame) {
			set = append(set, p)
		}
	}
	return set
}

func cidsOf(held []tracker.Remnant) (cids []cid.Cid) {
	for _, r := range held {
		cids = append(cids, r.CID)
	}
	return cids
}

// pinOwn joins the remnants that this peer holds, and pins the result if it is new.
func (ct *Controller) pinOwn(ctx context.Context, f family, w *watch, held []tracker.Remnant) error {
	// A remnant that has lost its pin was replaced by a larger one, unless nobody has one.
	isNew := func(r tracker.Remnant) bool {
		return !f.lists(r.CID) && !(r.WasListed && ct.isKept(f))
	}
	if ct.isInParts(f.item) && !slices.ContainsFunc(held, isNew) {
		return nil
	}

	if !slices.Equal(w.joined, cidsOf(held)) || !w.own.CID.Defined() && isNew(held[0]) {
		found, err := ct.cfg.Tracker.MakeRemnant(ctx, f.item.CID)
		switch {
		case err == nil || pinset.KindOf(err) == pinset.KindNotFound:
			w.own = offerFor(f.item.CID, found)
			// If this peer now holds the result as a further remnant, the lists differ, and the next round joins
			// again.
			w.joined = cidsOf(held)
		case pinset.KindOf(err) == pinset.KindConflict: // the search runs, and what it has found must not wait for its end
			w.own, _ = ct.prepared.Get(pinset.V1(f.item.CID))
		default:
			return err
		}
		held = ct.cfg.Tracker.Remnants(f.item.CID)
	}

	i := slices.IndexFunc(held, func(r tracker.Remnant) bool { return r.CID == w.own.CID })
	if i < 0 || !isNew(held[i]) {
		return nil
	}
	if ct.members.CheckWriter() != nil {
		return ct.sendOffer(ctx, w.own)
	}
	return ct.pin(ctx, w.own)
}

// pin pins a remnant for all owners of its item, unless the item needs none.
func (ct *Controller) pin(ctx context.Context, o offer) error {
	f, err := ct.familyOf(ctx, o.Item)
	if err != nil || !ct.needsRemnant(f.item) {
		return err
	}
	return ct.loop.Commit(ctx, f.appendMissing(nil, o), nil)
}

// findContained returns the remnants of which a larger one with enough copies has every block. An
// error means that there can be more.
func (ct *Controller) findContained(ctx context.Context, f family, w *watch) (contained []cid.Cid, err error) {
	for i, large := range f.listed {
		if slices.Contains(contained, large.CID) || !ct.hasCopies(large) || !ct.shouldCompare(large) {
			continue
		}

		for _, small := range f.listed[i+1:] {
			pair := [2]cid.Cid{large.CID, small.CID}
			if w.apart[pair] || slices.Contains(contained, small.CID) {
				continue
			}

			contains, failed := remnant.Contains(ctx, ct.block, large.CID, small.CID)
			if contains {
				contained = append(contained, small.CID)
			} else if failed == nil {
				w.apart[pair] = true
			}
			err = cmp.Or(err, failed)
		}
	}
	return contained, err
}

// shouldCompare reports whether this peer compares a remnant with others. That can read all its
// blocks, so it is left to the writers who hold it, if any is online.
func (ct *Controller) shouldCompare(s pinset.Summary) bool {
	a := ct.members.Authority()
	connected := ct.members.Connected()
	isLeftToOthers := false
	for _, h := range s.Holdings {
		if h.Status != pinset.StatusPinned || !a.CanWrite(h.Peer) {
			continue
		}
		if h.Peer == ct.cfg.Self {
			return true
		}
		isLeftToOthers = isLeftToOthers || connected[h.Peer]
	}
	return !isLeftToOthers && ct.members.CheckWriter() == nil
}

func (ct *Controller) block(ctx context.Context, c cid.Cid) ([]byte, error) {
	return ct.cfg.Block(ctx, cid.Undef, c)
}
