package peers_test

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/work/catchup"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// usualHeartbeat lets gossip do the work, as it does for users.
const usualHeartbeat = "30s"

// threeMembers has a row for each kind of IPFS node. Real nodes need real time.
var threeMembers = map[string]func(t *testing.T, r *daemontest.Rig){
	"embedded": func(_ *testing.T, r *daemontest.Rig) {
		r.World = nil
		for range 3 {
			r.Join(map[string]string{"network.heartbeat": usualHeartbeat, "ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "tracker.reserve": "0"})
		}
	},
	"kubo": func(t *testing.T, r *daemontest.Rig) {
		r.World = nil
		for range 3 {
			r.Join(map[string]string{"network.heartbeat": usualHeartbeat, "ipfs.node": "kubo", "ipfs.api": kubotest.Start(t).API, "tracker.reserve": "0"})
		}
	},
	"link": func(_ *testing.T, r *daemontest.Rig) {
		r.World = nil
		below := r.NewCluster("below", 1, map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "tracker.reserve": "0"})
		for range 3 {
			r.JoinAbove(below, map[string]string{"network.heartbeat": usualHeartbeat})
		}
	},
}

// Heartbeats, exchanges and resyncs make a cluster agree even if its main paths are dead. So only their
// own count shows that these paths work.
func TestRepairsHaveNothingToDoInAHealthyCluster(t *testing.T) {
	t.Parallel()
	t.Run("simulated", func(t *testing.T) {
		daemontest.Simulated(t, func(t *testing.T) {
			liveHealthily(t, daemontest.New(t, 3, map[string]string{"network.heartbeat": usualHeartbeat}))
		})
	})

	for _, kind := range slices.Sorted(maps.Keys(config.NodeKinds)) {
		join := threeMembers[kind]
		if join == nil {
			t.Fatalf("threeMembers has no row for ipfs.node=%s", kind)
		}
		t.Run(kind, func(t *testing.T) {
			tiertest.Second(t, "real nodes need real time")
			t.Parallel()
			r := daemontest.NewOverTCP(t, 0, nil)
			join(t, r)
			liveHealthily(t, r)
		})
	}
}

func TestOnlyAFailedMainPathIsACatchUp(t *testing.T) {
	tiertest.Second(t, "starts a cluster for each event")
	t.Parallel()
	for _, row := range []struct {
		name  string
		event func(t *testing.T, r *daemontest.Rig)
		want  map[string]string // of the first member
	}{
		{name: "a start", event: func(t *testing.T, r *daemontest.Rig) {
			r.End(r.Peers[0])
			daemontest.PinAll(t, r.Peers[1], 1, 1, 5)
			time.Sleep(time.Minute)
			r.Run(r.Peers[0])
		}},
		{name: "a split that heals", event: func(t *testing.T, r *daemontest.Rig) {
			alone := r.Peers[2].Daemon.Network()
			alone.Cut(r.Peers[0].ID(t), r.Peers[1].ID(t))
			daemontest.PinAll(t, r.Peers[2], 1, 1, 5)
			time.Sleep(time.Minute)
			alone.Heal()
		}},
		{name: "a delta that is too large for gossip", event: func(t *testing.T, r *daemontest.Rig) {
			var ops []pinset.Op
			for i := 1; i < 500; i++ {
				pin := daemontest.PinNumber(i)
				pin.Created = time.Now()
				ops = append(ops, pinset.Op{Key: pin.Key(), Value: daemontest.Must(pin.Encode())})
			}
			daemontest.Must(r.Peers[1].Daemon.State().Commit(t.Context(), ops...))
		}},
		{name: "another program removes a pin", want: map[string]string{"node_pin": "1"}, event: func(_ *testing.T, r *daemontest.Rig) {
			r.Peers[0].Node.(*ipfsclienttest.Fake).Forget(daemontest.SimulatedCID(0))
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 3, map[string]string{"network.heartbeat": usualHeartbeat})
				r.PinAt(r.Peers[0], 0, r.Peers[0].ID(t))
				time.Sleep(time.Minute)

				row.event(t, r)
				time.Sleep(5 * time.Minute)
				if got := catchUps(t, r.Peers[0]); !maps.Equal(got, row.want) {
					t.Errorf("catch-ups = %v, want %v", got, row.want)
				}
			})
		})
	}
}

func liveHealthily(t *testing.T, r *daemontest.Rig) {
	// Nothing counts for 20 seconds after a new connection. The scrape makes the first count of copies.
	time.Sleep(25 * time.Second)
	for _, p := range r.Peers {
		catchUps(t, p)
	}

	var delays []time.Duration
	change := func(i int, do func(p *daemontest.Peer)) {
		p := r.Peers[i%len(r.Peers)]
		do(p)
		delays = append(delays, untilAllKnow(t, r, p))
	}
	for i := range 4 {
		change(i, func(p *daemontest.Peer) { p.AddNamed(t, fmt.Sprint("note ", i), fmt.Sprint("text ", i)) })
		change(i+1, func(p *daemontest.Peer) { daemontest.PinAll(t, p, 1, i, i+1) })
		change(i+2, func(p *daemontest.Peer) {
			daemontest.Must(p.Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(i)}))
		})
	}
	slices.Sort(delays)
	isVirtual := r.Net != nil
	if median := delays[len(delays)/2]; isVirtual && median >= 500*time.Millisecond {
		t.Errorf("deltas arrive in a median of %v, want under 500 ms: %v", median, delays)
	}

	// Some changes come in quick succession. The policy makes the tracker and the overview read all pins.
	for i := range 30 {
		r.Peers[i%len(r.Peers)].AddNamed(t, fmt.Sprint("photo ", i), fmt.Sprint("pixels ", i))
	}
	r.SetPolicy("replication", "all")
	for _, p := range r.Peers {
		catchUps(t, p)
	}
	daemontest.NoError(t, r.Peers[0].Compact(t.Context()))

	// A lost status report waits for the next heartbeat, and is counted after catchup.Grace.
	time.Sleep(40*time.Second + catchup.Grace)
	for i, p := range r.Peers {
		if counts := catchUps(t, p); len(counts) > 0 {
			t.Errorf("member %d has had to catch up: %v", i+1, counts)
		}
	}
}

// untilAllKnow returns how long it takes until all members have the author's deltas.
func untilAllKnow(t *testing.T, r *daemontest.Rig, author *daemontest.Peer) time.Duration {
	began := time.Now()
	id := author.Daemon.Network().ID()
	seq := author.Daemon.State().Vector()[id].Seq
	for _, p := range r.Peers {
		for p.Daemon.State().Vector()[id].Seq < seq {
			if time.Since(began) > tiertest.Hang {
				t.Fatalf("%s does not get a delta", p.Dir)
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
	return time.Since(began)
}

// catchUps returns the values of pinfold_catch_ups_total that are not zero.
func catchUps(t *testing.T, p *daemontest.Peer) map[string]string {
	resp := daemontest.Must(p.HTTP().Get("http://pinfold/metrics"))
	defer resp.Body.Close()
	page := string(daemontest.Must(io.ReadAll(resp.Body)))

	values := regexp.MustCompile(`(?m)^pinfold_catch_ups_total{kind="(\w+)"} (\d+)$`).FindAllStringSubmatch(page, -1)
	if len(values) == 0 {
		t.Fatalf("the counter is missing:\n%s", page)
	}
	counts := map[string]string{}
	for _, m := range values {
		if m[2] != "0" {
			counts[m[1]] = m[2]
		}
	}
	return counts
}
