package dav

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

const (
	keptFolders  = 1024    // number of folders whose entries stay in memory
	keptEntries  = 100_000 // number of entries that they may have together
	leastFolders = 4       // number of folders that stay in any case, so that a larger one is not read for each of its files
	keptBlocks   = 100_000 // number of blocks whose kind and size stay in memory
	parallelList = 64      // number of entries that a list reads at the same time

	// missedTimeout is how long a list waits for a block that was missing before. A damaged
	// copy, which the status reports do not show yet, must not hold up each list.
	missedTimeout = time.Second
)

type kind uint8

const (
	kindUnknown kind = iota // the block has not been read, or is missing
	kindFile                // also a symbolic link, whose content is its target
	kindFolder
	kindOther // any other data, which is shown as a folder that contains its CAR file
	kindCAR
)

// entry is a file or a folder.
type entry struct {
	name      string
	cid       cid.Cid
	kind      kind
	mode      pinset.Mode // for kindOther and kindCAR
	size      uint64
	stored    time.Time // the time in its block, or zero
	root      cid.Cid   // of the version that contains it
	created   int64     // when that version was made, in Unix seconds
	made      *folder   // the entries of a folder that is in no item, and has no CID
	unlocated *version  // set until locate has found the data
}

// newEntry returns what a link or a pin says about its target. A size of 0 can mean any size.
func newEntry(name string, k cid.Cid, size uint64) entry {
	e := entry{name: name, cid: k, size: size}
	switch {
	case k.Type() == cid.Raw && size > 0:
		e.kind = kindFile
	case k.Type() != cid.Raw && k.Type() != cid.DagProtobuf:
		e.kind = kindOther
	}
	return e
}

// description is what the first block of an entry says about it.
type description struct {
	kind   kind // kindUnknown if the block was missing
	size   uint64
	stored time.Time
}

// tree finds files and lists folders. What it remembers never becomes wrong, because the keys are
// CIDs. It is safe for concurrent use.
type tree struct {
	reader    func(context.Context, cid.Cid) ipld.DAGService
	copies    func(context.Context, cid.Cid) (pinset.Summary, error)
	described *lru.Cache[cid.Cid, description]

	mu      sync.Mutex
	folders *simplelru.LRU[cid.Cid, *folder]
	entries int // number of entries in folders
}

func newTree(cfg Config) *tree {
	t := &tree{reader: cfg.Reader, copies: cfg.Copies}
	t.described, _ = lru.New[cid.Cid, description](keptBlocks) // both fail only for a size below 1
	t.folders, _ = simplelru.NewLRU(keptFolders, func(_ cid.Cid, f *folder) { t.entries -= len(f.entries) })
	return t
}

var errNotFound = withStatus(http.StatusNotFound, errors.New("there is no such file or folder"))

// find returns the file or folder at a clean path below e.
func (t *tree) find(ctx context.Context, e entry, path string) (entry, error) {
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		if e.kind != kindFolder && e.kind != kindOther {
			return e, errNotFound
		}
		f, err := t.open(ctx, e)
		if err != nil {
			return e, err
		}

		child, ok := f.find(name)
		if !ok && f.missing != nil {
			return e, f.missing
		}
		if !ok {
			return e, errNotFound
		}

		e = child.within(e)
		if found, err := t.locate(ctx, &e); found == neverFound {
			return e, cmp.Or[error](err, errNotFound)
		}
		if err := t.describe(ctx, &e); err != nil {
			return e, err
		}
	}
	return e, nil
}

// within returns e as a part of its parent's version. Versions share the folders in memory.
func (e entry) within(parent entry) entry {
	if parent.made == nil {
		e.root = parent.root
		e.created = parent.created
	}
	return e
}

