package unixfs

import (
	"context"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
)

// NewReader returns a read-only DAG service that gets its blocks from a function. GetMany
// reads at most parallel blocks at the same time.
func NewReader(parallel int, block func(context.Context, cid.Cid) ([]byte, error)) ipld.DAGService {
	return merkledag.NewReadOnlyDagService(nodeGetter{parallel, block})
}

type nodeGetter struct {
	parallel int
	block    func(context.Context, cid.Cid) ([]byte, error)
}

func (g nodeGetter) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	data, err := g.block(ctx, k)
	if err != nil {
		return nil, err
	}
	return dagblock.Decode(k, data)
}

func (g nodeGetter) GetMany(ctx context.Context, ks []cid.Cid) <-chan *ipld.NodeOption {
	return GetMany(ctx, g, g.parallel, ks)
}

// GetMany implements that method with Get. It sends errors last, because readers of files drop all blocks that follow an error.
func GetMany(ctx context.Context, g ipld.NodeGetter, parallel int, ks []cid.Cid) <-chan *ipld.NodeOption {
	out := make(chan *ipld.NodeOption, len(ks))
	go func() {
		defer close(out)
		var reads errgroup.Group
		reads.SetLimit(parallel)
		for _, k := range ks {
			reads.Go(func() error {
				nd, err := g.Get(ctx, k)
				if err == nil {
					out <- &ipld.NodeOption{Node: nd}
				}
				return err
			})
		}

		if err := reads.Wait(); err != nil {
			out <- &ipld.NodeOption{Err: err}
		}
	}()
	return out
}

// NewSink returns a DAG service that only passes on the blocks that are added. That is enough
// for an Importer, which reads no blocks.
func NewSink(add func(ipld.Node) error) ipld.DAGService { return sink{add: add} }

type sink struct {
	ipld.DAGService // nil
	add             func(ipld.Node) error
}

func (s sink) Add(_ context.Context, n ipld.Node) error { return s.add(n) }
