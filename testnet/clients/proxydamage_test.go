//go:build secondtier

package clients

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// blockFile returns the file below a directory that contains a block with the given text.
func blockFile(dir, text string) (found string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if strings.HasSuffix(path, ".data") {
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) {
				found = path
			}
		}
		return nil
	})
	return found
}

// sectionsWith returns the blocks in the packs below a directory that contain the given text.
func sectionsWith(dir, text string) []packstest.Section {
	return slices.DeleteFunc(packstest.Sections(dir), func(s packstest.Section) bool { return !bytes.Contains(s.Bytes, []byte(text)) })
}

func hasBlock(dir, text string) bool {
	return blockFile(dir, text) != "" || len(sectionsWith(dir, text)) > 0
}

// loseBlock changes the file of such a block, or fills its sections with zeros.
func loseBlock(dir, text string, change func(file string) error) (err error) {
	if file := blockFile(dir, text); file != "" {
		return change(file)
	}
	for _, s := range sectionsWith(dir, text) {
		err = errors.Join(err, s.Overwrite(s.Data, make([]byte, len(s.Bytes))))
	}
	return err
}

func TestLostBlocksAreRepaired(t *testing.T) {
	tiertest.Second(t, "waits for four repairs in real time")
	for _, node := range []string{"embedded", "kubo", "owner"} {
		t.Run(node, func(t *testing.T) {
			t.Parallel()
			var kubo *kubotest.Daemon
			var set []string
			if node != "embedded" {
				kubo = kubotest.Start(t)
				set = []string{"ipfs.node=kubo", "ipfs.api=" + kubo.API}
			}

			peers := startClusterWith(t, [][]string{nil, set})
			good, bad := peers[0], peers[1]
			blocks := string(bad.dir)
			text := "a block that gets lost"
			source := filepath.Join(t.TempDir(), "d")
			if err := errors.Join(os.Mkdir(source, 0o755), os.WriteFile(source+"/a", []byte(text), 0o644), os.WriteFile(source+"/b", []byte("intact"), 0o644)); err != nil {
				t.Fatal(err)
			}
			if kubo != nil {
				blocks = kubo.Repo
			}
			if node == "owner" {
				kubo.Run("add", "-r", "--pin-name=mine", source)
			}
			if out, code := good.pinfold("add", "-r", "--like-ipfs", "--name", "d", source); code != 0 {
				t.Fatalf("add exits with %d, want 0:\n%s", code, out)
			}

			repaired := func(what string) {
				t.Helper()
				kubotest.Eventually(t, tiertest.Hang, what, func() error {
					status, _ := bad.pinfold("--json", "status", "--local", "d")
					health, _ := bad.pinfold("health")
					if !hasBlock(blocks, text) || !strings.Contains(status, `"pinned"`) || strings.Contains(health, "do not count") {
						return errors.New(status + health)
					}
					return nil
				})
			}

			rot := func() error {
				return loseBlock(blocks, text, func(file string) error { return os.WriteFile(file, []byte("rotten"), 0o600) })
			}
			vanish := func() error { return loseBlock(blocks, text, os.Remove) }
			repaired("the first copy")
			for _, c := range []struct {
				lose    func() error
				command string
				code    int
			}{{vanish, "verify", 1}, {rot, "verify", 1}, {rot, "cat d/a", 0}} {
				if err := c.lose(); err != nil {
					t.Fatal(err)
				}
				if out, code := bad.pinfold(strings.Fields(c.command)...); code != c.code {
					t.Fatalf("%s: exit code %d: %s", c.command, code, out)
				}
				repaired("the repair after " + c.command)
			}

			if err := vanish(); err != nil {
				t.Fatal(err)
			}
			kubotest.Eventually(t, tiertest.Hang, "a challenge meets the lost block", func() error {
				out, _ := good.pinfold("audit", "--challenge", "1")
				if !hasBlock(blocks, text) {
					return errors.New(out)
				}
				return nil
			})

			repaired("the repair after a challenge")
			for _, p := range peers {
				kubotest.Eventually(t, tiertest.Hang, "the repairs are among the events", func() error {
					if out, _ := p.pinfold("events"); !strings.Contains(out, "repaired damaged data") {
						return errors.New(out)
					}
					return nil
				})
			}

			report := filepath.Join(t.TempDir(), "report.html")
			page, _ := good.pinfold("audit", "report", "--html")
			if err := os.WriteFile(report, []byte(page), 0o644); err != nil {
				t.Fatal(err)
			}
			if out, code := good.pinfold("audit", "verify", report); code != 0 || strings.Count(out, "damaged at") != 4 {
				t.Errorf("the report does not show four repairs: %s", out)
			}
			if node == "owner" {
				if pins := kubo.Run("pin", "ls", "--names", "--type=recursive"); !strings.Contains(pins, "mine") {
					t.Errorf("the owner's pin has changed: %s", pins)
				}
				return
			}

			// Without an intact block anywhere, the copy does not count.
			if err := errors.Join(vanish(), loseBlock(string(good.dir), text, os.Remove)); err != nil {
				t.Fatal(err)
			}

			bad.pinfold("verify")
			kubotest.Eventually(t, tiertest.Hang, "the copy stops counting", func() error {
				status, _ := bad.pinfold("--json", "status", "--local", "d")
				health, _ := bad.pinfold("health")

				// Once the other member has found its own loss, health shows the lost item in place of the damaged copy.
				isNamed := strings.Contains(health, "do not count") || strings.Contains(health, "1 item is lost")
				if strings.Contains(status, `"status":"pinned"`) || !isNamed {
					return errors.New(status + health)
				}
				return nil
			})
		})
	}
}