// list returns all entries of a folder. Those whose block is missing have kindUnknown.
func (t *tree) list(ctx context.Context, parent entry) ([]entry, error) {
	f, err := t.open(ctx, parent)
	if err != nil {
		return nil, err
	}
	if f.missing != nil {
		return nil, f.missing
	}

	entries := make([]entry, 0, len(f.entries))
	var unread []int
	for _, e := range f.entries {
		e = e.within(parent)
		found, err := t.locate(ctx, &e)
		if err != nil {
			return nil, err
		}
		if found == present && e.kind == kindUnknown {
			unread = append(unread, len(entries))
		}
		if found != neverFound {
			entries = append(entries, e)
		}
	}

	if parent.made != nil {
		ctx = browse.Mark(ctx, browse.Items)
	}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelList)
	for _, i := range unread {
		reads.Go(func() error { return t.describeListed(ctx, &entries[i]) })
	}

	if err := reads.Wait(); err != nil {
		return nil, err
	}
	return entries, nil
}

// describeListed is like describe, but one block that cannot be read does not hide the other entries.
func (t *tree) describeListed(ctx context.Context, e *entry) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	limited := ctx
	if d, tried := t.described.Peek(e.cid); tried && d.kind == kindUnknown {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, missedTimeout)
		defer cancel()
	}
	if t.describe(limited, e) != nil && ctx.Err() == nil {
		t.described.ContainsOrAdd(e.cid, description{})
	}
	return ctx.Err()
}

// describe finds out the kind and the size of an entry. It reads at most the first block.
func (t *tree) describe(ctx context.Context, e *entry) error {
	if e.kind != kindUnknown {
		return nil
	}
	d, _ := t.described.Get(e.cid)
	if d.kind == kindUnknown {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		nd, err := t.reader(ctx, e.root).Get(ctx, e.cid)
		if err != nil {
			return fmt.Errorf("read %q: %w", e.name, err)
		}
		d = describeBlock(nd)
		t.described.Add(e.cid, d)
	}

	e.kind = d.kind
	e.stored = d.stored
	if d.kind == kindFile || e.size == 0 {
		e.size = d.size
	}
	return nil
}

func describeBlock(nd ipld.Node) description {
	l, err := unixfs.StatNode(nd, "")
	switch {
	case err != nil:
		return description{kind: kindOther}
	case l.Dir:
		return description{kindFolder, l.Size, l.ModTime}
	}
	return description{kindFile, l.Size, l.ModTime}
}

// open returns the entries of a folder, without reading their blocks.
func (t *tree) open(ctx context.Context, e entry) (*folder, error) {
	if e.made != nil {
		return e.made, nil
	}
	if e.kind == kindOther {
		return t.openOther(ctx, e)
	}
	if f, ok := t.recall(e.cid); ok {
		return f, nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dag := t.reader(ctx, e.root)
	nd, err := dag.Get(ctx, e.cid)
	if err != nil {
		return nil, fmt.Errorf("list %q: %w", e.name, err)
	}

	links, err := unixfs.EntriesOf(ctx, dag, nd)
	f := folderOf(links)
	switch {
	case err == nil:
		t.remember(e.cid, f)
	case errors.Is(err, pinset.ErrMissing):
		f.missing = fmt.Errorf("list %q: %w", e.name, err)
	default:
		return nil, fmt.Errorf("list %q: %w", e.name, err)
	}
	return f, nil
}

func folderOf(links []*ipld.Link) *folder {
	claims := make([]claim, len(links))
	for i, l := range links {
		claims[i] = claim{name: l.Name}
	}
	entries := make([]entry, len(links))
	for i, name := range distinctNames(claims, exactly) {
		entries[i] = newEntry(name, links[i].Cid, links[i].Size)
	}
	return newFolder(entries)
}

func (t *tree) recall(k cid.Cid) (*folder, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.folders.Get(k)
}

func (t *tree) remember(k cid.Cid, f *folder) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.folders.Remove(k)
	for t.folders.Len() >= leastFolders && t.entries+len(f.entries) > keptEntries {
		t.folders.RemoveOldest()
	}
	t.folders.Add(k, f)
	t.entries += len(f.entries)
}
