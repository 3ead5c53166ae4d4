package recovery

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/copier"
	"github.com/pinfold/pinfold/internal/cluster/fetch/downlink"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// The member that should hold a shard rebuilds the blocks of it that nobody has. So nobody coordinates
// repairs, and they write nothing to the replicated state. The blocks of the other shards stay in memory.

// Repair rebuilds and stores the blocks of a shard that the IPFS node lacks. If some are lost, it
// stores the others, and fails. c is the copy that has found no source; the counts continue from it.
func (rc *Recovery) Repair(ctx context.Context, pin pinset.Pin, c *copier.Copy) error {
	end := c.KeepActive()
	select {
	case rc.stripes.repairing <- struct{}{}:
		defer func() { <-rc.stripes.repairing }()
	case <-ctx.Done():
	}

	end()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	rebuilt, lost, err := rc.rebuild(ctx, c, pin)
	if err != nil {
		return err
	}

	if len(rebuilt) > 0 || len(lost) == 0 {
		err = rc.storeRebuilt(ctx, c, rebuilt, lost)
	}
	if err == nil && len(lost) > 0 {
		return pinset.NotFound("the members that are online have too little of the other shards to rebuild %s; number of missing blocks: %d", pin.CID, len(lost))
	}
	return err
}

// storeRebuilt copies a shard again, with the rebuilt blocks and without the lost ones.
func (rc *Recovery) storeRebuilt(ctx context.Context, c *copier.Copy, rebuilt map[cid.Cid][]byte, lost []parts.Block) (err error) {
	if rebuilt[c.Root], err = rc.Downlink.Get(ctx, cid.Undef, c.Root); err != nil {
		return err
	}
	var without []cid.Cid
	for _, b := range lost {
		without = append(without, b.CID)
	}

	again := c.Again(false, without...) // rebuild has counted the traffic
	return again.Run(ctx, func(ctx context.Context) {
		again.EachMissing(ctx, 1, func(l dagwalk.Ref) (err error) {
			data, ok := rebuilt[l.CID]
			if !ok {
				data, err = rc.Downlink.Local.Get(ctx, cid.Undef, l.CID)
			}
			if err != nil || !uplink.Matches(l.CID, data) {
				again.Skip(ctx, l)
				return nil
			}
			return again.Store(ctx, l, data)
		})
	})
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
func (rc *Recovery) rebuild(ctx context.Context, c *copier.Copy, pin pinset.Pin) (rebuilt map[cid.Cid][]byte, lost []parts.Block, err error) {
	defer c.KeepActive()() // each request has a timeout
	among, err := rc.shardsBeside(ctx, pin)
	if err != nil {
		return nil, nil, err
	}
	wanted, err := rc.describe(ctx, pin.CID)
	if err != nil {
		return nil, nil, err
	}

	// A stripe that cannot be rebuilt must not keep space from other items.
	stripe := rc.locateStripe(ctx, pin.PlacementKey, wanted, among)
	if seemsReadable(stripe, wanted) && c.Opts.Reserve != nil && !c.Opts.OnlyNew && !c.Opts.Reserve(pin.Size) { // before it causes any traffic
		return nil, nil, c.Meter.NoSpace()
	}

	rebuilt = map[cid.Cid][]byte{}
	lost = slices.DeleteFunc(wanted.Blocks(), func(b parts.Block) bool {
		data, err := rc.Downlink.Local.Get(ctx, cid.Undef, b.CID)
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
			entries := make([]parts.Entry, len(lost))
			for i, b := range lost {
				entries[i] = b.Entry
			}
			rc.load(ctx, c, s, entries)
			take(entries)
			continue
		}
		source := s.Source(func(entries []parts.Entry) { rc.load(ctx, c, s, entries) })
		source.Unlikely = s.unlikely
		sources = append(sources, source)
	}

	computed, err := parts.Rebuild(wanted.Raid, wanted.Number, lost, sources)
	if err != nil {
		rc.Log.Debug("cannot rebuild all blocks of a shard", "shard", pin.CID, "err", err)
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
func (rc *Recovery) locateStripe(ctx context.Context, placementKey pinset.PlacementKey, wanted parts.Shard, among []*knownShard) []locatedShard {
	var mu sync.Mutex
	var asking sync.WaitGroup
	var found, unlikely []locatedShard
	for _, known := range among {
		if known.pin.PlacementKey != placementKey {
			continue
		}
		asking.Go(func() {
			s, err := rc.describe(ctx, known.pin.CID)
			if err != nil || s.Stripe != wanted.Stripe || s.Raid != wanted.Raid {
				return
			}

			located := rc.locate(ctx, known.pin, s)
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

func (rc *Recovery) locate(ctx context.Context, pin pinset.Pin, s parts.Shard) locatedShard {
	out := locatedShard{Shard: s, cid: pin.CID}
	if len(s.Entries) == 0 {
		return out
	}

	last := s.Entries[len(s.Entries)-1].CID
	_, err := rc.Downlink.Local.Get(ctx, cid.Undef, last)
	out.from = rc.Downlink.WhoHas(ctx, last, rc.Downlink.Network.Connected())
	out.unlikely = err != nil && len(out.from) == 0 && rc.isAway(ctx, pin)

	// A holder may have been slow to answer, or may have lost just this one block.
	for _, id := range rc.holdersInReach(pin) {
		if id != rc.Self && !slices.Contains(out.from, id) {
			out.from = append(out.from, id)
		}
	}
	return out
}

// load sets the Data of those entries of a shard that this peer or one of the shard's members has intact.
func (rc *Recovery) load(ctx context.Context, c *copier.Copy, s locatedShard, entries []parts.Entry) {
	var links []dagwalk.Ref
	for i, e := range entries {
		if data, err := rc.Downlink.Local.Get(ctx, cid.Undef, e.CID); err == nil && e.Matches(data) {
			entries[i].Data = data
		} else {
			links = append(links, dagwalk.Ref{CID: e.CID, Size: e.Size, Offset: uint64(i)})
		}
	}

	done := make(chan struct{}, len(links))
	opts := downlink.TransferOptions{Root: s.cid, Holders: s.from, Done: func(l dagwalk.Ref, data []byte, err error) {
		c.Meter.Receive(uint64(len(data)))
		if err == nil && uint64(len(data)) == l.Size {
			entries[l.Offset].Data = data
		}
		done <- struct{}{}
	}}
	opts.IsUrgent = c.Opts.IsUrgent
	t := rc.Downlink.Open(ctx, opts)
	defer t.Close()

	t.Want(links...)
	for range links {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}
