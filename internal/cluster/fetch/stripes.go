package fetch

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

// SplitPins finds the parts of split pins; see package status.
type SplitPins interface {
	SplitPins(ctx context.Context) ([]pinset.Pin, error)
	PartsOf(ctx context.Context, parent pinset.Pin) ([]cid.Cid, error)
	ParentsOf(ctx context.Context, part pinset.Pin) []cid.Cid
	LacksOnlyHoles(ctx context.Context, parent pinset.Pin) bool
	ReportedCopies(ctx context.Context, k cid.Cid) (pinset.Summary, error)
}

// SetSplitPins lets the Fetcher rebuild shards. It must be called before the first copy or read.
func (ft *Fetcher) SetSplitPins(a SplitPins) { ft.stripes.splitPins = a }

// stripes is what this peer remembers about shards.
type stripes struct {
	splitPins  SplitPins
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
	pin       pinset.Pin
	isIndexed bool                       // guarded by stripes.reading
	label     atomic.Pointer[shardLabel] // nil until a reader needs it
	sender    atomic.Value               // peer.ID of the member that has sent the latest span
	missed    atomic.Int64               // time at which nobody last sent a span, in Unix nanoseconds
}

// shardLabel is what the block of a shard says, without its links.
type shardLabel struct {
	stripe string
	raid   pinset.Raid
	number int
	size   uint64 // in bytes
}

func (s *stripes) dropUnused() {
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

// CheckCode returns an error of KindRefused if the members cannot keep a pin with its erasure code.
func (ft *Fetcher) CheckCode(p pinset.Pin) error {
	return ft.reports.View().CheckCode(allocation.ItemOf(p, 0))
}

// shardPin returns a pin that makes a CID a shard.
func (ft *Fetcher) shardPin(ctx context.Context, k cid.Cid) (pinset.Pin, bool) {
	if ft.stripes.splitPins == nil {
		return pinset.Pin{}, false
	}
	pins, _ := ft.state.PinsOf(ctx, k) // after an error, the CID counts as an ordinary pin
	if i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Shard > 0 }); i >= 0 {
		return pins[i], true
	}
	return pinset.Pin{}, false
}

// shardsOf returns the shards of the split pins with a code for which want returns true.
func (ft *Fetcher) shardsOf(ctx context.Context, want func(parent pinset.Pin) bool) (out []*knownShard, err error) {
	s := &ft.stripes
	parents, err := s.splitPins.SplitPins(ctx)
	seen := map[cid.Cid]bool{} // versions share shards
	for _, parent := range parents {
		if parent.Raid == 0 || !want(parent) {
			continue
		}
		cids, err := s.splitPins.PartsOf(ctx, parent)
		if err != nil {
			return nil, err
		}

		for _, k := range cids {
			if seen[k] {
				continue
			}
			seen[k] = true
			if shard := ft.knownShard(ctx, k); shard != nil {
				out = append(out, shard)
			}
		}
	}
	return out, err
}

// shardsBeside returns the shards of the split pins that a shard can belong to.
func (ft *Fetcher) shardsBeside(ctx context.Context, shard pinset.Pin) ([]*knownShard, error) {
	return ft.shardsOf(ctx, func(parent pinset.Pin) bool { return parent.OwnerOfParts() == shard.Owner })
}

func (ft *Fetcher) knownShard(ctx context.Context, k cid.Cid) *knownShard {
	s := &ft.stripes
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used = time.Now()
	if s.known == nil {
		s.known = map[cid.Cid]*knownShard{}
		s.byPlacementKey = map[pinset.PlacementKey][]*knownShard{}
	}
	if s.known[k] == nil {
		if p, ok := ft.shardPin(ctx, k); ok {
			s.known[k] = &knownShard{pin: p}
			s.byPlacementKey[p.PlacementKey] = append(s.byPlacementKey[p.PlacementKey], s.known[k])
		}
	}
	return s.known[k]
}

// describe reads the block of a shard.
func (ft *Fetcher) describe(ctx context.Context, k cid.Cid) (parts.Shard, error) {
	return ft.blocks.layout(k, func() ([]byte, error) { return ft.blocks.Get(ctx, cid.Undef, k) })
}

// labelOf reads the label of a shard once.
func (ft *Fetcher) labelOf(ctx context.Context, shard *knownShard) (shardLabel, error) {
	if label := shard.label.Load(); label != nil {
		return *label, nil
	}
	s, err := ft.describe(ctx, shard.pin.CID)
	if err != nil {
		return shardLabel{}, err
	}
	if ft.reports.Covered(ctx, shard.pin, ft.self) {
		shard.sender.Store(ft.self)
	}

	label := shardLabel{s.Stripe, s.Raid, s.Number, s.Size()}
	shard.label.Store(&label)
	return label, nil
}

// isAway reports whether no holder of a part or shard is connected and has reported it.
func (ft *Fetcher) isAway(ctx context.Context, p pinset.Pin) bool {
	return !slices.ContainsFunc(ft.holdersInReach(p), func(id peer.ID) bool { return ft.reports.Covered(ctx, p, id) })
}

// holdersInReach returns the members that should hold a part or shard, and are connected or this peer.
func (ft *Fetcher) holdersInReach(p pinset.Pin) (ids []peer.ID) {
	connected := ft.network.Connected()
	for _, id := range ft.reports.View().Allocate(allocation.ItemOf(p, 0)).Holders {
		if id == ft.self || slices.Contains(connected, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
