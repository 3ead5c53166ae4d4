package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/pinset"
)

func TestMain(m *testing.M) {
	disktest.UseMemory()
	os.Exit(m.Run())
}

type testStore struct{ *Store }

func openStore(t *testing.T, dir string, edit ...func(*Config)) *testStore {
	t.Helper()
	cfg := Config{
		Dir:   filepath.Join(dir, "blocks"),
		Limit: func() uint64 { return 1 << 50 }, OnNewBlock: func(context.Context, blocks.Block) {},
		OnDamaged: func(multihash.Multihash) error { return nil }, MakeSpace: func(context.Context, bool) {},
	}

	for _, e := range edit {
		e(&cfg)
	}
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}

	b := &testStore{s}
	t.Cleanup(func() { b.crash(t) })
	return b
}

// crash ends the store without saving its usage. Until then, flatfs writes into the folder in the background.
func (b *testStore) crash(t *testing.T) {
	t.Helper()
	if err := b.disk.Close(); err != nil {
		t.Fatal(err)
	}
}

func (b *testStore) close(t *testing.T) {
	t.Helper()
	if err := b.Close(); err != nil {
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

func TestUsageIsExactAfterACrash(t *testing.T) {
	dir := t.TempDir()
	b := openStore(t, dir)
	ss := b.NewSession()
	for i := range 200 {
		b.put(t, ss, block(i, 800))
	}

	b.put(t, ss, block(7, 800)) // again
	if got := b.Used(); got != 200*800 {
		t.Errorf("%d bytes used", got)
	}
	b.crash(t)

	b = openStore(t, dir, func(c *Config) { c.Limit = func() uint64 { return 200*800 + 1000 } })
	ss = b.NewSession()
	if err := b.Store.put(t.Context(), block(1000, 800)); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("the used space is not known, but the store accepts a block: %v", err)
	}
	if err := b.Recover(t.Context()); err != nil {
		t.Fatal(err)
	}

	b.put(t, ss, block(1000, 800))
	if err := ss.Put(t.Context(), block(1001, 800)); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("over the limit: %v", err)
	}

	b.close(t)

	b = openStore(t, dir)
	defer b.close(t)
	if got := b.Used(); got != 201*800 || !b.usage.exact {
		t.Errorf("after a normal stop: %d bytes used, exact: %v", got, b.usage.exact)
	}
}

// A power cut has damaged a block of a file. The user adds the file again before Recover has
// found the damage.
func TestDamagedBlockIsReplacedBeforeRecovery(t *testing.T) {
	dir := t.TempDir()
	b := openStore(t, dir)
	blk := block(1, 800)
	b.put(t, b.NewSession(), blk)
	name := keyOf(blk.Cid().Hash()).BaseNamespace()
	if err := os.WriteFile(filepath.Join(b.cfg.Dir, name[len(name)-3:len(name)-1], name+".data"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.crash(t)

	b = openStore(t, dir)
	defer b.close(t)
	b.put(t, b.NewSession(), blk)
	if err := b.Recover(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Get(t.Context(), blk.Cid()); err != nil || b.Used() != 800 {
		t.Errorf("%v, %d bytes used", err, b.Used())
	}
}

func TestBlocksCountWithoutAUsageFile(t *testing.T) {
	dir := t.TempDir()
	b := openStore(t, dir)
	b.put(t, b.NewSession(), block(1, 800))
	b.close(t)
	if err := os.Remove(b.usage.path); err != nil {
		t.Fatal(err)
	}
	b = openStore(t, dir)
	defer b.close(t)
	if err := b.Recover(t.Context()); err != nil || b.Used() != 800 {
		t.Errorf("%v, %d bytes used", err, b.Used())
	}
}

func TestLimit(t *testing.T) {
	limit := uint64(250_000)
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

	limit = 350_000 // while it runs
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

// After a crash, the upper bound of the usage is far too high. It must not refuse data that fits.
func TestCrashTakesNoSpace(t *testing.T) {
	dir := t.TempDir()
	limit := func(c *Config) { c.Limit = func() uint64 { return 2000 } }
	crashed := openStore(t, dir, limit)
	crashed.put(t, crashed.NewSession(), block(1, 800))
	if err := crashed.Checkpoint(); err != nil {
		t.Fatal(err)
	}

	crashed.put(t, crashed.NewSession(), block(2, 800))
	crashed.crash(t)
	openStore(t, dir, limit).crash(t) // before it has recovered
	b := openStore(t, dir, limit)
	if got := b.Used(); got < 800 || got > 1600 {
		t.Errorf("%d bytes used, want 800 to 1600", got)
	}

	b.put(t, b.NewSession(), block(3, 300))
	if err := b.NewSession().Put(t.Context(), block(4, 300)); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("a block beyond the limit: %v", err)
	}
}

func TestTruncatedLeafDoesNotCountUnderARawCID(t *testing.T) {
	for _, powerCut := range []bool{false, true} {
		dir := t.TempDir()
		b := openStore(t, dir)
		leaf := merkledag.NewRawNode(merkledag.NodeWithData(make([]byte, 800)).RawData())
		b.put(t, b.NewSession(), leaf)

		key := keyOf(leaf.Cid().Hash())
		err := os.Truncate(filepath.Join(b.cfg.Dir, shardOf(key), key.BaseNamespace()+".data"), 100)
		if powerCut {
			b.crash(t)
			err = errors.Join(err, os.Remove(b.leaves.path))
			b = openStore(t, dir)
		}
		if err != nil {
			t.Fatal(err)
		}

		if size, err := b.RawSize(t.Context(), leaf.Cid()); err == nil {
			t.Errorf("power cut %t: the block counts with %d bytes", powerCut, size)
		}
		b.close(t)
	}
}

func TestFlushCoversTheNewFilesOfAllSessions(t *testing.T) {
	b := openStore(t, t.TempDir())
	next := 0
	for _, step := range []struct {
		name        string
		blocks      int
		syncsByFile bool
	}{
		{"the first flush", 1, false},
		{"a few blocks", 2, true},
		{"as many as fit", disk.FewFiles, true},
		{"one more", disk.FewFiles + 1, false},
		{"a few again", 3, true},
	} {
		var want []string
		for range step.blocks {
			next++
			blk := block(next, 64)
			b.put(t, b.NewSession(), blk)
			if step.syncsByFile {
				want = append(want, b.pathOf(blk.Cid().Hash()))
			}
		}

		if _, got := b.unflushed(); !slices.Equal(got, want) {
			t.Errorf("%s: files = %q, want %q", step.name, got, want)
		}
		if err := b.Flush(); err != nil {
			t.Fatal(err)
		}
	}
}
