package recovery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/dag/parts"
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

// parallelReads is the number of blocks of a shard that are read at the same time.
const parallelReads = 16

// missedTime is how long a shard that nobody has sent is tried last.
const missedTime = 30 * time.Second

// parityLimits bounds what readers can cause.
type parityLimits struct {
	members, strangers *semaphore.Weighted
	rate               *rate.Limiter
}

func newParityLimits() parityLimits {
	return parityLimits{semaphore.NewWeighted(memberMemory), semaphore.NewWeighted(strangerMemory), lines.NewLimiter(strangerRate)}
}

// take waits until a block of the given size may be rebuilt.
func (l parityLimits) take(ctx context.Context, w uplink.Wanted, size uint32, raid pinset.Raid) (release func(), err error) {
	memory := l.members
	if w.Kind != uplink.BlockRequest {
		memory = l.strangers
		if err := l.rate.WaitN(ctx, max(int(size), strangerBlock)); err != nil {
			return nil, err
		}
	}
	bytes := min(int64(size)*int64(raid.Shards()), strangerMemory)
	return func() { memory.Release(bytes) }, memory.Acquire(ctx, bytes)
}

// Replacement returns a block that this peer's copy of root has lost. If no member sends the block
// and root is a shard, it computes the block. It stores nothing.
func (rc *Recovery) Replacement(ctx context.Context, root, k cid.Cid) ([]byte, error) {
	data, notSent := rc.Downlink.Get(ctx, cid.Undef, k)
	pin, isShard := rc.ShardPin(ctx, root)
	if notSent == nil || !isShard {
		return data, notSent
	}

	shards, err := rc.shardsBeside(ctx, pin)
	if err != nil {
		return nil, err
	}
	described, err := rc.describe(ctx, pin.CID)
	if err != nil {
		return nil, err
	}

	own := slices.IndexFunc(shards, func(s *knownShard) bool { return s.pin.CID == pin.CID })
	for _, b := range described.Blocks() {
		if own >= 0 && b.CID == k {
			at := position{shards[own], uplink.Span{Offset: uint32(b.Offset), Length: uint32(b.Size)}}
			return rc.rebuildBlock(ctx, uplink.Wanted{CID: k, Kind: uplink.BlockRequest}, at)
		}
	}
	return nil, notSent
}

// FromParity rebuilds a block that no member has sent, if it is in a shard.
func (rc *Recovery) FromParity(ctx context.Context, w uplink.Wanted, in Scope) ([]byte, bool) {
	if rc.SplitPins == nil {
		return nil, false
	}
	tried := map[*knownShard]bool{}
	for {
		at, ok := rc.findBlock(ctx, w, in, tried)
		if !ok {
			return nil, false
		}
		tried[at.shard] = true
		data, err := rc.rebuildBlock(ctx, w, at)
		if err == nil {
			rc.Downlink.Remember(w, data)
			return data, true
		}
		rc.Log.Debug("cannot rebuild a block for a reader", "cid", w.CID, "shard", at.shard.pin.CID, "err", err)
	}
}

// rebuildBlock computes a block from the other shards of its stripe, and checks it against its CID.
func (rc *Recovery) rebuildBlock(ctx context.Context, w uplink.Wanted, at position) ([]byte, error) {
	label, err := rc.labelOf(ctx, at.shard)
	if err != nil {
		return nil, err
	}

	release, err := rc.stripes.limits.take(ctx, w, at.span.Length, label.raid)
	if err != nil {
		return nil, err
	}
	defer release()

	var spans, blocks, heldBlocks []parts.Source
	for _, other := range rc.otherShards(ctx, at.shard, label) {
		spans = append(spans, rc.spanSource(ctx, w, other))
		source := rc.blockSource(ctx, w, other)
		blocks = append(blocks, source)
		if len(rc.holdersInReach(other.pin)) > 0 {
			heldBlocks = append(heldBlocks, source)
		}
	}

	// Spans cause the least traffic. But a holder sends no span that touches a bad block, although
	// the blocks beside it can be needed.
	block := []parts.Block{{Entry: parts.Entry{CID: w.CID, Size: uint64(at.span.Length)}, Offset: uint64(at.span.Offset)}}
	rebuilt, err := parts.Rebuild(label.raid, label.number, block, append(spans, heldBlocks...))

	// A span cannot be checked on its own. So if the result is wrong, try again with whole blocks, whose CIDs show
	// which shard has sent wrong bytes.
	if err != nil && pinset.KindOf(err) == pinset.KindInvalid {
		rebuilt, err = parts.Rebuild(label.raid, label.number, block, blocks)
	}
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return rebuilt[0].Data, nil
}

