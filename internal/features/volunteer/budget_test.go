package volunteer

import (
	"context"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
)

type endlessDAG struct {
	ipld.DAGService
	sent int
}

func (d *endlessDAG) Get(context.Context, cid.Cid) (ipld.Node, error) {
	d.sent++
	return merkledag.NewRawNode(make([]byte, 10_000)), nil
}

func TestReadingAListEndsAtTheLentSpace(t *testing.T) {
	source := &endlessDAG{}
	budget := &readBudget{reader: func(context.Context, cid.Cid) ipld.DAGService { return source }}
	for list := 1; list <= 2; list++ {
		budget.renew(45_000)
		for range 20 {
			_, _ = budget.open(t.Context(), cid.Undef).Get(t.Context(), cid.Undef)
		}
		if err := budget.check(); err == nil || source.sent != 5*list {
			t.Errorf("after list %d: %d blocks, error %v", list, source.sent, err)
		}
	}
}
