//go:build secondtier

package tracker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// smallDisk is a small file system in memory.
type smallDisk struct {
	t  *testing.T
	at string
}

// newSmallDisk mounts a small disk at a directory and copies the directory's contents to
// it.
func newSmallDisk(t *testing.T, at, options string) *smallDisk {
	t.Helper()
	tiertest.Root(t, "to mount a small disk")
	old := at + ".old"
	if err := errors.Join(os.Rename(at, old), os.Mkdir(at, 0o700)); err != nil {
		t.Fatal(err)
	}

	err := syscall.Mount("tmpfs", at, "tmpfs", 0, options)
	if errors.Is(err, syscall.EPERM) {
		t.Skip("needs the privilege to mount")
	}
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = syscall.Unmount(at, syscall.MNT_DETACH) })
	if err := os.CopyFS(at, os.DirFS(old)); err != nil {
		t.Fatal(err)
	}
	return &smallDisk{t, at}
}

// change remounts the disk with other flags and options.
func (d *smallDisk) change(flags uintptr, options string) {
	d.t.Helper()
	if err := syscall.Mount("tmpfs", d.at, "tmpfs", syscall.MS_REMOUNT|flags, options); err != nil {
		d.t.Fatal(err)
	}
}

// numbers returns n different lines.
func numbers(n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintln(&text, i)
	}
	return text.String()
}

// If the disk of a real Kubo is full or read-only, the health findings say which of the
// two it is and what to do. After the problem is solved, everything works again.
func TestKuboThatCannotWriteSaysWhy(t *testing.T) {
	tiertest.Root(t, "to mount a small disk")
	source := kubotest.Start(t)
	k := &kuboRig{rig: newRig(t, self, other), kubo: kubotest.Init(t)}
	disk := newSmallDisk(t, filepath.Join(k.kubo.Repo, "blocks"), "size=2m")
	k.kubo.Start()
	kubotest.Connect(t, k.kubo, source)
	client, err := ipfsclient.New(ipfsclient.Config{API: k.kubo.API})
	if err != nil {
		t.Fatal(err)
	}

	k.client = client
	k.deps = func(d *Deps) { d.Node = client }
	k.start()
	t.Cleanup(func() { k.stop() })
	from := &kuboRig{rig: k.rig, kubo: source}
	broken := func(c cid.Cid, code, why, do string) {
		t.Helper()
		k.sets.pin(pinAt(c, "x", self))
		k.awaitStatus(c, code, pinset.StatusPinError)
		kubotest.Eventually(t, kuboTime, code, func() error { // the tracker keeps trying in the meantime
			if l := k.status(c); !strings.Contains(l.Error, why) {
				return fmt.Errorf("its status says %q", l.Error)
			}
			h := k.Health()
			switch {
			case len(h) != 1:
				return fmt.Errorf("findings = %+v, want one", h)
			case h[0].Code != code:
				return fmt.Errorf("Code = %v, want %v", h[0].Code, code)
			case h[0].Severity != health.Error:
				return fmt.Errorf("Severity = %v, want %v", h[0].Severity, health.Error)
			case !strings.Contains(h[0].Advice, do):
				return fmt.Errorf("Advice = %q, want %q in it", h[0].Advice, do)
			}

			return nil
		})
	}

	mended := func(c cid.Cid, what string) {
		t.Helper()
		if err := k.Recover(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		k.awaitPinned(c, what, "recursive "+k.PinName("x"))
		k.awaitStatus(c, what, pinset.StatusPinned)
		kubotest.Eventually(t, kuboTime, what, func() error {
			if h := k.Health(); len(h) != 0 {
				return fmt.Errorf("health %+v", h)
			}
			return nil
		})
	}

	large := from.add(numbers(1 << 19))
	broken(large, "ipfs-disk-full", pinset.ErrDiskFull.Error(), "free disk space")
	disk.change(0, "size=64m")
	mended(large, "there is space")
	disk.change(syscall.MS_RDONLY, "size=64m")
	next := from.add(numbers(1000))
	broken(next, "ipfs-read-only", pinset.ErrReadOnly.Error(), "write access to its repository")
	disk.change(0, "size=64m")
	mended(next, "it can be written")
}
