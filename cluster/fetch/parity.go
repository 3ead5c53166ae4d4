package fetch

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/internal/parts"
	"github.com/pinfold/pinfold/pinset"
)

// A reader rebuilds only the block that it lacks, and stores nothing. It asks for the spans with the
// same kind of request as for the block, so the members apply the same limits and permissions.

// Limits of the blocks that are rebuilt for readers.
const (
	memberMemory   = 64 << 20 // bytes of the spans that are in memory for members at the same time
	strangerMemory = 16 << 20 // the same for strangers
	strangerRate   = 8 << 20  // bytes per second that are rebuilt for all strangers together
	strangerBlock  = 16 << 10 // a smaller block counts as this many bytes towards strangerRate
)

// missedTime is how long a shard that nobody has sent is tried last.
const missedTime = 30 * time.Second

// parityLimits bounds what readers can cause.
type parityLimits struct {
	members, strangers *semaphore.Weighted
	rate               *rate.Limiter
}

func newParityLimits() parityLimits {
	return parityLimits{semaphore.NewWeighted(memberMemory), semaphore.NewWeighted(strangerMemory), newLimiter(strangerRate)}
}

// take waits until a block of the given size may be rebuilt.
func (l parityLimits) take(ctx context.Context, w wanted, size uint32, raid pinset.Raid) (release func(), err error) {
	memory := l.members
	if w.kind != blockRequest {
		memory = l.strangers
		if err := l.rate.WaitN(ctx, max(int(size), strangerBlock)); err != nil {
			return nil, err
		}
	}
	bytes := min(int64(size)*int64(raid.Shards()), strangerMemory)
	return func() { memory.Release(bytes) }, memory.Acquire(ctx, bytes)
}

// GetOrRebuild is like Get without a root. If nobody sends a block of a coded archive, it computes
// the block from the other shards. It never starts a repair.
func (b *Blocks) GetOrRebuild(ctx context.Context, k cid.Cid) ([]byte, error) {
	if data, err := b.stored(ctx, cid.Undef, k); err == nil {
		return data, nil
	}
	return b.remoteOrRebuilt(ctx, wanted{cid: k, kind: blockRequest})
}

func (b *Blocks) remoteOrRebuilt(ctx context.Context, w wanted) ([]byte, error) {
	data, err := b.remoteFor(ctx, cid.Undef, w)
	if err == nil || ctx.Err() != nil {
		return data, err
	}
	// Only the cluster's IPFS node takes CIDs that no pin leads to.
	if data, ok := b.rebuild(ctx, w, scope{isInPin: w.kind != publicBlockRequest}); ok {
		return data, nil
	}
	return nil, err
}

// fromParity rebuilds a block that no member has sent, if it is in a shard.
func (ft *Fetcher) fromParity(ctx context.Context, w wanted, in scope) ([]byte, bool) {
	if ft.stripes.archives == nil {
		return nil, false
	}
	tried := map[*knownShard]bool{}
	for {
		at, ok := ft.findBlock(ctx, w, in, tried)
		if !ok {
			return nil, false
		}
		tried[at.shard] = true
		data, err := ft.rebuildBlock(ctx, w, at)
		if err == nil {
			ft.blocks.remember(w, cached{data: data})
			return data, true
		}
		ft.log.Debug("cannot rebuild a block for a reader", "cid", w.cid, "shard", at.shard.pin.CID, "err", err)
	}
}

// spanReader reads a span that is not empty, and lies within the shard.
type spanReader func(ctx context.Context, w wanted, shard *knownShard, s span) ([]byte, error)

// rebuildBlock computes a block from the other shards of its stripe, and checks it against its CID.
func (ft *Fetcher) rebuildBlock(ctx context.Context, w wanted, at position) ([]byte, error) {
	label, err := ft.labelOf(ctx, at.shard)
	if err != nil {
		return nil, err
	}

	release, err := ft.stripes.limits.take(ctx, w, at.span.Length, label.raid)
	if err != nil {
		return nil, err
	}
	defer release()

	block := parts.Shard{Stripe: label.stripe, Raid: label.raid, Number: label.number, Entries: []parts.Entry{{CID: w.cid, Size: uint64(at.span.Length)}}}
	others := ft.otherShards(ctx, at.shard, label)

	// A span cannot be checked on its own. If the result is wrong, whole blocks show which shard is.
	for _, read := range []spanReader{ft.spanFromHolder, ft.spanFromBlocks} {
		var spans [][]byte
		if spans, err = readSpans(ctx, w, at.span, label.raid, others, read); err != nil {
			return nil, err
		}
		var entries []parts.Entry
		if entries, err = block.Rebuild(spans); err == nil {
			return entries[0].Data, nil
		}
	}
	return nil, err
}

