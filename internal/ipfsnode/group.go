package ipfsnode

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// TakesGroups implements ipfsclient.Grouper.
func (*Node) TakesGroups() bool { return true }

// FetchBlocks implements ipfsclient.Grouper.
func (n *Node) FetchBlocks(ctx context.Context, cids []cid.Cid, patience time.Duration) iter.Seq[blocks.Block] {
	return func(yield func(blocks.Block) bool) {
		session := n.store.NewSession()
		defer session.End()
		defer n.garbage.Add(1) // the caller may not pin them

		for _, k := range cids {
			session.Protect(k)
		}
		var arrived sync.Map
		put := func(b blocks.Block) {
			arrived.Store(b.Cid(), true)
			_ = session.Put(ctx, b) // the caller sees which blocks are missing
		}
		missing := slices.DeleteFunc(slices.Clone(cids), func(k cid.Cid) bool {
			has, _ := n.store.Has(ctx, k)
			return has || checkHash(k) != nil
		})

		// Strangers hear only of blocks that no member has; see searches.
		if n.cfg.Privacy == nil || n.cfg.Privacy.AskMembers(ctx, missing, put) {
			limited, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			strangers := n.swarm.fetcher.newSession(limited, everybody)
			var fetching sync.WaitGroup
			for _, k := range missing {
				if _, isThere := arrived.Load(k); isThere {
					continue
				}
				fetching.Go(func() {
					if b, err := strangers.GetBlock(limited, k); err == nil {
						put(b)
					}
				})
			}
			fetching.Wait()
		}

		for _, k := range cids {
			if b, err := n.store.Get(ctx, k); err == nil && !yield(b) {
				return
			}
		}
	}
}

// PinGroup implements ipfsclient.Grouper.
func (n *Node) PinGroup(ctx context.Context, data []blocks.Block, pins []pinset.NodePin) (err error) {
	var records []pinRecord
	for _, p := range pins {
		records = append(records, pinRecord{cid: p.CID, name: p.Name})
		err = cmp.Or(err, checkPinName(p.Name))
	}
	for _, b := range data {
		err = cmp.Or(err, checkHash(b.Cid()))
	}
	if err != nil {
		return err
	}

	defer n.noteGarbage(&err)
	session := n.store.NewSession()
	defer session.End()
	if err := cmp.Or(session.PutMany(ctx, data...), session.Flush()); err != nil {
		return err
	}
	return n.storePin(session, records...)
}
