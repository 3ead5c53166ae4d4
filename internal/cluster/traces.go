package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/browse"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const (
	traceTime = 30 * time.Second // for the search in all items
	maxTraces = 20
)

// emptyFolder needs no block.
var emptyFolder = cid.MustParse("bafyaabakaieac")

// TraceQuery contains the parameters of FindTraces.
type TraceQuery struct {
	Path     string    `query:"path"` // of a file or folder
	Versions []cid.Cid `body:"json"`  // that may have it, also removed ones
}

// Traces says what has the content of a withdrawn file or folder.
type Traces struct {
	Versions   []cid.Cid `json:"versions"`             // those of the request that have the path, and can still be read
	Files      []Trace   `json:"files"`                // at most 20
	Unsearched int       `json:"unsearched,omitempty"` // number of items that could not be searched in time
}

// Trace is a file that the cluster keeps.
type Trace struct {
	Item    string `json:"item"` // its name, or else its CID
	Version int    `json:"version"`
	Path    string `json:"path"` // empty if the version is that file
}

// FindTraces searches all items for the files that some versions have at a path, whatever their names and dates.
func (f *Folders) FindTraces(ctx context.Context, q TraceQuery) (Traces, error) {
	ctx, cancel := context.WithTimeout(browse.Mark(ctx, browse.Items), traceTime)
	defer cancel()
	c := f.cluster
	out := Traces{Versions: []cid.Cid{}, Files: []Trace{}}

	contents := map[string]bool{}
	for _, k := range q.Versions {
		entry, _ := f.entryIn(ctx, pinset.Pin{CID: k}, cleanPath(q.Path)) // a version that nobody sends is gone
		if !entry.Defined() {
			continue
		}
		out.Versions = append(out.Versions, k)
		files, err := c.newFiles(ctx, pinset.Pin{CID: emptyFolder}, dagwalk.Tree{DAG: c.fetcher.Reader(ctx, k), Root: entry})
		if err != nil {
			out.Unsearched++
		}
		for _, file := range files {
			contents[file.Content] = file.Size > 0
		}
	}
	if len(contents) == 0 {
		return out, nil
	}

	for item, err := range pinset.Items(c.state.QueryPins(context.WithoutCancel(ctx), pinset.PinQuery{})) {
		if err != nil {
			return out, err
		}
		if err := c.traceIn(ctx, item, contents, &out); err != nil {
			out.Unsearched++
		}
	}
	return out, nil
}

// traceIn reads each version only where it differs from the one after it.
func (c *Cluster) traceIn(ctx context.Context, item pinset.Item, contents map[string]bool, out *Traces) error {
	after := pinset.Pin{CID: emptyFolder}
	for _, v := range slices.Backward(item.Versions) {
		if v.Mode == pinset.Direct || v.IsAlias() || v.ReplacedBy() != "" || ctx.Err() != nil {
			continue
		}
		files, err := c.newFiles(ctx, after, c.tree(ctx, v))
		if err != nil {
			return err
		}
		for _, file := range files {
			if contents[file.Content] && len(out.Files) < maxTraces {
				out.Files = append(out.Files, Trace{v.Title(), v.VersionNumber(), file.Name})
			}
		}
		after = v
	}
	return ctx.Err()
}

// newFiles returns the files of a tree that a version lacks, or has with other content.
func (c *Cluster) newFiles(ctx context.Context, known pinset.Pin, tree dagwalk.Tree) ([]dagwalk.File, error) {
	before := dagwalk.Tree{DAG: tree.DAG, Root: known.CID}
	if known.CID != emptyFolder {
		before = c.tree(ctx, known)
	}
	d, err := dagwalk.Compare(ctx, before, tree)
	return append(d.Added, d.Changed...), err
}