func TestProxySendsNoDamagedBlockOfKubo(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t)
	peers := startClusterWith(t, [][]string{nil, {"ipfs.node=kubo", "ipfs.api=" + kubo.API}})
	good, bad := peers[0], peers[1]

	for i, c := range []struct {
		path    string // ROOT is the item, FILE a file in it, and LEAF the first of its two blocks
		mayFail bool
	}{
		{path: "cat?arg=ROOT/a"},
		{path: "cat?arg=ROOT/a&encoding=text"},
		{path: "cat?arg=ROOT/a&offline=true", mayFail: true},
		{path: "cat?arg=FILE"},
		{path: "get?arg=ROOT"},
		{path: "block/get?arg=LEAF"},
		{path: "block/get?arg=LEAF&offline=true", mayFail: true},
		{path: "dag/export?arg=ROOT"},
	} {
		t.Run(c.path, func(t *testing.T) {
			text := fmt.Sprintf("pay 100 to number %d.", i)
			source := t.TempDir()
			if err := os.WriteFile(source+"/a", []byte(text+strings.Repeat(" ", 300_000)), 0o644); err != nil {
				t.Fatal(err)
			}
			out, code := good.pinfold("add", "-r", "--like-ipfs", "-Q", "--wait", "--name", fmt.Sprint("item", i), source)
			if code != 0 {
				t.Fatalf("add exits with %d, want 0:\n%s", code, out)
			}
			root := strings.Fields(out)[0]
			kubotest.Eventually(t, testTimeout, "Kubo holds the item", func() error {
				if status, _ := bad.pinfold("--json", "status", "--local", root); !strings.Contains(status, `"status":"pinned"`) {
					return errors.New(status)
				}
				return nil
			})
			below := strings.Fields(kubo.Run("refs", "-r", root))

			name := blockFile(kubo.Repo, text)
			block, err := os.ReadFile(name)
			if err == nil {
				err = os.WriteFile(name, bytes.Replace(block, []byte("pay 100"), []byte("pay 900"), 1), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}

			r := ask(t, bad.api, request{path: strings.NewReplacer("ROOT", root, "FILE", below[0], "LEAF", below[1]).Replace(c.path)})
			if strings.Contains(r.body, "pay 900") {
				t.Error("the answer has the damaged block")
			}
			if !c.mayFail && !strings.Contains(r.body, text) {
				t.Errorf("the answer lacks the other member's block: %d %.80q %s", r.status, r.body, r.trailer)
			}
		})
	}
}

