package peers_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/sim"
)

// The uplinks are thin, so that little data lasts for longer than the transfer's time limits.
const (
	uplinkRate = 500_000 // in bytes per second
	filmBytes  = 12_000_000

	thinMargin = 1.4 // how many times the least possible time and bytes a transfer may take
)

// thinHomes is a cluster in which each member keeps everything, and has a thin uplink.
type thinHomes struct {
	*daemontest.Rig
	t *testing.T
}

func newThinHomes(t *testing.T) thinHomes {
	r := daemontest.New(t, 0, nil)
	r.Net.MemoryNetwork = sim.NewMemoryNetwork(20 * time.Millisecond)
	r.World = new(ipfsclienttest.World)
	h := thinHomes{r, t}
	for range 4 {
		// Connected fake nodes would exchange blocks past the uplinks.
		p := r.Prepare(nil)
		p.Node.(*ipfsclienttest.Fake).Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Pretend, ipfsclienttest.OpConnect)})
		h.uplink(p).Limit(uplinkRate)
		r.Add(p, "")
	}

	r.SetPolicy("replication", "all")
	time.Sleep(10 * time.Second) // all members connect to each other
	return h
}

func (h thinHomes) uplink(p *daemontest.Peer) *sim.Uplink { return h.Net.Uplink(*p.Host) }

func (h thinHomes) add(p *daemontest.Peer, number byte, size int) cid.Cid {
	return p.AddNamed(h.t, fmt.Sprint("item ", number), string(daemontest.Noise(number, size)))
}

// awaitCopies waits until the peers have pinned the items. No attempt may fail on the way.
func (h thinHomes) awaitCopies(peers []*daemontest.Peer, items ...cid.Cid) {
	h.t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second / 2) {
		var missing int
		for _, p := range peers {
			for _, k := range items {
				if !h.hasCopy(p, k) {
					missing++
				}
			}
		}

		if missing == 0 {
			return
		}
		if time.Since(began) > daemontest.Timeout {
			h.t.Fatalf("%d copies are missing after %v", missing, daemontest.Timeout)
		}
	}
}

func (h thinHomes) hasCopy(p *daemontest.Peer, k cid.Cid) bool {
	h.t.Helper()
	s, err := p.Status(h.t.Context(), k, true)
	if pinset.KindOf(err) == pinset.KindNotFound { // the pin has not arrived yet
		return false
	}
	daemontest.NoError(h.t, err)

	for _, holding := range s.Holdings {
		if holding.Attempts > 0 {
			h.t.Fatalf("a copy at %s has failed: %s", holding.Name, holding.Error)
		}
	}
	isPinned := slices.ContainsFunc(s.Holdings, func(holding pinset.Holding) bool { return holding.Status == pinset.StatusPinned })
	if !isPinned {
		return false
	}
	_, err = p.Node.DAGSize(h.t.Context(), k, pinset.Recursive) // fails at a hole
	daemontest.NoError(h.t, err)
	return true
}

// timeToSend returns how long an uplink takes for some bytes.
func timeToSend(bytes float64) time.Duration {
	return time.Duration(bytes / uplinkRate * float64(time.Second))
}

// spreadFilm adds a film at Alice's, and waits until the given peers have it. meanwhile runs after a third
// of the least possible time. It checks the time, and how many copies Alice has sent.
func (h thinHomes) spreadFilm(to []*daemontest.Peer, mostCopies float64, mostTime time.Duration, meanwhile func()) {
	alice := h.Peers[0]
	before := h.uplink(alice).Sent()
	began := time.Now()
	film := h.add(alice, 1, filmBytes)
	time.Sleep(timeToSend(filmBytes / 3))
	meanwhile()
	h.awaitCopies(to, film)

	took := time.Since(began)
	copies := float64(h.uplink(alice).Sent()-before) / filmBytes
	h.t.Logf("Alice has sent %.2f copies in %v", copies, took)
	if took > mostTime {
		h.t.Errorf("the copies took %v, want at most %v", took, mostTime)
	}
	if copies < 1 || copies > mostCopies {
		h.t.Errorf("Alice has sent %.2f copies, want 1 to %.1f", copies, mostCopies)
	}
}

func TestEachByteLeavesTheHouseOnce(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		h := newThinHomes(t)
		h.spreadFilm(h.Peers, thinMargin, timeToSend(thinMargin*filmBytes), func() {})
	})
}
