//go:build secondtier

package peers_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// watcher keeps a map of the pins of one peer, as a program would.
type watcher struct {
	at *daemontest.Peer

	mu       sync.Mutex
	pins     map[cid.Cid][]client.Pin
	isSynced bool
	resets   int
	pause    time.Duration // before it takes the next change; only once
	conn     *bufferedConn
}

// startWatcher starts a watcher, which must be stopped before the test ends.
func startWatcher(t *testing.T, p *daemontest.Peer) (w *watcher, stop func()) {
	w = &watcher{at: p}
	c := client.NewWithDialer(func(ctx context.Context) (net.Conn, error) {
		conn, err := p.Dial(ctx)
		if err != nil {
			return nil, err
		}
		buffered := newBufferedConn(conn)
		w.with(func() { w.conn = buffered })
		return buffered, nil
	}, "")

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for change, err := range c.Watch(ctx) {
			if err != nil && ctx.Err() == nil {
				t.Errorf("the watch has ended: %v", err)
			}
			if err == nil {
				time.Sleep(w.apply(change))
			}
		}
	})

	return w, func() {
		cancel()
		running.Wait()
		c.Close()
	}
}

// bufferedConn gives a connection in memory the receive buffer of a socket. Without it, the peer would wait
// for a slow reader with a mutex held, and that stops the virtual time.
type bufferedConn struct {
	net.Conn
	received chan []byte
	rest     []byte
	isDeaf   atomic.Bool // whether it drops what it receives, as a stuck tunnel does
}

func newBufferedConn(conn net.Conn) *bufferedConn {
	c := &bufferedConn{Conn: conn, received: make(chan []byte, 10_000)}
	go func() {
		defer close(c.received)
		for {
			data := make([]byte, 4096)
			n, err := conn.Read(data)
			if err != nil {
				return
			}
			if !c.isDeaf.Load() {
				c.received <- data[:n]
			}
		}
	}()
	return c
}

func (c *bufferedConn) Read(p []byte) (int, error) {
	for isOpen := true; len(c.rest) == 0; {
		if c.rest, isOpen = <-c.received; !isOpen {
			return 0, io.EOF
		}
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

func (w *watcher) with(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *watcher) apply(change client.Change) (pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case change.Reset:
		w.pins = map[cid.Cid][]client.Pin{}
		w.isSynced = false
		w.resets++
	case change.Synced:
		w.isSynced = true
	case len(change.Pins) == 0:
		delete(w.pins, change.CID)
	default:
		w.pins[change.CID] = change.Pins
	}

	pause, w.pause = w.pause, 0
	return pause
}

// check compares the map with the peer's list, which is what `pinfold pin ls --all-versions` asks for.
func (w *watcher) check(t *testing.T) {
	t.Helper()
	var got, want []string
	for p, err := range w.at.Public(t).List(t.Context(), client.Filter{}) {
		daemontest.NoError(t, err)
		want = append(want, fmt.Sprintf("%+v", p))
	}

	w.with(func() {
		if !w.isSynced {
			t.Error("the list is not complete")
		}
		for _, pins := range w.pins {
			for _, p := range pins {
				got = append(got, fmt.Sprintf("%+v", p))
			}
		}
	})

	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the peer's list (-) differs from the reader's map (+):\n%s", diff)
	}
}

