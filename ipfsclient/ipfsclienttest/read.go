package ipfsclienttest

import (
	"context"
	"errors"
	"iter"
	"math"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// Open implements ipfsclient.Reader.
func (f *Fake) Open(ctx context.Context, path string) (node files.Node, err error) {
	err = f.do(ctx, Call{Op: OpOpen}, func() (err error) {
		node, err = unixfs.Open(ctx, f.dag().online, path)
		return err
	})
	return node, err
}

// Reader implements ipfsclient.Reader. Each block counts as a call of Open.
func (f *Fake) Reader(context.Context) ipld.DAGService {
	return unixfs.NewReader(8, func(ctx context.Context, c cid.Cid) (data []byte, err error) {
		err = f.do(ctx, Call{Op: OpOpen}, func() error {
			nd, err := f.dag().online.Get(ctx, c)
			if err == nil {
				data = nd.RawData()
			}
			return err
		})
		return data, err
	})
}

// List implements ipfsclient.Reader.
func (f *Fake) List(ctx context.Context, path string) iter.Seq2[pinset.Link, error] {
	return func(yield func(pinset.Link, error) bool) {
		err := f.do(ctx, Call{Op: OpList}, func() error {
			for l, err := range unixfs.List(ctx, f.dag().online, path) {
				if err != nil {
					return err
				}
				if !yield(l, nil) {
					return errLeft
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, errLeft) {
			yield(pinset.Link{}, err)
		}
	}
}

func (f *Fake) DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (size pinset.Progress, err error) {
	err = f.do(ctx, Call{Op: OpDAGSize, CID: c, Mode: mode}, func() (err error) {
		size, err = f.dagSize(ctx, c, mode)
		return err
	})
	return size, err
}

func (f *Fake) LocalLinks(ctx context.Context, c cid.Cid) ([]pinset.Link, uint64, error) {
	if size, err := f.DAGSize(ctx, c, pinset.Direct); err != nil || c.Type() == cid.Raw {
		return nil, size.Bytes, err
	}
	data, err := f.LocalBlock(ctx, c)
	if err != nil {
		return nil, 0, err
	}
	links, err := dagwalk.Links(c, data)
	return links, uint64(len(data)), err
}

func (f *Fake) dagSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error) {
	if err := f.diskError(); err != nil {
		return pinset.Progress{}, err
	}
	f.mu.Lock()
	p := f.largestPin(c)
	f.mu.Unlock()
	if p.simulated && !p.lost {
		return pinset.Progress{Blocks: uint64(p.count), Bytes: p.bytes}, nil
	}
	if n := f.leftover(c); n > 0 && mode == pinset.Direct { // the node still has a part of this simulated DAG from an earlier fetch
		return pinset.Progress{Blocks: 1, Bytes: min(n, 1024)}, nil
	}

	here := f.dag().offline
	var size pinset.Progress
	count := func(n ipld.Node) {
		size.Blocks++
		size.Bytes += uint64(len(n.RawData()))
	}
	links := func(ctx context.Context, c cid.Cid) ([]*ipld.Link, error) {
		n, err := here.Get(ctx, c)
		if err != nil {
			return nil, err
		}
		count(n)
		if mode == pinset.Direct {
			return nil, nil
		}
		return n.Links(), nil
	}

	err := merkledag.Walk(ctx, links, c, cid.NewSet().Visit)
	switch {
	case ipld.IsNotFound(err):
		return size, pinset.NotFound("size of %s (fake): %w", c, err)
	case err != nil && context.Cause(ctx) != nil:
		return size, ended(Call{Op: OpDAGSize}, context.Cause(ctx))
	}
	return size, err
}

// LocalBlock implements ipfsclient.Reader. It returns KindNotFound for simulated DAGs,
// because they have no blocks.
func (f *Fake) LocalBlock(ctx context.Context, c cid.Cid) (data []byte, err error) {
	err = f.do(ctx, Call{Op: OpBlock, CID: c}, func() error {
		b, err := f.local(c)
		if ipld.IsNotFound(err) {
			return pinset.NotFound("block %s (fake): %w", c, err)
		}
		if err == nil {
			data = b.RawData()
		}
		return err
	})
	return data, err
}

// errLeft ends an iteration that the caller has stopped early.
var errLeft = errors.New("the caller has stopped the iteration")

// RepoStat implements ipfsclient.Storage.
func (f *Fake) RepoStat(ctx context.Context) (stat pinset.RepoStat, err error) {
	err = f.do(ctx, Call{Op: OpRepoStat}, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		stat = pinset.RepoStat{Used: f.usedLocked(), Max: f.cfg.Max}
		if taken := stat.Used + f.otherPrograms.Load(); f.cfg.Disk > taken {
			stat.Free = f.cfg.Disk - taken
		}
		return nil
	})
	return stat, err
}

// Sync implements ipfsclient.Storage.
func (f *Fake) Sync(ctx context.Context) error {
	return f.do(ctx, Call{Op: OpSync}, func() error { return nil })
}

// gcAlone is the total weight of the semaphore gcLock. A garbage collection acquires the
// whole weight, so that no pin or add can run at the same time.
const gcAlone = math.MaxInt64

// GC implements ipfsclient.Storage. For a simulated DAG, it yields only the root CID.
func (f *Fake) GC(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		var removed []cid.Cid
		err := f.do(ctx, Call{Op: OpGC}, func() (err error) {
			removed, err = f.sweep(ctx)
			return err
		})
		for _, c := range removed {
			if !yield(c, nil) {
				return
			}
		}

		if err != nil {
			yield(cid.Undef, err)
		}
	}
}

// Verify implements ipfsclient.Storage. It finds nothing, so the caller must read the blocks itself.
func (f *Fake) Verify(context.Context) iter.Seq2[cid.Cid, error] {
	return func(func(cid.Cid, error) bool) {}
}

func (f *Fake) sweep(ctx context.Context) ([]cid.Cid, error) {
	if err := f.gcLock.Acquire(ctx, gcAlone); err != nil {
		return nil, ended(Call{Op: OpGC}, context.Cause(ctx))
	}
	defer f.gcLock.Release(gcAlone)

	if err := f.diskError(); err != nil {
		return nil, err
	}
	var removed []cid.Cid
	f.mu.Lock()
	for c, n := range f.unpinned {
		f.simulatedBytes.Add(-n)
		f.callWatch(c, 0)
		removed = append(removed, c)
	}

	clear(f.unpinned)
	b := f.blocks
	f.mu.Unlock()
	if b == nil {
		return removed, nil
	}

	keep, err := f.mark(ctx, b)
	if err != nil {
		return removed, err
	}

	all, err := b.store.AllKeysChan(ctx)
	if err != nil {
		return removed, err
	}

	var doomed []cid.Cid
	for c := range all {
		if !keep[string(c.Hash())] {
			doomed = append(doomed, c)
		}
	}

	for _, c := range doomed {
		if err := b.store.DeleteBlock(ctx, c); err != nil {
			return removed, err
		}
		removed = append(removed, c)
	}
	return removed, nil
}

// mark returns the multihashes of all blocks that belong to a pin.
func (f *Fake) mark(ctx context.Context, b *content) (map[string]bool, error) {
	keep := map[string]bool{}
	links := merkledag.GetLinksDirect(b.offline)
	for _, c := range f.pinnedCIDs() {
		f.mu.Lock()
		p, ok := f.pins[c]
		f.mu.Unlock()
		if !ok { // it has just been unpinned
			continue
		}
		if w, ok := wrapper.Parse(c); ok {
			c, p.mode = w.Item, w.Mode
		}
		if p.simulated || p.lost && !f.Holds(c) { // a repair can have fetched the lost block again
			continue
		}
		if p.mode == pinset.Direct {
			keep[string(c.Hash())] = true
			continue
		}

		set := cid.NewSet()
		if err := merkledag.Walk(ctx, links, c, set.Visit); err != nil {
			return nil, err
		}

		for _, k := range set.Keys() {
			keep[string(k.Hash())] = true
		}
	}
	return keep, nil
}
