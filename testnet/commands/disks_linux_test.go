//go:build secondtier

package commands

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/testnet/testnettest"
)

var benchDisks = flag.String("disks", "", "two `directories` on disks of their own for BenchmarkDisks, separated by a comma")

// BenchmarkDisks measures how long data takes to reach a friend's disk, and how long he reads it with empty
// caches. The row "files" does that with plain files. It needs root.
func BenchmarkDisks(b *testing.B) {
	disks := strings.Split(*benchDisks, ",")
	if len(disks) != 2 {
		b.Skip("needs -disks")
	}
	goRoot, err := exec.Command("go", "env", "GOROOT").Output()
	check(b, err)

	for _, data := range []struct{ name, path string }{
		{"photos", noiseFiles(b, 100, 3_000_000)},
		{"source", filepath.Join(strings.TrimSpace(string(goRoot)), "src")},
	} {
		b.Run(data.name+"/files", func(b *testing.B) {
			there := dirOn(b, disks[1])
			timed(b, "s/copy", func() { check(b, os.CopyFS(there, os.DirFS(data.path))); syscall.Sync() })
			dropCaches(b)
			timed(b, "s/read", func() { check(b, os.CopyFS(b.TempDir(), os.DirFS(there))) })
		})
		b.Run(data.name+"/pinfold", func(b *testing.B) {
			alice, bob := friendsOn(b, disks)
			timed(b, "s/copy", func() { succeed(b, alice, "add", "-r", "--name", "data", "--wait", "--replication", "2", data.path) })
			dropCaches(b)
			timed(b, "s/read", func() { succeed(b, bob, "get", "data", "-o", filepath.Join(b.TempDir(), "data")) })
		})
	}

	b.Run("notes/pinfold", func(b *testing.B) {
		notes, err := filepath.Glob(noiseFiles(b, 300, 4000) + "/*")
		check(b, err)
		alice, _ := friendsOn(b, disks)
		timed(b, "s/add", func() {
			for _, note := range notes {
				succeed(b, alice, "add", note)
			}
		})
	})
}

func noiseFiles(b *testing.B, count, size int) (dir string) {
	dir = b.TempDir()
	noise, data := rand.NewChaCha8([32]byte{}), make([]byte, size)
	for i := range count {
		_, err := noise.Read(data)
		check(b, errors.Join(err, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), data, 0o600)))
	}
	return dir
}

func dirOn(b *testing.B, disk string) string {
	dir, err := os.MkdirTemp(disk, "")
	check(b, err)
	b.Cleanup(func() { check(b, os.RemoveAll(dir)); syscall.Sync() })
	return dir
}

func friendsOn(b *testing.B, disks []string) (alice, bob testnettest.Peer) {
	alice = testnettest.StartPeerIn(b, dirOn(b, disks[0]), "", map[string]string{"give": "20GB"})
	bob = testnettest.StartPeerIn(b, dirOn(b, disks[1]), alice.Invite(), map[string]string{"give": "20GB", "name": "bob"})
	testnettest.Poll(b, time.Minute, "both hold a first item", func() error {
		if code, _, errs := alice.Run("add", "--name", "first", "--wait", "--replication", "2", "disks_linux_test.go"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	return alice, bob
}

func succeed(b *testing.B, p testnettest.Peer, args ...string) {
	if code, _, errs := p.Run(args...); code != 0 {
		b.Fatalf("%s exits with %d: %s", args[0], code, errs)
	}
}

func timed(b *testing.B, unit string, do func()) {
	syscall.Sync()
	start := time.Now()
	do()
	b.ReportMetric(time.Since(start).Seconds(), unit)
}

func dropCaches(b *testing.B) {
	syscall.Sync()
	check(b, os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0))
}
