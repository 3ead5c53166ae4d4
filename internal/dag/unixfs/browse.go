package unixfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	gopath "path"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/pinset"
)

const (
	keptFolders    = 4        // number of large folders whose names a Browser remembers
	maxKeptSize    = 20 << 20 // size in bytes of about 100,000 names, above which it does not remember a folder
	maxFound       = 1000     // number of results at which a search ends
	maxSearchPath  = 4096     // length in bytes above which a search leaves out a path
	maxSortedName  = 1024     // number of bytes of a name that decide about its place
	maxSearchDepth = 64       // number of folders inside each other that a search opens
)

// Browser lists folders page by page, in an order for people. It is safe for concurrent use.
type Browser struct {
	names cache.LRU[cid.Cid, []*ipld.Link]
}

// NewBrowser returns a Browser that remembers the names in the latest large folders.
func NewBrowser() *Browser {
	names, _ := lru.New[cid.Cid, []*ipld.Link](keptFolders) // fails only for a size below 1
	return &Browser{names}
}

// PageQuery selects a page.
type PageQuery struct {
	Offset, Limit int    // Limit must be positive
	At            string // if there is an entry with this name, its page replaces Offset

	Skip func(name string) bool // reports whether an entry is left out; can be nil

	// Search selects the entries at any depth whose names contain all of its words. The results
	// have their path below the folder as their name. The search ends after SearchTime.
	Search     string
	SearchTime time.Duration
}

// Page is a part of a folder, or of the results of a search.
type Page struct {
	Entries       []pinset.Link
	Offset, Total int
	Incomplete    bool // whether blocks were missing, or the search has ended early
}

// Page returns some entries of the folder at a path. It reads the blocks of the folder itself, and
// the first block of the entries that it returns. The error is KindInvalid for a file.
func (b *Browser) Page(ctx context.Context, dag ipld.DAGService, path string, q PageQuery) (p Page, err error) {
	dir, err := Resolve(ctx, dag, path)
	if err != nil {
		return p, err
	}
	if !isDir(dir) {
		return p, pinset.Invalid("%s is not a folder", path)
	}

	links, err := b.sortedLinks(ctx, dag, dir)
	if p.Incomplete = errors.Is(err, pinset.ErrMissing); err != nil && !p.Incomplete {
		return p, fmt.Errorf("list %s: %w", path, err)
	}
	if strings.TrimSpace(q.Search) != "" {
		links, p.Incomplete = b.search(ctx, dag, dir, q)
	}

	if q.Skip != nil {
		links = slices.DeleteFunc(slices.Clone(links), func(l *ipld.Link) bool { return q.Skip(l.Name) })
	}

	p.Offset = min(q.Offset, len(links))
	p.Total = len(links)
	if i := slices.IndexFunc(links, func(l *ipld.Link) bool { return l.Name == q.At }); i >= 0 && q.At != "" {
		p.Offset = i - i%q.Limit
	}

	p.Entries, err = readEntries(ctx, dag, links[p.Offset:min(p.Offset+q.Limit, len(links))], readEntry)
	return p, err
}

// readEntries calls read for several links at the same time, and only once for those that differ only in their names.
func readEntries(ctx context.Context, dag ipld.NodeGetter, links []*ipld.Link, read entryReader) ([]pinset.Link, error) {
	first := map[ipld.Link]int{}
	todo := make(chan int, len(links))
	for i, l := range links {
		if _, isKnown := first[nameless(l)]; !isKnown {
			first[nameless(l)] = i
			todo <- i
		}
	}
	close(todo)

	entries := make([]pinset.Link, len(links))
	g, ctx := errgroup.WithContext(ctx)
	for range min(len(todo), readAhead) { // a goroutine for each link would grow its stack anew
		g.Go(func() (err error) {
			for i := range todo {
				if entries[i], err = read(ctx, dag, links[i]); err != nil {
					break
				}
			}
			return err
		})
	}
	err := g.Wait()

	for i, l := range links {
		entries[i] = entries[first[nameless(l)]]
		entries[i].Name = l.Name
	}
	return entries, err
}

