package dagwalk_test

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// history is a folder on the disk that was changed at random, and added after each change.
type history struct {
	trees []dagwalk.Tree
	plain []map[string]string // for each version, the content at each path

	mu     sync.Mutex
	blocks map[cid.Cid][]byte
	reads  map[cid.Cid]int
}

const isFolder = "(a folder)"

func (h *history) block(_ context.Context, k cid.Cid) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads[k]++
	if data, ok := h.blocks[k]; ok {
		return data, nil
	}
	return nil, pinset.ErrMissing
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// forEachHistory runs a test with plain and sharded folders, and with raw and dated files.
func forEachHistory(t *testing.T, test func(*testing.T, *history)) {
	for seed := range uint64(12) {
		opts := pinset.AddOptions{CIDVersion: int(seed % 2)}
		if seed%3 == 0 {
			opts.Layout = pinset.Layout{KeepMtime: true, RawContent: true, ShardAbove: 80, Fanout: 8}
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { test(t, newHistory(t, seed, opts)) })
	}
}

func newHistory(t *testing.T, seed uint64, opts pinset.AddOptions) *history {
	h := &history{blocks: map[cid.Cid][]byte{}, reads: map[cid.Cid]int{}}
	dice := rand.New(rand.NewPCG(seed, 0))
	dir := t.TempDir()
	somePath := func() string {
		at := dir
		for range 1 + dice.IntN(3) {
			at = filepath.Join(at, []string{"a", "ab", "b.jpg", "c.txt"}[dice.IntN(4)])
		}
		return at
	}

	for range 6 {
		for range 12 { // a step that the disk refuses is no change
			switch at := somePath(); dice.IntN(6) {
			case 0:
				_ = os.RemoveAll(at)
			case 1:
				_ = os.Rename(at, somePath())
			default:
				_ = os.MkdirAll(filepath.Dir(at), 0o700)
				_ = os.WriteFile(at, []byte(strings.Repeat("x", dice.IntN(30))), 0o600)
			}
		}
		h.add(t, dir, opts)
	}
	return h
}

func (h *history) add(t *testing.T, dir string, opts pinset.AddOptions) {
	im := must(unixfs.NewImporter(opts, func(pinset.Added) error { return nil }))
	sink := unixfs.NewSink(func(nd ipld.Node) error {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.blocks[nd.Cid()] = nd.RawData()
		return nil
	})
	root := must(im.Import(t.Context(), sink, "", must(files.NewSerialFile(dir, true, must(os.Stat(dir))))))
	h.trees = append(h.trees, dagwalk.Tree{DAG: unixfs.NewReader(4, h.block), Root: root.CID})

	plain := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			plain[name] = string(must(os.ReadFile(filepath.Join(dir, name))))
		} else if name != "." {
			plain[name] = isFolder
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	h.plain = append(h.plain, plain)
}

func describe(version int, name string, isDir bool, size uint64) string {
	if isDir {
		return fmt.Sprintf("%d %s/", version, name)
	}
	return fmt.Sprintf("%d %s %d", version, name, size)
}

func (h *history) find(t *testing.T, s dagwalk.Search) (lines []string, unread []error) {
	unread = must(dagwalk.Find(t.Context(), h.trees, s, func(e *unixfs.Entry) error {
		for i := range h.trees {
			if e.In(i) {
				lines = append(lines, describe(i, e.Name, e.Dir, e.Size))
			}
		}
		return nil
	}))
	slices.Sort(lines)
	return lines, unread
}

func containing(word string) func(string, bool) bool {
	return func(name string, _ bool) bool { return strings.Contains(path.Base(name), word) }
}

func TestFindEqualsAWalkOfEachVersion(t *testing.T) {
	forEachHistory(t, func(t *testing.T, h *history) {
		for _, s := range []dagwalk.Search{{Matches: containing("")}, {Matches: containing("b")}, {Matches: containing("txt"), Larger: 15}} {
			var want []string
			for i, plain := range h.plain {
				for name, content := range plain {
					isLarge := s.Larger == 0 || content != isFolder && len(content) > 15
					if isLarge && s.Matches(name, false) {
						want = append(want, describe(i, name, content == isFolder, uint64(len(content))))
					}
				}
			}
			slices.Sort(want)

			got, unread := h.find(t, s)
			if diff := cmp.Diff(want, got); diff != "" || slices.ContainsFunc(unread, func(err error) bool { return err != nil }) {
				t.Errorf("unread: %v; the disk (-) differs from the search (+):\n%s", unread, diff)
			}
		}
	})
}

