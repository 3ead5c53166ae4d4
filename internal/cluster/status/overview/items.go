package overview

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
	"time"
	"weak"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// Items returns one page of the list of items, and counts the items that match the query.
func (ag *Aggregator) Items(ctx context.Context, q ItemQuery) (ItemPage, error) {
	s, isCounting, err := ag.latest(ctx, judge.MaxFetchesAge)
	if err != nil {
		return ItemPage{}, err
	}

	now := ag.status.CircumstancesNow()
	isCurrent := !now.CutOff
	page, keys, ok := ag.firstPage(q, s)
	page.Counts = proven(page.Counts, isCurrent)
	if ok { // people often search after they have seen the first page, so prepare the index
		ag.tasks.Detach(ctx, members.TaskTimeout, func(ctx context.Context) {
			ag.index.mu.Lock()
			defer ag.index.mu.Unlock()
			_, _ = ag.pinEntries(ctx) // after an error, the search tries again
		})
	} else if page, keys, err = ag.findItems(ctx, q, s, isCurrent); err != nil {
		return page, err
	}

	fetches := ag.status.KnownFetches()
	page.Counting = isCounting
	for _, key := range keys {
		if key.list != nil {
			key.list.prove(isCurrent && !s.isOutdated)
			page.Items = append(page.Items, *key.list)
			continue
		}

		k := key.cid
		found, err := ag.inspect(ctx, k, now.Offline)
		if err != nil {
			return page, err
		}
		if found == nil {
			continue // the pin was removed in the meantime
		}

		it := itemOf(found.Pins, judge.Item(found, now, fetches))
		if owner := cmp.Or(key.further, q.Owner); (q.Owned || key.further != "") && it.Pin.Owner != owner {
			if it.Pin, err = ag.state.Pin(ctx, k, owner); err != nil {
				continue
			}
		}
		if n, ok := page.versions[versionKey{hashOf(k), key.further}]; ok && n != 1 {
			it.Versions = n
			it.Older = n == 0
			item, err := pinset.FindItem(ctx, ag.state, it.Pin.ItemKey())
			if err != nil {
				return page, err
			}
			it.Conflict = item.IsInConflict(it.Pin)
		}
		page.Items = append(page.Items, it)
	}

	page.versions = nil
	return page, nil
}

// itemKey names an entry of the list.
type itemKey struct {
	cid     cid.Cid
	further string // owner of the pin if it is a further one, otherwise ""
	list    *Item  // set in place of the others for a list of addresses
}

// itemsOnlyOn returns the hashes of the items that can be lost without some members.
func (ag *Aggregator) itemsOnlyOn(ctx context.Context, ids []peer.ID) (map[uint64]bool, error) {
	found, err := ag.status.OnlyOn(ctx, ids)
	hashes := map[uint64]bool{}
	for _, k := range found.CIDs {
		hashes[hashOf(k)] = true
	}
	return hashes, err
}

// findItems returns the items on one page, and counts all items that match the query.
// isCurrent is false if this peer is cut off.
func (ag *Aggregator) findItems(ctx context.Context, q ItemQuery, s *snapshot, isCurrent bool) (page ItemPage, keys []itemKey, err error) {
	var held map[uint64]bool
	if q.Only && q.Holder != "" {
		held, err = ag.itemsOnlyOn(ctx, append([]peer.ID{q.Holder}, q.With...))
	} else {
		held, err = ag.itemsHeldBy(ctx, q.Holder, s)
	}
	if err != nil {
		return page, nil, err
	}

	ag.index.mu.Lock()
	defer ag.index.mu.Unlock()
	entries, err := ag.pinEntries(ctx)
	if err != nil {
		return page, nil, err
	}

	anyState := len(q.States) == 0
	before := q.Before.Add(time.Second - 1).Unix() // rounded up, because the entries have whole seconds
	matches := search(q.Search)
	compare := func(a, b *pinEntry) int { return a.compare(b, q.Order) }
	var found []*pinEntry // matching entries; complete up to the end of the requested page
	var last *pinEntry    // entries that sort after this one are on later pages
	end := q.Offset + max(q.Limit, 1)
	page.Counts = map[pinset.State]int{}
	page.versions = countVersions(entries, &q)
	hasCID := cidPrefix(q.Search)
	lists := s.lists.clone()
	for r := range lists.group(entries, &q) {
		if !q.Owned && r.hidden || q.Owned && r.owner != q.Owner || q.Holder != "" && !held[r.hash] || !matches(r) {
			continue
		}

		e := s.entries.Find(r.key, r.cid)
		if q.Peer != "" && !e.waitsFor(q.Peer) {
			continue
		}

		state := s.stateOf(e) // unknown if the pin is newer than the snapshot
		hasMinimum := e != nil && (e.hasMinimum || e.isAlone)
		if r.isList() {
			state = judge.Proven(lists[r.owner].State, !s.isOutdated)
		}
		state = judge.Proven(state, isCurrent)

		// An older version is listed only if it lacks copies, or if the query is about a CID or a member.
		if n, ok := page.versions[r.versionKey()]; ok && n == 0 && hasMinimum && q.Holder == "" && !hasCID(r.cid) {
			continue
		}
		if !q.Before.IsZero() && r.created >= before {
			page.Newer++
			continue
		}

		page.All++
		page.Counts[state]++
		if r.here {
			page.Here++
		}
		if !anyState && !slices.Contains(q.States, state) || q.Here && !r.here {
			continue
		}

		page.Total++
		if last == nil || compare(r, last) < 0 {
			found = append(found, r)
		}
		if len(found) > 2*end+1000 { // sorting all entries would take long
			slices.SortFunc(found, compare)
			found, last = found[:end], found[end-1]
		}
	}

	slices.SortFunc(found, compare)
	found = found[min(q.Offset, len(found)):min(q.Offset+max(q.Limit, 0), len(found))]
	for _, r := range found {
		if r.isList() {
			keys = append(keys, itemKey{list: lists[r.owner]})
			continue
		}

		k, err := cid.Cast([]byte(r.cid))
		if err != nil {
			return page, nil, err
		}
		keys = append(keys, itemKey{cid: k, further: r.furtherOwner()})
	}
	return page, keys, nil
}

