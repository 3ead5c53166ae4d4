package fetch

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/cluster/internal/membership"
	"github.com/pinfold/pinfold/internal/parts"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// The pinset says which shards form a stripe: their pins have the same owner and place. The block
// of a shard says what it contains. That block is also in the index of the archive, so the members
// still have it when the shard is lost.

// How long data stays in memory without being used.
const (
	shardsTime  = 5 * time.Minute  // the list of shards
	rebuiltTime = 15 * time.Second // the blocks of rebuilt shards
)

// Archives finds the parts of split pins; see package status.
type Archives interface {
	Archives(ctx context.Context) ([]pinset.Pin, error)
	PartsOf(ctx context.Context, parent pinset.Pin) ([]cid.Cid, error)
}

// SetArchives lets the Fetcher rebuild shards. It must be called before the first copy or read.
func (ft *Fetcher) SetArchives(a Archives) { ft.stripes.archives = a }

// stripes is what this peer remembers about shards.
type stripes struct {
	archives           Archives
	repairing, reading chan struct{} // each contains a value while a shard is rebuilt, which limits the memory

	mu             sync.Mutex
	used, recalled time.Time // when known and rebuilt were last used
	known          map[cid.Cid]*knownShard
	rebuilt        [2]map[cid.Cid][]byte // the blocks of the latest shards that were rebuilt for readers, by their raw CIDs
}

type knownShard struct {
	pin    pinset.Pin
	blocks []uint64 // sorted fingerprints, nil until a reader needs them; guarded by stripes.reading
}

func (s *stripes) dropUnused() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.used) > shardsTime {
		s.known = nil
	}
	if time.Since(s.recalled) > rebuiltTime {
		s.rebuilt = [2]map[cid.Cid][]byte{}
	}
}

// CheckCode returns an error of KindRefused if the members cannot keep a pin with its erasure code.
func (ft *Fetcher) CheckCode(p pinset.Pin) error {
	view := ft.reports.View()
	if err := view.CheckCode(allocation.ItemOf(p, 0)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ft.tasks.Context(), hasTimeout)
	defer cancel()
	ids, connected := view.Ranked(allocation.Item{Tags: p.Tags, Raid: p.Raid, Shard: 1}), ft.members.Connected()
	var asking sync.WaitGroup
	for _, id := range ids {
		if connected[id] || id == ft.self {
			asking.Go(func() { _, _ = ft.nodeOf(ctx, id) }) // a member that does not answer counts as able
		}
	}
	asking.Wait()
	ids = slices.DeleteFunc(ids, func(id peer.ID) bool { return ft.KnownNode(id).Agent != ipfsclient.PinningServiceAgent })
	if len(ids) == 0 {
		return nil
	}
	return pinset.Errorf(pinset.KindRefused, "a Pinning Service cannot store or rebuild shards, and %s would get some", membership.Names(ft.members.Authority(), ids)).
		WithHint("give the other members a tag, and pin with --tags")
}

// shardPin returns a pin that makes a CID a shard.
func (ft *Fetcher) shardPin(ctx context.Context, k cid.Cid) (pinset.Pin, bool) {
	if ft.stripes.archives == nil {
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
	parents, err := s.archives.Archives(ctx)
	seen := map[cid.Cid]bool{} // versions share shards
	for _, parent := range parents {
		if parent.Raid == 0 || !want(parent) {
			continue
		}
		cids, err := s.archives.PartsOf(ctx, parent)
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

func (ft *Fetcher) knownShard(ctx context.Context, k cid.Cid) *knownShard {
	s := &ft.stripes
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used = time.Now(); s.known == nil {
		s.known = map[cid.Cid]*knownShard{}
	}
	if s.known[k] == nil {
		if p, ok := ft.shardPin(ctx, k); ok {
			s.known[k] = &knownShard{pin: p}
		}
	}
	return s.known[k]
}

// describe reads the block of a shard.
func (ft *Fetcher) describe(ctx context.Context, k cid.Cid) (parts.Shard, error) {
	block, err := ft.blocks.Get(ctx, cid.Undef, k)
	if err != nil {
		return parts.Shard{}, err
	}
	return parts.DecodeShard(block)
}

// recall returns a block of a shard that was just rebuilt for a reader.
func (s *stripes) recall(k cid.Cid) ([]byte, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, blocks := range s.rebuilt {
		if data, ok := blocks[parts.Raw(k)]; ok {
			s.recalled = time.Now()
			return data, true
		}
	}
	return nil, false
}

func (s *stripes) remember(entries []parts.Entry) {
	blocks := make(map[cid.Cid][]byte, len(entries))
	for _, e := range entries {
		blocks[parts.Raw(e.CID)] = e.Data
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rebuilt[0], s.rebuilt[1], s.recalled = blocks, s.rebuilt[0], time.Now()
}

// fromParity rebuilds a block that no member has sent, if it is in a shard. It stores nothing.
func (r *reading) fromParity(ctx context.Context, k cid.Cid) ([]byte, bool) {
	ft, s := r.ft, &r.ft.stripes
	if s.archives == nil {
		return nil, false
	}
	shards, _ := ft.shardsOf(ctx, func(p pinset.Pin) bool { // after an error, the reader asks again
		return p.Manifest != "" && (!r.pinned || pinset.V1(p.CID) == pinset.V1(r.root))
	})
	if len(shards) == 0 {
		return nil, false
	}
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return nil, false
	}
	if data, ok := s.recall(k); ok {
		return data, true
	}
	// The block is most likely in a shard whose holder is away. But a holder can also lie. That is
	// worth the search only if the block is known to be in the archive.
	passes := []func(*knownShard) bool{
		func(shard *knownShard) bool { return shard.blocks != nil },
		func(shard *knownShard) bool { return shard.blocks == nil && ft.isAway(ctx, shard.pin) },
		func(shard *knownShard) bool { return shard.blocks == nil && r.pinned },
	}
	fingerprint := parts.Fingerprint(k)
	for _, isCandidate := range passes {
		for _, shard := range shards {
			if ctx.Err() != nil || int(shard.pin.Shard) > shard.pin.Raid.Data() || !isCandidate(shard) || !ft.contains(ctx, shard, fingerprint) {
				continue
			}
			entries, err := ft.newCopier(cid.Undef, pinset.CopyOptions{}, pinset.Progress{}).rebuild(ctx, shard.pin, shards)
			if err != nil {
				ft.log.Debug("cannot rebuild a shard for a reader", "cid", shard.pin.CID, "err", err)
				continue
			}
			s.remember(entries)
			return s.recall(k)
		}
	}
	return nil, false
}

// isAway reports whether no holder of a part or shard is connected and has reported it.
func (ft *Fetcher) isAway(ctx context.Context, p pinset.Pin) bool {
	return !slices.ContainsFunc(ft.reports.View().Allocate(allocation.ItemOf(p, 0)).Holders, func(id peer.ID) bool {
		return (id == ft.self || slices.Contains(ft.network.Connected(), id)) && ft.reports.Covered(ctx, p, id)
	})
}

func (ft *Fetcher) contains(ctx context.Context, shard *knownShard, fingerprint uint64) bool {
	if shard.blocks == nil {
		described, err := ft.describe(ctx, shard.pin.CID)
		if err != nil {
			return false
		}
		shard.blocks = make([]uint64, len(described.Entries))
		for i, e := range described.Entries {
			shard.blocks[i] = parts.Fingerprint(e.CID)
		}
		slices.Sort(shard.blocks)
	}
	_, found := slices.BinarySearch(shard.blocks, fingerprint)
	return found
}