// otherShard is a shard of the stripe that a block is rebuilt from.
type otherShard struct {
	*knownShard
	shardLabel
	rank int // shards with a lower one are read first
}

// otherShards returns the rest of a stripe. This peer's own shard is first, and those that nobody
// has sent lately are last.
func (rc *Recovery) otherShards(ctx context.Context, lost *knownShard, of shardLabel) (out []otherShard) {
	for _, shard := range rc.stripes.at(lost.pin.PlacementKey) {
		label, err := rc.labelOf(ctx, shard)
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
		} else if label.isOwn && !shard.isElsewhere.Load() {
			other.rank = 0
		}
		out = append(out, other)
	}

	slices.SortFunc(out, func(a, b otherShard) int { return cmp.Compare(a.rank, b.rank) })
	return out
}

// spanSource returns a source that asks the holder of a shard for spans.
func (rc *Recovery) spanSource(ctx context.Context, w uplink.Wanted, shard otherShard) parts.Source {
	read := func(spans []parts.Span) (pieces []parts.Piece) {
		for _, s := range spans {
			data, err := rc.spanFromHolder(ctx, w, shard.knownShard, uplink.Span{Offset: uint32(s.Start), Length: uint32(s.End - s.Start)})
			if err == nil {
				pieces = append(pieces, parts.Piece{Offset: s.Start, Data: data})
			} else if ctx.Err() == nil {
				shard.missed.Store(time.Now().UnixNano())
			}
		}
		return pieces
	}
	return parts.Source{Number: shard.number, Size: shard.size, Read: read}
}

// spanFromHolder gets a span from the member that has the shard. Nothing checks the bytes.
func (rc *Recovery) spanFromHolder(ctx context.Context, w uplink.Wanted, shard *knownShard, s uplink.Span) ([]byte, error) {
	w = uplink.Wanted{CID: shard.pin.CID, Kind: w.Kind, Span: s}
	if !shard.isElsewhere.Load() {
		if data, err := rc.Downlink.Own(ctx, w); err == nil {
			return data, nil
		}
	}
	if data, err := rc.Downlink.Ask(ctx, cid.Undef, w); err == nil {
		shard.isElsewhere.Store(true)
		return data, nil
	}
	return rc.Downlink.Own(ctx, w) // the shard may have moved here
}

// blockSource returns a source that asks the members for whole blocks of a shard.
func (rc *Recovery) blockSource(ctx context.Context, w uplink.Wanted, shard otherShard) parts.Source {
	load := func(entries []parts.Entry) {
		var loading errgroup.Group
		loading.SetLimit(parallelReads)
		for i, e := range entries {
			loading.Go(func() error {
				block := uplink.Wanted{CID: e.CID, Kind: w.Kind}
				data, err := rc.Downlink.Own(ctx, block)
				if err != nil || !e.Matches(data) {
					data, err = rc.Downlink.Remote(ctx, cid.Undef, block)
				}
				entries[i].Data = data
				return err
			})
		}

		if loading.Wait() != nil && ctx.Err() == nil {
			shard.missed.Store(time.Now().UnixNano())
		}
	}

	read := func(spans []parts.Span) []parts.Piece {
		described, err := rc.describe(ctx, shard.pin.CID)
		if err != nil {
			return nil
		}
		return described.Source(load).Read(spans)
	}
	return parts.Source{Number: shard.number, Size: shard.size, Read: read}
}
