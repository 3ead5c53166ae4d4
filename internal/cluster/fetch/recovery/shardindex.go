package recovery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// No block says which shard contains it. So a reader that lacks one reads the lists of the likely
// shards into an index, until it has found the block.

const (
	indexedAtOnce = 16 // number of shards whose lists are read at the same time

	// After a search that a stranger has caused in vain, strangers cause none for this many times as
	// long as it took, and for at least minIndexPause.
	indexPauseFactor = 10
	minIndexPause    = time.Second
)

// Scope is what a reader knows about the block that it lacks.
type Scope struct {
	Root    cid.Cid // the pin that contains it, or cid.Undef
	IsInPin bool    // whether some pin is known to contain it
}

// position is where a block lies in a shard.
type position struct {
	shard *knownShard
	span  uplink.Span
}

// indexedShard is a data shard with its blocks.
type indexedShard struct {
	shard  *knownShard
	blocks []indexedBlock // sorted
}

type indexedBlock struct {
	fingerprint uint64
	span        uplink.Span
}

func compareBlocks(a, b indexedBlock) int { return cmp.Compare(a.fingerprint, b.fingerprint) }

// findBlock returns the position of a block in a shard that is not in skip.
func (rc *Recovery) findBlock(ctx context.Context, w uplink.Wanted, in Scope, skip map[*knownShard]bool) (at position, found bool) {
	s := &rc.stripes
	isFound := func() bool {
		at, found = s.lookUp(w.CID, skip)
		return found
	}
	if isFound() {
		return at, true
	}

	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return at, false
	}

	isStranger := w.Kind == uplink.PublicBlockRequest
	began := time.Now()
	if isFound() || isStranger && began.Before(s.nextSearch) {
		return at, found
	}

	rc.indexUntil(ctx, in, isFound)
	if isStranger && !found {
		s.nextSearch = time.Now().Add(max(minIndexPause, indexPauseFactor*time.Since(began)))
	}
	return at, found
}

// indexUntil adds shards to the index until done returns true. The caller must hold stripes.reading.
func (rc *Recovery) indexUntil(ctx context.Context, in Scope, done func() bool) {
	shards, _ := rc.shardsOf(ctx, func(p pinset.Pin) bool { // after an error, the reader asks again
		return p.Manifest != "" && (!in.Root.Defined() || pinset.V1(p.CID) == pinset.V1(in.Root))
	})

	// The block is most likely in a shard whose holder is away. But a holder can also lie. That is
	// worth the search only if the block is known to be in the split pin.
	passes := []func(*knownShard) bool{
		func(shard *knownShard) bool { return rc.isAway(ctx, shard.pin) },
		func(*knownShard) bool { return in.IsInPin },
	}
	for _, isCandidate := range passes {
		for rest := shards; len(rest) > 0 && ctx.Err() == nil; {
			var indexing sync.WaitGroup
			for started := 0; len(rest) > 0 && started < indexedAtOnce; rest = rest[1:] {
				shard := rest[0]
				isData := int(shard.pin.Shard) <= shard.pin.Raid.Data()
				if isData && !shard.isIndexed && isCandidate(shard) {
					indexing.Go(func() { rc.index(ctx, shard) })
					started++
				}
			}

			indexing.Wait()
			if done() {
				return
			}
		}
	}
}

// index adds the blocks of a shard to the index, unless their list cannot be read.
func (rc *Recovery) index(ctx context.Context, shard *knownShard) {
	described, err := rc.describe(ctx, shard.pin.CID)
	if err != nil {
		return
	}

	blocks := make([]indexedBlock, len(described.Entries))
	offset := uint32(0)
	for i, e := range described.Entries {
		blocks[i] = indexedBlock{parts.Fingerprint(e.CID), uplink.Span{Offset: offset, Length: uint32(e.Size)}}
		offset += uint32(e.Size)
	}

	slices.SortFunc(blocks, compareBlocks)
	shard.isIndexed = true
	s := &rc.stripes
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexed = append(s.indexed, indexedShard{shard, blocks})
}

// lookUp returns the position of a block in an indexed shard that is not in skip.
func (s *stripes) lookUp(k cid.Cid, skip map[*knownShard]bool) (position, bool) {
	s.mu.Lock()
	s.used = time.Now()
	indexed := s.indexed
	s.mu.Unlock()
	wanted := indexedBlock{fingerprint: parts.Fingerprint(k)}
	for _, x := range slices.Backward(indexed) {
		i, found := slices.BinarySearchFunc(x.blocks, wanted, compareBlocks)
		if found && !skip[x.shard] {
			return position{x.shard, x.blocks[i].span}, true
		}
	}
	return position{}, false
}
