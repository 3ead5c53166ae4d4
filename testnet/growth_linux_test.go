//go:build secondtier

package testnet_test

import (
	"bytes"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	growthPhotos   = flag.Int("growth.photos", 20, "number of files of 3 MB in the folder of TestOneChangeReadsLittle")
	growthFiles    = flag.Int("growth.files", 100, "number of files of 6 kB in that folder")
	growthMembers  = flag.Int("growth.members", 2, "number of members that keep two copies of it")
	growthVersions = flag.Int("growth.versions", 2, "number of its versions")
	growthSplit    = flag.Bool("growth.split", false, "keep it in parts")
	growthRestic   = flag.Bool("growth.restic", false, "also back it up with restic")
)

// TestOneChangeReadsLittle appends 100 bytes to a file in a followed folder, and counts the bytes
// that all peers read from files and sockets. With its flags, it is also a benchmark.
func TestOneChangeReadsLittle(t *testing.T) {
	tiertest.Second(t, "writes and reads a large folder")
	t.Parallel()
	n := testnettest.Start(t, testnet.Options{Peers: *growthMembers, Give: "200GB"})
	p := n.Peers[0]
	folder := t.TempDir()
	size := fillFolder(t, filepath.Join(folder, "photos"), *growthPhotos, 3_000_000) + fillFolder(t, filepath.Join(folder, "notes"), *growthFiles, 6000)
	measure := func(what string, times int, pass func() (follow.Source, error)) (read uint64) {
		before := procSum(n, "io", "rchar")
		began := time.Now()
		for range times {
			source, err := pass()
			if err != nil {
				t.Fatal(err)
			}
			awaitTwoCopies(t, p, source)
		}
		took := time.Since(began) / time.Duration(times)
		read = (procSum(n, "io", "rchar") - before) / uint64(times)
		t.Logf("%s: %.1f s, %.1f MB read; peak memory of a peer %d MB", what, took.Seconds(), float64(read)/1e6, procSum(n, "status", "VmHWM")/1000/uint64(len(n.Peers)))
		return read
	}

	request := follow.SourceRequest{Source: folder, Name: "archive", Keep: uint32(*growthVersions), Options: map[string]string{"replication": "2", "split": fmt.Sprint(*growthSplit)}}
	measure(fmt.Sprintf("first copy of %d MB", size/1e6), 1, func() (follow.Source, error) {
		return p.Client.Call(t.Context(), follow.Add, api.BodyOf(request))
	})
	read := measure("one change", *growthVersions-1, func() (follow.Source, error) {
		changeFolder(t, folder)
		return p.Client.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: "archive"})
	})
	if read > uint64(size)/2 {
		t.Errorf("a change of 100 bytes has read %d bytes, in a folder of %d", read, size)
	}
	if *growthRestic {
		measureRestic(t, folder)
	}
}

// fillFolder writes files with old dates, 100 in each directory, and returns their size.
func fillFolder(t testing.TB, folder string, count, size int) int {
	old := time.Now().Add(-time.Hour)
	data := make([]byte, size)
	for i := range count {
		_, _ = rand.Read(data) // never fails
		name := filepath.Join(folder, numberedPath(i))
		err := os.MkdirAll(filepath.Dir(name), 0o700)
		if err == nil {
			err = os.WriteFile(name, data, 0o600)
		}
		if err == nil {
			err = os.Chtimes(name, old, old)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return count * size
}

// numberedPath returns the path of a file of fillFolder.
func numberedPath(i int) string { return fmt.Sprintf("%d/%d/%d", i/10_000, i/100%100, i) }

func changeFolder(t *testing.T, folder string) {
	name := filepath.Join(folder, "photos", "0", "0", "0")
	data, err := os.ReadFile(name)
	if err == nil {
		err = os.WriteFile(name, fmt.Appendf(data, "%100s", rand.Text()), 0o600)
	}
	if err == nil {
		err = os.Chtimes(name, time.Time{}, time.Now().Add(-time.Minute))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func awaitTwoCopies(t *testing.T, p *testnet.Peer, s follow.Source) {
	if len(s.Versions) == 0 {
		t.Fatalf("the folder has no version: %+v", s)
	}
	kubotest.Eventually(t, 2*time.Hour, "two copies", func() error {
		status, err := p.Client.Status(t.Context(), s.Versions[0].CID, false)
		if err == nil && status.Copies < 2 {
			err = fmt.Errorf("it has %d", status.Copies)
		}
		return err
	})
}

// procSum adds up a number in a file below /proc, for all peers of a network.
func procSum(n *testnet.Network, file, field string) (sum uint64) {
	commands, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, name := range commands {
		if command, _ := os.ReadFile(name); bytes.Contains(command, []byte(n.Dir())) {
			sum += procNumber(filepath.Join(filepath.Dir(name), file), field)
		}
	}
	return sum
}

func procNumber(file, field string) (number uint64) {
	text, _ := os.ReadFile(file)
	if m := regexp.MustCompile(field + `:\s*(\d+)`).FindSubmatch(text); m != nil {
		number, _ = strconv.ParseUint(string(m[1]), 10, 64)
	}
	return number
}

func measureRestic(t *testing.T, folder string) {
	repo := t.TempDir()
	run := func(what string, args ...string) {
		cmd := exec.Command("restic", append(args, "--no-cache", "--repo", repo)...)
		cmd.Env = append(os.Environ(), "RESTIC_PASSWORD=test")
		before := procNumber("/proc/self/io", "rchar") // includes the children that have ended
		began := time.Now()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("restic: %v: %s", err, out)
		}
		read := procNumber("/proc/self/io", "rchar") - before
		memory := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss
		t.Logf("restic, %s: %.1f s, %.1f MB read; peak memory %d MB", what, time.Since(began).Seconds(), float64(read)/1e6, memory/1000)
	}

	run("init", "init")
	run("first copy", "backup", folder)
	changeFolder(t, folder)
	run("one change", "backup", folder)
}
