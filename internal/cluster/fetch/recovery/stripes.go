package recovery

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// The pinset says which shards form a stripe: their pins have the same owner and placement key. The block
// of a shard says what it contains. That block is also in the index of the split pin, so the members
// still have it when the shard is lost.

// shardsTime is how long the list of shards and their index stay in memory without being used.
const shardsTime = 5 * time.Minute

// stripes is what this peer remembers about shards.
type stripes struct {
	limits     parityLimits
	repairing  chan struct{} // contains a value while a shard is rebuilt, which limits the memory
	reading    chan struct{} // contains a value while shards are added to the index
	nextSearch time.Time     // strangers cause no search before this time; guarded by reading

	mu             sync.Mutex
	used           time.Time // when the following fields were last used
	known          map[cid.Cid]*knownShard
	byPlacementKey map[pinset.PlacementKey][]*knownShard
	indexed        []indexedShard
}

type knownShard struct {
	pin         pinset.Pin
	isIndexed   bool                       // guarded by stripes.reading
	label       atomic.Pointer[shardLabel] // nil until a reader needs it
	isElsewhere atomic.Bool                // whether another member has sent a span
	missed      atomic.Int64               // time at which nobody last sent a span, in Unix nanoseconds
}

// shardLabel is what the block of a shard says, without its links.
type shardLabel struct {
	stripe string
	raid   pinset.Raid
	number int
	size   uint64 // in bytes
	isOwn  bool   // whether this peer holds the shard
}

// DropUnused frees the memory of the shards that nobody has needed for a while.
func (rc *Recovery) DropUnused() {
	s := &rc.stripes
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.used) > shardsTime {
		s.known = nil
		s.byPlacementKey = nil
		s.indexed = nil
	}
}

// at returns the known shards with a placement key. They can belong to several stripes.
func (s *stripes) at(placementKey pinset.PlacementKey) []*knownShard {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byPlacementKey[placementKey]
}

// ShardPin returns a pin that makes a CID a shard.
func (rc *Recovery) ShardPin(ctx context.Context, k cid.Cid) (pinset.Pin, bool) {
	if rc.SplitPins == nil {
		return pinset.Pin{}, false
	}
	pins, _ := rc.State.PinsOf(ctx, k) // after an error, the CID counts as an ordinary pin
	if i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Shard > 0 }); i >= 0 {
		return pins[i], true
	}
	return pinset.Pin{}, false
}

// shardsOf returns the shards of the split pins with a code for which want returns true.
func (rc *Recovery) shardsOf(ctx context.Context, want func(parent pinset.Pin) bool) (out []*knownShard, err error) {
	parents, err := rc.SplitPins.SplitPins(ctx)
	seen := map[cid.Cid]bool{} // versions share shards
	for _, parent := range parents {
		if parent.Raid == 0 || !want(parent) {
			continue
		}
		cids, err := rc.SplitPins.PartsOf(ctx, parent)
		if err != nil {
			return nil, err
		}

		for _, k := range cids {
			if seen[k] {
				continue
			}
			seen[k] = true
			if shard := rc.knownShard(ctx, k); shard != nil {
				out = append(out, shard)
			}
		}
	}
	return out, err
}

// shardsBeside returns the shards of the split pins that a shard can belong to.
func (rc *Recovery) shardsBeside(ctx context.Context, shard pinset.Pin) ([]*knownShard, error) {
	return rc.shardsOf(ctx, func(parent pinset.Pin) bool { return parent.OwnerOfParts() == shard.Owner })
}

func (rc *Recovery) knownShard(ctx context.Context, k cid.Cid) *knownShard {
	s := &rc.stripes
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used = time.Now()
	if s.known == nil {
		s.known = map[cid.Cid]*knownShard{}
		s.byPlacementKey = map[pinset.PlacementKey][]*knownShard{}
	}
	if s.known[k] == nil {
		if p, ok := rc.ShardPin(ctx, k); ok {
			s.known[k] = &knownShard{pin: p}
			s.byPlacementKey[p.PlacementKey] = append(s.byPlacementKey[p.PlacementKey], s.known[k])
		}
	}
	return s.known[k]
}

// describe reads the block of a shard.
func (rc *Recovery) describe(ctx context.Context, k cid.Cid) (parts.Shard, error) {
	return rc.Downlink.Local.Layout(k, func() ([]byte, error) { return rc.Downlink.Get(ctx, cid.Undef, k) })
}

// labelOf reads the label of a shard once.
func (rc *Recovery) labelOf(ctx context.Context, shard *knownShard) (shardLabel, error) {
	if label := shard.label.Load(); label != nil {
		return *label, nil
	}
	s, err := rc.describe(ctx, shard.pin.CID)
	if err != nil {
		return shardLabel{}, err
	}

	label := shardLabel{s.Stripe, s.Raid, s.Number, s.Size(), rc.Members.Reports().Covered(ctx, shard.pin, rc.Self)}
	shard.label.Store(&label)
	return label, nil
}

// isAway reports whether no holder of a part or shard is connected and has reported it.
func (rc *Recovery) isAway(ctx context.Context, p pinset.Pin) bool {
	return !slices.ContainsFunc(rc.holdersInReach(p), func(id peer.ID) bool { return rc.Members.Reports().Covered(ctx, p, id) })
}

// holdersInReach returns the members that should hold a part or shard, and are connected or this peer.
func (rc *Recovery) holdersInReach(p pinset.Pin) (ids []peer.ID) {
	connected := rc.Downlink.Network.Connected()
	for _, id := range rc.Members.Reports().View().Allocate(allocation.ItemOf(p, 0)).Holders {
		if id == rc.Self || slices.Contains(connected, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
