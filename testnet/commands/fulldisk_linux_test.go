//go:build secondtier

package commands

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// smallDisk mounts a small file system in memory at the given directory.
func smallDisk(t *testing.T, dir string) {
	t.Helper()
	tiertest.Root(t, "to mount a small disk")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=256m,mode=700")
	if errors.Is(err, syscall.EPERM) {
		t.Skip("needs the privilege to mount")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
}

// fill writes a file until the disk is full. The returned function removes the file.
func fill(t *testing.T, dir string) (free func()) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	for some := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(some)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}

	return func() {
		if err := os.Remove(f.Name()); err != nil {
			t.Fatal(err)
		}
	}
}

func becomesWell(t *testing.T, p testnettest.Peer) {
	t.Helper()
	kubotest.Eventually(t, testnettest.Timeout, "no problems", func() error {
		if code, out, problem := p.Run("health"); code != 0 && !strings.Contains(problem, "no other member has a copy") {
			return fmt.Errorf("health exits with %d, want 0:\n%s", code, out)
		}
		return nil
	})
}

func small(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// webPage opens a link to the web page as a browser does, and returns the page.
func webPage(t *testing.T, link string) string {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}

	resp, err := (&http.Client{Jar: jar}).Get(link)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	page, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// TestFullDisk checks that a peer with a full disk still serves its data, and explains
// why it refuses changes. When space is free again, the peer accepts changes.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	dir := testnettest.NewDir(t)
	smallDisk(t, dir)
	p := testnettest.StartPeerIn(t, dir, "", map[string]string{"tracker.reserve": "0B", "give": "100MB", "api.listen": "127.0.0.1:0"})
	first, second := small(t, "first"), small(t, "second")
	id := p.Output("add", "-Q", first)
	free := fill(t, dir)
	p.Expect(
		testnettest.Command{Args: "add " + second, Code: 5, Text: []string{"the disk is full", "hint: free some disk space"}},
		testnettest.Command{Args: "pin add " + testnettest.MissingCID, Code: 5, Text: []string{"disk is full", "free some disk space"}},
		testnettest.Command{Args: "pin rm " + id, Code: 5, Text: []string{"disk is full"}},
		testnettest.Command{Args: "health", Code: 7, Text: []string{"state-disk-full", "free some disk space"}},
		testnettest.Command{Args: "status", Code: 0, Text: []string{"error: the disk is full", "1 item"}},
		testnettest.Command{Args: "cat " + id, Code: 0, Text: []string{"first"}},
	)

	link := p.Output("web", "--no-browser")
	if page := webPage(t, strings.TrimSpace(link)); !strings.Contains(page, "The disk is full") {
		t.Errorf("the web page does not say that the disk is full:\n%s", page)
	}

	free()
	becomesWell(t, p)
	p.Expect(testnettest.Command{Args: "add " + second, Code: 0}, testnettest.Command{Args: "pin rm " + id, Code: 0})
}

// TestAddLeavesTheReserveFree checks that `pinfold add` refuses data if the disk has less
// free space than tracker.reserve.
func TestAddLeavesTheReserveFree(t *testing.T) {
	t.Parallel()
	dir := testnettest.NewDir(t)
	smallDisk(t, dir)
	p := testnettest.StartPeerIn(t, dir, "", map[string]string{"tracker.reserve": "1GB", "give": "100MB"})
	p.Expect(testnettest.Command{Args: "add " + small(t, "first"), Code: 5, Text: []string{"error: the disk is full: ", "pinfold leaves 1 GB for other programs", "hint: free some disk space"}})
}

// TestStartWithoutAWritableDisk checks that the start fails immediately and explains why,
// if the disk is full or cannot be written.
func TestStartWithoutAWritableDisk(t *testing.T) {
	t.Parallel()
	for _, below := range []string{"", "ipfs"} {
		t.Run(filepath.Join("p", below), func(t *testing.T) {
			dir := testnettest.NewDir(t)
			disk := filepath.Join(dir, below)
			smallDisk(t, disk)
			t.Run("before", func(t *testing.T) { testnettest.StartPeerIn(t, dir, "", map[string]string{"give": "100MB"}) })
			up := func(code int, text, hint string) {
				t.Helper()
				testnettest.PeerIn(t, dir).Expect(testnettest.Command{Args: "up --set network.listen=/ip4/127.0.0.1/tcp/0 --set ipfs.listen=/ip4/127.0.0.1/tcp/0 --set api.listen= --set proxy.listen=", Code: code, Text: []string{text, `do="` + hint}})
			}
			free := fill(t, disk)
			up(5, "the disk is full", "free some disk space")
			free()
			if err := syscall.Mount("tmpfs", disk, "tmpfs", syscall.MS_REMOUNT|syscall.MS_RDONLY, "size=256m,mode=700"); err != nil {
				t.Fatal(err)
			}
			up(7, "read-only file system", "")
		})
	}
}

