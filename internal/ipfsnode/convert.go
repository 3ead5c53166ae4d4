package ipfsnode

import (
	"cmp"
	"context"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// tendStore completes the index of the packs whenever it lacks blocks. Once, it also looks for unlisted
// data and converts the block files.
func (n *Node) tendStore(ctx context.Context) {
	note := logs.Retrying(n.cfg.Log, "read and convert the blocks of the IPFS node")
	for isConverted := false; ; {
		start := time.Now()
		if left := n.store.Unread(); left > 0 {
			n.cfg.Log.Info("reading the packs that the index lacks", "size", pinset.FormatSize(left))
		}

		err := n.store.Recover(ctx)
		pause := collectInterval
		if err == nil && !isConverted {
			searchErr := n.searchUnlisted(ctx)
			err = cmp.Or(n.convert(ctx), searchErr)
			if isConverted = err == nil; !isConverted {
				pause += min(time.Since(start), time.Hour) // each attempt walks all pins
			}
		}

		if !store.IsDiskError(err) { // a health check reports those
			note(ctx, err)
		}
		if wait.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// convert moves the block files into packs, item by item, so that they lie in the order in which they are read.
func (n *Node) convert(ctx context.Context) error {
	if size := n.store.Unconverted(); size > 0 {
		n.unconverted.Store(size)
		n.cfg.Log.Info("moving the blocks into packs", "size", pinset.FormatSize(size))
	}

	err := n.store.Convert(ctx, func(move func(multihash.Multihash) error) error {
		seen := store.NewBlockSet()
		for pin, err := range n.pins.all(ctx) {
			var failed error
			if err == nil {
				_ = dagwalk.InOrder(ctx, seen.Add, pin.cid, func(c cid.Cid) ([]pinset.Link, error) { // what a walk misses moves at the end
					if failed = move(c.Hash()); failed != nil || pin.mode == pinset.Direct {
						return nil, failed
					}
					links, _, _ := n.localLinks(ctx, c)
					return links, nil
				})
			}
			if err = cmp.Or(err, failed); err != nil {
				return err
			}
		}
		return nil
	})

	if err == nil && n.unconverted.Swap(0) > 0 {
		n.cfg.Log.Info("the blocks have moved into packs")
	}
	return err
}

func (n *Node) storeFindings() []health.Finding {
	if left := n.store.Unread(); left > 0 {
		found := kindRebuilding.Found(health.Args{"left": pinset.FormatSize(left)})
		if err := n.store.RecoverError(); err != nil {
			found = found.Because("it makes no progress: " + err.Error())
		}
		return []health.Finding{found}
	}

	all := n.unconverted.Load()
	if all == 0 {
		return nil
	}
	moved := all - min(all, n.store.Unconverted())
	return []health.Finding{kindConverting.Found(health.Args{"moved": pinset.FormatSize(moved), "all": pinset.FormatSize(all)})}
}
