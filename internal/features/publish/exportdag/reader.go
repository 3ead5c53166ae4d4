package exportdag

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/pinset"
)

const (
	blockTimeout  = 2 * time.Minute
	parallelReads = 8 // number of manifests that are read at the same time
)

// List is a published list. A stranger may have written it, so clean its texts before you show them.
type List struct {
	Root   Root
	Export pinset.Export // the first line
	Size   uint64        // size of the list's own blocks, in bytes
	Contents
}

// Reader reads the versions of a published list. It remembers the chunks and manifests of the last one,
// so it fetches and decodes only what has changed. It is safe for concurrent use.
type Reader struct {
	open func(ctx context.Context, root cid.Cid) ipld.DAGService

	mu        sync.Mutex // held during a whole read
	chunks    map[cid.Cid]chunk
	manifests map[string]manifest
}

type chunk struct {
	lines []Line
	size  uint64
}

// manifest contains the decoded pages of a manifest, and then one with the manifest's own listing.
type manifest struct {
	cids  []cid.Cid
	pages [][]parts.Listing
}

// NewReader returns a Reader that gets the blocks of each DAG from open; see fetch.Fetcher.Reader.
func NewReader(open func(ctx context.Context, root cid.Cid) ipld.DAGService) *Reader {
	return &Reader{open: open}
}

// Read fetches a list with its manifests. It checks no signature, because the name vouches for the
// root, and the root for all other blocks. It skips pins that this version cannot understand.
func (r *Reader) Read(ctx context.Context, root cid.Cid) (*List, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	list := &List{}
	dag := timedGetter{r.open(ctx, root)}
	get := func(k cid.Cid) ([]byte, error) {
		nd, err := dag.Get(ctx, k)
		if err != nil {
			return nil, pinset.Errorf(pinset.KindUnavailable, "fetch the published list: %v", err)
		}
		list.Size += uint64(len(nd.RawData()))
		return nd.RawData(), nil
	}

	index, chunks, err := Index(get, root)
	if err != nil {
		return nil, err
	}
	list.Root = index
	if err := json.Unmarshal(index.Head, &list.Export); err != nil {
		return nil, pinset.Invalid("%s is not a published list: %v", root, err)
	}
	units, err := Units(get, index)
	if err == nil && index.Page.Defined() {
		_, err = get(index.Page) // for its size
	}
	if err != nil {
		return nil, err
	}

	var lines []Line
	decoded := map[cid.Cid]chunk{}
	for i, k := range slices.Concat(chunks, index.Records) {
		if _, isRepeated := decoded[k]; isRepeated {
			continue
		}
		c, isKnown := r.chunks[k]
		if isKnown {
			list.Size += c.size
		} else if c, err = readChunk(get, k, i < len(chunks)); err != nil {
			return nil, err
		}

		decoded[k] = c
		lines = append(lines, c.lines...)
		if len(lines) > MaxPins {
			return nil, errTooLong()
		}
	}
	r.chunks = decoded

	g, err := r.group(ctx, lines)
	if err != nil {
		return nil, err
	}
	list.Contents = g.contents(units)
	return list, nil
}

// Measure returns the contents of a list that is about to be published. measured returns the size
// that members know of a DAG, or 0.
func (r *Reader) Measure(ctx context.Context, lines []Line, measured func(cid.Cid) (uint64, error)) (Contents, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g, err := r.group(ctx, lines)
	if err != nil {
		return Contents{}, err
	}
	units, err := g.table(measured)
	return g.contents(units), err
}

// readChunk decodes a block with pins. Of other blocks, it returns only the size.
func readChunk(get Getter, k cid.Cid, hasPins bool) (chunk, error) {
	data, err := get(k)
	c := chunk{size: uint64(len(data))}
	if err != nil || !hasPins {
		return c, err
	}
	var texts []json.RawMessage
	if err := decode(k, data, &texts); err != nil {
		return chunk{}, err
	}

	for _, text := range texts {
		var p pinset.Pin
		err := json.Unmarshal(text, &p) // ignores unknown fields, because the archive may have a newer version of pinfold
		p.Normalise()
		if err == nil && p.Validate() == nil && p.CID.Type() != cid.Libp2pKey {
			if k, err := cid.Decode(p.Manifest); err == nil { // each spelling would be read again
				p.Manifest = k.String()
			}
			c.lines = append(c.lines, LineOf(p))
		}
	}
	return c, nil
}

// group reads the manifests that are new, and forgets those that no line names. r.mu must be held.
func (r *Reader) group(ctx context.Context, lines []Line) (*grouping, error) {
	known := &pageCache{pages: map[cid.Cid][]parts.Listing{}}
	for _, m := range r.manifests {
		for i, k := range m.cids {
			known.pages[k] = m.pages[i]
		}
	}

	manifests := map[string]manifest{}
	var missing []Line
	for _, l := range lines {
		name := l.entry.Manifest
		if _, isRepeated := manifests[name]; isRepeated || !l.hasManifest() {
			continue
		}
		manifests[name] = r.manifests[name]
		if manifests[name].pages == nil {
			missing = append(missing, l)
		}
	}

	read := make([]manifest, len(missing))
	var g errgroup.Group
	g.SetLimit(parallelReads)
	for i, l := range missing {
		g.Go(func() error {
			read[i] = r.readManifest(ctx, l, known)
			return nil
		})
	}
	_ = g.Wait() // the functions return no errors
	for i, m := range read {
		manifests[missing[i].entry.Manifest] = m
	}
	r.manifests = manifests

	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return group(lines, manifests)
}

// readManifest returns the zero value after an error, which Contents.Unread then shows.
func (r *Reader) readManifest(ctx context.Context, l Line, known *pageCache) (m manifest) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	root, _ := cid.Decode(l.entry.Manifest) // Validate has checked it
	dag := timedGetter{r.open(ctx, root)}

	parent := pinset.Pin{CID: l.entry.CID, Manifest: l.entry.Manifest, Parts: min(l.parts, MaxPins)}
	listed, err := parts.ReadManifestWith(ctx, dag, parent, func(k cid.Cid) ([]parts.Listing, error) {
		page, err := known.read(ctx, dag, k)
		m.cids = append(m.cids, k)
		m.pages = append(m.pages, page)
		return page, err
	})
	if err != nil {
		return manifest{}
	}
	m.pages = append(m.pages, []parts.Listing{listed[len(listed)-1]})
	return m
}

// pageCache lets the manifests of several versions share their pages.
type pageCache struct {
	mu    sync.Mutex
	pages map[cid.Cid][]parts.Listing
	added int // number of listings in new pages
}

func (c *pageCache) read(ctx context.Context, dag ipld.NodeGetter, k cid.Cid) ([]parts.Listing, error) {
	c.mu.Lock()
	page, isKnown := c.pages[k]
	c.mu.Unlock()
	if isKnown {
		return page, nil
	}

	page, err := parts.ReadPage(ctx, dag, k)
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if first, isKnown := c.pages[k]; isKnown {
		return first, nil
	}
	c.added += len(page)
	if c.added > MaxPins {
		return nil, errTooLong()
	}
	c.pages[k] = page
	return page, nil
}

// timedGetter gives each block a deadline of its own.
type timedGetter struct{ ipld.NodeGetter }

func (g timedGetter) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, blockTimeout)
	defer cancel()
	defer stall.Progress(ctx)
	return g.NodeGetter.Get(ctx, k)
}
