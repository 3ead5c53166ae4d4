package folders

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Trace is an entry of a version that a withdrawal takes out.
type Trace struct {
	Path       string
	Withdrawal string         // its ID
	Content    pinset.Content // zero if the entry goes because of its path
}

// Traces is what a search has found in one version. With an error, there can be more.
type Traces struct {
	Found []Trace
	Err   error
}

// IsClear reports whether the version certainly has nothing that was withdrawn.
func (t Traces) IsClear() bool { return len(t.Found) == 0 && t.Err == nil }

// Paths returns the paths of the traces, without those below another one.
func (t Traces) Paths() (paths []string) {
	var whole pinset.Withdrawals
	for _, trace := range t.Found {
		if trace.Content.Size == 0 {
			whole = append(whole, pinset.Withdrawal{Path: trace.Path})
			paths = append(paths, trace.Path)
		}
	}
	for _, trace := range t.Found {
		if !whole.Covers(trace.Path) {
			paths = append(paths, trace.Path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// searched names the result of a search. A version never changes, so that stays true.
type searched struct {
	content [sha256.Size]byte // see digestOf
	path    string            // in place of content: the result has one trace if the version has this path
	root    cid.Cid
}

// Sizes of the caches of a Folders.
const (
	maxSearched = 1 << 14
	maxContents = 4 * pinset.MaxWithdrawnFiles
)

func digestOf(all pinset.Withdrawals) [sha256.Size]byte {
	hash := sha256.New()
	for _, w := range all {
		fmt.Fprintf(hash, "%q %d", w.ID, len(w.Files))
		for i := range w.Files {
			hash.Write(w.Files[i][:])
		}
	}
	return [sha256.Size]byte(hash.Sum(nil))
}

// readerOf reads a version that nobody may have any more.
func (f *Folders) readerOf(ctx context.Context, root cid.Cid) ipld.DAGService {
	return f.items.Files(ctx, root, item.Access{Wait: item.Briefly})
}

// Search returns what some withdrawals take out of each version: their content under any name, and
// their paths if the version is one of their item that their maker knew.
func (f *Folders) Search(ctx context.Context, all pinset.Withdrawals, versions []pinset.Pin) []Traces {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := f.searchContent(ctx, all, versions, nil)

	for i, v := range versions {
		for _, w := range all {
			if !v.BelongsTo(w.Item) || !w.Knew(v) || found[i].Err != nil {
				continue
			}
			key := searched{path: w.Path, root: pinset.V1(v.CID)}
			atPath, isKnown := f.searched.Get(key)
			if !isKnown {
				entry, err := f.EntryIn(ctx, v, w.Path)
				found[i].Err = cmp.Or(found[i].Err, err)
				if entry.Defined() {
					atPath = make([]Trace, 1)
				}
				if err == nil {
					f.searched.Add(key, atPath)
				}
			}
			if len(atPath) > 0 {
				found[i].Found = append(slices.Clip(found[i].Found), Trace{Path: w.Path, Withdrawal: w.ID})
			}
		}
	}
	return found
}

// searchContent walks the versions whose results are not known side by side. It skips what they share with one that
// is known to be clear, so a new version costs only its changes. If unstored is not nil, it has the last version.
func (f *Folders) searchContent(ctx context.Context, all pinset.Withdrawals, versions []pinset.Pin, unstored ipld.DAGService) []Traces {
	found := make([]Traces, len(versions))
	if !slices.ContainsFunc(all, func(w pinset.Withdrawal) bool { return len(w.Files) > 0 }) {
		return found
	}

	digest := digestOf(all)
	var open []int // positions of the versions in walk.Trees
	var walk unixfs.Walk
	clear := cid.Undef
	for i, v := range versions {
		traces, isKnown := f.searched.Get(searched{content: digest, root: pinset.V1(v.CID)})
		found[i].Found = traces
		switch {
		case v.Mode == pinset.Direct || v.IsAlias():
		case !isKnown && unstored != nil && i == len(versions)-1:
			open, walk.Trees = append(open, i), append(walk.Trees, unixfs.Tree{DAG: unstored, Root: v.CID})
		case !isKnown:
			open, walk.Trees = append(open, i), append(walk.Trees, unixfs.Tree{DAG: f.readerOf(ctx, v.CID), Root: v.CID})
		case len(traces) == 0 && v.ReplacedBy() == "":
			clear = v.CID
		}
	}
	if len(open) == 0 {
		return found
	}
	if clear.Defined() {
		walk.Trees = append(walk.Trees, unixfs.Tree{DAG: f.readerOf(ctx, clear), Root: clear})
	}

	isNew := func(e *unixfs.Entry) bool { return !e.In(len(open)) }
	walk.Want = func(entries []*unixfs.Entry) bool { return slices.ContainsFunc(entries, isNew) }
	walk.Visit = func(entries []*unixfs.Entry) error {
		for _, e := range entries {
			if isNew(e) {
				traces := f.tracesIn(ctx, all, walk.Trees, e)
				for tree, i := range open {
					if e.In(tree) {
						found[i] = Traces{append(found[i].Found, traces.Found...), cmp.Or(found[i].Err, traces.Err)}
					}
				}
			}
		}
		return nil
	}

	err := walk.Run(ctx)
	for _, i := range open {
		if found[i].Err = cmp.Or(found[i].Err, err); found[i].Err == nil {
			f.searched.Add(searched{content: digest, root: pinset.V1(versions[i].CID)}, found[i].Found)
		}
	}
	return found
}

func (f *Folders) tracesIn(ctx context.Context, all pinset.Withdrawals, trees []unixfs.Tree, e *unixfs.Entry) (t Traces) {
	isRawRoot := e.Name == "" && e.CID.Type() == cid.Raw // a walk does not know its size
	if e.Err != nil || !isFile(e) || !all.HasSize(e.Size) && !isRawRoot {
		return Traces{Err: e.Err}
	}

	var content pinset.Content
	content, t.Err = f.contentOf(ctx, trees, e)
	for _, w := range all {
		if t.Err == nil && w.Has(content) {
			t.Found = append(t.Found, Trace{e.Name, w.ID, content})
		}
	}
	return t
}

func isFile(e *unixfs.Entry) bool { return !e.Dir && !e.Missing && e.Target == "" }

// contentOf hashes a file of a walk.
func (f *Folders) contentOf(ctx context.Context, trees []unixfs.Tree, e *unixfs.Entry) (c pinset.Content, err error) {
	if c, isKnown := f.contents.Get(e.Content); isKnown {
		return c, nil
	}
	tree := 0
	for !e.In(tree) {
		tree++
	}

	if c, err = unixfs.SumOf(ctx, trees[tree].DAG.(ipld.DAGService), e.CID); err == nil {
		f.contents.Add(e.Content, c)
	}
	return c, err
}

// Fingerprinted is the result of Folders.Fingerprint.
type Fingerprinted struct {
	pinset.Withdrawal
	Paths  []string // of the files at or below the withdrawn path
	Unread bool     // whether some of them, or a folder above them, could not be read
}

// Fingerprint adds to a withdrawal what some versions have at its path.
func (f *Folders) Fingerprint(ctx context.Context, before pinset.Withdrawal, versions []pinset.Pin) (Fingerprinted, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := Fingerprinted{Withdrawal: before}
	different := map[string]*unixfs.Entry{}
	var walk unixfs.Walk
	for _, v := range versions {
		if v.Mode != pinset.Direct {
			walk.Trees = append(walk.Trees, unixfs.Tree{DAG: f.readerOf(ctx, v.CID), Root: v.CID})
		}
	}

	walk.Want = func(entries []*unixfs.Entry) bool {
		at := entries[0].Name
		return !w.OnlyPath && (at == "" || w.Covers(at) || pinset.Withdrawal{Path: at}.Covers(w.Path))
	}
	walk.Visit = func(entries []*unixfs.Entry) error {
		for _, e := range entries {
			w.Unread = w.Unread || e.Err != nil
			if w.Covers(e.Name) && !e.Dir && !slices.Contains(w.Paths[max(len(w.Paths)-1, 0):], e.Name) {
				w.Paths = append(w.Paths, e.Name)
			}
			if w.Covers(e.Name) && isFile(e) && e.Size > 0 {
				different[e.Content] = e
			}
		}
		w.OnlyPath = w.OnlyPath || len(different) > pinset.MaxWithdrawnFiles
		return nil
	}
	if err := walk.Run(ctx); err != nil || w.OnlyPath {
		return w, err
	}

	all := slices.Clone(w.Files)
	for _, e := range different {
		content, err := f.contentOf(ctx, walk.Trees, e)
		if err == nil {
			all = append(all, w.FingerprintOf(content))
		}
		w.Unread = w.Unread || err != nil
	}

	slices.SortFunc(all, pinset.CompareFingerprints)
	all = slices.Compact(all)
	if w.OnlyPath = len(all) > pinset.MaxWithdrawnFiles; !w.OnlyPath {
		w.Files = all
	}
	return w, ctx.Err()
}
