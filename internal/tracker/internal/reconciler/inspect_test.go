package reconciler

import (
	"bytes"
	"errors"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	carv2 "github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// The root block of a DAG can outlive a garbage collection, because a part contains it. The
// blocks that are gone must not keep space from other items.
func TestRefusedFetchCountsOnlyBlocksThatRemain(t *testing.T) {
	p := partstest.New(t, 1<<30)
	p.World.SimulatedDAG = nil

	kept := merkledag.NewRawNode(make([]byte, 1000))
	gone := merkledag.NewRawNode(make([]byte, 5000))
	root := merkledag.NodeWithData(nil)
	var car bytes.Buffer
	err := errors.Join(root.AddNodeLink("kept", kept), root.AddNodeLink("gone", gone))
	w, errOpen := storage.NewWritable(&car, []cid.Cid{root.Cid()}, carv2.WriteAsCarV1(true))
	if err := errors.Join(err, errOpen); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Put(t.Context(), root.Cid().KeyString(), root.RawData()),
		w.Put(t.Context(), kept.Cid().KeyString(), kept.RawData()), p.IPFS.ImportBlocks(t.Context(), ipfsclient.FromCAR(&car), ipfsclient.ImportOptions{})); err != nil {
		t.Fatal(err)
	}

	want := uint64(len(root.RawData())) + 1000
	g := &inspection{rc: New(Config{Node: p.Node}), facts: facts{cid: pinset.V1(root.Cid()), entry: ledger.Entry{State: pinset.StatusRefused, Partial: want + 5000}}}
	g.checkPartial(t.Context())
	if g.entry.Partial != want {
		t.Errorf("%d bytes count, want %d", g.entry.Partial, want)
	}
}
