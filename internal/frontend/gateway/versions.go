package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/pinset"
)

// A link is made in one version of an item, and a followed folder drops its old versions. So the
// gateway looks for the shared data in the other versions once that one is gone.
const (
	maxSharedItems = 8           // number of items in one record
	maxSearched    = 50_000      // size of versionSearch.results
	listTimeout    = time.Second // how long a list of shares waits for searches
)

// errUnsure means that the search through the versions could not finish.
var errUnsure = errors.New("cannot read the versions of the shared item")

// sharedItem is a pinset.ItemKey in the record of a share.
type sharedItem struct {
	User string        `cbor:"user,omitempty"`
	ID   pinset.ItemID `cbor:"id"`
}

// itemsOf returns the items of which a CID is a version.
func (g *Gateway) itemsOf(ctx context.Context, root cid.Cid) ([]sharedItem, error) {
	pins, err := g.cfg.State.PinsOf(ctx, root)
	var items []sharedItem
	for _, p := range pins {
		if item := sharedItem(p.ItemKey()); p.Type().Listed() && !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	return items[:min(len(items), maxSharedItems)], err
}

// versionsOf returns the versions of items that have not expired, the oldest first.
func (g *Gateway) versionsOf(ctx context.Context, items []sharedItem) ([]pinset.Pin, error) {
	var versions []pinset.Pin
	for _, want := range items[:min(len(items), maxSharedItems)] {
		if want.ID == 0 { // the query would read all pins
			continue
		}
		item, err := pinset.FindItem(ctx, g.cfg.State, pinset.ItemKey(want))
		if err != nil {
			return nil, err
		}
		versions = append(versions, item.Versions...)
	}
	return slices.DeleteFunc(versions, func(p pinset.Pin) bool { return p.Expired(g.cfg.Clock.Now()) }), nil
}

// keptIn returns the CID of a pin that contains the data of a share, or cid.Undef. It searches for
// at most the given time, and then returns errUnsure. The next call continues that search.
func (g *Gateway) keptIn(ctx context.Context, s madeShare, timeout time.Duration) (cid.Cid, error) {
	pins, err := g.pinsBehind(ctx, s)
	if err != nil {
		return cid.Undef, err
	}
	root, err := g.keptAmong(ctx, s, pins, timeout)

	// A withdrawal ends the links that its maker knows. An older member can make one later.
	if i := (pinset.Item{Versions: pins}).Find(root); i >= 0 && !s.Latest && g.cfg.WithdrawnIn != nil {
		limited, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		if slices.ContainsFunc(g.cfg.WithdrawnIn(limited, pins[i]), func(path string) bool { return Overlap(path, s.Path) }) {
			return cid.Undef, nil
		}
	}
	return root, err
}

// worksWithAnyPin reports whether any pin of its root makes a link work. A link with a key belongs to its items
// instead, so that it stays closed when somebody adds the same data again.
func (s madeShare) worksWithAnyPin() bool {
	return !s.Latest && (s.prefix() == cidPrefix || len(s.Items) == 0)
}

// pinsBehind returns the pins in which a link may find its data.
func (g *Gateway) pinsBehind(ctx context.Context, s madeShare) ([]pinset.Pin, error) {
	versions, err := g.versionsOf(ctx, s.Items)
	root, invalid := cid.Decode(s.Root) // any writer can store any record
	if err != nil || invalid != nil || !s.worksWithAnyPin() {
		return versions, err
	}
	pins, err := g.cfg.State.PinsOf(ctx, root)
	return append(slices.DeleteFunc(pins, func(p pinset.Pin) bool { return p.Expired(g.cfg.Clock.Now()) }), versions...), err
}

// keptAmong is keptIn for the result of pinsBehind.
func (g *Gateway) keptAmong(ctx context.Context, s madeShare, pins []pinset.Pin, timeout time.Duration) (cid.Cid, error) {
	root, invalid := cid.Decode(s.Root)
	switch {
	case len(pins) == 0, invalid != nil && !s.Latest:
		return cid.Undef, nil
	case s.Latest:
		return g.latestAmong(ctx, pins, timeout)
	}

	for _, v := range pins {
		if data, err := g.dataOf(ctx, v); err != nil || data == root {
			return data, err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return g.versions.find(ctx, pins, s.data(), s.Path)
}

// latestAmong returns the data of the newest version that has nothing withdrawn.
func (g *Gateway) latestAmong(ctx context.Context, versions []pinset.Pin, timeout time.Duration) (cid.Cid, error) {
	limited, cancel := context.WithTimeout(ctx, max(timeout, listTimeout))
	defer cancel()
	newest, err := g.cfg.NewestClear(limited, versions)
	if err != nil {
		return cid.Undef, fmt.Errorf("%w: %w", errUnsure, err)
	}
	if !newest.CID.Defined() {
		return cid.Undef, nil
	}
	return g.dataOf(ctx, newest)
}

// showsOlder reports whether the newest version of a shared item has other data at the shared path,
// or none. It reports false if it cannot find that out in the given time.
func (g *Gateway) showsOlder(ctx context.Context, s madeShare, timeout time.Duration) bool {
	if s.Latest {
		return false
	}

	versions, err := g.versionsOf(ctx, s.Items)
	if err != nil || len(versions) == 0 {
		return false
	}

	newest, _ := g.dataOf(ctx, versions[len(versions)-1])
	if !newest.Defined() {
		return false
	}
	if newest.String() == s.Root || s.Path == "" {
		return newest.String() != s.Root
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	link, err := unixfs.Stat(ctx, g.versions.dag, newest.String()+"/"+s.Path)
	if err != nil {
		return pinset.KindOf(err) == pinset.KindNotFound
	}
	return pinset.V1(link.CID) != s.data()
}

// lacksPath reports whether a version is known to have nothing that a link could show at a path.
func (g *Gateway) lacksPath(ctx context.Context, version cid.Cid, path string, timeout time.Duration) bool {
	if path == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	entry, err := entryAt(ctx, g.versions.dag, version, path)
	return entry.Target != "" || errors.Is(err, pinset.ErrNoSuchPath)
}

// versionSearch finds shared data in folders. A folder never changes, so the results stay true, and
// a new version costs only its new folders. One search runs at a time.
type versionSearch struct {
	dag     ipld.DAGService
	turn    chan struct{} // full during a search
	results cache.LRU[question, bool]
}

// question asks whether a folder contains some data. path is where that is expected, or "".
type question struct {
	folder, data cid.Cid
	path         string
}

func newVersionSearch(g *Gateway) *versionSearch {
	results, _ := lru.New[question, bool](maxSearched) // fails only if the size is not positive
	dag := unixfs.NewReader(1, func(ctx context.Context, c cid.Cid) ([]byte, error) {
		b, err := g.block(ctx, c, true) // strangers can cause a search
		if err != nil {
			return nil, pinset.Wrap(pinset.KindUnavailable, err, "read a version") // a missing block is no missing file
		}
		return b.RawData(), nil
	})
	return &versionSearch{dag: dag, turn: make(chan struct{}, 1), results: results}
}

// find returns a version that contains data, or cid.Undef. The only error is errUnsure.
func (s *versionSearch) find(ctx context.Context, versions []pinset.Pin, data cid.Cid, path string) (cid.Cid, error) {
	var open []question
	for _, v := range versions {
		q := question{pinset.V1(v.CID), data, path}
		found, known := s.results.Get(q)
		if found {
			return q.folder, nil
		}
		if !known {
			open = append(open, q)
		}
	}

	if len(open) == 0 {
		return cid.Undef, nil
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return cid.Undef, errUnsure
	}

	i, err := s.firstWithData(ctx, open)
	if err != nil {
		return cid.Undef, fmt.Errorf("%w: %w", errUnsure, err)
	}
	if i < 0 {
		return cid.Undef, nil
	}
	return open[i].folder, nil
}

// firstWithData returns the index of the first folder that contains the data, or -1. A folder that
// cannot be read is an error only if no other one contains the data.
func (s *versionSearch) firstWithData(ctx context.Context, questions []question) (int, error) {
	var failed error
	for i, q := range questions {
		found, err := s.contains(ctx, q)
		if found {
			return i, nil
		}
		failed = cmp.Or(failed, err)
	}
	return -1, failed
}

func (s *versionSearch) contains(ctx context.Context, q question) (bool, error) {
	if found, known := s.results.Get(q); known {
		return found, nil
	}
	found, err := s.look(ctx, q)
	if err == nil {
		s.results.Add(q, found)
	}
	return found, err
}

// fileName matches names with an extension, such as "a.jpg", but not "2019.07" or "St. Ives".
var fileName = regexp.MustCompile(`.\.[0-9]?[A-Za-z][A-Za-z0-9]{0,3}$`)

// look reads a folder, and searches the folders in it. It begins with the one on the expected path.
// Only its block tells whether an entry is a folder, so look skips those that are named like files.
func (s *versionSearch) look(ctx context.Context, q question) (bool, error) {
	if q.folder == q.data {
		return true, nil
	}
	entries, missing := s.entries(ctx, q.folder)
	next, rest, _ := strings.Cut(q.path, "/")
	var expected, others []question
	for _, e := range entries {
		switch c := pinset.V1(e.Cid); {
		case c == q.data:
			return true, nil
		case e.Name == next:
			expected = append(expected, question{c, q.data, rest})
		case !fileName.MatchString(e.Name):
			others = append(others, question{c, q.data, ""})
		}
	}

	i, err := s.firstWithData(ctx, append(expected, others...))
	if i >= 0 {
		return true, nil
	}
	return false, cmp.Or(missing, err)
}

// entries returns nothing for a file. With an error, it can return a part of the entries.
func (s *versionSearch) entries(ctx context.Context, c cid.Cid) ([]*ipld.Link, error) {
	if c.Type() != cid.DagProtobuf {
		return nil, nil
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	node, err := s.dag.Get(ctx, c)
	if err != nil {
		return nil, err
	}

	var about pinset.Link
	if !unixfs.Describe(&about, node) || !about.Dir {
		return nil, nil
	}
	return unixfs.EntriesOf(ctx, s.dag, node)
}
