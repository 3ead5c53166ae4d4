package merge

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

// signed returns a block with a delta.
func signed(t *testing.T, d *pb.Delta) *blocklog.Block {
	t.Helper()
	key := identitytest.Key(t, 0)
	b, err := blocklog.Sign("test", key.Private(), blocklog.Envelope{Author: key.ID(), Seq: 1}, d, nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func addition(t *testing.T, key string, value []byte, height uint64) *blocklog.Block {
	return signed(t, &pb.Delta{Priority: height, Elements: []*pb.Element{{Key: key, Value: value}}})
}

// removal returns a block that removes the value of an addition.
func removal(t *testing.T, of *blocklog.Block, height uint64) *blocklog.Block {
	tombstone := &pb.Element{Key: of.Delta.Elements[0].Key, Id: blocklog.ElementID(of.CID)}
	return signed(t, &pb.Delta{Priority: height, Tombstones: []*pb.Element{tombstone}})
}

// mergeEach merges and commits the blocks one by one. It returns the store, and the changes
// that the last block has made.
func mergeEach(t *testing.T, blocks ...*blocklog.Block) (_ store.DB, last []Change) {
	t.Helper()
	db := storetest.NewMemory()
	log := &list{blocks: blocks, at: map[cid.Cid]int64{}}
	m, err := New(db, log, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()

	for pos, b := range blocks {
		log.at[b.CID] = int64(pos)
		if err := m.Merge([]cid.Cid{b.CID}); err != nil {
			t.Fatal(err)
		}
		last = slices.Collect(m.Changes())

		var batch store.Batch
		m.Write(&batch)
		if err := db.Apply(&batch, false); err != nil {
			t.Fatal(err)
		}
		m.MarkCommitted()
	}
	return db, last
}

func storedValue(t *testing.T, db store.DB, key string) []byte {
	t.Helper()
	state, err := ReadKeyState(db, key)
	if err != nil {
		t.Fatal(err)
	}
	return state.Value
}

func TestWhichOfTwoConcurrentPinsWins(t *testing.T) {
	c := cid.MustParse("bafybeibufnhcyvxuhpqyxygi65cskylpzocbzwwwz7wdl43umswb2qmey4")
	key := pinset.Key(c, "")
	at := func(height uint64, p pinset.Pin) *blocklog.Block {
		p.CID = c
		value, err := p.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return addition(t, key, value, height)
	}

	for name, tc := range map[string]struct{ winner, loser *blocklog.Block }{
		"the recursive pin":  {at(1, pinset.Pin{}), at(2, pinset.Pin{Mode: pinset.Direct, Number: 1})},
		"the later version":  {at(1, pinset.Pin{Number: 2}), at(2, pinset.Pin{Number: 1})},
		"the longer history": {at(2, pinset.Pin{Name: "a"}), at(1, pinset.Pin{Name: "b"})},
		"the greater value":  {at(1, pinset.Pin{Name: "b"}), at(1, pinset.Pin{Name: "a"})},
	} {
		want := tc.winner.Delta.Elements[0].Value
		db, _ := mergeEach(t, tc.winner, tc.loser)
		if got := storedValue(t, db, key); !bytes.Equal(got, want) {
			t.Errorf("%s arrives first: value = %x, want %x", name, got, want)
		}
		db, _ = mergeEach(t, tc.loser, tc.winner)
		if got := storedValue(t, db, key); !bytes.Equal(got, want) {
			t.Errorf("%s arrives last: value = %x, want %x", name, got, want)
		}
	}
}

// A removal can arrive before its value if it was signed again after a compaction below level 3.
func TestRemovalRemovesOnlyTheValueThatItNames(t *testing.T) {
	const key = "/r/x"
	a, b := []byte("a"), []byte("b")
	addA, addB := addition(t, key, a, 1), addition(t, key, b, 2)
	removeB := removal(t, addB, 3)

	for _, tc := range []struct {
		name   string
		blocks []*blocklog.Block
		value  []byte
		last   []Change
	}{
		{"no removal", []*blocklog.Block{addA, addB}, b, []Change{{Key: key, Old: a, New: b, Contested: true}}},
		{"the only value", []*blocklog.Block{addB, removeB}, nil, []Change{{Key: key, Old: b}}},
		{"one of two values", []*blocklog.Block{addA, addB, removeB}, a, []Change{{Key: key, Old: b, New: a}}},
		{"an unknown value", []*blocklog.Block{removeB}, nil, nil},
		{"a value that arrives later", []*blocklog.Block{removeB, addB}, nil, nil},
		{"one of two values that arrive later", []*blocklog.Block{removeB, addA, addB}, a, nil},
	} {
		db, last := mergeEach(t, tc.blocks...)
		if value := storedValue(t, db, key); !bytes.Equal(value, tc.value) {
			t.Errorf("%s: value = %q, want %q", tc.name, value, tc.value)
		}
		if diff := cmp.Diff(tc.last, last); diff != "" {
			t.Errorf("%s: last changes (-want +got):\n%s", tc.name, diff)
		}
	}
}

func TestRemovedKeyLeavesNothingInTheStore(t *testing.T) {
	const key = "/r/x"
	add := addition(t, key, []byte("a"), 1)

	// Two members remove the same value.
	db, _ := mergeEach(t, add, removal(t, add, 2), removal(t, add, 3))
	from, to := AllKeys()
	err := db.Scan(from, to, func(k, v []byte) error { return fmt.Errorf("the store has %q = %x, want nothing", k, v) })
	if err != nil {
		t.Error(err)
	}
}

func TestBlocksAreMergedOnceAndInTheOrderOfTheLog(t *testing.T) {
	a, b := addition(t, "/r/x", []byte("a"), 1), addition(t, "/r/x", []byte("b"), 1)
	log := &list{blocks: []*blocklog.Block{a, b}, at: map[cid.Cid]int64{a.CID: 0, b.CID: 1}}

	for _, tc := range []struct {
		name   string
		blocks []cid.Cid
		valid  bool
	}{
		{"in order", []cid.Cid{a.CID, b.CID}, true},
		{"one is left out", []cid.Cid{b.CID}, false},
		{"one twice", []cid.Cid{a.CID, a.CID}, false},
	} {
		m, err := New(storetest.NewMemory(), log, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(m.Merge(tc.blocks), m.Close()); (err == nil) != tc.valid {
			t.Errorf("%s: error = %v, want valid = %t", tc.name, err, tc.valid)
		}
	}
}
