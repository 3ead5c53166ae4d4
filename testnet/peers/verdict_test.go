//go:build secondtier

package peers_test

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// household is a healthy cluster of a server and two laptops. The first laptop follows a folder.
type household struct {
	*daemontest.Rig
	t      *testing.T
	folder string
	day    int
}

// Peers that run cost real time. So on most days all computers are off for most of the time, and only
// now and then the server runs through the night.
func TestHealthyClusterRaisesNoAlarm(t *testing.T) {
	tiertest.Second(t, "three peers live through weeks, or before a release, months")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		h := &household{Rig: daemontest.New(t, 0, nil), t: t, folder: t.TempDir()}
		h.World.SimulatedDAG = nil
		for range 3 {
			h.Join(map[string]string{"network.heartbeat": "30s", "state.store": "pebble"})
		}
		server, laptop, other := h.Peers[0], h.Peers[1], h.Peers[2]
		h.changeFolder()
		laptop.Follow(t, follow.SourceRequest{Source: h.folder, Name: "Photos", Keep: 3})
		other.AddNamed(t, "letter", "Dear all")

		for began := time.Now(); h.day < tiertest.Pick(t, 23, 92) && !t.Failed(); h.day++ {
			h.changeFolder()
			syncSource(t, laptop, "Photos")
			h.live(2 * time.Minute)

			h.End(other)
			h.changeFolder() // this version has to wait for one of its holders
			syncSource(t, laptop, "Photos")
			h.live(time.Minute)
			h.End(laptop)
			if h.day%30 == 10 {
				h.live(10 * time.Hour)
			}
			h.End(server)

			time.Sleep(time.Until(began.Add(time.Duration(h.day+1) * 23 * time.Hour)))
			for i := range h.Peers { // in another order on each day
				h.Run(h.Peers[(h.day+i)%3])
				time.Sleep(20 * time.Second)
			}
			h.live(time.Minute)
		}

		if n := len(syncSource(t, laptop, "Photos").Versions); n > 25 {
			t.Errorf("%d versions are left, so none has expired", n)
		}
		time.Sleep(time.Minute)
		for _, p := range h.Peers {
			if o := overviewOf(t, p); o.Verdict != pinset.VerdictOK || o.Ending.Items > 0 {
				t.Errorf("in the end: %+v", o)
			}
		}
	})
}

func (h *household) changeFolder() {
	writeOldFile(h.t, filepath.Join(h.folder, fmt.Sprint(time.Now().Unix())), time.Now().String())
}

// live lets time pass, in which `pinfold health` passes on all peers that run, and none has an event to send.
func (h *household) live(d time.Duration) {
	h.t.Helper()
	for range 4 {
		time.Sleep(d / 4)
		for i, p := range h.Peers {
			if p.Cancel == nil {
				continue
			}

			if got := daemontest.Must(p.Verdict(h.t.Context())); !got.OK {
				h.t.Errorf("day %d, member %d: %+v", h.day, i, got)
			}
			for e, err := range p.Stream(h.t.Context(), events.List, events.Query{Severity: health.Warning}) {
				h.t.Fatalf("day %d, member %d: %+v, %v", h.day, i, e, err)
			}
		}
	}
}

func TestLossFailsHealthButNotReadiness(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		p := r.Join(nil)
		node := p.Node.(*ipfsclienttest.Fake)
		check := func(when string, verdict pinset.Verdict, ready, strict int) {
			t.Helper()
			time.Sleep(2 * time.Minute)
			if o := overviewOf(t, p); o.Verdict != verdict {
				t.Errorf("%s: the verdict is %s, want %s: %+v", when, o.Verdict, verdict, o.Findings)
			}
			for query, want := range map[string]int{"ready": ready, "strict": strict} {
				resp := daemontest.Must(p.HTTP().Get("http://pinfold/health?" + query + "=true"))
				resp.Body.Close()
				if resp.StatusCode != want {
					t.Errorf("%s: %s gives %d, want %d", when, query, resp.StatusCode, want)
				}
			}
		}

		check("at first", pinset.VerdictOK, http.StatusOK, http.StatusOK)
		node.Stop()
		check("while the node restarts", pinset.VerdictBusy, http.StatusServiceUnavailable, http.StatusOK)
		time.Sleep(10 * time.Minute)
		check("without the node", pinset.VerdictAttention, http.StatusServiceUnavailable, http.StatusServiceUnavailable)
		node.Start()
		k := p.AddNamed(t, "letter", "Dear all")
		check("with one copy", pinset.VerdictAlone, http.StatusOK, http.StatusServiceUnavailable)

		node.Forget(k)
		node.Lose(k)
		daemontest.Must(p.Recover(t.Context(), k))
		time.Sleep(10 * time.Minute)
		check("after a loss", pinset.VerdictDanger, http.StatusOK, http.StatusServiceUnavailable)
	})
}

// The proxy's `pin update` makes the same removal as that of the REST API.
func TestReplacedPinStaysWhileOnlyGuestsHaveItsSuccessor(t *testing.T) {
	tiertest.Second(t, "three peers run for some virtual minutes")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, map[string]string{"give": "2MB"})
		admin, writer := r.Peers[0], r.Peers[1]
		time.Sleep(time.Minute)
		guest := r.Prepare(nil)
		invite := daemontest.Must(writer.Call(t.Context(), rights.Invite, rights.DefaultInvite()))
		daemontest.Must(daemon.Join(t.Context(), guest.Options(), invite.Text))
		r.Start(guest)
		r.Peers = append(r.Peers, guest)
		time.Sleep(time.Minute)

		// The guest lends a million times more than the others, so it gets the only copy of new pins.
		r.SetPolicy("replication", "1")
		r.PinAt(admin, 1, admin.ID(t))
		request := call(t, admin, "POST /pins", fmt.Sprintf(`{"cid":%q}`, daemontest.SimulatedCID(2)))
		time.Sleep(time.Minute)

		replace := func(old, next int) {
			update := url.Values{"pin-update": {daemontest.SimulatedCID(old).String()}, "unpin": {"true"}, "user-allocations": {guest.ID(t).String()}}
			daemontest.Must(admin.PinWith(t.Context(), daemontest.SimulatedCID(next).String(), update))
		}
		replace(1, 3)
		call(t, admin, "POST /pins/"+request.RequestID, fmt.Sprintf(`{"cid":%q}`, daemontest.SimulatedCID(4)))
		time.Sleep(15 * time.Minute)
		r.Holders(3, guest.ID(t))
		r.Holders(4, guest.ID(t))
		r.AwaitPins(4)

		// A chain of replacements ends as a whole. One that was undone does not return with its CID.
		replace(3, 5)
		r.PinAt(admin, 6, admin.ID(t))
		replace(6, 7)
		daemontest.Must(admin.Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(7)}))
		time.Sleep(5 * time.Minute)
		r.PinAt(admin, 7, admin.ID(t))
		r.AwaitPins(7)

		daemontest.Must(admin.Call(t.Context(), rights.ChangeRights, api.BodyOf(rights.Change{Action: rights.Confirm, Member: guest.ID(t)})))
		time.Sleep(10 * time.Minute)
		r.AwaitPins(4)
	})
}
