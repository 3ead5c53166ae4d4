package attempt

import (
	"context"
	"slices"
	"strings"
	"sync"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/pinset"
)

// level has the blocks that a group has got in one step.
type level struct {
	blocks map[cid.Cid]blocks.Block
	bytes  int
}

// add keeps a block, unless DAGs that are larger than they claim would fill the memory.
func (lv *level) add(b blocks.Block) {
	if size := len(b.RawData()); size <= smallItem && lv.bytes+size <= groupItems*smallItem {
		lv.blocks[b.Cid()] = b
		lv.bytes += size
	}
}

// nextLevel gets the wanted blocks, and reports whether the group should go on. It ends with the first
// wait that has run out, so that the complete DAGs are not delayed twice.
func (gs *Groups) nextLevel(ctx context.Context, items []*groupItem) (goesOn bool) {
	level := &level{blocks: map[cid.Cid]blocks.Block{}}
	var wants []pinset.WantedBlock
	asked := dagwalk.Set{}
	for _, it := range items {
		if it.hasLeft || it.Assigned.NeverHad() {
			continue
		}
		for _, l := range it.wanted {
			if asked.Visit(l.CID) {
				wants = append(wants, pinset.WantedBlock{Link: l, Pins: it.Pins, Holders: holders.Of(it.View, it.Pins)})
			}
		}
	}
	isPrompt := gs.members.SmallBlocks(ctx, wants, level.add) && gs.search(ctx, items, level)

	for _, it := range items {
		it.hasLeft = it.hasLeft || !it.descend(level) || !gs.reserve(it, it.got.Bytes)
		goesOn = goesOn || !it.hasLeft && len(it.wanted) > 0
	}
	return goesOn && isPrompt
}

// search lets the node fetch what the members have not sent, and reports whether all of it has come.
func (gs *Groups) search(ctx context.Context, items []*groupItem, level *level) (isComplete bool) {
	var connecting sync.WaitGroup
	defer connecting.Wait()
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()

	var cids []cid.Cid
	wanting := map[cid.Cid][]*groupItem{}
	dialed := map[string]bool{}
	for _, it := range items {
		missing := slices.DeleteFunc(slices.Clone(it.wanted), func(l pinset.Link) bool { return level.blocks[l.CID] != nil })
		// The node stores a block before its size is known.
		if it.hasLeft || !it.maySearch || len(missing) == 0 || !gs.reserve(it, it.got.Bytes+uint64(len(missing))*pinset.MaxBlock) {
			continue
		}
		for _, l := range missing {
			if wanting[l.CID] == nil {
				cids = append(cids, l.CID)
			}
			wanting[l.CID] = append(wanting[l.CID], it)
		}

		if origins := originsOf(it.Pins); !dialed[origins] {
			dialed[origins] = true
			connecting.Go(func() { gs.Connector.ConnectHolders(ctx, it.lease.CID(), holders.Of(it.View, it.Pins)) })
		}
	}
	if len(cids) == 0 {
		return true
	}

	gs.Account.CountGarbage(listBytes)
	for b := range gs.Node.FetchBlocks(ctx, cids, firstBlockTime) {
		for _, it := range wanting[b.Cid()] {
			it.stored += uint64(len(b.RawData()))
		}
		delete(wanting, b.Cid())
		level.add(b)
	}
	return len(wanting) == 0
}

func originsOf(pins []pinset.Pin) (all string) {
	for _, p := range pins {
		all += strings.Join(p.Origins, " ")
	}
	return all
}

// descend takes the wanted blocks, and wants their links instead. It returns false if a block is missing, or
// if the DAG is not small.
func (it *groupItem) descend(level *level) bool {
	var next []pinset.Link
	for _, l := range it.wanted {
		b := level.blocks[l.CID]
		if b == nil {
			return false
		}
		size := uint64(len(b.RawData()))
		it.data = append(it.data, b)
		it.got.Blocks++
		it.got.Bytes += size

		links, err := dagwalk.Links(l.CID, b.RawData())
		declared := dagwalk.DeclaredSize(size, links)
		isVouchedFor := len(links) == 0 || declared > 0 || !it.Assigned.NeverHad()
		if err != nil || !isVouchedFor || max(declared, it.got.Bytes) > smallItem {
			return false
		}
		next = append(next, slices.DeleteFunc(links, func(l pinset.Link) bool { return !it.seen.Visit(l.CID) })...)
	}

	it.wanted = next
	return len(it.data)+len(next) <= smallBlocks
}
