package private

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// saveEncrypted writes a version as somebody without its key gets it.
func saveEncrypted(t *testing.T, o *owner, root cid.Cid) (dir string) {
	dir = filepath.Join(t.TempDir(), "item")
	if err := files.WriteTo(must(unixfs.Open(t.Context(), o.dag, root.String())), dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// objectOf returns the path of the object that has some content.
func (o *owner) objectOf(dir, content string) string {
	for _, p := range o.folder.Pieces() {
		if HasContent(strings.NewReader(content), []Object{{Piece: p}}) {
			return filepath.Join(dir, dataName, p.Object.String())
		}
	}
	panic("no object has " + content)
}

func TestStockAgeRestoresAnItemOrFails(t *testing.T) {
	tiertest.Second(t, "builds age")
	if runtime.GOOS != "linux" {
		t.Skip("needs a shell, and a disk that takes any name")
	}
	bin, o, want := t.TempDir(), newOwner(), oddTree()
	build := exec.CommandContext(t.Context(), "go", "build", "-o", bin, "filippo.io/age/cmd/age", "filippo.io/age/cmd/age-plugin-batchpass")
	if said, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}

	item := saveEncrypted(t, o, o.add(t, want.node()))
	if err := os.WriteFile(filepath.Join(item, "KEYFILE"), []byte(KeyOf(o.key).Secret()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	restore := func(command string) (got tree, said string, err error) {
		restored := filepath.Join(item, "NEW-FOLDER")
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Dir, cmd.Env = item, append(os.Environ(), "PATH="+bin+":/usr/bin:/bin")
		out, err := cmd.CombinedOutput()
		if info, statErr := os.Stat(restored); statErr == nil {
			got = must(readTree(must(files.NewSerialFile(restored, true, info))))
		}
		return got, string(out), cmp.Or(err, os.RemoveAll(restored))
	}

	const script = "rm -rf NEW-FOLDER; sh restore.sh KEYFILE NEW-FOLDER"
	_, inReadme, _ := strings.Cut(Readme, "type:\n\n")
	inReadme, _, _ = strings.Cut(inReadme, "\n")
	for _, command := range []string{inReadme, script} {
		if got, said, err := restore(command); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s has restored %d of %d entries, or other ones: %v\n%s", command, len(got), len(want), err, said)
		}
	}

	// As on a disk that ignores case, a name is taken when the script comes to it.
	takesName := `rm -rf NEW-FOLDER; mkdir() { command mkdir "$@" && echo other >NEW-FOLDER/chunk; }; set KEYFILE NEW-FOLDER; . ./restore.sh`
	if got, said, err := restore(takesName); err == nil || got["chunk"] != "other\n" || !strings.Contains(said, "chunk: the name exists") {
		t.Errorf("with a name that exists: %v\n%s", err, said)
	}

	if err := os.Truncate(o.objectOf(item, "dash"), 300); err != nil {
		t.Fatal(err)
	}
	delete(want, "-n")
	if got, said, err := restore(script); err == nil || !maps.Equal(got, want) || !strings.Contains(said, "NEW-FOLDER/-n") {
		t.Errorf("with a damaged piece, %d of the other %d entries: %v\n%s", len(got), len(want), err, said)
	}

	if err := os.Remove(filepath.Join(bin, "age-plugin-batchpass")); err != nil {
		t.Fatal(err)
	}
	if _, said, err := restore(script); err == nil || !strings.Contains(said, "batchpass is not installed") {
		t.Errorf("without the plugin: %v\n%s", err, said)
	}
}

func TestSavedFolderOpens(t *testing.T) {
	o, want := newOwner(), tree{"a/will": "to Ann", "film": noise(1, 3*blockSize)}
	dir := saveEncrypted(t, o, o.add(t, want.node()))
	if !IsSaved(dir) || IsSaved(filepath.Dir(dir)) {
		t.Fatal("the folder is not told from its parent")
	}

	read := func() (tree, error) {
		saved := must(OpenSaved(dir))
		return readAs(t.Context(), o.key, unixfs.NewReader(1, func(_ context.Context, k cid.Cid) ([]byte, error) {
			if data, found := saved.Block(k); found {
				return data, nil
			}
			return nil, pinset.ErrMissing
		}), saved.Root)
	}
	if got, err := read(); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %d of %d entries, or other ones: %v", len(got), len(want), err)
	}

	if err := os.Truncate(o.objectOf(dir, want["film"]), blockSize); err != nil {
		t.Fatal(err)
	}
	if _, err := read(); !errors.Is(err, pinset.ErrMissing) {
		t.Errorf("with a damaged object: %v", err)
	}
}

// Whoever cuts an item into parts must find the same blocks as its adder, and these must be enough to list it.
func TestOpeningBlocksAreAllThatListingNeeds(t *testing.T) {
	o := newOwner()
	root := must(o.dag.Get(t.Context(), o.add(t, oddTree().node())))

	only := mdtest.Mock()
	err := OpeningBlocks(t.Context(), o.dag, root, func(block ipld.Node) error {
		if !o.folder.IsOpening(block) {
			t.Errorf("the adder has not marked %s", block.Cid())
		}
		return only.Add(t.Context(), block)
	})
	if err := errors.Join(err, only.Add(t.Context(), root)); err != nil {
		t.Fatal(err)
	}

	ctx := NewKeyring(KeyOf(o.key)).Decrypting(t.Context(), nil)
	err = Entries(ctx, only, must(Open(ctx, only, root.Cid())), func(pieces []Piece, isFile bool) {
		if _, err := only.Get(ctx, pieces[0].Object); isFile && pieces[0].Size > 0 && err == nil {
			t.Error("a file is among the blocks")
		}
	})
	if err != nil {
		t.Error(err)
	}
}

func TestFoldersOfARequestShareOneBudget(t *testing.T) {
	o, all := newOwner(), tree{}
	for i := range 100 {
		all[fmt.Sprintf("%d/%d", i/10, i)] = fmt.Sprint(i)
	}
	root := o.add(t, all.node())

	for entries, want := range map[int64]error{200: nil, 50: errBudget} {
		ctx := NewKeyring(KeyOf(o.key)).Decrypting(t.Context(), nil)
		sessionOf(ctx).budget = newBudget(entries * (lineMemory + linkMemory))
		if _, err := readTree(must(unixfs.Open(ctx, PrivateReader(ctx, o.dag, root), root.String()))); !errors.Is(err, want) {
			t.Errorf("with room for %d entries: %v, want %v", entries, err, want)
		}
	}
}
