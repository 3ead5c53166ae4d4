package ipfsnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

func (n *Node) Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, pinName string) iter.Seq2[pinset.Added, error] {
	return func(yield func(pinset.Added, error) bool) {
		defer dir.Close()
		a := adder{node: n, opts: opts, pinName: pinName, yield: yield}
		if err := a.add(ctx, dir); err != nil && !errors.Is(err, errStopped) {
			yield(pinset.Added{}, fmt.Errorf("add: %w", err))
		}
	}
}

type adder struct {
	node    *Node
	opts    pinset.AddOptions
	pinName string
	yield   func(pinset.Added, error) bool
	stopped bool // whether the caller has stopped the iteration
}

var errStopped = errors.New("the caller has stopped the iteration")

func (a *adder) add(ctx context.Context, dir files.Directory) error {
	if err := checkPinName(a.pinName); err != nil {
		return err
	}
	im, err := unixfs.NewImporter(a.opts, a.send)
	if err != nil {
		return err
	}
	return im.EachRoot(dir, func(name string, f files.Node) error { return a.addRoot(ctx, im, name, f) })
}

// addRoot yields the file or directory when its pin is on disk.
func (a *adder) addRoot(ctx context.Context, im *unixfs.Importer, name string, f files.Node) (err error) {
	defer a.node.noteGarbage(&err)
	session := a.node.store.NewUpload()
	defer session.End()

	folders := &folderDAG{DAGService: a.dag(session), sizes: map[cid.Cid]uint64{}}
	dag := ipld.NewBufferedDAG(ctx, folders)
	root, err := im.Import(ctx, dag, name, f)
	if err = cmp.Or(err, dag.Commit(), ctx.Err(), session.Flush()); err != nil {
		return err
	}
	if !a.opts.OnlyHash && a.pinName != "" {
		pinName, _ := a.opts.PinFor(root, a.pinName) // the session has all blocks, so the base does not matter
		done, err := a.node.pins.isRecursive(root.CID)
		if err == nil && !done {
			err = a.node.storePin(session, pinRecord{cid: root.CID, name: pinName})
		}
		if err != nil {
			return err
		}
	}
	if !a.opts.OnlyHash {
		unused, err := folders.unused(ctx, root.CID)
		if err != nil {
			return err
		}
		root.Distinct = session.Size() - min(unused, session.Size())
	}
	return a.send(root)
}

func (a *adder) dag(session *store.Session) ipld.DAGService {
	if a.opts.OnlyHash {
		return hashOnly{a.node.dag}
	}
	return sessionDAG{a.node.dag, session}
}

// hashOnly is a DAG service that stores no blocks, for `ipfs add --only-hash`.
type hashOnly struct{ ipld.DAGService }

func (hashOnly) Add(ctx context.Context, _ ipld.Node) error { return ctx.Err() }

func (hashOnly) AddMany(ctx context.Context, _ []ipld.Node) error { return ctx.Err() }

func (n *Node) PinAdded(ctx context.Context, root cid.Cid, pinName string, base pinset.Base) error {
	if done, err := n.pins.isRecursive(root); done || err != nil {
		return err
	}
	return n.Pin(ctx, root, pinset.PinOptions{Name: pinName, Base: base})
}

func (a *adder) send(e pinset.Added) error {
	a.stopped = a.stopped || !a.yield(e, nil)
	if a.stopped {
		return errStopped
	}
	return nil
}
