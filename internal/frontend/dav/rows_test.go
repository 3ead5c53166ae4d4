package dav

import (
	"context"
	"net/http"
	"testing"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

func TestOnlyRowsWithACopyAreRead(t *testing.T) {
	w := newWorld(t)
	file := w.file(w.raw("sun")).Cid()
	dead := w.raw("dead").Cid()
	lost := w.raw("lost").Cid()
	resolved := pinset.AliasCID(dead.String() + "/1")
	unresolved := pinset.AliasCID(dead.String() + "/2")
	for name, k := range map[string]cid.Cid{"dead": dead, "lost": lost, "resolved": resolved, "unresolved": unresolved} {
		w.setPins(append(w.pins, pinset.Pin{CID: k, Name: name, Owner: pinset.ListOwner + "art"}))
	}

	reports := map[cid.Cid]pinset.Summary{
		lost:       {Had: true},
		resolved:   {Copies: 1, Path: &pinset.PathStatus{Target: file.String()}},
		unresolved: {Path: &pinset.PathStatus{}},
	}
	w.server.tree.copies = func(_ context.Context, k cid.Cid) (pinset.Summary, error) { return reports[k], nil }
	w.server.tree.reader = func(ctx context.Context, root cid.Cid) ipld.DAGService {
		if root != file {
			t.Errorf("a request waits for %s", root)
		}
		return w.server.cfg.Reader(ctx, root)
	}

	w.wantList("/", ".versions/", "lost/", "resolved")
	w.wantFile("/resolved", "sun")
	w.wantStatus(http.StatusNotFound, "GET", "/dead")
	w.wantStatus(http.StatusNotFound, "GET", "/unresolved")
}
