package private

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/crypto"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// member returns the key whose seed has 32 equal bytes.
func member(seed byte) identity.Key {
	secret, _, err := crypto.GenerateEd25519Key(bytes.NewReader(bytes.Repeat([]byte{seed}, 32)))
	return must(identity.KeyFrom(must(secret, err)))
}

func noise(seed byte, size int) string {
	return string(must(io.ReadAll(io.LimitReader(rand.NewChaCha8([32]byte{seed}), int64(size)))))
}

// tree maps paths to contents. A link's content begins with "-> ", and an empty folder's path ends with a slash.
type tree map[string]string

func (all tree) node() files.Directory {
	entries, below := map[string]files.Node{}, map[string]tree{}
	for at, content := range all {
		name, rest, isBelow := strings.Cut(at, "/")
		target, isLink := strings.CutPrefix(content, "-> ")
		switch {
		case isBelow && below[name] == nil:
			below[name] = tree{}
		case isLink && !isBelow:
			entries[name] = files.NewLinkFile(target, nil)
		case !isBelow:
			entries[name] = files.NewBytesFile([]byte(content))
		}
		if rest != "" {
			below[name][rest] = content
		}
	}
	for name, inner := range below {
		entries[name] = inner.node()
	}
	return files.NewMapDirectory(entries)
}

func readTree(root files.Node) (tree, error) {
	all := tree{}
	return all, files.Walk(root, func(at string, n files.Node) error {
		at = filepath.ToSlash(at)
		delete(all, path.Dir(at)+"/")
		switch n := n.(type) {
		case *files.Symlink:
			all[at] = "-> " + n.Target
		case files.File:
			content, err := io.ReadAll(n)
			all[at] = string(content)
			return err
		default:
			if at != "" {
				all[at+"/"] = ""
			}
		}
		return nil
	})
}

// owner makes the versions of one item.
type owner struct {
	key    identity.Key
	dag    ipld.DAGService
	pieces sync.Map
	made   []Piece // by the last add
	folder *Folder // likewise
	mu     sync.Mutex
}

func newOwner() *owner { return &owner{key: member(1), dag: mdtest.Mock()} }

func (o *owner) add(t *testing.T, root files.Node, readers ...identity.Key) cid.Cid {
	o.made = nil
	var recipients []Recipient
	for _, r := range append(readers, o.key) {
		recipients = append(recipients, Recipient{r.ID(), KeyOf(r).Public})
	}
	folder := Encrypt(t.Context(), "", root, Options{
		Find: func(sum Sum) (Piece, bool) {
			p, _ := o.pieces.Load(sum)
			known, ok := p.(Piece)
			return known, ok
		},
		Made: func(p Piece) {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.pieces.Store(p.Sum, p)
			o.made = append(o.made, p)
		},
		Index: func(lines []byte, marks Marks) ([]byte, error) {
			return SealIndex(o.key, "Papers", time.Unix(1e9, 0), recipients, lines, marks)
		},
	})
	defer folder.End()
	o.folder = folder
	return importFolder(t, o.dag, folder)
}

func importFolder(t *testing.T, dag ipld.DAGService, folder files.Node) cid.Cid {
	return must(must(unixfs.NewImporter(WithLayout(pinset.AddOptions{}), Check)).Import(t.Context(), dag, "item", folder)).CID
}

func readAs(ctx context.Context, reader identity.Key, dag ipld.DAGService, root cid.Cid) (tree, error) {
	ctx = NewKeyring(KeyOf(reader)).Decrypting(ctx, nil)
	n, err := unixfs.Open(ctx, PrivateReader(ctx, dag, root), root.String())
	if err != nil {
		return nil, err
	}
	return readTree(n)
}

func oddTree() tree {
	all := tree{
		"empty": "", "hollow/": "", "a/b/c/deep.txt": "deep", "a/same": "deep", "link": "-> a/b", "-n": "dash",
		"space and\nbreak \\0101 %s \xff\n": "odd", "film": noise(1, MaxPiece+blockSize+1), "chunk": noise(2, chunkSize),
	}
	for i := range 300 { // enough for several pieces of a listing
		all[fmt.Sprint("many/", i)] = fmt.Sprint(i % 7)
	}
	return all
}

