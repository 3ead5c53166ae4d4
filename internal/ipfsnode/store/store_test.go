package store

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/pinset"
)

func TestMain(m *testing.M) {
	disktest.UseMemory()
	os.Exit(m.Run())
}

type testStore struct {
	*Store
	closing sync.Once
}

func nothing() error { return nil }

func openStore(t *testing.T, dir string, edit ...func(*Config)) *testStore {
	t.Helper()
	cfg := Config{
		Dir:   filepath.Join(dir, "blocks"),
		Limit: func() uint64 { return 1 << 50 }, OnNewBlock: func(context.Context, blocks.Block) {},
		OnDamaged: func(multihash.Multihash) error { return nil }, MakeSpace: func(context.Context, bool) {},
		OnChanged: nothing, OnForeign: nothing, Record: nothing,
	}

	for _, e := range edit {
		e(&cfg)
	}
	check(t, os.MkdirAll(cfg.Dir, 0o700))
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}

	b := &testStore{Store: s}
	t.Cleanup(func() { b.close(t) })
	return b
}

func (b *testStore) close(t *testing.T) {
	t.Helper()
	b.closing.Do(func() { check(t, b.Close()) })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func block(i int, size int) blocks.Block {
	data := bytes.Repeat([]byte(fmt.Sprintf("%08d", i)), size/8)
	h, err := multihash.Sum(data, multihash.SHA2_256, -1)
	if err != nil {
		panic(err)
	}
	b, err := blocks.NewBlockWithCid(data, cid.NewCidV1(cid.Raw, h))
	if err != nil {
		panic(err)
	}
	return b
}

func (b *testStore) put(t *testing.T, ss *Session, blks ...blocks.Block) {
	t.Helper()
	for _, blk := range blks {
		if err := ss.Put(t.Context(), blk); err != nil {
			t.Fatal(err)
		}
	}
}

func (b *testStore) has(t *testing.T, blk blocks.Block) bool {
	t.Helper()
	_, err := b.GetSize(t.Context(), blk.Cid())
	if err != nil && !ipld.IsNotFound(err) {
		t.Fatal(err)
	}
	return err == nil
}

func TestLimit(t *testing.T) {
	limit := uint64(280_000)
	b := openStore(t, t.TempDir(), func(c *Config) { c.Limit = func() uint64 { return limit } })
	defer b.close(t)
	ss := b.NewSession()
	defer ss.End()

	b.put(t, ss, block(1, 100_000), block(2, 100_000), block(1, 100_000))
	if err := ss.Put(t.Context(), block(3, 100_000)); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("over the limit: %v", err)
	}
	if err := b.Store.Put(t.Context(), block(3, 100_000)); err != nil || b.has(t, block(3, 100_000)) {
		t.Errorf("a block that no session needs, over the limit: %v", err)
	}

	limit = 380_000 // while it runs
	b.put(t, ss, block(3, 100_000))
	limit = 100_000
	if err := ss.Put(t.Context(), block(4, 8)); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("over a limit that was lowered: %v", err)
	}
}

func TestLimitHoldsWithManyWriters(t *testing.T) {
	const limit = 5_000_000
	b := openStore(t, t.TempDir(), func(c *Config) { c.Limit = func() uint64 { return limit } })
	defer b.close(t)
	var writers sync.WaitGroup
	for w := range 16 {
		writers.Go(func() {
			ss := b.NewSession()
			defer ss.End()
			for i := range 40 {
				if err := ss.Put(context.Background(), block(w*1000+i, 8+400*i)); err != nil && pinset.KindOf(err) != pinset.KindRefused {
					t.Error(err)
				}
			}
		})
	}

	writers.Wait()
	if got := b.Used(); got > limit || got < limit*8/10 {
		t.Errorf("%d bytes are used of %d", got, limit)
	}
}

func TestCollectKeepsBlocksOfSessions(t *testing.T) {
	b := openStore(t, t.TempDir())
	defer b.close(t)
	before := b.NewSession() // ended before: its blocks are garbage
	b.put(t, before, block(0, 800), block(1, 800), block(2, 800), block(3, 800))
	before.End()
	open := b.NewSession()
	b.put(t, open, block(1, 800)) // was there: touched only
	ending := b.NewSession()
	b.put(t, ending, block(2, 800), block(20, 800))
	var begun *Session
	mark := func(context.Context) (*BlockSet, error) {
		ending.End() // its pin came too late for this mark
		begun = b.NewSession()
		b.put(t, begun, block(3, 800), block(30, 800))
		return NewBlockSet(), nil
	}

	var gone []cid.Cid
	for c, err := range b.Collect(t.Context(), mark) {
		if err != nil {
			t.Fatal(err)
		}
		gone = append(gone, c)
	}

	if len(gone) != 1 || !gone[0].Equals(block(0, 800).Cid()) {
		t.Errorf("collected %v, want only %s", gone, block(0, 800).Cid())
	}
	open.End()
	begun.End()
	nothing := func(context.Context) (*BlockSet, error) { return NewBlockSet(), nil }
	n := 0
	for _, err := range b.Collect(t.Context(), nothing) {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}

	if n != 5 || len(b.sessions) != 0 {
		t.Errorf("then collected %d blocks, and %d sessions are left", n, len(b.sessions))
	}
}

func TestCollectKeepsNeededBlocks(t *testing.T) {
	b := openStore(t, t.TempDir())
	defer b.close(t)
	ss := b.NewSession()
	for i := range 300 {
		b.put(t, ss, block(i, 80))
	}

	ss.End()
	mark := func(context.Context) (*BlockSet, error) {
		live := NewBlockSet()
		for i := range 100 {
			live.Add(block(i, 80).Cid())
		}
		return live, nil
	}

	for range b.Collect(t.Context(), mark) {
		break
	}
	for _, err := range b.Collect(t.Context(), mark) {
		if err != nil {
			t.Fatal(err)
		}
	}

	for i := range 300 {
		if got := b.has(t, block(i, 80)); got != (i < 100) {
			t.Errorf("block %d there: %v", i, got)
		}
	}
}
