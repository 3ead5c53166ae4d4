package fetch

import (
	"context"
	"slices"
	"sync"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/downlink"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxAsked    = 3           // how many members are asked for a block of a small item, one after the other
	firstAnswer = time.Second // time that a member has for its first bytes
)

// SmallBlocks gets blocks of many small items, in one stream from each member, and stores nothing. It calls got
// for one block at a time. If a member falls silent, it gives up and returns false.
func (ft *Fetcher) SmallBlocks(ctx context.Context, wants []pinset.WantedBlock, got func(blocks.Block)) (isComplete bool) {
	sources := ft.sourcesOfEach(ctx, wants)
	var mu sync.Mutex
	arrived := dagwalk.Set{}
	isComplete = true
	for turn := 0; turn < maxAsked && isComplete; turn++ {
		byMember := map[peer.ID][]dagwalk.Ref{}
		for i, w := range wants {
			if turn < len(sources[i]) && !arrived.Has(w.CID) {
				id := sources[i][turn]
				byMember[id] = append(byMember[id], dagwalk.Ref{CID: w.CID, Size: w.Size, Offset: uint64(i)})
			}
		}

		var asking sync.WaitGroup
		for id, refs := range byMember {
			asking.Go(func() {
				hasAnswered := ft.blocksFrom(ctx, []peer.ID{id}, refs, func(b blocks.Block) {
					mu.Lock()
					defer mu.Unlock()
					arrived.Visit(b.Cid())
					got(b)
				})
				mu.Lock()
				defer mu.Unlock()
				isComplete = isComplete && hasAnswered
			})
		}
		asking.Wait()
	}
	return isComplete
}

// sourcesOfEach returns the connected members that may have each block. Those nearby come first, which spares
// the uplinks. Then comes the member that has uploaded the item, because the holders may only be fetching it.
func (ft *Fetcher) sourcesOfEach(ctx context.Context, wants []pinset.WantedBlock) [][]peer.ID {
	connected := ft.down.Network.Connected()
	isNearby := map[peer.ID]bool{}
	sources := make([][]peer.ID, len(wants))
	for i, w := range wants {
		var ids, near, far []peer.ID
		if at := slices.IndexFunc(w.Pins, pinset.Pin.IsUploaded); at >= 0 {
			author, _, _ := ft.state.Origin(ctx, w.Pins[at].Key()) // after an error, it is nobody
			ids = append(ids, author)
		}
		for _, id := range append(ids, w.Holders...) {
			if !slices.Contains(connected, id) || slices.Contains(near, id) || slices.Contains(far, id) {
				continue
			}
			if _, isMeasured := isNearby[id]; !isMeasured {
				isNearby[id] = ft.down.Lines.Measure(ctx, id)
			}
			if isNearby[id] {
				near = append(near, id)
			} else {
				far = append(far, id)
			}
		}
		sources[i] = append(near, far...)
	}
	return sources
}

// AskMembers implements ipfsnode.Privacy.
func (ft *Fetcher) AskMembers(ctx context.Context, cids []cid.Cid, got func(blocks.Block)) bool {
	if policy := ft.members.Authority().Policy(); policy.Public || policy.Isolated {
		return true
	}

	var refs []dagwalk.Ref
	for i, k := range cids {
		refs = append(refs, dagwalk.Ref{CID: k, Size: 1, Offset: uint64(i)}) // most are lacking, so all can be asked for at once
	}
	return ft.blocksFrom(ctx, ft.down.Network.Connected(), refs, got)
}

// blocksFrom asks members for blocks, each until one has it, and reports whether they have answered for all. They can
// name others who have got them.
func (ft *Fetcher) blocksFrom(ctx context.Context, ids []peer.ID, refs []dagwalk.Ref, got func(blocks.Block)) bool {
	answers := make(chan struct{}, len(refs))
	opts := downlink.TransferOptions{Holders: ids, Root: pinset.PlaceholderCID("")} // a missing block must make no copy suspect
	opts.Shares = true
	opts.Done = func(l dagwalk.Ref, data []byte, err error) {
		if err == nil {
			b, _ := blocks.NewBlockWithCid(data, l.CID) // the transfer has checked the hash
			got(b)
		}
		answers <- struct{}{}
	}
	t := ft.down.Open(ctx, opts)
	defer t.Close()
	t.Want(refs...)

	check := time.NewTimer(firstAnswer)
	for open := len(refs); open > 0; {
		select {
		case <-answers:
			open--
		case <-check.C:
			if !t.IsAlive() {
				return false
			}
			check.Reset(firstAnswer / 10)
		case <-ctx.Done():
			return false
		}
	}
	return true
}
