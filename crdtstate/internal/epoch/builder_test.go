package epoch_test

import (
	"errors"
	"fmt"
	"testing"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

// bench is a cluster with one member. Its tests use the member's epoch directly.
type bench struct {
	t *testing.T
	*identitytest.Cluster
	old *epoch.Epoch
}

func (b bench) open(db store.DB) *epoch.Epoch {
	b.t.Helper()
	e, err := epoch.Open(db, identity.NewAuthority(b.Founding))
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() {
		if err := e.Close(); err != nil {
			b.t.Error(err)
		}
	})
	return e
}

// sign signs the member's next block.
func (b bench) sign(d *pb.Delta) blocklog.Checked {
	b.t.Helper()
	var parents []cid.Cid
	d.Priority = 1
	for _, h := range b.old.Heads() {
		parents = append(parents, h.CID)
		d.Priority = max(d.Priority, h.Height+1)
	}
	blk, err := blocklog.Sign(string(b.Founding.ID()), b.Keys[0].Private(), blocklog.Envelope{Author: b.Keys[0].ID(), Seq: b.old.Seq(b.Keys[0].ID()) + 1}, d, parents)
	if err != nil {
		b.t.Fatal(err)
	}
	return blocklog.Trusted(blk)
}

func (b bench) admit(in blocklog.Checked) cid.Cid {
	b.t.Helper()
	if err := b.old.Admit(in); err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.old.Commit(false); err != nil {
		b.t.Fatal(err)
	}
	return in.CID
}

