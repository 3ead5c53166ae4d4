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

// removals is a pinset that records the batch size of each removal.
type removals struct {
	Cluster
	Embedded
	batches *[]uint64
}

func (removals) PinOf(_ context.Context, k cid.Cid, _ string) (pinset.Pin, error) {
	return pinset.Pin{CID: k}, nil
}

func (r removals) Unpin(_ context.Context, removal pinset.Removal) (pinset.Pin, pinset.ChangeID, error) {
	*r.batches = append(*r.batches, removal.Batch)
	return pinset.Pin{}, pinset.ChangeID{}, nil
}

// The limit on mass removal applies to all pins of a request together, before the first is
// removed.
func TestFirstRemovalNamesSizeOfWholeRequest(t *testing.T) {
	r := removals{batches: new([]uint64)}
	s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopePin}}, log: discard(), deps: Deps{Cluster: r, Embedded: r}}
	s.commands = s.commandTable()
	w := httptest.NewRecorder()
	path := "http://127.0.0.1:9095/api/v0/pin/rm?arg=bafkqaajq&arg=bafkqaajr&arg=bafkqaajs"
	handler{s, httpserver.Rules{Port: "9095"}}.ServeHTTP(w, httptest.NewRequest("POST", path, nil))
	if want := []uint64{3, 0, 0}; !slices.Equal(*r.batches, want) {
		t.Errorf("batches %v, want %v: %s", *r.batches, want, w.Body)
	}
}

func (removals) PinsOf(context.Context, cid.Cid) ([]pinset.Pin, error) { return nil, nil }
