package ipfsnode

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/pinset"
)

func packsOf(t *testing.T, blocks string) []string {
	paths, err := filepath.Glob(blocks + "/packs/*.car")
	check(t, err)
	return paths
}

func TestRestoredDiskConfirmsOnlyWhatItHas(t *testing.T) {
	t.Parallel()
	dir, blocks := t.TempDir(), filepath.Join(t.TempDir(), "blocks")
	n := nodeOn(t, dir, blocks)
	monday := add(t, n, file(noise(1, 600_000)), pinset.AddOptions{}, "monday")
	check(t, n.store.Checkpoint())
	backup := copyOf(t, blocks)
	tuesday := add(t, n, file(noise(2, 600_000)), pinset.AddOptions{}, "tuesday")
	check(t, errors.Join(n.Close(), os.RemoveAll(blocks), os.CopyFS(blocks, os.DirFS(backup))))

	check(t, nodeOn(t, dir, blocks).Close()) // a start that ends before the check
	n = nodeOn(t, dir, blocks)
	defer func() { _ = n.Close() }()
	if _, err := n.PinOf(t.Context(), tuesday); err == nil || n.CheckDisk() == nil || n.Stale() {
		t.Fatalf("before the check: the pin gives %v, and the disk %v; stale: %t", err, n.CheckDisk(), n.Stale())
	}

	check(t, errors.Join(n.CheckPins(t.Context()), n.CheckDisk()))
	for root, want := range map[cid.Cid]bool{monday: false, tuesday: true} {
		if pin, err := n.PinOf(t.Context(), root); err != nil || pin.Incomplete != want {
			t.Errorf("%+v, %v; want incomplete = %t", pin, err, want)
		}
	}
}

func TestRebuildBringsNoDeletedDataBack(t *testing.T) {
	t.Parallel()
	dir, blocks := t.TempDir(), filepath.Join(t.TempDir(), "blocks")
	n := nodeOn(t, dir, blocks)
	add(t, n, file(noise(1, 1000)), pinset.AddOptions{}, "kept")
	check(t, n.Unpin(t.Context(), add(t, n, file(noise(2, 1000)), pinset.AddOptions{}, "removed"), pinset.Recursive))
	check(t, errors.Join(n.Close(), os.RemoveAll(blocks+"/index")))
	backup := copyOf(t, blocks)

	n = nodeOn(t, dir, blocks)
	check(t, n.CheckPins(t.Context()))
	if deleted := collect(t, n); deleted != 1 || len(found(t, n)) > 0 {
		t.Errorf("%d blocks were collected, and %v are unlisted", deleted, found(t, n))
	}
	check(t, errors.Join(n.Close(), os.CopyFS(blocks+"/packs", os.DirFS(backup+"/packs"))))

	n = nodeOn(t, dir, blocks)
	defer func() { _ = n.Close() }()
	if deleted := collect(t, n); deleted != 0 || len(found(t, n)) != 1 {
		t.Errorf("a removed pack has returned: %d blocks were collected, and %v are unlisted", deleted, found(t, n))
	}
}

func TestRepairTakesItsBlocksBackFromTheUnlistedData(t *testing.T) {
	t.Parallel()
	n, friend := testNode(t), testNode(t)
	connect(t, n, friend)
	data := noise(1, 600_000)
	root := add(t, n, file(data), pinset.AddOptions{}, "x")
	add(t, friend, file(data), pinset.AddOptions{}, "x")

	loseBlock(t, n, root)
	check(t, errors.Join(n.pins.markIncomplete(root), n.pins.orderSearch(), n.prepareDeletion(t.Context())))
	if len(found(t, n)) == 0 {
		t.Fatal("the blocks below the gap are not unlisted")
	}
	check(t, n.Pin(t.Context(), root, pinset.PinOptions{Name: "x"}))
	if deleted := collect(t, n); deleted > 0 || len(found(t, n)) > 0 {
		t.Errorf("after the repair, %d blocks were collected, and %v are unlisted", deleted, found(t, n))
	}
}

func TestUnreadablePackIsNamedAndGoesOnlyOnRequest(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	path := filepath.Join(cfg.Blocks, "packs", "root.car")
	cfg.FS = errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && op.Path == path {
			return os.ErrPermission
		}
		return nil
	}))
	n, err := New(cfg)
	check(t, err)
	root := add(t, n, file(noise(1, 1000)), pinset.AddOptions{}, "x")
	check(t, errors.Join(n.Close(), os.WriteFile(path, noise(2, 1000), 0o600)))

	n, err = New(cfg)
	check(t, err)
	defer func() { _ = n.Close() }()
	check(t, n.CheckPins(t.Context()))
	alarm := healthtest.Raised(t, "unreadable-packs", n.Health())
	collect(t, n)
	if _, err := n.PinOf(t.Context(), root); err != nil || !strings.Contains(alarm.Detail, path+": permission denied") || !disk.Exists(path) {
		t.Fatalf("the other pin gives %v; health says %q; the file stays: %t", err, alarm.Detail, disk.Exists(path))
	}

	check(t, n.ForgetUnlisted(t.Context(), []cid.Cid{found(t, n)[0].CID}))
	collect(t, n)
	alarm.Ended(n.Health())
	if disk.Exists(path) {
		t.Error("the file stays after it was given up")
	}
}

