package tracker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/stored"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// Before this peer deletes a copy of an item that is still pinned, two things must hold. The
// status reports of enough holders cover the item, and these holders confirm their copies when
// they are asked. A report covers all pins at once, so a single mistake in it could otherwise
// cost any number of files.

// enoughCopies is how many other members must hold a pin before a removed peer deletes
// its copy, even if every member should hold the pin. Some members can be full or offline
// for ever.
const enoughCopies = 2

const (
	confirmBatch  = 256                // maximum number of CIDs in one request
	confirmFresh  = time.Minute        // a member is not asked again for this long after it has confirmed a copy
	confirmRecent = 24 * time.Hour     // maximum age of the latest confirmation of an item
	confirmValid  = 7 * 24 * time.Hour // time for which the confirmation of a member that is offline counts
)

// requirement says which members must hold a pin before this peer deletes its copy.
type requirement struct {
	pin   pinset.Pin
	among []peer.ID // the members whose copies count, without this peer and guests
	need  int       // how many of them must hold the pin

	isWitness bool // see witnessFor and outsideEachHousehold; members with temporary copies cannot stand in
}

// requirementsOf returns a requirement for each pin that needs more of the DAG than is assigned
// to this peer. It returns false if the cluster has too few members for one of these pins.
func (t *Tracker) requirementsOf(ctx context.Context, view *allocation.View, f *facts, pins []pinset.Pin) (out []requirement, possible bool, err error) {
	var newcomers []pinset.Newcomer
	if !f.ownerLeaves && f.entry.FirstSeen > 0 {
		newcomers = t.newcomersSince(firstPinned(f.entry, pins))
	}

	for _, p := range pins {
		if ledger.ExtentOf(p.Mode) <= f.assigned.extent {
			continue
		}
		if p.Split {
			if len(newcomers) > 0 || t.cfg.ConfirmSplit == nil || !t.cfg.ConfirmSplit(ctx, p) {
				return nil, false, nil
			}
			continue
		}

		size, err := t.deps.State.Size(ctx, p.CID)
		if err != nil {
			return nil, false, err
		}

		it := allocation.ItemOf(p, size)
		at := view.Allocate(it)
		among, need, short := at.Holders, at.Required, at.Short > 0
		if p.Shard > 0 { // a mirror can have the other shards of the stripe, too
			among = at.Chosen()
		}
		if !view.Has(t.cfg.Self) {
			short = false
			if view.Everywhere(it) {
				need = min(need, enoughCopies)
			}
		}

		if short {
			return nil, false, nil
		}
		others := slices.DeleteFunc(slices.Sorted(slices.Values(among)), func(id peer.ID) bool { return id == t.cfg.Self })
		r := t.withoutGuests(requirement{pin: p, among: slices.Compact(others), need: max(need, 1)})
		out = append(append(out, r), t.witnessFor(r, newcomers)...)

		for _, elsewhere := range outsideEachHousehold(view, t.cfg.Self, others, r.need) {
			if len(t.ableHolders(ctx, p, elsewhere)) > 0 {
				out = append(out, t.withoutGuests(requirement{pin: p, among: elsewhere, need: 1, isWitness: true}))
			}
		}
	}
	return out, true, nil
}

// outsideEachHousehold finds the households whose holders alone could confirm enough copies, and
// returns for each the holders outside it. This peer may have the last copy outside such a household,
// so it waits for one of them.
func outsideEachHousehold(view *allocation.View, self peer.ID, holders []peer.ID, need int) (out [][]peer.ID) {
	for i, id := range holders {
		isThere := func(other peer.ID) bool { return view.SameHousehold(id, other) }
		if isThere(self) || slices.IndexFunc(holders, isThere) < i {
			continue
		}

		elsewhere := slices.DeleteFunc(slices.Clone(holders), isThere)
		if len(holders)-len(elsewhere) >= max(2, need) {
			out = append(out, elsewhere)
		}
	}
	return out
}