// itemsHeldBy returns hashes of the items that a member holds.
func (ag *Aggregator) itemsHeldBy(ctx context.Context, id peer.ID, s *snapshot) (map[uint64]bool, error) {
	out := map[uint64]bool{}
	if id == "" {
		return out, nil
	}
	if last := ag.held.Load(); last != nil && last.peer == id && last.entries.Value() == s.entries {
		return last.hashes, nil
	}

	scan := ag.newScan(ctx, ag.status.CircumstancesNow())
	for pins, err := range stream.GroupByCID(ag.state.SizedPins(ctx, "")) {
		if err != nil {
			return nil, err
		}
		if areParts(pins) {
			continue
		}
		if slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Split || p.IsAlias() }) {
			found, err := ag.inspect(ctx, pins[0].CID, scan.now.Offline)
			if err != nil {
				return nil, err
			}
			if found != nil && slices.Contains(judge.Item(found, scan.now, nil).Holders, id) {
				out[hashOf(pins[0].CID)] = true
			}
			continue
		}

		if _, hasCopy := scan.reports.Proofs(ctx, copies.Assign(scan.view, pins, 0)).Of(id); hasCopy {
			out[hashOf(pins[0].CID)] = true
		}
	}

	ag.held.Store(&heldItems{id, weak.Make(s.entries), out})
	return out, nil
}

// heldItems caches the last result of itemsHeldBy for the next page of the same list.
type heldItems struct {
	peer    peer.ID
	entries weak.Pointer[catalog.Snapshot[entry]]
	hashes  map[uint64]bool
}

// newestItems contains the newest items, for the first page of a list.
type newestItems struct {
	items []newItemKey // the latest first
	last  newItemKey   // items that are older than this one may be missing; undefined if the list is complete

	versions bool // whether some items may be older versions of others, have the same CID, or be rows of lists
}

type newItemKey struct {
	created int64 // in Unix seconds
	cid     cid.Cid
}

const maxNewest = 100

func (a newItemKey) compare(b newItemKey) int {
	if a.created != b.created {
		return cmp.Compare(b.created, a.created)
	}
	return strings.Compare(a.cid.KeyString(), b.cid.KeyString())
}

func (n *newestItems) add(c cid.Cid, e *entry) {
	n.versions = n.versions || !e.isPlain
	k := newItemKey{e.created, c}
	if n.last.cid.Defined() && k.compare(n.last) > 0 {
		return
	}

	i, _ := slices.BinarySearchFunc(n.items, k, newItemKey.compare)
	if n.items = slices.Insert(n.items, i, k); len(n.items) > maxNewest {
		n.items = n.items[:maxNewest]
		n.last = n.items[maxNewest-1]
	}
}

// firstPage returns the newest items without reading the index. It returns false if the
// caller must use the index.
func (ag *Aggregator) firstPage(q ItemQuery, s *snapshot) (page ItemPage, keys []itemKey, ok bool) {
	isPlain := reflect.DeepEqual(q, ItemQuery{Order: q.Order, Limit: q.Limit}) && (q.Order == "" || q.Order == ItemsNewest)
	if !isPlain || int(s.pins) < fewPins || s.newest.versions {
		return page, nil, false
	}

	t := ag.tally(s)
	n := min(q.Limit, t.Items)
	if n > len(s.newest.items) {
		return page, nil, false
	}

	for _, k := range s.newest.items[:n] {
		keys = append(keys, itemKey{cid: k.cid})
	}
	return ItemPage{Total: t.Items, All: t.Items, Counts: t.Counts, Here: ag.itemsHere(s)}, keys, true
}
