package fetch

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// The member that should hold a shard rebuilds the blocks of it that nobody has. So nobody coordinates
// repairs, and they write nothing to the replicated state. The blocks of the other shards stay in memory.

// repair rebuilds and stores the blocks of a shard that the IPFS node lacks. If some are lost, it
// stores the others, and fails. c is the copy that has found no source; the counts continue from it.
func (ft *Fetcher) repair(ctx context.Context, pin pinset.Pin, c *copier) error {
	end := c.keepActive()
	select {
	case ft.stripes.repairing <- struct{}{}:
		defer func() { <-ft.stripes.repairing }()
	case <-ctx.Done():
	}

	end()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	rebuilt, lost, err := c.rebuild(ctx, pin)
	if err != nil {
		return err
	}

	if len(rebuilt) > 0 || len(lost) == 0 {
		err = c.storeRebuilt(ctx, rebuilt, lost)
	}
	if err == nil && len(lost) > 0 {
		return pinset.NotFound("the members that are online have too little of the other shards to rebuild %s; number of missing blocks: %d", pin.CID, len(lost))
	}
	return err
}

// storeRebuilt copies a shard again, with the rebuilt blocks and without the lost ones.
func (c *copier) storeRebuilt(ctx context.Context, rebuilt map[cid.Cid][]byte, lost []parts.Block) (err error) {
	opts := c.opts
	done := c.meter.Done()
	if !opts.OnlyNew {
		done = pinset.Progress{} // the blocks on the node are counted again
	}

	opts.Received = nil // rebuild has counted the traffic
	again := c.ft.newCopier(c.root, opts, done)
	again.rebuilt = rebuilt
	for _, b := range lost {
		again.seen.Visit(b.CID)
	}

	if again.rebuilt[c.root], err = c.ft.blocks.Get(ctx, cid.Undef, c.root); err != nil {
		return err
	}
	return again.run(ctx, []peer.ID{c.ft.self})
}

// locatedShard is a shard with the members to ask for its blocks.
type locatedShard struct {
	parts.Shard
	cid      cid.Cid
	from     []peer.ID
	unlikely bool // none of them seems to have the shard, but they may have some of it
}

// rebuild returns the blocks of a shard that the IPFS node lacks. lost contains those that it could
// neither get nor compute.
func (c *copier) rebuild(ctx context.Context, pin pinset.Pin) (rebuilt map[cid.Cid][]byte, lost []parts.Block, err error) {
	defer c.keepActive()() // each request has a timeout
	among, err := c.ft.shardsBeside(ctx, pin)
	if err != nil {
		return nil, nil, err
	}
	wanted, err := c.ft.describe(ctx, pin.CID)
	if err != nil {
		return nil, nil, err
	}

	// A stripe that cannot be rebuilt must not keep space from other items.
	stripe := c.ft.locateStripe(ctx, pin.PlacementKey, wanted, among)
	if seemsReadable(stripe, wanted) && c.opts.Reserve != nil && !c.opts.OnlyNew && !c.opts.Reserve(pin.Size) { // before it causes any traffic
		return nil, nil, c.meter.NoSpace()
	}

	rebuilt = map[cid.Cid][]byte{}
	lost = slices.DeleteFunc(wanted.Blocks(), func(b parts.Block) bool {
		data, err := c.ft.blocks.stored(ctx, cid.Undef, b.CID)
		return err == nil && b.Matches(data)
	})
	take := func(entries []parts.Entry) {
		for _, e := range entries {
			if e.Data != nil {
				rebuilt[e.CID] = e.Data
			}
		}
		lost = slices.DeleteFunc(lost, func(b parts.Block) bool { return rebuilt[b.CID] != nil })
	}

	// A block that a member has costs a K-th of the traffic of one that is computed.
	var sources []parts.Source
	for _, s := range stripe {
		if s.Number == wanted.Number {
			take(c.readBlocks(ctx, s, lost))
			continue
		}
		source := s.Source(func(entries []parts.Entry) { c.load(ctx, s, entries) })
		source.Unlikely = s.unlikely
		sources = append(sources, source)
	}

	computed, err := parts.Rebuild(wanted.Raid, wanted.Number, lost, sources)
	if err != nil {
		c.ft.log.Debug("cannot rebuild all blocks of a shard", "shard", pin.CID, "err", err)
	}
	take(computed)
	return rebuilt, lost, context.Cause(ctx)
}