// isCovered reports whether the status reports of enough other members say that they hold an
// item. A copy that this peer keeps in place of other members is never covered.
func (t *Tracker) isCovered(ctx context.Context, f *facts, required []requirement) bool {
	return f.assigned.temporary == nothing && allMet(required, func(r *requirement, id peer.ID) bool { return t.deps.Coverage.Covered(ctx, r.pin, id) })
}

func allMet(required []requirement, counts func(*requirement, peer.ID) bool) bool {
	for i := range required {
		r, have := &required[i], 0
		for _, id := range r.among {
			if counts(r, id) {
				have++
			}
		}
		if have < r.need {
			return false
		}
	}
	return true
}

// confirmations contains the members that have confirmed their copies of one item, by the
// text of their IDs.
type confirmations map[string]confirmation

type confirmation struct {
	Extent extent `cbor:"have"`
	At     int64  `cbor:"at"` // in Unix milliseconds
}

// has reports whether a member has confirmed a pin within the given time.
func (c confirmations) has(p pinset.Pin, id peer.ID, within time.Duration) bool {
	answer := c[id.String()]
	return answer.Extent >= ledger.ExtentOf(p.Mode) && time.Since(time.UnixMilli(answer.At)).Abs() < within
}

// isConfirmed reports whether enough holders have confirmed their copies. They can do so on
// different days, but for each pin one answer must be recent.
func (t *Tracker) isConfirmed(ctx context.Context, required []requirement, got confirmations) bool {
	for _, r := range required {
		isRecent := func(id peer.ID) bool { return got.has(r.pin, id, confirmRecent) && t.confirms(ctx, &r, id, got) }
		if !slices.ContainsFunc(r.among, isRecent) {
			return false
		}
	}
	return allMet(required, func(r *requirement, id peer.ID) bool { return t.confirms(ctx, r, id, got) })
}

// confirms reports whether a holder's confirmation counts. Its report must still cover the copy,
// and it must not be absent, because it may then be gone for good.
func (t *Tracker) confirms(ctx context.Context, r *requirement, id peer.ID, got confirmations) bool {
	_, absent, _ := t.deps.Absence.Away()
	return !absent[id] && got.has(r.pin, id, confirmValid) && t.deps.Coverage.Covered(ctx, r.pin, id)
}

// askHolders asks the members in the requirements for their copies, and updates the
// confirmations of each item. If a member does not answer, its earlier confirmation stays.
func (t *Tracker) askHolders(ctx context.Context, required map[cid.Cid][]requirement, got map[cid.Cid]confirmations) {
	questions := map[peer.ID][]cid.Cid{}
	for k, list := range required {
		if got[k] == nil {
			got[k] = confirmations{}
		}
		for _, r := range list {
			for _, id := range r.among {
				if asked := questions[id]; !got[k].has(r.pin, id, confirmFresh) && (len(asked) == 0 || asked[len(asked)-1] != k) {
					questions[id] = append(asked, k)
				}
			}
		}
	}

	var mu sync.Mutex
	var asking sync.WaitGroup
	for id, cids := range questions {
		asking.Go(func() {
			for part := range slices.Chunk(cids, confirmBatch) {
				kept, err := t.deps.Holders.Confirm(ctx, id, part)
				if err != nil {
					return // the caller asks again later
				}
				mu.Lock()
				recordAnswer(got, id, part, kept)
				mu.Unlock()
				t.noteReading(part, kept)
			}
		})
	}
	asking.Wait()
}

func recordAnswer(got map[cid.Cid]confirmations, id peer.ID, asked []cid.Cid, kept []pinset.Local) {
	for _, k := range asked {
		delete(got[k], id.String())
	}
	for _, l := range kept {
		if k := pinset.V1(l.CID); slices.Contains(asked, k) && l.Status == pinset.StatusPinned {
			got[k][id.String()] = confirmation{ledger.ExtentOf(l.Mode), time.Now().UnixMilli()}
		}
	}
}

