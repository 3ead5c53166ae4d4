package ipfsclienttest

import (
	"context"
	"errors"
	"iter"

	"github.com/ipfs/boxo/files"
	mdutils "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// Add implements ipfsclient.Adder.
func (f *Fake) Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, pinName string) iter.Seq2[pinset.Added, error] {
	return func(yield func(pinset.Added, error) bool) {
		defer dir.Close()
		report := func(a pinset.Added) error {
			if !yield(a, nil) {
				return errLeft
			}
			return f.awaitImport(ctx)
		}

		err := f.do(ctx, Call{Op: OpAdd, Name: pinName}, func() error {
			if err := f.gcLock.Acquire(ctx, 1); err != nil {
				return ended(Call{Op: OpAdd}, context.Cause(ctx))
			}
			defer f.gcLock.Release(1)

			im, err := unixfs.NewImporter(opts, report)
			if err != nil {
				return err
			}

			dag := f.dag().offline
			if opts.OnlyHash {
				dag = mdutils.Mock()
			}

			return im.EachRoot(dir, func(name string, n files.Node) error {
				root, err := im.Import(ctx, dag, name, n)
				if err == nil && !opts.OnlyHash && pinName != "" {
					name, _ := opts.PinFor(root, pinName)
					f.pinComplete(root.CID, name)
				}
				if err != nil {
					return err
				}
				return report(root)
			})
		})
		if err != nil && !errors.Is(err, errLeft) {
			yield(pinset.Added{}, err)
		}
	}
}

// PinAdded implements ipfsclient.Adder.
func (f *Fake) PinAdded(ctx context.Context, c cid.Cid, name string, base pinset.Base) error {
	if err := f.gcLock.Acquire(ctx, 1); err != nil {
		return ended(Call{Op: OpAdd}, context.Cause(ctx))
	}
	defer f.gcLock.Release(1)

	if old, err := f.pinOf(f.addedPin(c, name)); err == nil && old.Mode == pinset.Recursive {
		return nil
	}

	checked := pinset.Recursive
	if base.CID.Defined() { // real nodes take its blocks for granted
		checked = pinset.Direct
	}
	if _, err := f.dagSize(ctx, c, checked); err != nil {
		return pinset.Invalid("add %s (fake): the data is incomplete: %w", c, err)
	}
	f.pinComplete(c, name)
	return nil
}

// addedPin returns the CID that gets the pin of an added root.
func (f *Fake) addedPin(root cid.Cid, name string) cid.Cid {
	if mark := wrapper.MarkIn(name); mark != "" && f.HasOwner() {
		return wrapper.Wrapper{Mark: mark, Item: root}.CID()
	}
	return root
}

// pinComplete pins a DAG of which the node has all blocks. gcLock must be held.
func (f *Fake) pinComplete(root cid.Cid, name string) {
	c := f.addedPin(root, name)
	f.mu.Lock()
	defer f.mu.Unlock()
	if old, ok := f.pins[c]; !ok || old.mode == pinset.Direct {
		f.pins[c] = pinned{name: name}
	}
	f.noteWrapper(root, c)
}
