package merge

import (
	"context"
	"fmt"
	"math/rand"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	dssync "github.com/ipfs/go-datastore/sync"
	crdt "github.com/ipfs/go-ds-crdt"
	"github.com/ipfs/go-ds-crdt/pb"
	ipld "github.com/ipfs/go-ipld-format"
	logging "github.com/ipfs/go-log/v2"
	"github.com/multiformats/go-multibase"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	kv "github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// list is a log of blocks in memory.
type list struct {
	blocks []*blocklog.Block
	at     map[cid.Cid]int64
}

func (l *list) IsDropped(cid.Cid) (bool, error) { return false, nil }

func (l *list) Position(c cid.Cid) (int64, error) {
	if pos, ok := l.at[c]; ok {
		return pos, nil
	}
	return -1, nil
}

func (l *list) Block(pos uint64) (*blocklog.Block, error) { return l.blocks[pos], nil }

func (l *list) CID(pos uint64) (cid.Cid, error) { return l.blocks[pos].CID, nil }

func (l *list) node(c cid.Cid) (ipld.Node, error) {
	pos, ok := l.at[c]
	if !ok {
		return nil, ipld.ErrNotFound{Cid: c}
	}
	raw, err := blocks.NewBlockWithCid(l.blocks[pos].Raw, c)
	if err != nil {
		return nil, err
	}
	return merkledag.DecodeProtobufBlock(raw)
}

// history creates n random blocks. They contain additions, updates and removals, also of
// elements that the author has not seen.
func history(t *testing.T, rng *rand.Rand, n int) *list {
	key := identitytest.Key(t, 0)
	l := &list{at: map[cid.Cid]int64{}}
	for i := range n {
		d := &pb.Delta{Priority: 1}
		var parents []cid.Cid
		for range 1 + rng.Intn(3) {
			if i == 0 {
				break
			}
			p := l.blocks[max(0, i-1-rng.Intn(4))]
			if !strings.Contains(fmt.Sprint(parents), p.CID.String()) {
				parents = append(parents, p.CID)
				d.Priority = max(d.Priority, p.Delta.Priority+1)
			}
		}

		used := map[string]bool{}
		for range rng.Intn(5) {
			k := testKey(rng.Intn(8))
			if used[k] {
				continue
			}

			used[k] = true
			for range rng.Intn(3) {
				if i > 0 {
					b := l.blocks[rng.Intn(i)]
					d.Tombstones = append(d.Tombstones, &pb.Element{Key: k, Id: dshelp.MultihashToDsKey(b.CID.Hash()).String()})
				}
			}

			if rng.Intn(3) > 0 {
				d.Elements = append(d.Elements, &pb.Element{Key: k, Value: fmt.Appendf(nil, "v%d", rng.Intn(50))})
			}
		}

		b, err := blocklog.Sign("test", key.Private(), blocklog.Envelope{Author: key.ID(), Seq: uint64(i + 1)}, d, parents)
		if err != nil {
			t.Fatal(err)
		}

		l.at[b.CID] = int64(i)
		l.blocks = append(l.blocks, b)
	}
	return l
}

func testKey(n int) string {
	s, err := someCID(rand.New(rand.NewSource(int64(n)))).StringOfBase(multibase.Base32)
	if err != nil {
		panic(err)
	}
	if n%4 == 0 {
		return "/m/" + s
	}
	return "/p/" + s + "/-"
}

// go-ds-crdt computes the same values and heads with key states as with a plain datastore, and
// writes no unknown keys. This test fails if an update of the library changes its
// behaviour.
func TestCellsMatchLibrary(t *testing.T) {
	for seed := range tiertest.Seeds(0, tiertest.Pick(t, 3, 12)) {
		l := history(t, rand.New(rand.NewSource(int64(seed))), 120)
		db := storetest.NewMemory()
		m, err := New(db, l, nil, 0)
		if err != nil {
			t.Fatal(err)
		}

		store := dssync.MutexWrap(ds.NewMapDatastore())
		plain, feed := library(t, store, l)
		for i, b := range l.blocks {
			if err := m.Merge([]cid.Cid{b.CID}); err != nil {
				t.Fatal(err)
			}
			if err := feed.send([]cid.Cid{b.CID}); err != nil {
				t.Fatal(err)
			}

			var batch kv.Batch
			m.Write(&batch)
			if err := db.Apply(&batch, false); err != nil {
				t.Fatal(err)
			}

			m.MarkCommitted()
			if diff := cmp.Diff(valuesOf(t, plain), valuesIn(t, db)); diff != "" {
				t.Fatalf("seed %d: values after block %d (-plain +key states):\n%s", seed, i, diff)
			}
		}

		heads := map[cid.Cid]bool{}
		for _, c := range plain.InternalStats(context.Background()).Heads {
			heads[c] = true
		}

		for c := range m.Heads() {
			if !heads[c] || len(heads) != len(m.Heads()) {
				t.Errorf("seed %d: head %s of the merger is not one of the plain store's %v", seed, c, heads)
			}
		}

		checkLayout(t, store)
		for _, close := range []func() error{m.Close, plain.Close} {
			if err := close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// valuesOf returns the current values in a datastore that go-ds-crdt has written.
func valuesOf(t *testing.T, store ds.Datastore) map[string]string {
	out := map[string]string{}
	for _, e := range all(t, store) {
		out[e.Key] = string(e.Value)
	}
	return out
}

// valuesIn returns the current values in the key states of a store.
func valuesIn(t *testing.T, db kv.DB) map[string]string {
	out := map[string]string{}
	for n := range 8 {
		c, err := ReadKeyState(db, testKey(n))
		if err != nil {
			t.Fatal(err)
		}
		if c.Value != nil {
			out[testKey(n)] = string(c.Value)
		}
	}
	return out
}

// wholeBlocks is a dagService that returns all blocks unchanged, with their real keys.
type wholeBlocks struct {
	dagService
	l *list
}

func (w wholeBlocks) Get(_ context.Context, c cid.Cid) (ipld.Node, error) { return w.l.node(c) }

func (w wholeBlocks) GetMany(_ context.Context, cs []cid.Cid) <-chan *ipld.NodeOption {
	out := make(chan *ipld.NodeOption, len(cs))
	defer close(out)
	for _, c := range cs {
		n, err := w.l.node(c)
		out <- &ipld.NodeOption{Node: n, Err: err}
	}
	return out
}

func library(t *testing.T, store ds.Datastore, l *list) (*crdt.Datastore, *broadcaster) {
	m := &Merger{log: l}
	f := newBroadcaster()
	lib, err := newLibrary(store, wholeBlocks{dagService{m}, l}, f, errorLog{logging.Logger("crdt"), m})
	if err != nil {
		t.Fatal(err)
	}
	return lib, f
}

func all(t *testing.T, store ds.Datastore) []query.Entry {
	r, err := store.Query(context.Background(), query.Query{})
	if err != nil {
		t.Fatal(err)
	}
	es, err := r.Rest()
	if err != nil {
		t.Fatal(err)
	}
	return es
}

func checkLayout(t *testing.T, store ds.Datastore) {
	id := `/CIQ[A-Z2-7]{52}`
	known := regexp.MustCompile(`^/c(/crdt_version|/h` + id + `|/b` + id + `|/s/[st]/[pm]/[-/a-z0-9]+` + id + `|/s/k/[pm]/[-/a-z0-9]+/[vp])$`)
	values := map[string]bool{}
	elements := map[string]bool{}
	removed := map[string]bool{}
	for _, e := range all(t, store) {
		if !known.MatchString(e.Key) {
			t.Fatalf("the library writes %s", e.Key)
		}
		switch {
		case strings.HasPrefix(e.Key, "/c/s/s"):
			elements[e.Key[6:]] = true
		case strings.HasPrefix(e.Key, "/c/s/t"):
			removed[e.Key[6:]] = true
		case strings.HasPrefix(e.Key, "/c/s/k") && strings.HasSuffix(e.Key, "/v"):
			values[e.Key[6:len(e.Key)-2]] = true
		}
	}

	live := map[string]bool{}
	for k := range elements {
		if !removed[k] {
			live[k[:strings.LastIndexByte(k, '/')]] = true
		}
	}

	if diff := cmp.Diff(live, values); diff != "" {
		t.Errorf("over the plain store: live elements and values differ (-live +value):\n%s", diff)
	}
}