func TestBadSectorIsGivenUpWhenNothingLacksABlock(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	bad := packstest.NewBadDisk(vfs.Default)
	cfg.FS = bad
	n, err := New(cfg)
	check(t, err)
	kept := add(t, n, file(noise(1, 20_000)), pinset.AddOptions{}, "kept")
	hit := add(t, n, file(noise(2, 20_000)), pinset.AddOptions{}, "hit")
	check(t, errors.Join(n.Close(), os.RemoveAll(cfg.Blocks+"/index")))
	pack := packsOf(t, cfg.Blocks)[0]
	bad.Fail(packstest.Find(t, cfg.Blocks, hit), syscall.EIO)

	n, err = New(cfg)
	check(t, err)
	defer func() { _ = n.Close() }()
	check(t, n.CheckPins(t.Context()))
	if n.eraseDead(t.Context()) == nil || !disk.Exists(pack) {
		t.Fatal("the pack was given up, although a pin lacks a block")
	}

	check(t, n.Unpin(t.Context(), hit, pinset.Recursive))
	collect(t, n)
	if disk.Exists(pack) || len(read(t, n, kept.String())) != 20_000 {
		t.Error("the pack stays, or the other item is gone")
	}
}

// snapshots is a disk whose free space changes only when the test says so.
type snapshots struct {
	vfs.FS
	free *atomic.Uint64
}

func (s snapshots) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: s.free.Load(), TotalBytes: 1 << 40}, nil
}

func TestNothingCountsAsErasedWhileNoSpaceReturns(t *testing.T) {
	t.Parallel()
	var free atomic.Uint64
	free.Store(1 << 20)
	n := testNode(t, func(c *Config) {
		c.FS, c.KeepFree, c.FreeingTime = snapshots{vfs.Default, &free}, 1<<20, time.Nanosecond
	})
	add(t, n, file(noise(1, 1000)), pinset.AddOptions{}, "kept")
	removed := add(t, n, file(noise(2, 1000)), pinset.AddOptions{}, "removed")
	check(t, n.Unpin(t.Context(), removed, pinset.Recursive))

	if _, err := n.Erase(t.Context(), []pinset.NodePin{{CID: removed}}, nil); !errors.Is(err, packs.ErrNotFreed) {
		t.Errorf("erase: %v", err)
	}
	alarm := healthtest.Raised(t, "space-not-freed", n.Health())
	free.Add(1 << 20)
	alarm.Ended(n.Health())
}

// Stale would make the trash unlisted.
func TestOlderFolderIsNoSignOfAnOlderDatabase(t *testing.T) {
	t.Parallel()
	dir, blocks := t.TempDir(), filepath.Join(t.TempDir(), "blocks")
	n := nodeOn(t, dir, blocks)
	erased := add(t, n, file(noise(1, 600_000)), pinset.AddOptions{}, "erased")
	check(t, n.Close())
	backup := copyOf(t, blocks)

	for day := range uint64(3) {
		n = nodeOn(t, dir, blocks)
		add(t, n, file(noise(2+day, 1000)), pinset.AddOptions{}, "later")
		check(t, n.Unpin(t.Context(), erased, pinset.Recursive))
		collect(t, n)
		check(t, n.Close())
	}
	check(t, errors.Join(os.RemoveAll(blocks), os.CopyFS(blocks, os.DirFS(backup))))

	n = nodeOn(t, dir, blocks)
	defer func() { check(t, n.Close()) }()
	check(t, n.CheckPins(t.Context()))
	if n.Stale() || len(found(t, n)) != 1 {
		t.Errorf("stale: %t; unlisted: %v, want what has returned", n.Stale(), found(t, n))
	}
}

func TestForeignFileWithoutABlockStays(t *testing.T) {
	t.Parallel()
	dir, blocks := t.TempDir(), filepath.Join(t.TempDir(), "blocks")
	path := filepath.Join(blocks, "packs", "compressed.car")
	check(t, errors.Join(nodeOn(t, dir, blocks).Close(), os.WriteFile(path, noise(1, 100_000), 0o600)))

	n := nodeOn(t, dir, blocks)
	defer func() { check(t, n.Close()) }()
	check(t, n.CheckPins(t.Context()))
	collect(t, n)
	if _, err := os.Stat(path); err != nil || len(found(t, n)) != 1 {
		t.Errorf("the file: %v; unlisted: %v", err, found(t, n))
	}
}
