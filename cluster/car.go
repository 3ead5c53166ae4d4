package cluster

import (
	"context"
	"io"
	"sync"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	car "github.com/ipld/go-car/v2"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/internal/remnant"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// importCAR stores the blocks of a CAR file. If list is set, it returns their multihashes.
func (c *Cluster) importCAR(ctx context.Context, uploads *pinset.PendingUploads, file io.Reader, list bool) (hashes map[string]bool, err error) {
	if !list {
		return nil, c.node.ImportCAR(ctx, file, pinset.CAROptions{Pending: uploads})
	}

	hashes = map[string]bool{}
	r, w := io.Pipe()
	var listing sync.WaitGroup
	listing.Go(func() {
		all, err := car.NewBlockReader(r, car.WithTrustedCAR(true)) // the import checks the file
		for err == nil {
			var b blocks.Block
			if b, err = all.Next(); err == nil {
				hashes[string(b.Cid().Hash())] = true
			}
		}
		_, _ = io.Copy(io.Discard, r) // a pipe that was closed normally returns no error
	})

	err = c.node.ImportCAR(ctx, io.TeeReader(file, w), pinset.CAROptions{Pending: uploads})
	_ = w.Close() // Close always returns nil
	listing.Wait()
	return hashes, err
}

// checkReachable returns an error if the node's blocks do not lead from the roots to all imported
// ones. No pin keeps the others. It deletes those that it reaches from imported.
func (c *Cluster) checkReachable(ctx context.Context, roots []pinset.Added, imported map[string]bool) error {
	var mu sync.Mutex
	visit := func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		links, _, err := c.node.LocalLinks(ctx, l.CID)
		if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
			return nil, nil
		}
		mu.Lock()
		defer mu.Unlock()
		delete(imported, string(l.CID.Hash()))
		return links, err
	}

	total := len(imported)
	for _, r := range roots {
		seen := dagwalk.Set{}
		if err := dagwalk.Walk(ctx, r.CID, parallelReads, seen.Visit, visit); err != nil {
			return err
		}
	}
	if len(imported) == 0 {
		return nil
	}
	return pinset.Invalid("the members cannot keep %d of the file's %d blocks, because the blocks that link to them are missing", len(imported), total).
		WithHint("keep the file, and pin it again when more of the data has turned up. The members keep its other blocks, and search for the rest")
}

// parallelReads is the number of blocks that checkReachable reads at the same time.
const parallelReads = 8

// adoptIncomplete pins a DAG of which this peer's IPFS node lacks blocks. The blocks that it has are
// protected as a remnant, like any added data. The result is their size.
func (c *Cluster) adoptIncomplete(ctx context.Context, uploads *pinset.PendingUploads, opts pinset.AddOptions, template pinset.Pin, root pinset.Added) (bytes uint64, err error) {
	a := &adder{c: c, opts: opts, template: template}
	defer a.settle()
	pins := []pinset.Pin{a.newPin(root)}

	found, err := remnant.Find(ctx, c.node, root.CID)
	if err == nil {
		err = a.keepRemnant(ctx, uploads, found, pins[0].Name)
	} else if pinset.KindOf(err) == pinset.KindNotFound { // even the root is missing; see checkReachable
		err = nil
	}
	if err == nil {
		err = a.write(ctx, pins, func(p pinset.Pin) pinset.Pin { return p })
	}
	if err != nil || !found.Root.Defined() {
		return 0, err
	}
	return found.Bytes, c.pinRemnant(ctx, root.CID, pins[0].Owner, found)
}

func (a *adder) keepRemnant(ctx context.Context, uploads *pinset.PendingUploads, found remnant.Found, name string) error {
	var own []blocks.Block
	for _, b := range found.Blocks {
		own = append(own, b)
	}
	if err := a.c.importBlocks(ctx, uploads, own); err != nil {
		return err
	}
	if err := a.keep(ctx, pinset.Added{CID: found.Root, Size: found.Bytes}, name); err != nil {
		return err
	}
	return a.c.node.Sync(ctx)
}

func (c *Cluster) pinRemnant(ctx context.Context, item cid.Cid, owner string, found remnant.Found) error {
	parent, err := c.state.Pin(ctx, item, owner)
	if err != nil {
		return err
	}

	p := parent.Remnant(found.Root, found.Bytes, allocation.PlaceOf(parent), found.Kept)
	value, err := p.Encode()
	if err == nil {
		_, err = c.state.Commit(ctx, pinset.Op{Key: p.Key(), Value: value})
	}
	return err
}

// importBlocks stores blocks on this peer's IPFS node, without a pin. There must be at least one.
func (c *Cluster) importBlocks(ctx context.Context, uploads *pinset.PendingUploads, all []blocks.Block) error {
	seen := cid.NewSet()
	car := ipfsclient.EncodeCAR(all[len(all)-1].Cid(), func(yield func(blocks.Block, error) bool) {
		for _, b := range all {
			if seen.Visit(b.Cid()) && !yield(b, nil) {
				return
			}
		}
	})
	defer car.Close()
	return c.node.ImportCAR(ctx, car, pinset.CAROptions{Pending: uploads})
}

// keep pins a DAG on the IPFS node and protects it, until settle is called.
func (a *adder) keep(ctx context.Context, dag pinset.Added, name string) error {
	pinName := a.c.tracker.PinName(name)
	if err := a.c.node.PinAdded(ctx, dag.CID, pinName, pinset.Base{}); err != nil {
		return err
	}
	settled, err := a.c.tracker.Protect(ctx, pinset.ImportedDAG{CID: dag.CID, Name: pinName, Size: dag.Size})
	if err == nil {
		a.settled = append(a.settled, settled)
	}
	return err
}
