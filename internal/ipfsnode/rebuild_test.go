//go:build secondtier

package ipfsnode

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// nodeWithPins returns an open node whose pins fill several pages, and its directory.
func nodeWithPins(t *testing.T) (*Node, string) {
	tiertest.Second(t, "writes many pins")
	t.Parallel()
	dir := t.TempDir()
	n := nodeOn(t, dir, filepath.Join(dir, "blocks"))
	for i := range 30 {
		add(t, n, file(fmt.Append(nil, i)), pinset.AddOptions{}, strings.Repeat("name", 60))
	}
	return n, dir
}

func TestDamagedPageMakesNoGarbage(t *testing.T) {
	n, good := nodeWithPins(t)
	check(t, n.Close())
	intact, err := os.ReadFile(filepath.Join(good, pinsFile))
	check(t, err)

	for at := 0; at < len(intact); at += 4096 {
		const header = 16
		zeros, garbled := bytes.Clone(intact), bytes.Clone(intact)
		clear(zeros[at : at+4096])
		copy(garbled[at+header:], noise(1, 512))

		for how, damaged := range map[string][]byte{"zeros": zeros, "noise": garbled, "the end": intact[:at]} {
			dir := copyOf(t, good)
			check(t, os.WriteFile(filepath.Join(dir, pinsFile), damaged, 0o600))
			n := nodeOn(t, dir, filepath.Join(dir, "blocks"))
			if deleted := collect(t, n); deleted > 0 {
				t.Errorf("%s at byte %d: garbage collection deleted %d blocks", how, at, deleted)
			}
			check(t, n.Close())
		}
	}
}

func TestDamageWhileRunningEndsWithARestart(t *testing.T) {
	n, dir := nodeWithPins(t)
	path := filepath.Join(dir, pinsFile)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	check(t, err)
	_, err = f.WriteAt(make([]byte, 1<<20), 2*int64(os.Getpagesize()))
	check(t, err)
	check(t, f.Close())

	for _, err = range n.GC(t.Context()) {
	}
	if !strings.Contains(pinset.HintOf(err), "restart") {
		t.Errorf("garbage collection: %v, want the advice to restart", err)
	}
	_ = n.Close() // it cannot write

	n = nodeOn(t, dir, filepath.Join(dir, "blocks"))
	defer n.Close()
	if got := len(found(t, n)); got != 30 {
		t.Errorf("unlisted = %d, want 30", got)
	}
	alarm := healthtest.Raised(t, "node-database-rebuilt", n.Health())
	check(t, os.Remove(path+disk.AsideSuffix))
	alarm.Ended(n.Health())
}

// One flipped bit can hide all pins of the node. A collection would then delete the trash.
func TestPinsThatVanishWithoutAnErrorMakeNoGarbage(t *testing.T) {
	n, dir := nodeWithPins(t)
	check(t, n.Close())
	path := filepath.Join(dir, pinsFile)
	intact, err := os.ReadFile(path)
	check(t, err)
	check(t, os.WriteFile(path, bytes.ReplaceAll(intact, pinsBucket, []byte("pinr")), 0o600)) // one bit

	n = nodeOn(t, dir, filepath.Join(dir, "blocks"))
	defer n.Close()
	if deleted := collect(t, n); deleted > 0 {
		t.Errorf("garbage collection deleted %d blocks", deleted)
	}
}