// otherShard is a shard of the stripe that a block is rebuilt from.
type otherShard struct {
	*knownShard
	shardLabel
	rank int // shards with a lower one are read first
}

// otherShards returns the rest of a stripe. This peer's own shard is first, and those that nobody
// has sent lately are last.
func (ft *Fetcher) otherShards(ctx context.Context, lost *knownShard, of shardLabel) (out []otherShard) {
	for _, shard := range ft.stripes.at(lost.pin.Place) {
		label, err := ft.labelOf(ctx, shard)
		if err != nil || label.stripe != of.stripe || label.raid != of.raid {
			continue
		}

		isRepeated := slices.ContainsFunc(out, func(o otherShard) bool { return o.number == label.number })
		if label.number == of.number || isRepeated {
			continue
		}

		other := otherShard{shard, label, label.number}
		if time.Since(time.Unix(0, shard.missed.Load())) < missedTime {
			other.rank += of.raid.Shards()
		} else if shard.sender.Load() == ft.self {
			other.rank = 0
		}
		out = append(out, other)
	}

	slices.SortFunc(out, func(a, b otherShard) int { return cmp.Compare(a.rank, b.rank) })
	return out
}

// readSpans reads one span of as many shards as the code needs. The result is for Shard.Rebuild.
func readSpans(ctx context.Context, w wanted, s span, raid pinset.Raid, from []otherShard, read spanReader) ([][]byte, error) {
	spans := make([][]byte, raid.Shards())
	for lacking := raid.Data(); lacking > 0; {
		if len(from) < lacking || ctx.Err() != nil {
			return nil, cmp.Or(ctx.Err(), error(pinset.NotFound("too few shards are online to rebuild %s", w.cid)))
		}
		next := from[:lacking]
		from = from[lacking:]
		var reading sync.WaitGroup
		for _, shard := range next {
			reading.Go(func() { spans[shard.number-1] = shard.read(ctx, w, s, read) })
		}

		reading.Wait()
		for _, shard := range next {
			if spans[shard.number-1] != nil {
				lacking--
			}
		}
	}
	return spans, nil
}

// read returns a span of the shard without its padding, or nil if nobody has sent it.
func (o otherShard) read(ctx context.Context, w wanted, s span, read spanReader) []byte {
	s = s.within(o.size)
	if s.isZero() {
		return []byte{}
	}
	data, err := read(ctx, w, o.knownShard, s)
	if err == nil {
		return data
	}
	if ctx.Err() == nil {
		o.missed.Store(time.Now().UnixNano())
	}
	return nil
}

// spanFromHolder gets a span from the member that has the shard. Nothing checks the bytes.
func (ft *Fetcher) spanFromHolder(ctx context.Context, w wanted, shard *knownShard, s span) ([]byte, error) {
	b, w := ft.blocks, wanted{shard.pin.CID, w.kind, s}
	if sender, _ := shard.sender.Load().(peer.ID); sender == "" || sender == ft.self {
		if data, err := b.own(ctx, w); err == nil {
			return data, nil
		}
	}
	if data, ok := b.search(ctx, cid.Undef, w, &shard.sender); ok {
		return data, nil
	}
	return b.own(ctx, w) // the shard may have moved here
}

// spanFromBlocks cuts a span out of the blocks of a shard, which are checked against their CIDs.
func (ft *Fetcher) spanFromBlocks(ctx context.Context, w wanted, shard *knownShard, s span) ([]byte, error) {
	described, err := ft.describe(ctx, shard.pin.CID)
	if err != nil {
		return nil, err
	}
	return readSpan(described, s, func(e parts.Entry) ([]byte, error) {
		block := wanted{cid: e.CID, kind: w.kind}
		if data, err := ft.blocks.own(ctx, block); err == nil && e.Matches(data) {
			return data, nil
		}
		return ft.blocks.remoteFor(ctx, cid.Undef, block)
	})
}
