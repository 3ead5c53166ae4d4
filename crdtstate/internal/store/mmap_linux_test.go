//go:build secondtier

package store

import (
	"errors"
	"os/exec"
	"syscall"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

func TestBadgerRefusesAPoolWithoutMmap(t *testing.T) {
	tiertest.Root(t, "to mount a pool")
	mergerfs := tiertest.Program(t, "mergerfs")
	pool := t.TempDir()
	if err := exec.Command(mergerfs, "-o", "cache.files=off,minfreespace=1M", t.TempDir(), pool).Run(); err != nil {
		t.Skip("cannot mount a pool:", err)
	}
	defer syscall.Unmount(pool, syscall.MNT_DETACH)
	if !lacksMmap(pool) {
		t.Skip("these versions of Linux and mergerfs always support mmap")
	}

	if _, err := Open(Badger, pool); !errors.Is(err, syscall.ENODEV) {
		t.Errorf("got %v, want the error of mmap", err)
	}
}
