package packs

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestMain(m *testing.M) {
	disktest.UseMemory()
	os.Exit(m.Run())
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type block []byte

func noise(seed, size int) block {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(data)
	return data
}

func (b block) hash() multihash.Multihash {
	h, _ := multihash.Sum(b, multihash.SHA2_256, -1)
	return h
}

func (b block) cid() cid.Cid { return cid.NewCidV1(cid.Raw, b.hash()) }

type testStore struct {
	*Store
	t                    testing.TB
	isChanged, isForeign bool
	closing              sync.Once
}

func open(t testing.TB, dir string, edit ...func(*Config)) *testStore {
	t.Helper()
	s := &testStore{t: t}
	cfg := Config{
		Dir: dir, PackSize: func() int64 { return 1 << 20 }, Check: func() error { return nil },
		OnChanged: func() error { s.isChanged = true; return nil }, OnBadBlock: func(multihash.Multihash) {},
		OnForeign: func() error { s.isForeign = true; return nil }, Record: func() error { return nil }, BeforeRewrite: func(int64) {},
	}
	for _, e := range edit {
		e(&cfg)
	}

	var err error
	s.Store, err = Open(cfg)
	check(t, err)
	t.Cleanup(s.close)
	return s
}

func on(fs vfs.FS) func(*Config) { return func(c *Config) { c.FS = fs } }

func (s *testStore) close() { s.closing.Do(func() { _ = s.Close() }) }

func (s *testStore) put(blocks ...block) {
	s.t.Helper()
	for _, b := range blocks {
		check(s.t, s.Append(b.hash(), b, 0, time.Now()))
	}
}

func (s *testStore) want(blocks ...block) {
	s.t.Helper()
	for i, b := range blocks {
		if got, err := s.Get(b.hash()); err != nil || !bytes.Equal(got, b) {
			s.t.Fatalf("block %d of %d: %v", i, len(blocks), err)
		}
	}
}

func series(first, count, size int) (blocks []block) {
	for i := range count {
		blocks = append(blocks, noise(first+i, size))
	}
	return blocks
}

func packFiles(t testing.TB, dir string) []string {
	paths, err := filepath.Glob(filepath.Join(dir, "packs", "*.car"))
	check(t, err)
	return paths
}

func TestPacksAreCARFilesOfBoundedSize(t *testing.T) {
	dir := t.TempDir()
	blocks := append(series(0, 50, 100_000), noise(50, 3<<20), noise(51, 1))
	s := open(t, dir)
	s.put(blocks...)
	s.close()
	before := len(packFiles(t, dir))
	open(t, dir).put(noise(52, 1))

	count := 0
	for _, path := range packFiles(t, dir) {
		sections, err := packstest.Read(path)
		check(t, err)
		last := sections[len(sections)-1]
		if len(sections) > 1 && last.Data+int64(len(last.Bytes)) > 1<<20 || !last.IsIntact() {
			t.Errorf("%s is too large, or damaged", path)
		}
		count += len(sections)
	}
	if count != len(blocks)+1 || len(packFiles(t, dir)) != before+1 {
		t.Errorf("%d blocks in %d packs, want %d, and a new pack after a start", count, len(packFiles(t, dir)), len(blocks)+1)
	}
}

func TestOnlyBlocksWithoutLinksAreLeaves(t *testing.T) {
	s := open(t, t.TempDir())
	leaf, linksLast := block("\x0a\x01x"), block("\x0a\x01x\x12\x00")
	s.put(leaf, linksLast)
	check(t, s.Save())
	if !s.IsLeaf(leaf.hash()) || s.IsLeaf(linksLast.hash()) || s.IsLeaf(noise(1, 1).hash()) {
		t.Error("only the block with nothing but data must be a leaf")
	}
}

// One of the blocks is a pack, which is cut in the middle of a section.
func TestDamageCostsOnlyItsBlock(t *testing.T) {
	inner := t.TempDir()
	open(t, inner).put(series(100, 9, 3000)...)
	asFile, err := os.ReadFile(packFiles(t, inner)[0])
	check(t, err)
	blocks := []block{noise(0, 9000), asFile[:20_000], asFile[20_000:], noise(1, 9000), noise(2, 9000)}

	for name, damage := range map[string]func(*packstest.BadDisk, packstest.Section) error{
		"zeros in the head": func(_ *packstest.BadDisk, s packstest.Section) error { return s.Overwrite(s.Head, make([]byte, 30)) },
		"a greater length":  func(_ *packstest.BadDisk, s packstest.Section) error { return s.Overwrite(s.Head, []byte{0xff, 0xff}) },
		"a smaller length":  func(_ *packstest.BadDisk, s packstest.Section) error { return s.Overwrite(s.Head, []byte{50}) },
		"other data":        func(_ *packstest.BadDisk, s packstest.Section) error { return s.Overwrite(s.Data+9, []byte("rot")) },
		"a bad sector": func(d *packstest.BadDisk, s packstest.Section) error {
			if len(s.Bytes) > 2*sectorSize {
				d.Fail(s, syscall.EIO)
			}
			return nil
		},
	} {
		for i, bad := range blocks {
			dir, disk := t.TempDir(), packstest.NewBadDisk(vfs.Default)
			s := open(t, dir)
			s.put(blocks...)
			s.close()
			check(t, errors.Join(damage(disk, packstest.Find(t, dir, bad.cid())), os.RemoveAll(filepath.Join(dir, indexDir))))

			r, _ := NewReader(dir)
			for range r.Hashes() {
			}
			s = open(t, dir, on(disk))
			for j, b := range blocks {
				_, isRead := r.Read(b.hash())
				if _, err := s.Get(b.hash()); j != i && (err != nil || !isRead) {
					t.Errorf("%s in block %d: block %d gives %v, and without a store: %t", name, i, j, err, isRead)
				}
			}
		}
	}
}

func TestVerifyMovesABlockWhoseHeadIsDamaged(t *testing.T) {
	dir := t.TempDir()
	blocks := series(0, 3, 1000)
	s := open(t, dir)
	s.put(blocks...)
	at := packstest.Find(t, dir, blocks[1].cid())
	check(t, at.Overwrite(at.Head, make([]byte, 20)))

	var order []block
	check(t, s.Verify(t.Context(), func(b Info, isIntact bool) bool {
		order = append(order, block(b.Hash))
		return isIntact
	}))
	if !slices.EqualFunc(order, blocks, func(h, b block) bool { return bytes.Equal(h, b.hash()) }) {
		t.Error("Verify has not found all blocks intact, in their order")
	}

	s.close()
	check(t, os.RemoveAll(filepath.Join(dir, indexDir)))
	open(t, dir).want(blocks...)
}

func TestIntactSectionWins(t *testing.T) {
	b := noise(1, 1000)
	for _, name := range []string{"0.car", "z.car"} {
		dir, other := t.TempDir(), t.TempDir()
		open(t, other).put(b)
		packstest.Flip(t, other, b.cid())
		s := open(t, dir)
		s.put(b)
		s.close()

		check(t, errors.Join(os.Rename(packFiles(t, other)[0], filepath.Join(dir, Dir, name)), os.RemoveAll(filepath.Join(dir, indexDir))))
		open(t, dir).want(b)
	}
}

func TestOnlyChangesOfOthersAreReported(t *testing.T) {
	blocks := series(0, 3, 600_000)
	for name, tc := range map[string]struct {
		change func(pack string) error
		want   bool
	}{
		"none":    {func(string) error { return nil }, false},
		"litter":  {func(pack string) error { return os.WriteFile(filepath.Dir(pack)+"/._"+filepath.Base(pack), nil, 0o600) }, false},
		"copied":  {func(pack string) error { return os.Link(pack, filepath.Dir(pack)+"/other.car") }, true},
		"removed": {os.Remove, true},
		"cut":     {func(pack string) error { return os.Truncate(pack, 100) }, true},
	} {
		dir, crashed := t.TempDir(), t.TempDir()
		s := open(t, dir)
		s.put(blocks[0])
		check(t, s.Save())
		s.put(blocks[1:]...)
		check(t, os.CopyFS(crashed, os.DirFS(dir)))
		s.close()

		for _, dir := range []string{dir, crashed} {
			check(t, tc.change(packFiles(t, dir)[0]))
			s = open(t, dir)
			s.want(blocks[1:]...)
			if s.isChanged != tc.want {
				t.Errorf("%s, crashed %t: changed = %t, want %t", name, dir == crashed, s.isChanged, tc.want)
			}
		}
	}
}

// The guide of 9bdfa5e8 says to merge two disks by copying all subfolders, which now include the index.
func TestMergeWithTheOtherIndex(t *testing.T) {
	for starts := range 9 {
		dirs := []string{t.TempDir(), t.TempDir()}
		var blocks []block
		for i, n := range []int{1 + starts/3, 1 + starts%3} {
			for range n {
				s := open(t, dirs[i])
				blocks = append(blocks, noise(len(blocks), 100))
				s.put(blocks[len(blocks)-1])
				s.close()
			}
		}

		paths, err := filepath.Glob(dirs[1] + "/*/*")
		for _, path := range paths {
			err = errors.Join(err, os.Rename(path, strings.Replace(path, dirs[1], dirs[0], 1)))
		}
		check(t, err)
		s := open(t, dirs[0])
		_ = s.Erase(t.Context()) // it can find the index damaged
		check(t, s.Rebuild(t.Context()))
		s.want(blocks...)
		if !s.isChanged {
			t.Error("the new packs are not reported")
		}
	}
}

func TestDamagedIndexIsRebuilt(t *testing.T) {
	original := t.TempDir()
	blocks := series(0, 3000, 20)
	for part := range slices.Chunk(blocks, 500) {
		s := open(t, original)
		s.put(part...)
		s.close()
	}

	files, err := os.ReadDir(filepath.Join(original, indexDir))
	check(t, err)
	for _, f := range files {
		for _, damage := range []func([]byte) []byte{
			func(b []byte) []byte { return b[:len(b)/2] },
			func(b []byte) []byte { clear(b[len(b)/3 : len(b)/2]); return b },
		} {
			dir := t.TempDir()
			check(t, os.CopyFS(dir, os.DirFS(original)))
			path := filepath.Join(dir, indexDir, f.Name())
			raw, err := os.ReadFile(path)
			check(t, errors.Join(err, os.WriteFile(path, damage(raw), 0o600)))

			s := open(t, dir)
			for _, b := range blocks {
				if _, err := s.Get(b.hash()); errors.Is(err, ErrRebuilding) {
					check(t, s.Rebuild(t.Context()))
				} else if err != nil {
					t.Fatalf("damage to %s: %v", f.Name(), err)
				}
			}
			s.want(blocks...)
			s.close()
		}
	}
}

func TestNothingIsLostOrDeletedDuringARebuild(t *testing.T) {
	dir := t.TempDir()
	old, fresh := noise(1, 1000), noise(2, 1000)
	s := open(t, dir)
	check(t, s.Append(old.hash(), old, 0, time.Unix(1, 0)))
	s.index.isDamaged.Store(true)
	check(t, s.resetIndex())
	s.put(fresh)
	s.want(fresh)

	_, getErr := s.Get(old.hash())
	for what, err := range map[string]error{"get": getErr, "delete": s.Delete(fresh.hash()), "erase": s.Erase(t.Context())} {
		if !errors.Is(err, ErrRebuilding) {
			t.Errorf("%s: %v, want ErrRebuilding", what, err)
		}
	}
	if used := s.Usage().Data; used < 2000 {
		t.Errorf("%d bytes are used, want the size of the files", used)
	}

	check(t, s.Rebuild(t.Context()))
	s.want(old, fresh)
	for b, err := range s.All(t.Context()) {
		if err != nil || time.Since(b.Stored) > time.Hour {
			t.Errorf("a block is from %s: %v", b.Stored, err)
		}
	}
}

func TestEraseKeepsOnlyAPackWithAnUnreadableBlock(t *testing.T) {
	dir, disk := t.TempDir(), packstest.NewBadDisk(vfs.Default)
	blocks := series(0, 30, 100_000)
	s := open(t, dir, on(disk))
	for _, b := range blocks {
		check(t, s.Append(b.hash(), b, 0, time.Unix(1, 0)))
	}
	dead, unreadable, deadBeside := blocks[0], blocks[28], blocks[29]
	check(t, errors.Join(s.Delete(dead.hash()), s.Delete(deadBeside.hash())))
	isOnDisk := func(b block) bool {
		return slices.ContainsFunc(packstest.Sections(dir), func(s packstest.Section) bool { return s.CID == b.cid() })
	}

	disk.Fail(packstest.Find(t, dir, unreadable.cid()), syscall.EIO)
	if _, isKept := errors.AsType[*KeptError](s.Erase(t.Context())); !isKept || isOnDisk(dead) || !isOnDisk(unreadable) {
		t.Fatalf("kept: %t; on the disk: the dead block %t, the unreadable one %t", isKept, isOnDisk(dead), isOnDisk(unreadable))
	}

	check(t, s.Append(unreadable.hash(), unreadable, 0, time.Unix(1, 0)))
	check(t, s.Erase(t.Context()))
	s.want(blocks[1:29]...)
	if isOnDisk(deadBeside) || s.Usage().Dead != 0 {
		t.Errorf("dead bytes stay after the repair: %+v", s.Usage())
	}
	for b, err := range s.All(t.Context()) {
		check(t, err)
		if b.Stored.Unix() != 1 {
			t.Errorf("a rewrite has changed the age of a block to %s", b.Stored)
		}
	}
}

func TestReadsAndWritesDuringRewrites(t *testing.T) {
	s := open(t, t.TempDir(), func(c *Config) { c.PackSize = func() int64 { return 20_000 } })
	kept := series(0, 40, 1000)
	s.put(kept...)

	var users sync.WaitGroup
	for lane := range 3 {
		users.Go(func() {
			for i, b := range series(1000*(lane+1), 100, 1000) {
				_, err := s.Get(kept[i%len(kept)].hash())
				err = errors.Join(err, s.Append(b.hash(), b, Moved+Lane(lane), time.Now()), s.Delete(b.hash()))
				if i%10 == 0 {
					err = errors.Join(err, s.Erase(t.Context()))
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}

	users.Wait()
	s.want(kept...)
}

func FuzzScan(f *testing.F) {
	packOf := func(blocks ...block) (raw []byte) {
		for _, b := range blocks {
			raw = append(appendHead(raw, b.hash(), len(b)), b...)
		}
		return raw
	}
	f.Add([]byte(header))
	f.Add(packOf(series(0, 3, 100)...)[:350])
	f.Add(bytes.Repeat(appendHead(nil, noise(1, 1).hash(), 5000), 200))

	around := series(10, 2, 10_000)
	f.Fuzz(func(t *testing.T, damage []byte) {
		raw := slices.Concat([]byte(header), packOf(around[0]), damage, packOf(around[1]))
		sc := scanner{file: bytes.NewReader(raw), size: int64(len(raw))}
		found := map[string]bool{}
		for hash, s := range sc.sections(0) {
			found[string(hash)] = true
			if !pinset.MatchesHash(hash, raw[s.start+int64(s.head):s.end()]) {
				t.Errorf("the section at %d is damaged", s.start)
			}
		}
		if !found[string(around[0].hash())] || !found[string(around[1].hash())] {
			t.Error("an intact section was missed")
		}
	})
}

func TestSearchDoesBoundedWork(t *testing.T) {
	raw := bytes.Repeat(appendHead(nil, noise(1, 1).hash(), 100_000), 20_000) // 2 GB to hash without a bound
	sc := scanner{file: bytes.NewReader(raw), size: int64(len(raw))}
	for range sc.sections(0) {
		t.Error("found a section")
	}
	if limit := searchCredit + (creditPerByte+1)*sc.size; sc.hashed > limit {
		t.Errorf("%d bytes were hashed, want at most %d", sc.hashed, limit)
	}
}

func TestRewriteKeepsWhatSomebodyHasPutBack(t *testing.T) {
	blocks := series(0, 5, 1000)
	for name, spoil := range map[string]func(dir string){
		"a damaged block": func(dir string) {
			packstest.Flip(t, dir, blocks[2].cid())
			s := open(t, dir)
			check(t, s.MarkDamaged(blocks[2].hash()))
			s.close()
			s = open(t, dir)
			if err := s.Touch(blocks[2].hash(), time.Now()); !errors.Is(err, ErrLost) {
				t.Errorf("a damaged block after a restart: %v", err)
			}
			s.close()
		},
		"a copy that has stopped": func(dir string) {
			check(t, errors.Join(os.Truncate(packFiles(t, dir)[0], 2500), os.RemoveAll(filepath.Join(dir, indexDir))))
			open(t, dir).close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := open(t, dir)
			s.put(blocks...)
			s.close()
			path := packFiles(t, dir)[0]
			intact, err := os.ReadFile(path)
			check(t, err)

			spoil(dir)
			check(t, os.WriteFile(path, intact, 0o600))
			s = open(t, dir)
			check(t, errors.Join(s.Delete(blocks[0].hash()), s.Erase(t.Context())))
			s.want(blocks[1:]...)
		})
	}
}

func TestEraseEmptiesAShortenedPack(t *testing.T) {
	dir := t.TempDir()
	secret, kept := noise(1, 100), noise(2, 100)
	s := open(t, dir)
	s.put(secret, kept, noise(3, 9000))
	s.close()
	check(t, os.Truncate(packFiles(t, dir)[0], 1000))

	s = open(t, dir)
	check(t, errors.Join(s.Delete(secret.hash()), s.Erase(t.Context())))
	if left := packstest.Sections(dir); len(left) != 1 || left[0].CID != kept.cid() {
		t.Errorf("%d blocks are left, want only the intact and living one", len(left))
	}
}

func TestFullDiskGivesSpaceBack(t *testing.T) {
	var isFull atomic.Bool
	fs := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isFull.Load() && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt) {
			return syscall.ENOSPC
		}
		return nil
	}))
	dir := t.TempDir()
	blocks := series(0, 3, 600_000)
	s := open(t, dir, on(fs))
	s.put(blocks[:2]...)
	check(t, s.Save())

	isFull.Store(true)
	if err := s.Append(blocks[2].hash(), blocks[2], 0, time.Now()); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("append on a full disk: %v", err)
	}
	check(t, errors.Join(s.Delete(blocks[0].hash()), s.Erase(t.Context())))
	s.want(blocks[1])
	if n := len(packFiles(t, dir)); n != 1 {
		t.Errorf("%d packs are left, want 1", n)
	}

	isFull.Store(false)
	s.put(blocks[2])
	s.close()
	s = open(t, dir)
	s.want(blocks[1:]...)
	if s.isChanged {
		t.Error("the full disk has cost the index")
	}
}