// seemsReadable reports whether the members seem to have a shard, or enough others of its stripe.
func seemsReadable(stripe []locatedShard, wanted parts.Shard) bool {
	found := slices.DeleteFunc(slices.Clone(stripe), func(s locatedShard) bool { return s.unlikely })
	return len(found) >= wanted.Raid.Data() || slices.ContainsFunc(found, func(s locatedShard) bool { return s.Number == wanted.Number })
}

// locateStripe returns the shards of a stripe, the smallest first and the unlikely ones last. It asks
// for one block of each, so that a stripe which cannot be rebuilt costs little traffic.
func (ft *Fetcher) locateStripe(ctx context.Context, placementKey pinset.PlacementKey, wanted parts.Shard, among []*knownShard) []locatedShard {
	var mu sync.Mutex
	var asking sync.WaitGroup
	var found, unlikely []locatedShard
	for _, known := range among {
		if known.pin.PlacementKey != placementKey {
			continue
		}
		asking.Go(func() {
			s, err := ft.describe(ctx, known.pin.CID)
			if err != nil || s.Stripe != wanted.Stripe || s.Raid != wanted.Raid {
				return
			}

			located := ft.locate(ctx, known.pin, s)
			mu.Lock()
			defer mu.Unlock()
			if located.unlikely {
				unlikely = append(unlikely, located)
			} else {
				found = append(found, located)
			}
		})
	}

	asking.Wait()
	bySize := func(a, b locatedShard) int {
		return cmp.Or(cmp.Compare(a.Size(), b.Size()), cmp.Compare(a.Number, b.Number))
	}
	slices.SortFunc(found, bySize)
	slices.SortFunc(unlikely, bySize)
	return append(found, unlikely...)
}

func (ft *Fetcher) locate(ctx context.Context, pin pinset.Pin, s parts.Shard) locatedShard {
	out := locatedShard{Shard: s, cid: pin.CID, from: []peer.ID{ft.self}}
	if len(s.Entries) == 0 {
		return out
	}

	last := s.Entries[len(s.Entries)-1].CID
	_, err := ft.blocks.stored(ctx, cid.Undef, last)
	out.from = append(out.from, ft.whoHas(ctx, last, ft.network.Connected())...)
	out.unlikely = err != nil && len(out.from) == 1 && ft.isAway(ctx, pin)

	// A holder may have been slow to answer, or may have lost just this one block.
	for _, id := range ft.holdersInReach(pin) {
		if !slices.Contains(out.from, id) {
			out.from = append(out.from, id)
		}
	}
	return out
}

// readBlocks returns the entries of some blocks of a shard, with the Data that a member has sent.
func (c *copier) readBlocks(ctx context.Context, s locatedShard, blocks []parts.Block) []parts.Entry {
	entries := make([]parts.Entry, len(blocks))
	for i, b := range blocks {
		entries[i] = b.Entry
	}
	c.load(ctx, s, entries)
	return entries
}

// load sets the Data of those entries of a shard that one of its members has intact.
func (c *copier) load(ctx context.Context, s locatedShard, entries []parts.Entry) {
	var rest []*parts.Entry
	for i := range entries {
		rest = append(rest, &entries[i])
	}

	for _, id := range s.from {
		if len(rest) == 0 {
			return
		}
		for batch := range slices.Chunk(rest, max(1, maxCIDs/2/sizeInRequest(rest[0].CID))) {
			if !c.loadFrom(ctx, id, s.cid, batch) {
				break
			}
		}
		rest = slices.DeleteFunc(rest, func(e *parts.Entry) bool { return e.Data != nil })
	}
}

// loadFrom sets the Data of the entries that a member sends intact. It reports whether the member
// has answered for all of them.
func (c *copier) loadFrom(ctx context.Context, id peer.ID, shard cid.Cid, entries []*parts.Entry) bool {
	read := func(k cid.Cid) ([]byte, bool, error) {
		data, err := c.ft.blocks.stored(ctx, cid.Undef, k)
		if ipfsclient.IsLost(err) {
			return nil, false, nil
		}
		return data, true, err
	}
	if id != c.ft.self {
		release, ok := c.awaitTurn(ctx, id)
		if !ok {
			return false
		}
		defer release()

		links := make([]dagwalk.Ref, len(entries))
		for i, e := range entries {
			links[i].CID = e.CID
		}

		answer, end := c.ask(ctx, id, shard, links)
		defer end()
		read = func(cid.Cid) ([]byte, bool, error) {
			data, found, err := readBlock(answer)
			c.meter.Receive(uint64(len(data)))
			return data, found, err
		}
	}

	for _, e := range entries {
		data, found, err := read(e.CID)
		if err != nil || ctx.Err() != nil {
			return false
		}
		if found && e.Matches(data) {
			e.Data = data
		}
	}
	return true
}