// noteReading remembers the items that a holder is still reading, so that it is asked again soon.
func (t *Tracker) noteReading(asked []cid.Cid, kept []pinset.Local) {
	for _, l := range kept {
		if k := pinset.V1(l.CID); l.Status == pinset.StatusQueued && slices.Contains(asked, k) {
			t.beingRead.Store(k, true)
		}
	}
}

// wasBeingRead reports whether a holder has said since the last call that it is reading an item.
func (t *Tracker) wasBeingRead(k cid.Cid) bool {
	_, ok := t.beingRead.LoadAndDelete(k)
	return ok
}

func (t *Tracker) confirmationsKey() ds.Key { return ds.NewKey("/tracker/confirmed/" + t.cfg.Cluster) }

func (t *Tracker) storedConfirmations(k cid.Cid) stored.Value[confirmations] {
	return stored.CBOR[confirmations](t.deps.Ledger, t.confirmationsKey().ChildString(pinset.CIDText(k)))
}

// collectConfirmations returns the stored confirmations of some items. If ask is set, it first
// asks the holders. The answers are stored, because the holders may be online on different days.
func (t *Tracker) collectConfirmations(ctx context.Context, required map[cid.Cid][]requirement, ask bool) (map[cid.Cid]confirmations, error) {
	got, before := map[cid.Cid]confirmations{}, map[cid.Cid]confirmations{}
	for k := range required {
		list, err := t.storedConfirmations(k).Load(ctx) // if the record is damaged, the members are asked again
		if err != nil {
			return nil, fmt.Errorf("read confirmations: %w", err)
		}
		if list != nil {
			got[k], before[k] = list, maps.Clone(list)
		}
	}

	if !ask {
		return got, nil
	}
	t.askHolders(ctx, required, got)
	for k, list := range got {
		if maps.Equal(list, before[k]) {
			continue
		}
		if err := t.storedConfirmations(k).Save(ctx, list); err != nil {
			return nil, fmt.Errorf("store confirmations: %w", err)
		}
	}
	return got, nil
}

// forgetConfirmations deletes the confirmations of items that this peer no longer holds.
func (t *Tracker) forgetConfirmations(ctx context.Context) error {
	rows, err := t.deps.Ledger.Query(ctx, query.Query{Prefix: t.confirmationsKey().String(), KeysOnly: true})
	if err != nil {
		return err
	}

	all, err := rows.Rest()
	for _, row := range all {
		key := ds.RawKey(row.Key)
		var e entry
		if k, invalid := pinset.ParseCID(key.BaseNamespace()); invalid == nil && err == nil {
			e, err = t.ledger.Get(ctx, pinset.V1(k))
		}
		if err == nil && e.Placed == nothing {
			err = t.deps.Ledger.Delete(ctx, key)
		}
	}
	return err
}

// checkSurplus finds out whether this peer may delete the part of an item that is not assigned
// to it. It asks the holders only when the grace period is over.
func (t *Tracker) checkSurplus(ctx context.Context, g *inspection) error {
	g.covered, g.unconfirmed = false, true
	required, possible, err := t.requirementsOf(ctx, g.view, &g.facts, g.pins)
	if err != nil || !possible {
		return err
	}

	g.covered, g.unconfirmed = t.isCovered(ctx, &g.facts, required), len(required) > 0
	g.holders = countHolders(g.view, g.pins, nil, nil)
	g.possibleHolders = countHolders(g.view, g.pins, required, func(*requirement, peer.ID) bool { return true })
	graceIsOver := g.grace == 0 || g.entry.Covered > 0 && time.Since(time.UnixMilli(g.entry.Covered)) >= g.grace
	if !g.covered || !g.unconfirmed || !graceIsOver || !t.deps.Holders.MayAsk() {
		return nil
	}

	got, err := t.collectConfirmations(ctx, map[cid.Cid][]requirement{g.cid: required}, true)
	g.unconfirmed = err != nil || !t.isConfirmed(ctx, required, got[g.cid])
	g.holders = countHolders(g.view, g.pins, required, func(r *requirement, id peer.ID) bool { return t.confirms(ctx, r, id, got[g.cid]) })
	return err
}

