//go:build secondtier

package testnet_test

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	archiveBytes = flag.Int64("archive.bytes", 10e9, "least size of the folder in TestRealArchive")
	archiveFiles = flag.Int("archive.files", 100_000, "least number of its files")
)

// The importer is killed three times, and the friend is off for the first half. The log has the figures
// for docs/benchmarks.md.
func TestRealArchive(t *testing.T) {
	tiertest.Release(t, "it needs 45 GB of disk space")
	folder := newRealArchive(t)
	t.Run("embedded", func(t *testing.T) { backUp(t, folder) })
	t.Run("kubo", func(t *testing.T) { backUp(t, folder, kubotest.StartCollecting(t, time.Minute).API) })
}

func backUp(t *testing.T, folder string, kubo ...string) {
	net, err := testnet.Start(t.Context(), testnet.Options{Peers: 2, APIs: kubo, Dir: testnettest.NewDir(t), Exe: testnettest.Exe, Give: "30GB"})
	must(t, err)
	defer net.Close()
	p, friend := net.Peers[0], net.Peers[1]
	must(t, friend.Stop(t.Context()))

	began := time.Now()
	note := func(what string) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
		t.Logf("%4.0f s: %s; %s", time.Since(began).Seconds(), what, regexp.MustCompile(`VmHWM:.*`).Find(status))
	}

	source := follow.SourceRequest{Source: folder, Folder: follow.FolderOptions{Hidden: new(true)}}
	for _, percent := range []uint64{25, 50, 75} {
		note("killed while " + scanUntil(t, p, source, percent).String())
		must(t, p.Kill())
		must(t, p.Start(t.Context()))
		note("back at " + scanUntil(t, p, source, percent).String())
		if percent == 50 {
			must(t, friend.Start(t.Context()))
		}
	}

	saved, err := p.Client.Call(t.Context(), follow.Add, api.BodyOf(source))
	must(t, err)
	note("saved")
	kubotest.Eventually(t, time.Hour, "the friend has a copy", func() error {
		if s, err := p.Client.Status(t.Context(), saved.Versions[0].CID, false); s.Copies < 2 {
			return fmt.Errorf("%d copies, and the error %v", s.Copies, err)
		}
		return nil
	})
	note("copied")

	must(t, p.Stop(t.Context()))
	expectFolder(t, friend, folder)
}

// newRealArchive returns a folder with copies of Go's module cache, and large files.
func newRealArchive(t *testing.T) string {
	folder := filepath.Join(t.TempDir(), "archive")
	out, err := exec.Command("go", "env", "GOMODCACHE").Output()
	must(t, err)
	cache := strings.TrimSpace(string(out))

	var files int
	var bytes int64
	for round := 0; files < *archiveFiles; round++ {
		must(t, filepath.WalkDir(cache, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() || files >= *archiveFiles {
				return err
			}
			data, err := os.ReadFile(path)
			must(t, err)
			files++
			bytes += int64(len(data))
			to := filepath.Join(folder, fmt.Sprint("modules", round), strings.TrimPrefix(path, cache))
			must(t, os.MkdirAll(filepath.Dir(to), 0o700))
			return os.WriteFile(to, data, 0o600)
		}))
	}

	const film = 500e6
	for ; bytes < *archiveBytes; bytes += film {
		writeNoise(t, filepath.Join(folder, fmt.Sprint("video", bytes)), film)
	}
	return folder
}

func writeNoise(t *testing.T, path string, size int64) {
	f, err := os.Create(path)
	must(t, err)
	defer f.Close()
	_, err = io.CopyN(f, rand.Reader, size)
	must(t, err)
}

// scanUntil begins to follow a folder, and returns when the scan has passed a share of its bytes.
func scanUntil(t *testing.T, p *testnet.Peer, source follow.SourceRequest, percent uint64) pinset.Work {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := p.Client.Call(ctx, follow.Add, api.BodyOf(source))
		ended <- err
	}()

	for {
		all, _ := p.Client.Get(ctx, api.GetWork) // the other request fails, too
		if len(all) > 0 && all[0].TotalBytes > 0 && all[0].Bytes*100 >= all[0].TotalBytes*percent {
			return all[0]
		}
		select {
		case err := <-ended:
			t.Fatalf("the scan has ended with %v before it was seen at %d %%", err, percent)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// expectFolder compares a folder with what a peer gives for the item of its name.
func expectFolder(t *testing.T, p *testnet.Peer, folder string) {
	got := filepath.Join(t.TempDir(), "got")
	for _, command := range [][]string{
		{testnettest.Exe, "--dir", p.Dir, "get", filepath.Base(folder), "-o", got},
		{"diff", "--recursive", "--brief", "--exclude=v*-repo", folder, got}, // Kubo's module has IPFS repositories, which no scan saves
	} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %.2000s", command, err, out)
		}
	}
}
