package httpproxy

import (
	"context"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// removals is a pinset that has every CID.
type removals struct {
	Cluster
	Embedded
}

func (removals) ClientPin(_ context.Context, k cid.Cid, _ string) (pinset.Pin, error) {
	return pinset.Pin{CID: k}, nil
}

// The limit on mass removal applies to all pins of a request together, before the first is
// removed.
func TestFirstRemovalNamesSizeOfWholeRequest(t *testing.T) {
	f := &fakePinner{}
	s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopePin}}, log: discard(), deps: Deps{Cluster: removals{}, Embedded: removals{}, Pinner: f}}
	s.commands = s.commandTable()
	w := httptest.NewRecorder()
	path := "http://127.0.0.1:9095/api/v0/pin/rm?arg=bafkqaajq&arg=bafkqaajr&arg=bafkqaajs"
	handler{s, httpserver.Rules{Port: "9095"}}.ServeHTTP(w, httptest.NewRequest("POST", path, nil))

	var batches []uint64
	for _, r := range f.removed {
		batches = append(batches, r.Batch)
	}
	if want := []uint64{3, 0, 0}; !slices.Equal(batches, want) {
		t.Errorf("batches %v, want %v: %s", batches, want, w.Body)
	}
}

func (removals) PinsOf(context.Context, cid.Cid) ([]pinset.Pin, error) { return nil, nil }

func (removals) CheckPinset() error { return nil }
