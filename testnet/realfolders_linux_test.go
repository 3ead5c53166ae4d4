//go:build secondtier

package testnet_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// measureFolders adds the rows of BenchmarkRealNodes about folders. It leaves out rsync and restic if they
// are not installed.
func measureFolders(b *testing.B, table *comparison) {
	dice := rand.New(rand.NewPCG(1, 1))
	large := newFolder(b, "large", 4, func() int { return 100e6 })
	small := newFolder(b, "small", 8000, func() int { return min(200_000, 16+int(math.Exp(7.8+1.3*dice.NormFloat64()))) })
	add := func(who string, save func(folder string) *exec.Cmd, restore ...string) {
		table.add(who, []figure{
			{"processor time to back up 400 MB in four files", "s", processorSeconds(b, save(large))},
			{"processor time to back up 8,000 small files", "s", processorSeconds(b, save(small))},
			{"processor time to get the small files back", "s", processorSeconds(b, exec.Command(restore[0], restore[1:]...))},
		})
	}

	for _, who := range contenders() {
		if !who.embedded {
			continue
		}
		b.Run(who.name, func(b *testing.B) {
			c := newBenchCluster(b, who.exe)
			c.grow(b, 2)
			add(who.name, func(folder string) *exec.Cmd {
				return exec.Command(who.exe, "--dir", string(c.dirs[0]), "add", "-r", "--wait", folder)
			}, who.exe, "--dir", string(c.dirs[1]), "get", "small", "-o", b.TempDir())
		})
	}

	if _, err := exec.LookPath("rsync"); err == nil {
		to := b.TempDir()
		add("rsync", func(folder string) *exec.Cmd { return exec.Command("rsync", "-a", folder, to) }, "rsync", "-a", filepath.Join(to, "small"), b.TempDir())
	}
	if _, err := exec.LookPath("restic"); err == nil {
		b.Setenv("RESTIC_PASSWORD", "benchmark")
		b.Setenv("RESTIC_REPOSITORY", b.TempDir())
		b.Setenv("RESTIC_CACHE_DIR", b.TempDir())
		must(b, exec.Command("restic", "init").Run())
		add("restic", func(folder string) *exec.Cmd { return exec.Command("restic", "backup", folder) }, "restic", "restore", "latest", "--target", b.TempDir())
	}
}

func newFolder(b *testing.B, name string, files int, size func() int) string {
	folder := filepath.Join(b.TempDir(), name)
	for i := range files {
		dir := filepath.Join(folder, fmt.Sprint(i/400), fmt.Sprint(i/20))
		must(b, os.MkdirAll(dir, 0o700))
		must(b, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), ipfsclienttest.Noise(fmt.Sprint(name, i), size()), 0o600))
	}
	return folder
}

// processorSeconds runs a command, and returns its processor time plus that of all peers.
func processorSeconds(b *testing.B, cmd *exec.Cmd) float64 {
	_, before := processorTime()
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%s: %v: %s", cmd, err, out)
	}
	_, after := processorTime()
	return (after - before + cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
}