// Kept answers another member that wants to delete its copies. It returns those of the given
// CIDs that the IPFS node holds, and that this peer intends to keep. So two members that both
// want to delete a copy never rely on each other. A copy has StatusPinned only if this peer has
// shown that it can read it. While it is still reading, the status is StatusQueued.
func (t *Tracker) Kept(ctx context.Context, cids []cid.Cid) ([]pinset.Local, error) {
	if t.wrongNode() != nil {
		return nil, nil // after an error, the member would go on relying on earlier answers
	}
	if !t.hasPinset() {
		return nil, pinset.Errorf(pinset.KindUnavailable, "this peer does not have the complete pinset yet")
	}

	var kept []pinset.Local
	for _, c := range cids {
		x, size, err := t.keptExtent(ctx, pinset.V1(c))
		if err != nil {
			return nil, err
		}
		if x > nothing {
			kept = append(kept, pinset.Local{CID: c, Mode: x.Mode(), Size: size, Status: pinset.StatusPinned})
		}
	}

	if t.cfg.Readable != nil {
		kept = t.cfg.Readable(ctx, kept)
	}
	if err := t.markRelied(ctx, kept); err != nil {
		return nil, err
	}
	return t.stillKept(ctx, kept)
}

// stillKept leaves out the copies that this peer has begun to give up while it read them.
func (t *Tracker) stillKept(ctx context.Context, copies []pinset.Local) (out []pinset.Local, err error) {
	for _, l := range copies {
		k := pinset.V1(l.CID)
		x, _, err := t.intendedExtent(ctx, k)
		if err != nil {
			return nil, err
		}
		if x < ledger.ExtentOf(l.Mode) {
			continue
		}
		if err := t.dropConfirmations(ctx, k); err != nil {
			return nil, err
		}
		out = append(out, l)
	}
	return out, nil
}

// dropConfirmations deletes the confirmations of an item before this peer confirms its own copy.
// The member that asks may then delete its copy, so its earlier answer is no longer true.
func (t *Tracker) dropConfirmations(ctx context.Context, k cid.Cid) error {
	key := t.confirmationsKey().ChildString(pinset.CIDText(k))
	if has, err := t.deps.Ledger.Has(ctx, key); err != nil || !has {
		return err
	}
	return errors.Join(t.deps.Ledger.Delete(ctx, key), t.deps.Ledger.Sync(ctx, key))
}

// intendedExtent returns how much of an item this peer holds according to its ledger, and intends to keep.
func (t *Tracker) intendedExtent(ctx context.Context, k cid.Cid) (extent, entry, error) {
	if t.isGivingUp(k) {
		return nothing, entry{}, nil
	}
	e, err := t.ledger.Get(ctx, k)
	if err != nil || e.State != pinset.StatusPinned {
		return nothing, e, err
	}
	_, w, err := t.readAssignment(ctx, t.deps.Views.View(), k)
	if err != nil {
		return nothing, e, err
	}
	return min(e.Held(), max(w.extent, w.temporary)), e, nil
}

// keptExtent is like intendedExtent, but also asks the node for its pin. size is 0 if it is unknown.
func (t *Tracker) keptExtent(ctx context.Context, k cid.Cid) (x extent, size uint64, err error) {
	x, e, err := t.intendedExtent(ctx, k)
	if x == nothing {
		return nothing, 0, err
	}

	pin, err := t.findPin(ctx, k, e)
	switch {
	case err != nil && pinset.KindOf(err) != pinset.KindNotFound:
		return nothing, 0, err
	case err != nil || pin.Incomplete || t.prefix.IsForeign(pin.Name):
		t.scheduleCheck(k)
		return nothing, 0, nil
	}
	return min(x, ledger.ExtentOf(pin.Mode)), e.Size, nil
}
