package unixfs_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// blockMap is a store that counts reads.
type blockMap struct {
	t                *testing.T
	blocks           map[cid.Cid][]byte
	reads, fileReads atomic.Int32
}

func newBlockMap(t *testing.T) *blockMap { return &blockMap{t: t, blocks: map[cid.Cid][]byte{}} }

func (m *blockMap) dag() ipld.DAGService {
	return unixfs.NewReader(4, func(_ context.Context, k cid.Cid) ([]byte, error) {
		data, ok := m.blocks[k]
		if !ok {
			return nil, pinset.ErrMissing
		}
		m.reads.Add(1)
		if strings.Contains(string(data), "content of") {
			m.fileReads.Add(1)
		}
		return data, nil
	})
}

// add stores a folder with files such as "a/b.jpg". What follows "=" makes the content differ.
func (m *blockMap) add(paths ...string) cid.Cid {
	im, _ := unixfs.NewImporter(pinset.AddOptions{}, func(pinset.Added) error { return nil })
	root, err := im.Import(m.t.Context(), unixfs.NewSink(func(nd ipld.Node) error { m.blocks[nd.Cid()] = nd.RawData(); return nil }), "", folderOf(paths))
	if err != nil {
		m.t.Fatal(err)
	}
	return root.CID
}

func folderOf(paths []string) files.Node {
	entries := map[string]files.Node{}
	below := map[string][]string{}
	for _, p := range paths {
		if dir, rest, ok := strings.Cut(p, "/"); ok {
			below[dir] = append(below[dir], rest)
		} else if name, content, ok := strings.Cut(p, "="); ok {
			entries[name] = files.NewBytesFile([]byte("content of " + content))
		} else {
			entries[p] = files.NewBytesFile([]byte("content of " + p))
		}
	}

	for dir := range maps.Keys(below) {
		entries[dir] = folderOf(below[dir])
	}
	return files.NewMapDirectory(entries)
}

func (m *blockMap) page(b *unixfs.Browser, root cid.Cid, q unixfs.PageQuery) (p unixfs.Page, names []string) {
	m.t.Helper()
	q.SearchTime = time.Hour
	p, err := b.Page(m.t.Context(), m.dag(), root.String(), q)
	if err != nil {
		m.t.Fatal(err)
	}
	for _, e := range p.Entries {
		names = append(names, e.Name)
	}
	return p, names
}

func photos(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("IMG_%d.jpg", i+1))
	}
	return names
}

func TestPageOfTenThousandPhotosReadsOnlyItsOwnFiles(t *testing.T) {
	m := newBlockMap(t)
	b := unixfs.NewBrowser()
	all := photos(10_000)
	root := m.add(all...)
	if p, names := m.page(b, root, unixfs.PageQuery{Limit: 60}); p.Total != 10_000 || !slices.Equal(names, all[:60]) || m.fileReads.Load() != 60 {
		t.Errorf("%q of %d, after reading %d files", names, p.Total, m.fileReads.Load())
	}

	m.reads.Store(0)
	if p, names := m.page(b, root, unixfs.PageQuery{Limit: 60, At: "IMG_100.jpg"}); p.Offset != 60 || !slices.Equal(names, all[60:120]) || m.reads.Load() != 61 {
		t.Errorf("the second page: %q, after reading %d blocks", names, m.reads.Load())
	}

	m.reads.Store(0)
	if p, names := m.page(b, root, unixfs.PageQuery{Limit: 60, Search: "9999"}); p.Incomplete || len(names) != 1 || m.reads.Load() != 2 {
		t.Errorf("a search: %q, after reading %d blocks", names, m.reads.Load())
	}
	if p, _ := m.page(b, root, unixfs.PageQuery{Limit: 60, Search: "img"}); !p.Incomplete || p.Total != 1000 {
		t.Errorf("a search for everything has %d results", p.Total)
	}
}