func TestWatchersEndWithTheListOfTheirPeer(t *testing.T) {
	t.Parallel()
	for seed := range uint64(tiertest.Pick(t, 4, 40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			daemontest.Simulated(t, func(t *testing.T) { watchRandomLife(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func watchRandomLife(t *testing.T, random *rand.Rand) {
	ctx := t.Context()
	r := daemontest.New(t, 3, map[string]string{"network.heartbeat": "10s"})

	// The first watcher of each peer is never disturbed, so that no new list can hide a missed change.
	var watchers []*watcher
	for i := range 6 {
		w, stop := startWatcher(t, r.Peers[i%3])
		defer stop()
		watchers = append(watchers, w)
	}

	const items = 30
	for step := range 120 {
		p := r.Peers[random.IntN(3)]
		k := daemontest.SimulatedCID(random.IntN(items))
		name := fmt.Sprint("name ", step)
		disturbed := watchers[3+random.IntN(3)]

		// A peer can refuse a change, for example without the right. Its list then has to stay as it is.
		switch n := random.IntN(100); {
		case n < 30: // this renames a CID that is pinned already
			_, _ = p.PinWith(ctx, k.String(), url.Values{"name": {name}})
		case n < 36:
			_, _ = p.PinWith(ctx, k.String(), url.Values{"owner": {"ann"}, "expire-in": {"20s"}})
		case n < 46:
			version := files.NewMapDirectory(map[string]files.Node{"diary": files.NewBytesFile([]byte(name))})
			for range p.Add(ctx, version, url.Values{"from": {"desk"}}) {
			}
		case n < 64:
			_, _ = p.Unpin(ctx, pinset.Removal{CID: k, Force: true})
		case n < 68:
			_, _ = p.Import(ctx, strings.NewReader(clusterExport(items+step*5, 5, name)), pinset.ImportOptions{})
		case n < 72:
			role := []string{"keeper", "observer", "writer", "writer"}[random.IntN(4)]
			_ = r.Peers[0].Do(ctx, rights.SetRole, rights.RoleChange{ID: r.Peers[2].ID(t), Role: role})
		case n < 75:
			_ = r.Peers[0].Compact(ctx)
		case n < 81:
			r.Net.Divide(*p.Host)
		case n < 87:
			r.Net.Divide()
		case n < 90 && step < 80:
			r.End(p)
			r.Run(p)
		case n < 95:
			disturbed.with(func() { disturbed.pause = time.Duration(random.IntN(200)) * time.Second })
		default:
			disturbed.with(func() {
				if disturbed.conn != nil && n%2 == 0 {
					disturbed.conn.Close()
				} else if disturbed.conn != nil {
					disturbed.conn.isDeaf.Store(true)
				}
			})
		}
		time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
	}

	r.Net.Divide()
	for _, w := range watchers {
		w.with(func() { w.pause = 0 })
	}
	time.Sleep(6 * time.Minute)

	for _, w := range watchers {
		w.check(t)
		w.with(func() { t.Logf("%d CIDs after %d lists", len(w.pins), w.resets) })
	}
}

// clusterExport returns an export of ipfs-cluster with simulated CIDs.
func clusterExport(first, count int, name string) string {
	var lines strings.Builder
	for i := range count {
		fmt.Fprintf(&lines, "{\"cid\":%q,\"name\":\"%s/%d\"}\n", daemontest.SimulatedCID(first+i), name, i)
	}
	return lines.String()
}

func TestWatchGivesAnAliasTheSizeOfItsTarget(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		r.World.SimulatedDAG = nil
		p := r.Peers[0]
		w, stop := startWatcher(t, p)
		defer stop()

		// Both paths lead to the same file.
		var root cid.Cid
		twins := map[string]files.Node{"a": files.NewBytesFile(daemontest.Noise(1, 600_000)), "b": files.NewBytesFile(daemontest.Noise(1, 600_000))}
		folder := files.NewMapDirectory(map[string]files.Node{"f": files.NewMapDirectory(twins)})
		for a, err := range r.World.Node().Add(t.Context(), folder, pinset.AddOptions{}, "source") {
			daemontest.NoError(t, err)
			root = a.CID
		}

		daemontest.NoError(t, p.Pause(t.Context(), 0))
		for name := range twins {
			daemontest.Must(p.PinWith(t.Context(), root.String()+"/"+name, url.Values{"lookup": {"true"}}))
		}
		time.Sleep(time.Minute)
		daemontest.NoError(t, p.Resume(t.Context()))
		time.Sleep(time.Minute)

		w.check(t)
		for pin, err := range p.Public(t).List(t.Context(), client.Filter{}) {
			if err != nil {
				t.Fatal(err)
			}
			if !pinset.IsAliasCID(pin.CID) || pin.Size == 0 {
				t.Errorf("%+v is no alias with a size, so this test shows nothing", pin)
			}
		}
	})
}

func TestWatchIsNotSyncedBeforeItsPeer(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		alice, bob := r.Peers[0], r.Peers[1]
		alice.AddNamed(t, "diary", "Dear diary")
		r.AwaitPins(1)
		r.End(bob)
		r.End(alice)
		daemontest.NoError(t, os.RemoveAll(stateDirOf(bob)))

		r.Run(bob)
		w, stop := startWatcher(t, bob)
		defer stop()
		time.Sleep(time.Minute)
		w.with(func() {
			if w.isSynced {
				t.Errorf("a list of %d CIDs is called complete", len(w.pins))
			}
		})

		r.Run(alice)
		time.Sleep(5 * time.Minute)
		w.check(t)
	})
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the first one only empties the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// This test does not run in parallel, because it weighs the whole process.
func TestStalledWatchersCostLittleMemory(t *testing.T) {
	tiertest.Second(t, "imports 100,000 pins")
	const (
		pins    = 100_000
		readers = 20     // the peer's own memory changes by megabytes, too, and many readers make that matter less
		fitting = 32_000 // changes that a feed can hold
	)
	p := daemontest.NewOverTCP(t, 1, map[string]string{"give": "0"}).Peers[0]
	p.ImportState(t, []byte(clusterExport(0, pins, "old")), pinset.ImportOptions{})

	var stalled []net.Conn
	for range readers {
		conn := daemontest.Must(net.Dial("unix", p.Dir.Socket()))
		defer conn.Close()
		fmt.Fprint(conn, "GET /watch HTTP/1.1\r\nHost: localhost\r\n\r\n")
		daemontest.Must(bufio.NewReader(conn).ReadString('}'))
		stalled = append(stalled, conn)
	}
	next, stop := iter.Pull2(p.Public(t).Watch(t.Context()))
	defer stop()
	next()

	p.ImportState(t, []byte(clusterExport(pins, fitting, "new")), pinset.ImportOptions{})
	with := liveHeap()
	for _, conn := range stalled {
		conn.Close()
	}
	kubotest.Eventually(t, tiertest.Hang, "the peer has let go of the readers", func() error {
		stacks := make([]byte, 8<<20)
		if n := strings.Count(string(stacks[:runtime.Stack(stacks, true)]), "(*watch).run("); n > 1 {
			return fmt.Errorf("%d watches run", n)
		}
		return nil
	})

	each := (with - liveHeap()) / readers
	t.Logf("a stalled reader costs %.1f MB", float64(each)/1e6)
	if each > 20e6 {
		t.Errorf("a stalled reader costs %d bytes, want at most 20 MB", each)
	}

	// Now the feed of the last reader overflows.
	p.ImportState(t, []byte(clusterExport(pins+fitting, 1000, "newer")), pinset.ImportOptions{})
	w := &watcher{pins: map[cid.Cid][]client.Pin{}}
	for len(w.pins) < pins+fitting+1000 || !w.isSynced {
		change, err, _ := next()
		daemontest.NoError(t, err)
		w.apply(change)
	}
	if w.resets != 1 {
		t.Errorf("the reader has got %d new lists, want one", w.resets)
	}
}

// BenchmarkWatch measures the time from the start of a request to pin until a reader on the same peer has the pin.
func BenchmarkWatch(b *testing.B) {
	const pins = 100_000
	p := daemontest.NewOverTCP(b, 1, map[string]string{"give": "0"}).Peers[0]
	daemontest.Must(p.Import(b.Context(), strings.NewReader(clusterExport(0, pins, "old")), pinset.ImportOptions{}))

	c := p.Public(b)
	next, stop := iter.Pull2(c.Watch(b.Context()))
	defer stop()
	until := func(isWanted func(client.Change) bool) {
		for change, err, _ := next(); !isWanted(change); change, err, _ = next() {
			if err != nil {
				b.Fatal(err)
			}
		}
	}

	began := time.Now()
	until(func(change client.Change) bool { return change.Synced })
	listed := time.Since(began)

	var times []time.Duration
	for b.Loop() {
		k := daemontest.SimulatedCID(pins + len(times))
		began := time.Now()
		if err := c.Pin(b.Context(), k, client.Options{}); err != nil {
			b.Fatal(err)
		}
		until(func(change client.Change) bool { return change.CID == k })
		times = append(times, time.Since(began))
	}

	slices.Sort(times)
	b.ReportMetric(listed.Seconds(), "list-s")
	b.ReportMetric(times[len(times)/2].Seconds()*1000, "median-ms")
	b.ReportMetric(times[len(times)-1].Seconds()*1000, "max-ms")
}