// compact builds a snapshot of the given heads and their ancestors, and installs it in a
// new store. If pruned headers are given, they replace those of the snapshot.
func (b bench) compact(heads []cid.Cid, also ...compaction.PrunedHeader) *epoch.Epoch {
	b.t.Helper()
	var chunks, buckets [][]byte
	source := func(f func(*epoch.Epoch) error) error { return f(b.old) }
	number := uint64(1)
	if s := b.old.Reader().Snapshot(); s != nil {
		number += s.Epoch
	}

	g, err := epoch.BuildSnapshot(b.t.Context(), source, number, heads, func(chunk bool, raw []byte) error {
		if chunk {
			chunks = append(chunks, raw)
		} else {
			buckets = append(buckets, raw)
		}
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
	if len(also) > 0 {
		root := g.Root
		buckets = nil
		if err := compaction.PackPrunedHeaders(also, &root, func(raw []byte) error { buckets = append(buckets, raw); return nil }); err != nil {
			b.t.Fatal(err)
		}
		if g, err = root.Encode(); err != nil {
			b.t.Fatal(err)
		}
	}

	db := storetest.NewMemory()
	stage, err := epoch.NewInstaller(db, b.Founding.ID())
	if err != nil {
		b.t.Fatal(err)
	}

	for i, raw := range append(chunks, buckets...) {
		if err := stage.Put(i < len(chunks), raw); err != nil {
			b.t.Fatal(err)
		}
	}

	if err := stage.Install(b.t.Context(), g); err != nil {
		b.t.Fatal(err)
	}
	return b.open(db)
}

func newBench(t *testing.T, db store.DB) bench {
	b := bench{t, identitytest.New(t, 1), nil}
	b.old = b.open(db)
	b.admit(b.sign(&pb.Delta{Elements: []*pb.Element{{Key: identity.MemberKey(b.ID(0)), Value: b.Seal(0, b.Record(0))}}}))
	return b
}

func pinned(n int, name string) *pb.Delta {
	p := pinset.Pin{CID: blocks.NewBlock(fmt.Append(nil, n)).Cid(), Name: name, Created: identitytest.Start()}
	value, err := p.Encode()
	if err != nil {
		panic(err) // the pin is valid
	}
	return &pb.Delta{Elements: []*pb.Element{{Key: p.Key(), Value: value}}}
}

// A new block is admitted if its parent is in the snapshot. This is also true if the
// snapshot only has a pruned header of the parent.
func TestAdmitBlockOnDroppedParent(t *testing.T) {
	b := newBench(t, storetest.NewMemory())
	dead := b.sign(&pb.Delta{})
	beside := b.sign(pinned(1, "beside")) // has the same parent as the block that will be dropped
	b.admit(dead)
	above := b.sign(pinned(2, "above the dead block"))
	b.admit(beside)
	b.admit(b.sign(pinned(3, "top")))
	next := b.compact([]cid.Cid{b.old.Heads()[0].CID})

	height, set, found, err := next.Reader().PrunedHeader(dead.CID)
	switch {
	case !found || err != nil:
		t.Errorf("the tombstone of a dropped block is not found: %v", err)
	case height != dead.Delta.Priority:
		t.Errorf("tombstone of a dropped block: height = %d, want %d", height, dead.Delta.Priority)
	case len(set) != 1:
		t.Errorf("tombstone of a dropped block: set = %v, want one element", set)
	}
	if _, _, found, err := next.Reader().PrunedHeader(beside.CID); found || err != nil {
		t.Errorf("tombstone of a kept block: %v, %v", found, err)
	}
	if pos, err := next.Reader().Position(beside.CID); pos < 0 || err != nil {
		t.Errorf("a block that is kept is at %d, %v", pos, err)
	}

	again := above.Block
	again.Seq = 99 // a new sequence number, which the snapshot does not cover
	blk, err := blocklog.Sign(string(b.Founding.ID()), b.Keys[0].Private(), again.Envelope, again.Delta, again.Parents)
	if err != nil {
		t.Fatal(err)
	}
	if err := next.Admit(blocklog.Trusted(blk)); err != nil {
		t.Errorf("a block on top of a dropped one: %v", err)
	}
}

// A block whose hash begins like that of a dropped block is refused. Otherwise, some
// members could mistake it for the dropped block.
func TestBlockLikeDroppedOneIsRefused(t *testing.T) {
	b := newBench(t, storetest.NewMemory())
	b.admit(b.sign(pinned(1, "below")))
	heads := []cid.Cid{b.old.Heads()[0].CID}
	late := b.sign(pinned(2, "late"))
	if err := b.compact(heads).Admit(late); err != nil {
		t.Fatalf("without a tombstone like it: %v", err)
	}
	likeness := compaction.PrunedHeader{Hash: compaction.ShortHash(late.CID.Hash()[2:]), Height: 1}
	if err := b.compact(heads, likeness).Admit(late); !errors.Is(err, blocklog.ErrRefused) {
		t.Errorf("with it: %v", err)
	}
}

// Whoever makes a snapshot could otherwise write any entry in the founder's name.
func TestSnapshotMustProveItsControlEntries(t *testing.T) {
	policy, err := identity.DefaultPolicy().Encode()
	if err != nil {
		t.Fatal(err)
	}

	delta := &pb.Delta{Priority: 1, Elements: []*pb.Element{{Key: identity.PolicyKey, Value: policy}}}
	c := identitytest.New(t, 2)
	signed := func(key int) *blocklog.Block {
		b, err := blocklog.Sign(string(c.Founding.ID()), c.Keys[key].Private(), blocklog.Envelope{Author: c.ID(0), Seq: 1}, delta, nil)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}

	for _, tc := range []struct {
		name  string
		block *blocklog.Block
		spoil func(*compaction.KeptBlock, *compaction.Root)
		valid bool
	}{
		{"signed by its author", signed(0), func(*compaction.KeptBlock, *compaction.Root) {}, true},
		{"signed by another key", signed(1), func(*compaction.KeptBlock, *compaction.Root) {}, false},
		{"without the block", signed(0), func(k *compaction.KeptBlock, _ *compaction.Root) {
			k.Raw = []byte{}
			k.Entries = []compaction.Entry{{Key: identity.PolicyKey, Value: policy}}
		}, false},
		{"at another height", signed(0), func(k *compaction.KeptBlock, _ *compaction.Root) { k.Height = 99 }, false},
		{"under another author", signed(0), func(_ *compaction.KeptBlock, r *compaction.Root) { r.Authors[0].Peer = []byte(c.ID(1)) }, false},
	} {
		kept := compaction.KeptBlock{Hash: tc.block.CID.Hash()[2:], Seq: 1, Height: 1, Entries: []compaction.Entry{}, Raw: tc.block.Raw}
		root := compaction.Root{Epoch: 1, Heads: []uint64{0}, Authors: []compaction.Author{{Peer: []byte(c.ID(0)), Seq: 1}}, Sets: compaction.PackSets(compaction.NewSet(0))}
		tc.spoil(&kept, &root)
		installer, err := epoch.NewInstaller(storetest.NewMemory(), c.Founding.ID())
		if err != nil {
			t.Fatal(err)
		}

		chunker := compaction.Chunker{Emit: func(raw []byte) error { return installer.Put(true, raw) }}
		err = errors.Join(chunker.Add(kept), chunker.End(&root), compaction.PackPrunedHeaders(nil, &root, func(raw []byte) error { return installer.Put(false, raw) }))
		snapshot, encodeErr := root.Encode()
		if err := errors.Join(err, encodeErr); err != nil {
			t.Fatal(err)
		}
		if err := installer.Install(t.Context(), snapshot); (err == nil) != tc.valid {
			t.Errorf("a policy %s: %v", tc.name, err)
		}
	}
}
