//go:build secondtier

package folder

import (
	"errors"
	"io"
	"iter"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestMountStaysOutUntilItIsChosenAndThenKeepsItsFiles(t *testing.T) {
	tiertest.Root(t, "to mount a vault")
	dir := t.TempDir()
	vault := filepath.Join(dir, "vault")
	if err := errors.Join(os.Mkdir(vault, 0o700), os.WriteFile(filepath.Join(dir, "list"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", vault, "tmpfs", 0, "size=1m"); err != nil {
		t.Skip("needs the privilege to mount: ", err)
	}
	defer func() { _ = syscall.Unmount(vault, syscall.MNT_DETACH) }() // the test itself does that, unless it fails
	if err := os.WriteFile(filepath.Join(vault, "diary"), []byte("for my eyes"), 0o600); err != nil {
		t.Fatal(err)
	}

	rules := &guard.Rules{IsFirst: true}
	run := func(newest *Version, reply guard.Reply) (reason Reason, _ error) {
		tree, err := Scan(t.Context(), dir, Options{})
		if err != nil {
			return "", err
		}
		found, err := tree.Inspect(t.Context(), Guard{Rules: rules, Reply: reply, Newest: newest})
		if err != nil {
			return "", err
		}
		ruled, err := rules.Settle(found, reply)
		tree.KeepBack(ruled)
		return tree.find("vault").reason(), err
	}
	want := func(when string, newest *Version, reply guard.Reply, want Reason) {
		t.Helper()
		if got, err := run(newest, reply); got != want || err != nil {
			t.Errorf("%s: got %q and %v, want %q", when, got, err, want)
		}
	}

	if _, err := run(NoVersion(), guard.Reply{IsPlain: true}); !errors.Is(err, pinset.ErrMayBePrivate) {
		t.Errorf("the first run: got %v, want the question", err)
	}
	rules.IsFirst = false
	want("a later run", NoVersion(), guard.Reply{}, Mount)
	want("with --mount", NoVersion(), guard.Reply{Mounts: []string{"vault"}}, "")
	want("from then on", NoVersion(), guard.Reply{}, "")

	rules.Answers = guard.Answers{}
	want("over a placeholder", versionWith("vault", ".keep"), guard.Reply{}, Mount)
	want("if the item has its files", versionWith("vault", "diary"), guard.Reply{}, "")

	if err := syscall.Unmount(vault, 0); err != nil {
		t.Fatal(err)
	}
	want("while it is away", versionWith("vault", "diary"), guard.Reply{}, Unreadable)
	if err := os.WriteFile(filepath.Join(vault, "stray"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	want("with a stray file", versionWith("vault", "diary"), guard.Reply{}, Unreadable)
	if err := os.RemoveAll(vault); err != nil {
		t.Fatal(err)
	}
	want("without its mount point", versionWith("vault", "diary"), guard.Reply{}, Unreadable)

	rules.Answers.Mounts[0].IsUnasked = true
	want("for a new reader", versionWith("vault", "diary"), guard.Reply{}, Mount)
}

// versionWith returns a version with one file in one folder.
func versionWith(dir, file string) *Version {
	root, below := cid.MustParse("bafkqaaa"), cid.MustParse("bafkqaalb")
	return &Version{
		Root: func() (cid.Cid, error) { return root, nil },
		List: func(k cid.Cid) iter.Seq2[pinset.Link, error] {
			return func(yield func(pinset.Link, error) bool) {
				if k == root {
					yield(pinset.Link{Name: dir, CID: below, Dir: true}, nil)
				} else {
					yield(pinset.Link{Name: file, CID: below}, nil)
				}
			}
		},
		Read: func(cid.Cid) (io.ReadCloser, error) { return nil, pinset.ErrMissing },
	}
}