func TestOtherBytesAreNeverSealedUnderAKnownKey(t *testing.T) {
	for _, size := range []int{0, 1, minPadded, chunkSize - 1, chunkSize, chunkSize + 1, blockSize, 3*blockSize + 5} {
		plain := noise(3, size)
		first := must(seal([]byte(plain), sha256.Sum256([]byte(plain))))
		if again, ok := reseal(first.Piece, []byte(plain)); !ok || !bytes.Equal(again.data, first.data) {
			t.Errorf("%d bytes: the object was not computed again", size)
		}

		others := []string{plain + "\x00"}
		for _, at := range []int{0, size / 2, size - 1}[:min(size, 3)] {
			others = append(others, plain[:at]+string([]byte{^plain[at]})+plain[at+1:])
		}
		for _, other := range others {
			lying := first.Piece
			lying.Size, lying.Sum = len(other), sha256.Sum256([]byte(other))
			if released, ok := reseal(lying, []byte(other)); (ok || released.data != nil || released.blocks != nil) && other != plain+"\x00" {
				t.Errorf("%d bytes: other content was released under the same key", size)
			} else if ok && !bytes.Equal(released.data, first.data) { // a zero at the end can be the padding
				t.Errorf("%d bytes: a longer content has given another object", size)
			}
		}
	}
}

func TestWrongLinesOnlyCostNewKeys(t *testing.T) {
	o := newOwner()
	want := tree{"one": "first", "two": "other"}
	o.add(t, want.node())
	one, _ := o.pieces.Load(Sum(sha256.Sum256([]byte("first"))))
	o.pieces.Store(Sum(sha256.Sum256([]byte("other"))), one)

	got, err := readAs(t.Context(), o.key, o.dag, o.add(t, want.node()))
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	for _, p := range o.made {
		if p.Key == one.(Piece).Key {
			t.Error("a key was used for two contents")
		}
	}
}

func TestOnlyReadersGetTheTreeBack(t *testing.T) {
	o, want := newOwner(), oddTree()
	root := o.add(t, want.node(), member(2))
	for _, reader := range []identity.Key{o.key, member(2)} {
		if got, err := readAs(t.Context(), reader, o.dag, root); err != nil || !maps.Equal(got, want) {
			t.Errorf("a reader got %d of %d entries, or other ones: %v", len(got), len(want), err)
		}
	}
	if _, err := readAs(t.Context(), member(3), o.dag, root); !errors.Is(err, pinset.ErrPrivate) {
		t.Errorf("a stranger: %v", err)
	}

	encrypted := must(readTree(must(unixfs.Open(t.Context(), Reader(t.Context(), o.dag, root), root.String()))))
	for at, content := range encrypted {
		if strings.Contains(at+content, "deep.txt") || strings.Contains(content, want["film"][:32]) {
			t.Errorf("%s has plain bytes", at)
		}
	}
}

func TestAChangeMakesOnlyItsOwnPieces(t *testing.T) {
	o, all := newOwner(), oddTree()
	o.add(t, all.node())
	for _, step := range []struct {
		what   string
		change func()
		most   int
	}{
		{"nothing", func() {}, 0},
		{"a rename", func() { all["z/b/c/deep.txt"] = all["a/b/c/deep.txt"]; delete(all, "a/b/c/deep.txt") }, 3},
		{"an appended byte", func() { all["film"] += "!" }, 2},
		{"one of many files", func() { all["many/150"] = "new" }, 3},
	} {
		step.change()
		o.add(t, all.node())
		if len(o.made) > step.most {
			t.Errorf("%s has made %d pieces, want at most %d", step.what, len(o.made), step.most)
		}
	}
}