// The owner has added a folder with --nocopy, so Kubo reads its blocks from the owner's files.
// A file that is moved takes its blocks along, so it counts as no copy.
func TestFileThatKuboRefersToIsNoCopy(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t, kubotest.Set("Experimental.FilestoreEnabled", true))
	peers := startClusterWith(t, [][]string{nil, {"ipfs.node=kubo", "ipfs.api=" + kubo.API}})
	good, bad := peers[0], peers[1]

	// Kubo refers only to files below the parent of its repository.
	source := filepath.Join(filepath.Dir(kubo.Repo), "d")
	text := "a file that is moved"
	if err := errors.Join(os.Mkdir(source, 0o755), os.WriteFile(source+"/a", []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
	owners := strings.TrimSpace(kubo.Run("add", "-rQ", "--nocopy", "--cid-version=1", source))
	if out, code := good.pinfold("add", "-r", "--like-ipfs", "--cid-version", "1", "--name", "d", source); code != 0 {
		t.Fatalf("add exits with %d, want 0:\n%s", code, out)
	}

	await := func(what, want string) {
		kubotest.Eventually(t, testTimeout, what, func() error {
			if status, _ := bad.pinfold("--json", "status", "--local", "d"); !strings.Contains(status, want) {
				return errors.New(status)
			}
			return nil
		})
	}
	await("the copy is refused", `"reason":"filestore"`)

	// The owner follows the advice.
	kubo.Run("pin", "rm", owners)
	kubo.Run("repo", "gc")
	bad.must("queue", "recover")
	await("the copy counts", `"status":"pinned"`)
	if blockFile(kubo.Repo, text) == "" {
		t.Error("Kubo does not have the block itself")
	}
}

func TestReadingOtherMembersDataStoresNothingInKubo(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t, kubotest.Set("Routing.Type", "dhtclient")) // stores IPNS records
	peers := startClusterWith(t, [][]string{{"name=holder"}, {"ipfs.node=kubo", "ipfs.api=" + kubo.API}})
	source := t.TempDir()
	text := "data of another member"
	if err := os.WriteFile(source+"/a", []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}

	out, code := peers[0].pinfold("add", "-r", "--like-ipfs", "-Q", "--name", "d", "--replication", "1", "--on", "holder", source)
	if code != 0 {
		t.Fatalf("add exits with %d, want 0:\n%s", code, out)
	}

	root := strings.Fields(out)[0]
	to := filepath.Join(t.TempDir(), "all")
	kubotest.Eventually(t, testTimeout, "get --all saves the item", func() error {
		out, _ := peers[1].pinfold("get", "--all", "-o", to)
		if got, _ := os.ReadFile(to + "/d/a"); string(got) != text {
			return fmt.Errorf("get wrote %q, want %q: %s", got, text, out)
		}
		return nil
	})

	name := strings.TrimSpace(kubo.Run("name", "publish", "-Q", "--allow-offline", "--resolve=false", root))
	if r := ask(t, peers[1].api, request{path: "cat", files: []file{{data: root + "/a\n"}}}); r.body != text {
		t.Errorf("cat with the path on standard input: %d %q", r.status, r.body)
	}

	for _, path := range []string{"cat?arg=/ipns/" + name + "/a", "cat?arg=" + root + "/a", "get?arg=" + root, "dag/export?arg=" + root, "block/get?arg=" + root + "/a"} {
		if r := ask(t, peers[1].api, request{path: path}); !strings.Contains(r.body, text) {
			t.Errorf("%s answers %d %q, want the text of the file", path, r.status, r.body)
		}
	}

	if file := blockFile(kubo.Repo, text); file != "" {
		t.Errorf("Kubo has stored %s", file)
	}
}
