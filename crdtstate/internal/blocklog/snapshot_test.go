package blocklog

import (
	"crypto/sha256"
	"encoding/binary"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity/identitytest"
)

func testBlock(n int) compaction.KeptBlock {
	h := sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(n)))
	return compaction.KeptBlock{Hash: h[:], Seq: uint64(1 + n*7%1000), Height: uint64(1 + n/2), Entries: []compaction.Entry{}}
}

// withSnapshot returns a store whose log begins with a snapshot of n blocks. It also
// returns the Metas of these blocks.
func withSnapshot(t *testing.T, n int) (store.DB, []Meta) {
	t.Helper()
	db := storetest.NewMemory()
	f := KeptIndexWriter{}
	root := compaction.Root{Epoch: 1, Heads: []uint64{0}, Sets: compaction.PackSets(compaction.NewSet(0))}
	root.Authors = []compaction.Author{{Peer: []byte(identitytest.Key(t, 0).ID()), Seq: 1000}}
	chunker := compaction.Chunker{Emit: func([]byte) error { return nil }}
	want := []Meta{}
	var b store.Batch
	for i := range n {
		res := testBlock(i)
		set := SetID{byte(i / 40)}
		f.Add(&b, res, set)
		if err := chunker.Add(res); err != nil {
			t.Fatal(err)
		}
		want = append(want, Meta{CID: compaction.BlockCID(res.Hash), Height: res.Height, Seq: res.Seq, Set: set, Parents: []uint64{}})
	}

	if err := chunker.End(&root); err != nil {
		t.Fatal(err)
	}
	if err := compaction.PackPrunedHeaders(nil, &root, func([]byte) error { return nil }); err != nil {
		t.Fatal(err)
	}

	g, err := root.Encode()
	if err != nil {
		t.Fatal(err)
	}

	PutSnapshot(&b, g)
	if err := db.Apply(&b, false); err != nil {
		t.Fatal(err)
	}
	if err := f.End(db); err != nil {
		t.Fatal(err)
	}
	return db, want
}

func checkMetas(t *testing.T, db store.DB, want []Meta) {
	t.Helper()
	r, err := NewReader(db)
	if err != nil {
		t.Fatal(err)
	}
	if r.KeptBlocks() != uint64(len(want)) {
		t.Errorf("%d kept blocks, want %d", r.KeptBlocks(), len(want))
	}

	for pos, w := range want {
		m, err := r.Meta(uint64(pos))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(w.CID.String(), m.CID.String()); diff != "" {
			t.Fatalf("block %d: CID (-want +got):\n%s", pos, diff)
		}
		switch {
		case m.Height != w.Height:
			t.Fatalf("block %d: Height = %v, want %v", pos, m.Height, w.Height)
		case m.Seq != w.Seq:
			t.Fatalf("block %d: Seq = %v, want %v", pos, m.Seq, w.Seq)
		case m.Set != w.Set:
			t.Fatalf("block %d: Set = %v, want %v", pos, m.Set, w.Set)
		case m.Author != w.Author:
			t.Fatalf("block %d: Author = %v, want %v", pos, m.Author, w.Author)
		case len(m.Parents) != 0:
			t.Fatalf("block %d: Parents = %v, want none", pos, m.Parents)
		}
		if got, err := r.Position(w.CID); got != int64(pos) || err != nil {
			t.Fatalf("block %d is at %d, %v", pos, got, err)
		}
	}

	for i := range 1000 {
		c := CIDOf(binary.BigEndian.AppendUint64([]byte("another"), uint64(i)))
		if pos, err := r.Position(c); pos != -1 || err != nil {
			t.Fatalf("a block that is not there is at %d, %v", pos, err)
		}
	}
}

// Kept blocks are found by position and by CID, for small and for large snapshots.
func TestKeptBlocksAreFound(t *testing.T) {
	for _, n := range []int{1, 63, 64, 65, 1500} {
		db, want := withSnapshot(t, n)
		checkMetas(t, db, want)

	}
}

// Reading a damaged record returns an error. It does not look like a missing block.
func TestDamagedSnapshot(t *testing.T) {
	db, want := withSnapshot(t, 100)
	for _, key := range [][]byte{rowKey(0), bucketKey(0)} {
		whole, err := db.Get(key)
		if err != nil {
			t.Fatal(err)
		}

		for _, damaged := range [][]byte{nil, whole[:3], {255, 255, 255}} {
			var b store.Batch
			b.Put(key, damaged)
			if damaged == nil {
				b = store.Batch{}
				b.Delete(key)
			}
			if err := db.Apply(&b, false); err != nil {
				t.Fatal(err)
			}

			r, err := NewReader(db)
			if err != nil {
				t.Fatal(err)
			}
			if pos, err := r.Position(want[7].CID); err == nil {
				t.Errorf("%q is %x: the block is at %d", key, damaged, pos)
			}
		}

		var b store.Batch
		b.Put(key, whole)
		if err := db.Apply(&b, false); err != nil {
			t.Fatal(err)
		}
	}
}

func FuzzDecodeRow(f *testing.F) {
	res := testBlock(1)
	f.Add(encodeRow([]Meta{{CID: compaction.BlockCID(res.Hash), Height: 1, Seq: 2}, {CID: compaction.BlockCID(res.Hash), Height: 7, Seq: 1, Set: SetID{1}}}), uint64(1))
	f.Fuzz(func(t *testing.T, b []byte, at uint64) {
		_, _ = decodeRow(b, at%rowLen)
	})
}
