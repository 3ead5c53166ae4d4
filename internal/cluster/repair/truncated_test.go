package repair_test

import (
	"context"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// truncatingNode pins a part without complaint, although its leaf lacks the last byte.
type truncatingNode struct {
	ipfsclient.Node
	part parts.Part
}

func (truncatingNode) Pin(context.Context, cid.Cid, pinset.PinOptions) error { return nil }

func (n truncatingNode) DAGSize(context.Context, cid.Cid, pinset.Mode) (pinset.Progress, error) {
	return pinset.Progress{Bytes: uint64(len(n.part.Block)) + n.part.Entries[0].Size - 1}, nil
}

func (n truncatingNode) LocalBlock(_ context.Context, k cid.Cid) ([]byte, error) {
	if k == n.part.CID {
		return n.part.Block, nil
	}
	return nil, pinset.ErrDamaged
}

func TestPartWithATruncatedLeafIsNoCopy(t *testing.T) {
	var made []parts.Part
	cutter := parts.NewCutter(pinset.Pin{Scale: 1}, func(unit []parts.Part) error {
		made = append(made, unit...)
		return nil
	})
	if err := cutter.Add(merkledag.NodeWithData([]byte("a leaf"))); err != nil {
		t.Fatal(err)
	}
	if _, err := cutter.Finish(); err != nil {
		t.Fatal(err)
	}

	r := newRig(t)
	r.change = func(cfg *repair.Config) { cfg.Node, cfg.TrustsBlocks = truncatingNode{r.fake, made[0]}, true }
	n := r.open()
	if err := n.Pin(t.Context(), made[0].CID, pinset.PinOptions{Mode: pinset.Recursive}); err == nil || len(n.Health()) == 0 {
		t.Errorf("got %v and the findings %v, want a damaged copy", err, n.Health())
	}
}