func TestFindPathEqualsALookIntoEachVersion(t *testing.T) {
	forEachHistory(t, func(t *testing.T, h *history) {
		for name := range h.plain[2] {
			found, _, err := dagwalk.FindPath(t.Context(), h.trees, name)
			if err != nil {
				t.Fatal(err)
			}
			for i, e := range found {
				got, want := "nothing", "nothing"
				if e != nil {
					got = describe(i, e.Name, e.Dir, e.Size)
				}
				if content, ok := h.plain[i][name]; ok {
					want = describe(i, name, content == isFolder, uint64(len(content)))
				}
				if got != want {
					t.Errorf("found %s, want %s", got, want)
				}
			}
		}
	})
}

// A version is either searched in full, or named as unread.
func TestFindNamesTheVersionsThatItCannotSearch(t *testing.T) {
	forEachHistory(t, func(t *testing.T, h *history) {
		all := dagwalk.Search{Matches: containing("")}
		whole, _ := h.find(t, all)
		for _, k := range slices.Collect(maps.Keys(h.blocks)) {
			data := h.blocks[k]
			delete(h.blocks, k)
			got, unread := h.find(t, all)
			h.blocks[k] = data
			for _, line := range whole {
				if unread[line[0]-'0'] == nil && !slices.Contains(got, line) {
					t.Fatalf("without block %s, the search silently lacks %q", k, line)
				}
			}
		}
	})
}

func TestFindReadsASharedFolderOnce(t *testing.T) {
	h := &history{blocks: map[cid.Cid][]byte{}, reads: map[cid.Cid]int{}}
	dir := t.TempDir()
	for i := range 20 {
		if err := os.WriteFile(filepath.Join(must(os.MkdirTemp(dir, "")), "file"), fmt.Append(nil, i), 0o600); err != nil {
			t.Fatal(err)
		}
		h.add(t, dir, pinset.AddOptions{})
	}

	if lines, _ := h.find(t, dagwalk.Search{Matches: containing("file")}); len(lines) != 20*21/2 {
		t.Errorf("found %d files in all versions, want %d", len(lines), 20*21/2)
	}
	for k, n := range h.reads {
		if n > 1 {
			t.Errorf("block %s was read %d times", k, n)
		}
	}
}

func TestChangesEqualAComparisonOfBothFolders(t *testing.T) {
	onlyFiles := func(plain map[string]string) map[string]string {
		plain = maps.Clone(plain)
		maps.DeleteFunc(plain, func(_, content string) bool { return content == isFolder })
		return plain
	}
	forEachHistory(t, func(t *testing.T, h *history) {
		for a := range h.trees {
			for b := range h.trees {
				checkChanges(t, onlyFiles(h.plain[a]), onlyFiles(h.plain[b]), must(dagwalk.Compare(t.Context(), h.trees[a], h.trees[b])).Changes())
			}
		}
	})
}

func checkChanges(t *testing.T, before, after map[string]string, changes []dagwalk.Change) {
	want := map[string]dagwalk.ChangeKind{}
	for name := range before {
		want[name] = dagwalk.FileRemoved
	}
	for name, content := range after {
		switch old, existed := before[name]; {
		case !existed:
			want[name] = dagwalk.FileAdded
		case old != content:
			want[name] = dagwalk.FileChanged
		default:
			delete(want, name)
		}
	}

	// A move stands for a removed file, and for an added one unless it has replaced another.
	got := map[string]dagwalk.ChangeKind{}
	removed := map[string]bool{} // by content
	movedTo := map[string]bool{}
	for _, c := range changes {
		if c.Kind == dagwalk.FileRemoved {
			removed[before[c.Name]] = true
		}
		if c.Kind != dagwalk.FileMoved {
			got[c.Name] = c.Kind
			continue
		}
		if before[c.From] != after[c.Name] || movedTo[c.Name] {
			t.Errorf("%s was not moved to %s", c.From, c.Name)
		}
		movedTo[c.Name] = true
		got[c.From] = dagwalk.FileRemoved
		if _, existed := before[c.Name]; !existed {
			got[c.Name] = dagwalk.FileAdded
		}
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the disk (-) differs from the changes (+):\n%s", diff)
	}
	for name, kind := range want {
		if kind != dagwalk.FileRemoved && !movedTo[name] && removed[after[name]] {
			t.Errorf("%s has the content of a removed file, and is no move", name)
		}
	}
}