// TestStartOnANearlyFullDisk checks that a peer can start with little free space.
func TestStartOnANearlyFullDisk(t *testing.T) {
	t.Parallel()
	dir := testnettest.NewDir(t)
	smallDisk(t, dir)
	more := map[string]string{"tracker.reserve": "0B", "give": "100MB"}
	var id string
	t.Run("before", func(t *testing.T) {
		id = testnettest.StartPeerIn(t, dir, "", more).Output("add", "-Q", small(t, "first"))
	})
	fill(t, dir)
	filler := filepath.Join(dir, "filler")
	at, err := os.Stat(filler)
	if err == nil {
		err = os.Truncate(filler, at.Size()-28<<20)
	}
	if err != nil {
		t.Fatal(err)
	}
	testnettest.StartPeerIn(t, dir, "", more).Expect(testnettest.Command{Args: "cat " + id, Code: 0, Text: []string{"first"}})
}

// TestEmbeddedNodeWithAFullDisk uses a separate disk for the blocks of the embedded IPFS
// node. Only this disk is full, and later read-only.
func TestEmbeddedNodeWithAFullDisk(t *testing.T) {
	t.Parallel()
	dir := testnettest.NewDir(t)
	blocks := filepath.Join(dir, "ipfs", "blocks")
	smallDisk(t, blocks)
	bob := testnettest.StartPeer(t, "bob", "")
	p := testnettest.StartPeerIn(t, dir, bob.Invite(), map[string]string{"tracker.reserve": "0B", "give": "100MB"})
	kubotest.Eventually(t, testnettest.Timeout, "both know each other", func() error {
		if _, out, _ := bob.Run("peers"); !strings.Contains(out, "2 members") {
			return fmt.Errorf("want 2 members in:\n%s", out)
		}
		return nil
	})

	free := fill(t, blocks)
	theirs := bob.Output("add", "-Q", small(t, "theirs"))
	theirs = strings.TrimSpace(theirs)
	p.Expect(testnettest.Command{Args: "add " + small(t, "full"), Code: 5, Text: []string{"the disk is full", "hint: free some disk space"}})

	// The message depends on what happens first: a write fails, or the peer measures the free space.
	diskFull := regexp.MustCompile(`the disk (of the IPFS node )?is (nearly )?full`)
	kubotest.Eventually(t, testnettest.Timeout, "it says why it is not pinned", func() error {
		if _, out, _ := p.Run("status", theirs); !diskFull.MatchString(testnettest.Unwrap(out)) {
			return fmt.Errorf("want the full disk in:\n%s", out)
		}
		return nil
	})

	kubotest.Eventually(t, testnettest.Timeout, "health says so too", func() error { // health counts only pins that the ledger has written to disk
		if code, out, _ := p.Run("health"); code != 7 || !diskFull.MatchString(testnettest.Unwrap(out)) || !strings.Contains(testnettest.Unwrap(out), "free some disk space") {
			return fmt.Errorf("health exits with %d, want 7 with the full disk and its cure:\n%s", code, out)
		}
		return nil
	})

	free()
	kubotest.Eventually(t, testnettest.Timeout, "it is pinned", func() error {
		if _, out, _ := p.Run("status", theirs); strings.Count(out, "  pinned  ") != 2 {
			return fmt.Errorf("want two pinned copies in:\n%s", out)
		}
		return nil
	})

	// The index is open for writing, so only an error could make the disk itself read-only. A second mount stands in for that.
	if err := cmp.Or(syscall.Mount(blocks, blocks, "", syscall.MS_BIND, ""), syscall.Mount("", blocks, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, "")); err != nil {
		t.Fatal(err)
	}

	p.Expect(testnettest.Command{Args: "add " + small(t, "read-only"), Code: 7, Text: []string{"cannot be written", "hint: make " + blocks}})
	if err := syscall.Unmount(blocks, syscall.MNT_DETACH); err != nil {
		t.Fatal(err)
	}

	p.Expect(testnettest.Command{Args: "add " + small(t, "mended"), Code: 0})
	becomesWell(t, p)
}