// A former reader knows the keys of the pieces, and can encrypt for any reader.
func TestAReaderCannotForgeTheOwnersFiles(t *testing.T) {
	o, thief := newOwner(), member(2)
	root := o.add(t, tree{"will": "to Ann"}.node(), thief)
	stored := must(readTree(must(unixfs.Open(t.Context(), o.dag, root.String()))))
	index, _, err := Decrypt([]Key{KeyOf(thief)}, []byte(stored[indexName]))
	if err != nil {
		t.Fatal(err)
	}

	swapped := maps.Clone(stored)
	forged := must(seal([]byte("to Bob"), Sum{}))
	for at := range stored {
		if path.Dir(at) == dataName {
			swapped[at] = string(forged.data)
		}
	}
	other := must(must(unixfs.NewImporter(WithLayout(pinset.AddOptions{}), func(pinset.Added) error { return nil })).Import(t.Context(), o.dag, "item", swapped.node())).CID
	if got, _ := readAs(t.Context(), o.key, o.dag, other); got["will"] != "to Ann" {
		t.Errorf("with swapped objects, the will is %q", got["will"])
	}

	withIndex := func(text []byte, reader identity.Key) error {
		changed := maps.Clone(stored)
		changed[indexName] = string(must(EncryptFor([]Recipient{{Key: KeyOf(reader).Public}}, text)))
		_, err := readAs(t.Context(), reader, o.dag, importFolder(t, o.dag, changed.node()))
		return err
	}
	if err := withIndex(index, o.key); err != nil {
		t.Fatal(err)
	}
	if err := withIndex(bytes.Replace(index, []byte(" 0 - "), []byte(" 7 - "), 1), o.key); !errors.Is(err, errForged) {
		t.Errorf("a changed line: %v", err)
	}
	if err := withIndex(index, member(3)); !errors.Is(err, errForged) {
		t.Errorf("an index that was passed on: %v", err)
	}
}

// The vectors are in docs/protocol.md, and the folder in testdata was made once. Never change them.
func TestVectors(t *testing.T) {
	doc := string(must(os.ReadFile("../../../docs/protocol.md")))
	key := KeyOf(member(1))
	for _, fact := range []string{key.Secret(), key.ID, readmeCID.String()} {
		if !strings.Contains(doc, fact) {
			t.Errorf("the document lacks %s", fact)
		}
	}

	_, row, _ := strings.Cut(doc, "    f 6 ")
	row, _, _ = strings.Cut(row, "\n")
	l, err := parseLine("f 6 " + strings.TrimSpace(row))
	if _, ok := reseal(l.Piece, []byte("hello\n")); err != nil || !ok || l.name != "a b" {
		t.Errorf("the document's line does not give its object: %v", err)
	}

	dag := mdtest.Mock()
	root := importFolder(t, dag, must(files.NewSerialFile("testdata/format-1", true, must(os.Stat("testdata/format-1")))))
	if got, err := readAs(t.Context(), member(1), dag, root); err != nil || !maps.Equal(got, tree{"a b": "hello\n", "dir/link": "-> ../a b"}) {
		t.Errorf("the recorded item has %q, %v", got, err)
	}
}

func FuzzListing(f *testing.F) {
	piece := must(seal([]byte("x"), Sum{})).Piece
	for _, name := range []string{"a", "a b\n", "..", "a/b"} {
		first := line{Piece: piece, kind: kindFile, name: name, mode: 0o644, modTime: time.Unix(-1, 5)}.appendTo(nil)
		f.Add(string(line{Piece: piece, kind: kindDir, name: "b"}.appendTo(first)))
	}

	f.Fuzz(func(t *testing.T, text string) {
		entries, err := parseListing(text, false)
		if err != nil {
			return
		}
		var again []byte
		for i, e := range entries {
			name := e[0].name
			if path.Base(name) != name || name == "." || name == ".." || name == "/" || i > 0 && entries[i-1][0].name >= name {
				t.Fatalf("took the name %q", name)
			}
			for _, l := range e {
				again = l.appendTo(again)
				reseal(l.Piece, make([]byte, min(l.Size, minPadded)))
			}
		}
		if same, err := parseListing(string(again), false); err != nil || len(same) != len(entries) {
			t.Fatalf("cannot read what was written: %v", err)
		}
	})
}
