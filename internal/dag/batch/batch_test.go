package batch

import (
	"context"
	"testing"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// fake is a Node and an Account.
type fake struct {
	unpinned      int
	used, garbage uint64
}

func (f *fake) Unpin(context.Context, cid.Cid, pinset.Mode) error { f.unpinned++; return nil }
func (f *fake) CountBatches(was, now uint64)                      { f.used += now - was }
func (f *fake) CountGarbage(bytes uint64)                         { f.garbage += bytes }

func TestRestartUnpinsOnlyOwnOrphans(t *testing.T) {
	list := blocks.NewBlock([]byte("list")).Cid()
	batchOf := func(peer, job string) cid.Cid { return root{tagOf(peer), tagOf(job), 100, list}.cid() }
	orphan := batchOf("me", "ended")
	around := newBlock([]ipld.Link{{Cid: orphan}}, nil, multihash.IDENTITY).Cid()

	for name, tc := range map[string]struct {
		pin  pinset.NodePin
		want fake
	}{
		"an orphan":               {pinset.NodePin{CID: orphan}, fake{unpinned: 1, garbage: 100}},
		"of a job that goes on":   {pinset.NodePin{CID: batchOf("me", "scan")}, fake{used: 100}},
		"of another peer":         {pin: pinset.NodePin{CID: batchOf("other", "ended")}},
		"named by the owner":      {pin: pinset.NodePin{CID: orphan, Name: "mine"}},
		"pinned directly":         {pin: pinset.NodePin{CID: orphan, Mode: pinset.Direct}},
		"with another codec":      {pin: pinset.NodePin{CID: pinset.BlockCID(orphan)}},
		"a CID that contains one": {pin: pinset.NodePin{CID: around}},
	} {
		var got fake
		r := NewRegistry("me", &got, &got)
		r.Job("scan")
		if err := r.Found(t.Context(), tc.pin); err != nil || got != tc.want {
			t.Errorf("%s: got %+v and the error %v, want %+v", name, got, err, tc.want)
		}
	}
}

func TestListsFitIntoABlockAndAreMarked(t *testing.T) {
	all := make([]blocks.Block, 2*maxBlocks+1)
	for i := range all {
		all[i] = blocks.NewBlock([]byte(magic))
	}

	node := new(fake)
	job := NewRegistry("me", node, node).Job("add")
	batches := 0
	store := func(b *Batch) error {
		for range b.Blocks {
		}
		batches++
		if list, pin := b.Seal(1); len(list.RawData()) > 1<<20 || !IsList(list.RawData()) || !IsRoot(pin) {
			t.Errorf("the batch %s with a list of %d bytes is not valid", pin, len(list.RawData()))
		}
		return nil
	}

	if err := Feed(Of(all...), func(s *Stream) error { return s.InBatches(job, store) }); err != nil || batches != 3 {
		t.Errorf("got %d batches and the error %v, want 3", batches, err)
	}
	if IsList(all[0].RawData()) {
		t.Error("a file with the text of the mark counts as a list")
	}
}