func TestOrderAndSearch(t *testing.T) {
	m := newBlockMap(t)
	root := m.add("b.txt", "A.txt", "zoo/Cafe\u0301 Nord.jpg", "zoo/v1.x/nord café.txt", "zoo/café.jpg", "2019/a")
	for search, want := range map[string][]string{
		"":          {"2019", "zoo", "A.txt", "b.txt"},
		"NORD café": {"zoo/Cafe\u0301 Nord.jpg", "zoo/v1.x/nord café.txt"},
		"zoo":       {"zoo"},
	} {
		if _, got := m.page(unixfs.NewBrowser(), root, unixfs.PageQuery{Limit: 10, Search: search}); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", search, got, want)
		}
	}

	delete(m.blocks, m.add("a"))
	if p, _ := m.page(unixfs.NewBrowser(), root, unixfs.PageQuery{Limit: 10, Search: "zoo"}); !p.Incomplete {
		t.Error("a search does not say that a folder is missing")
	}
}

// Each result repeats the names of all folders above it, and a member can make these very long.
func TestSearchLeavesOutEndlessPaths(t *testing.T) {
	m := newBlockMap(t)
	folder := strings.Repeat("x", 100_000) + "/"
	root := m.add(strings.Repeat(folder, 3)+"a.jpg", "b/a.jpg")
	if p, names := m.page(unixfs.NewBrowser(), root, unixfs.PageQuery{Limit: 10, Search: "a.jpg"}); !p.Incomplete || !slices.Equal(names, []string{"b/a.jpg"}) {
		t.Errorf("%.20q, incomplete: %v", names, p.Incomplete)
	}
}

// An edit gives the same CID as adding the changed folder.
func TestEditor(t *testing.T) {
	many := photos(6000) // a sharded folder
	for _, row := range []struct {
		name, before, path, add, base, remove, after string
		more                                         []string
	}{
		{name: "add", before: "a d/b", path: "d", add: "c e/f", after: "a d/b d/c d/e/f"},
		{name: "add the same file", before: "a", add: "a", after: "a"},
		{name: "keep both", before: "a.jpg d/b", add: "a.jpg=new d/c", after: "a.jpg a_(2).jpg=new d/b d/c"},
		{name: "a folder in place of a file", before: "a", add: "a/b", after: "a a_(2)/b"},
		{name: "merge without the removed files", base: "d/a d/b", before: "d/a d/c", add: "d/a d/b d/e", after: "d/a d/c d/e"},
		{name: "remove", before: "a d/b d/c", remove: "d/b", after: "a d/c"},
		{name: "add to a large folder", more: many, add: "c", after: "c"},
		{name: "remove from a large folder", more: many, before: "b", remove: "b"},
	} {
		m := newBlockMap(t)
		folder := func(list string, more ...string) cid.Cid {
			for _, name := range strings.Fields(list) {
				more = append(slices.Clip(more), strings.ReplaceAll(name, "_", " "))
			}
			return m.add(more...)
		}

		e := unixfs.NewEditor(m.dag())
		root := folder(row.before, row.more...)
		base := cid.Undef
		if row.base != "" {
			base = folder(row.base)
		}

		var got cid.Cid
		var err error
		if row.remove == "" {
			got, err = e.Add(t.Context(), root, row.path, folder(row.add), base)
		} else {
			if _, err := e.Remove(t.Context(), root, row.remove, root); pinset.KindOf(err) != pinset.KindConflict {
				t.Errorf("%s: removing another file than the user has seen: %v", row.name, err)
			}
			seen, _ := unixfs.Stat(t.Context(), m.dag(), root.String()+"/"+row.remove)
			got, err = e.Remove(t.Context(), root, row.remove, seen.CID)
		}

		for b := range e.Blocks() {
			m.blocks[b.Cid()] = b.RawData()
		}
		if p, _ := m.page(unixfs.NewBrowser(), got, unixfs.PageQuery{Limit: 1, Search: "nothing"}); p.Incomplete {
			t.Errorf("%s: blocks of the result are missing", row.name)
		}
		if want := folder(row.after, row.more...); err != nil || got != want || (len(e.Renamed) > 0) != strings.Contains(row.after, "(2)") {
			t.Errorf("%s: %s, want %s; renamed %q; %v", row.name, got, want, e.Renamed, err)
		}
	}
}
