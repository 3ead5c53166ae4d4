package fetch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/parts"
	"github.com/pinfold/pinfold/pinset"
)

// The member that should hold a shard rebuilds it if nobody has it. So nobody coordinates
// repairs, and they write nothing to the replicated state. The other shards stay in memory.

// repair rebuilds a shard, and stores the blocks that the IPFS node lacks. c is the copy
// that has found no source; the counts continue from it.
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

	shards, err := ft.shardsOf(ctx, func(parent pinset.Pin) bool { return parent.OwnerOfParts() == pin.Owner })
	if err != nil {
		return err
	}

	entries, err := c.rebuild(ctx, pin, shards)
	if err != nil {
		return err
	}

	opts, done := c.opts, c.meter.Done()
	if !opts.OnlyNew {
		done = pinset.Progress{} // the blocks on the node are counted again
	}

	opts.Received = nil // rebuild has counted the traffic
	c = ft.newCopier(c.root, opts, done)
	c.rebuilt = make(map[cid.Cid][]byte, len(entries))
	for _, e := range entries {
		c.rebuilt[e.CID] = e.Data
	}

	if c.rebuilt[c.root], err = ft.blocks.Get(ctx, cid.Undef, c.root); err != nil {
		return err
	}
	return c.run(ctx, []peer.ID{ft.self})
}

// locatedShard is a shard with the members that seem to have it.
type locatedShard struct {
	parts.Shard
	cid  cid.Cid
	from []peer.ID
}

// rebuild returns the blocks of a shard. among must contain the other shards of its stripe. A
// shard with a missing or wrong block counts as lost.
func (c *copier) rebuild(ctx context.Context, pin pinset.Pin, among []*knownShard) ([]parts.Entry, error) {
	defer c.keepActive()() // each request has a timeout
	wanted, err := c.ft.describe(ctx, pin.CID)
	if err != nil {
		return nil, err
	}

	found, bytes := c.ft.locateStripe(ctx, pin.Place, wanted, among), make([][]byte, wanted.Raid.Shards())
	i := slices.IndexFunc(found, func(s locatedShard) bool { return s.Number == wanted.Number })

	// A stripe that cannot be rebuilt must not keep space from other items.
	possible := i >= 0 || len(found) >= wanted.Raid.Data()
	if possible && c.opts.Reserve != nil && !c.opts.OnlyNew && !c.opts.Reserve(pin.Size) { // before it causes any traffic
		return nil, c.meter.NoSpace()
	}
	if i >= 0 {
		if bytes[wanted.Number-1] = c.readShard(ctx, found[i]); bytes[wanted.Number-1] != nil {
			return wanted.Rebuild(bytes)
		}
		found = slices.Delete(found, i, i+1)
	}

	for lacking := wanted.Raid.Data(); lacking > 0; {
		if len(found) < lacking || ctx.Err() != nil {
			return nil, cmp.Or(context.Cause(ctx), error(pinset.NotFound("the members that are online have %d of the %d shards that are needed to rebuild %s",
				wanted.Raid.Data()-lacking+len(found), wanted.Raid.Data(), pin.CID)))
		}

		var reading sync.WaitGroup
		next := found[:lacking]
		for _, s := range next {
			reading.Go(func() { bytes[s.Number-1] = c.readShard(ctx, s) })
		}

		reading.Wait()
		for _, s := range next {
			found = found[1:]
			if bytes[s.Number-1] != nil {
				lacking--
			}
		}
	}
	return wanted.Rebuild(bytes)
}

// locateStripe returns those shards of a stripe that a connected member or this peer seems to
// have, the smallest first. It asks for one block of each, so that a stripe which cannot be
// rebuilt costs little traffic.
func (ft *Fetcher) locateStripe(ctx context.Context, place pinset.Place, wanted parts.Shard, among []*knownShard) []locatedShard {
	var mu sync.Mutex
	var asking sync.WaitGroup
	found := map[int]locatedShard{}
	for _, known := range among {
		if known.pin.Place != place {
			continue
		}
		asking.Go(func() {
			s, err := ft.describe(ctx, known.pin.CID)
			if err != nil || s.Stripe != wanted.Stripe || s.Raid != wanted.Raid {
				return
			}
			if from := ft.locate(ctx, known.pin, s); len(from) > 0 {
				mu.Lock()
				defer mu.Unlock()
				found[s.Number] = locatedShard{s, known.pin.CID, from}
			}
		})
	}

	asking.Wait()
	return slices.SortedFunc(maps.Values(found), func(a, b locatedShard) int {
		return cmp.Or(cmp.Compare(a.Size(), b.Size()), cmp.Compare(a.Number, b.Number))
	})
}

func (ft *Fetcher) locate(ctx context.Context, pin pinset.Pin, s parts.Shard) (from []peer.ID) {
	if len(s.Entries) == 0 {
		return []peer.ID{ft.self}
	}
	k, connected := s.Entries[len(s.Entries)-1].CID, ft.network.Connected()
	if _, err := ft.blocks.stored(ctx, cid.Undef, k); err == nil {
		from = append(from, ft.self)
	}

	from = append(from, ft.whoHas(ctx, k, connected)...)
	for _, id := range ft.reports.View().Allocate(allocation.ItemOf(pin, 0)).Holders {
		// The holder may have been slow to answer, while others have just this one block.
		if slices.Contains(connected, id) && !slices.Contains(from, id) && ft.reports.Covered(ctx, pin, id) {
			from = append(from, id)
		}
	}
	return from
}

// readShard returns the blocks of a shard, one after the other, or nil if one is missing.
func (c *copier) readShard(ctx context.Context, s locatedShard) []byte {
	out, rest := make([]byte, 0, s.Size()), s.Entries
	for _, id := range s.from {
		for complete := true; complete && len(rest) > 0; {
			batch := rest[:min(len(rest), max(1, maxCIDs/2/(rest[0].CID.ByteLen()+8)))]
			n := c.readEntries(ctx, id, s.cid, batch, &out)
			rest, complete = rest[n:], n == len(batch)
		}
	}
	if len(rest) > 0 {
		return nil
	}
	return out
}

// readEntries appends blocks that a member sends to out, up to the first that is missing or
// wrong. It returns their number.
func (c *copier) readEntries(ctx context.Context, id peer.ID, shard cid.Cid, entries []parts.Entry, out *[]byte) int {
	read := func(k cid.Cid) ([]byte, bool, error) {
		data, err := c.ft.blocks.stored(ctx, cid.Undef, k)
		return data, true, err
	}
	if id != c.ft.self {
		release, ok := c.awaitTurn(ctx, id)
		if !ok {
			return 0
		}
		defer release()

		links := make([]pinset.Link, len(entries))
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

	for i, e := range entries {
		data, found, err := read(e.CID)
		if err != nil || ctx.Err() != nil || !found || !e.Matches(data) {
			return i
		}
		*out = append(*out, data...)
	}
	return len(entries)
}