func nameless(l *ipld.Link) ipld.Link { return ipld.Link{Cid: l.Cid, Size: l.Size} }

func isDir(nd ipld.Node) bool {
	fsn, err := unixfs.ExtractFSNode(nd)
	return err == nil && fsn.IsDir()
}

// sortedLinks is like EntriesOf. The caller must not change the result.
func (b *Browser) sortedLinks(ctx context.Context, dag ipld.NodeGetter, dir ipld.Node) ([]*ipld.Link, error) {
	if links, ok := b.names.Get(dir.Cid()); ok {
		return links, nil
	}
	links, err := EntriesOf(ctx, dag, dir)
	keys := make(map[*ipld.Link]string, len(links))
	for _, l := range links {
		keys[l] = sortKey(l.Name)
	}

	links = slices.SortedFunc(slices.Values(links), func(a, b *ipld.Link) int {
		return cmp.Or(strings.Compare(keys[a], keys[b]), strings.Compare(a.Name, b.Name))
	})
	size, _ := dagblock.Held(0).AddLinks(links) // EntriesOf has checked that
	if inSeveralBlocks := len(links) > len(dir.Links()); inSeveralBlocks && err == nil && size <= maxKeptSize {
		b.names.Add(dir.Cid(), links)
	}
	return links, err
}

var (
	digits       = regexp.MustCompile(`[0-9]+`)
	anyExtension = regexp.MustCompile(`^\.[a-z][a-z0-9]{0,4}$`)
)

// sortKey ignores case, and puts 9 before 10. Only an entry's own block says whether it is a
// folder, so names without an extension come first instead.
func sortKey(name string) string {
	name = fold(name[:min(len(name), maxSortedName)])
	group := "0"
	if anyExtension.MatchString(gopath.Ext(name)) {
		group = "1"
	}
	return group + digits.ReplaceAllStringFunc(name, func(n string) string {
		n = strings.TrimLeft(n, "0")
		return "0" + string(rune(min(len(n), unicode.MaxASCII))) + n // the longer number is the greater one
	})
}

func fold(text string) string { return cases.Fold().String(norm.NFC.String(text)) }

// mediaExtensions are the extensions of entries that a search takes for files without reading
// them. Otherwise it would read a block of every photo.
var mediaExtensions = strings.Fields(".arw .avif .cr2 .cr3 .dng .flac .gif .heic .jpeg .jpg .m4a .mkv .mov .mp3 .mp4 .nef .pdf .png .tif .tiff .webp")

// search returns the entries below a folder that PageQuery.Search selects.
func (b *Browser) search(ctx context.Context, dag ipld.NodeGetter, dir ipld.Node, q PageQuery) (found []*ipld.Link, incomplete bool) {
	ctx, cancel := context.WithTimeout(ctx, q.SearchTime)
	defer cancel()
	matches := spelling.ContainsWords(q.Search)

	w := Walk{Trees: []Tree{{DAG: dag, Root: dir.Cid()}}, list: b.sortedLinks}
	w.folders.nodes = map[cid.Cid]ipld.Node{dir.Cid(): dir}
	w.Want = func(entries []*Entry) bool {
		e := entries[0]
		if len(e.Name) > maxSearchPath || strings.Count(e.Name, "/") > maxSearchDepth {
			incomplete = true
			return false
		}
		if e.Name != "" && matches(gopath.Base(e.Name)) {
			found = append(found, &ipld.Link{Name: e.Name, Size: e.Size, Cid: e.CID})
		}
		if len(found) > maxFound {
			found = found[:maxFound]
			cancel()
		}
		return ctx.Err() == nil && !slices.Contains(mediaExtensions, strings.ToLower(gopath.Ext(e.Name)))
	}
	w.Visit = func(entries []*Entry) error {
		incomplete = incomplete || entries[0].Err != nil
		return nil
	}

	err := w.Run(ctx)
	return found, incomplete || err != nil
}
