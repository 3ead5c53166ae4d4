//go:build secondtier

package clients

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// A folder on one member's Kubo is larger than what any member lends.
func TestPinThatFitsNoMemberIsSplit(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t)
	source := t.TempDir()
	data := make([]byte, 12<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for i := range 4 {
		if err := os.WriteFile(filepath.Join(source, fmt.Sprint(i)), data[i*3<<20:(i+1)*3<<20], 0o644); err != nil {
			t.Fatal(err)
		}
	}

	root := strings.TrimSpace(kubo.Run("add", "-rQ", source))
	peers := startClusterWith(t, [][]string{{"give=10MB"}, {"give=10MB"}, {"give=10MB"}, {"give=10MB", "ipfs.node=kubo", "ipfs.api=" + kubo.API}})
	a, b := peers[0], peers[1]
	isSafe := func(what string) {
		t.Helper()
		kubotest.Eventually(t, tiertest.Hang, what, func() error {
			if out, _ := b.pinfold("--json", "status", root); !strings.Contains(out, `"complete":true`) || !strings.Contains(out, `"short":0,"members"`) {
				return errors.New(out)
			}
			return nil
		})
	}

	a.must("pin", "add", "--name", "films", "--replication", "2", root)
	if r := ask(t, a.api, request{path: "pin/add?pinfold-wait=all&arg=" + root}); r.status != 200 {
		t.Errorf("pin/add does not wait for the parts: %+v", r)
	}
	if r := ask(t, a.api, request{path: "pin/ls?type=recursive"}).body; strings.Count(r, "recursive") != 1 || !strings.Contains(r, root) {
		t.Errorf("pin/ls: %s", r)
	}

	isSafe("the parts have their copies")
	kubo.Run("pin", "rm", root)
	kubo.Run("repo", "gc")
	if out := b.must("pin", "ls"); strings.Count(out, "\n") != 1 {
		t.Errorf("pin ls: %s", out)
	}

	for want, args := range map[string][]string{
		"100 % has 2":                      {"status", "films"},
		"every file of films has enough":   {"status", "--files", "films"},
		"bafy":                             {"pin", "ls", "--parts", "films"},
		"every member still has the items": {"audit"},
	} {
		if out := b.must(args...); !strings.Contains(out, want) {
			t.Errorf("%v: want %q in %s", args, want, out)
		}
	}

	b.must("pin", "rm", root)
	// The member on Kubo may have become a holder before the pin was split, and still have all of it.
	if out := b.must("trash"); !strings.Contains(out, "members together have the data until") && !strings.Contains(out, "1 member has the data until") {
		t.Errorf("trash: %s", out)
	}

	b.must("pin", "restore", "films")
	isSafe("the parts are back")
	if got := a.must("cat", "films/3"); !bytes.Equal([]byte(got), data[9<<20:]) {
		t.Errorf("cat returns %d other bytes", len(got))
	}

	b.must("pin", "rm", root)
	kubotest.Eventually(t, testTimeout, "the admin has heard of the removal", func() error {
		if out := a.must("pin", "ls", "--removed"); !strings.Contains(out, "films") {
			return errors.New(out)
		}
		return nil
	})
	if out := a.must("trash", "empty", "--yes", "films"); strings.Count(out, "has deleted its data")+strings.Count(out, "has taken the data out of its trash") != 1 || strings.Count(out, "keeps its data") < 2 {
		t.Errorf("trash empty: %s", out)
	}

	for _, p := range peers {
		p.must("trash", "accept")
	}
	if out := a.must("trash"); !strings.Contains(out, "the trash is empty") {
		t.Errorf("trash after it was emptied: %s", out)
	}
}

// writeFolder writes files of 1 MiB, whose content depends on their number and on seed.
func writeFolder(t *testing.T, dir string, seed byte, numbers ...int) {
	t.Helper()
	for _, i := range numbers {
		data := make([]byte, 1<<20)
		_, _ = rand.NewChaCha8([32]byte{seed, byte(i)}).Read(data)
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, fmt.Sprintf("%02d", i)), data, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMemberAddsMoreThanItLends(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t)
	source := filepath.Join(t.TempDir(), "films")
	writeFolder(t, source, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11)
	peers := startClusterWith(t, [][]string{{"give=5MB"}, {"give=12MB"}, {"give=12MB"}, {"give=12MB", "ipfs.node=kubo", "ipfs.api=" + kubo.API}})
	a, b := peers[0], peers[3]
	if out, code := a.pinfold("add", "-r", "--replication", "4", "--split", source); code == 0 || !strings.Contains(out, "room for only") {
		t.Errorf("an add that cannot fit: %s", out)
	}

	for version := range 2 {
		writeFolder(t, source, byte(version), 5)
		said := strings.Fields(a.must("add", "-rQ", "--like-ipfs", "--replication", "2", source)) // a slow add first says for whom it waits
		root := said[len(said)-1]
		if want := strings.TrimSpace(kubo.Run("add", "-rQn", source)); root != want {
			t.Fatalf("version %d has the CID %s, want %s", version, root, want)
		}
		if out := a.must("pin", "ls"); strings.Count(out, "\n") != 1 || !strings.Contains(out, root) {
			t.Errorf("pin ls: %s", out)
		}
	}

	for _, name := range []string{"05", "11"} {
		want, _ := os.ReadFile(filepath.Join(source, name))
		kubotest.Eventually(t, testTimeout, "the member on Kubo reads "+name, func() error {
			if got, _ := b.pinfold("cat", "films/"+name); got != string(want) {
				return fmt.Errorf("cat prints %.100q, want the content of the file", got)
			}
			return nil
		})
	}

	a.must("pin", "rm", "--all-versions", "films")
	kubotest.Eventually(t, testTimeout, "a split pin from files stays in the trash, however new it is", func() error {
		if out := b.must("trash"); !strings.Contains(out, "films") || !strings.Contains(out, "have the data until") || strings.Contains(out, "fresh") {
			return errors.New(out)
		}
		return nil
	})
}
