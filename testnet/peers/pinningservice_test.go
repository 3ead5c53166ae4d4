package peers_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/frontend/pinningapi"
	"github.com/pinfold/pinfold/pinset"
)

// answer has the fields of a request's status, and those of a list.
type answer struct {
	RequestID, Status string
	Results           []answer
}

// call sends a request such as "GET /pins" to a peer's Pinning Service API. It must succeed.
func call(t *testing.T, p *daemontest.Peer, request, body string) (out answer) {
	t.Helper()
	token := daemontest.Must(p.AddToken(t.Context(), api.PinningToken("ann", 0), ""))
	method, path, _ := strings.Cut(request, " ")
	r := daemontest.Must(http.NewRequestWithContext(t.Context(), method, "http://pinfold"+pinningapi.Path+path, strings.NewReader(body)))
	r.Header.Set("Authorization", "Bearer "+token.Text)
	resp := daemontest.Must(p.HTTP().Do(r))
	defer resp.Body.Close()
	raw := daemontest.Must(io.ReadAll(resp.Body))
	if resp.StatusCode >= 300 || len(raw) > 0 && json.Unmarshal(raw, &out) != nil {
		t.Fatalf("%s answers %d %s, want success with JSON or no body", request, resp.StatusCode, raw)
	}
	return out
}

func TestRequestOutlivesARemovalOnTheOtherSideOfAPartition(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		alice, bob := r.Peers[0], r.Peers[1]
		body := fmt.Sprintf(`{"cid":%q}`, daemontest.SimulatedCID(1))
		first := call(t, alice, "POST /pins", body)
		r.AwaitPins(1)

		alice.Daemon.Network().Cut(bob.ID(t))
		second := call(t, bob, "POST /pins", body)
		time.Sleep(time.Second) // the removal is the later change
		call(t, alice, "DELETE /pins/"+first.RequestID, "")
		time.Sleep(time.Minute)
		alice.Daemon.Network().Heal()
		time.Sleep(5 * time.Minute)

		for _, p := range r.Peers {
			got := call(t, p, "GET /pins?status=queued,pinning,pinned,failed", "").Results
			if len(got) != 1 || got[0].RequestID != second.RequestID || got[0].Status != "pinned" {
				t.Errorf("%s lists %+v, want only %s, pinned", p.Dir, got, second.RequestID)
			}
		}
	})
}

// With two changes, another member could delete the request between them, and the pin would stay.
func TestRequestAndItsPinAreOneChange(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		p := daemontest.New(t, 1, nil).Peers[0]
		body := fmt.Sprintf(`{"cid":%q}`, daemontest.SimulatedCID(1))
		lastChange := func() uint64 {
			_, change, err := p.Daemon.Cluster().Pin(t.Context(), pinset.Pin{CID: daemontest.SimulatedCID(2)})
			if err != nil {
				t.Fatal(err)
			}
			return change.Seq
		}
		call(t, p, "POST /pins", body)
		lastChange()
		time.Sleep(5 * time.Minute) // the sizes are published

		before := lastChange()
		call(t, p, "GET /pins", "")
		between := lastChange()
		call(t, p, "POST /pins", body)
		if n := (lastChange() - between) - (between - before); n != 1 {
			t.Errorf("a request makes %d changes more than a query, want 1", n)
		}
	})
}
