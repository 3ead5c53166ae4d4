package items

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/browse"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

const (
	traceTime = 30 * time.Second // for the search in all items
	maxTraces = 20
)

// TraceQuery contains the parameters of FindTraces.
type TraceQuery struct {
	Path     string         `query:"path"` // of a file or folder
	Versions TracedVersions `body:"json"`
}

// TracedVersions are the versions that FindTraces reads besides those of the items.
type TracedVersions struct {
	Own   []cid.Cid `json:"own"`   // that may have the path, also removed ones
	Other []cid.Cid `json:"other"` // removed versions of other items
}

// Traces says what has the content of a withdrawn file or folder.
type Traces struct {
	Versions   []cid.Cid `json:"versions"`             // those of the request that have the path, or its content under any name
	Files      []Trace   `json:"files"`                // at most 20
	Unsearched int       `json:"unsearched,omitempty"` // number of items and versions that could not be searched in time
}

// Trace is a file that the cluster keeps.
type Trace struct {
	Item    string `json:"item"` // its name, or else its CID
	Version int    `json:"version"`
	Path    string `json:"path"` // empty if the version is that file
}

// FindTraces searches all items for the files that some versions have at a path, whatever their names and dates.
func (s *Service) FindTraces(ctx context.Context, q TraceQuery) (Traces, error) {
	ctx, cancel := context.WithTimeout(pinset.MembersOnly(browse.Mark(ctx, browse.Items)), traceTime)
	defer cancel()
	t := tracer{cluster: s.cluster, contents: map[string]bool{}, Traces: Traces{Versions: []cid.Cid{}, Files: []Trace{}}}

	var withdrawn []dagwalk.Tree
	for _, k := range q.Versions.Own {
		switch entry, err := s.cfg.Folders.EntryIn(ctx, pinset.Pin{CID: k}, unixfs.CleanPath(q.Path)); {
		case err != nil:
			t.Unsearched++
		case entry.Defined():
			t.Versions = append(t.Versions, k)
			withdrawn = append(withdrawn, dagwalk.Tree{DAG: s.cfg.Fetcher.Reader(ctx, k), Root: entry, Size: 1}) // a raw root counts as not empty
		}
	}
	t.eachFile(ctx, withdrawn, func(e *unixfs.Entry) { t.contents[e.Content] = e.Size > 0 })
	if len(t.contents) == 0 {
		return t.Traces, nil
	}

	t.searchRemoved(ctx, slices.Concat(q.Versions.Own, q.Versions.Other))
	for item, err := range pinset.Items(s.cfg.State.QueryPins(context.WithoutCancel(ctx), pinset.PinQuery{})) {
		if err != nil {
			return t.Traces, err
		}
		t.searchItem(ctx, item)
	}
	return t.Traces, nil
}

type tracer struct {
	cluster  *cluster.Cluster
	contents map[string]bool // see unixfs.ContentOf; an empty file is no trace
	Traces
}

// eachFile visits the different files of some trees, and counts it if one cannot be read.
func (t *tracer) eachFile(ctx context.Context, trees []dagwalk.Tree, visit func(*unixfs.Entry)) {
	unread, err := dagwalk.Find(ctx, trees, dagwalk.Search{Matches: func(string, bool) bool { return true }}, func(e *unixfs.Entry) error {
		if !e.Dir && !e.Missing {
			visit(e)
		}
		return nil
	})
	if cmp.Or(append(unread, err)...) != nil {
		t.Unsearched++
	}
}

func (t *tracer) searchRemoved(ctx context.Context, versions []cid.Cid) {
	var trees []dagwalk.Tree
	for _, k := range versions {
		trees = append(trees, t.cluster.TreeOf(ctx, k))
	}
	t.eachFile(ctx, trees, func(e *unixfs.Entry) {
		for i, k := range versions {
			if t.contents[e.Content] && e.In(i) && !slices.Contains(t.Versions, k) {
				t.Versions = append(t.Versions, k)
			}
		}
	})
}

// searchItem names the newest version that has each path.
func (t *tracer) searchItem(ctx context.Context, item pinset.Item) {
	versions := slices.DeleteFunc(FindQuery{AllVersions: true}.versionsOf(item), func(v pinset.Pin) bool { return v.ReplacedBy() != "" || v.IsAlias() })
	var trees []dagwalk.Tree
	for _, v := range versions {
		trees = append(trees, t.cluster.TreeOf(ctx, v.CID))
	}

	t.eachFile(ctx, trees, func(e *unixfs.Entry) {
		for i, v := range slices.Backward(versions) {
			if t.contents[e.Content] && e.In(i) && len(t.Files) < maxTraces {
				t.Files = append(t.Files, Trace{v.Title(), v.VersionNumber(), e.Name})
				break
			}
		}
	})
}
