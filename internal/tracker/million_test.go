package tracker

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// crowd simulates a pinset, its members and a Kubo with very many pins, all of them
// complete. It computes the pins from a list of keys, so they need almost no memory.
type crowd struct {
	cids  []cid.Cid // in pinset order
	view  *allocation.View
	mark  ledger.PinPrefix
	lacks map[int]bool // indexes of pins that the node has lost
	lists atomic.Int64 // number of pins that the node has listed
}

func newCrowd(n int) *crowd {
	c := &crowd{cids: make([]cid.Cid, n), mark: testMark, lacks: map[int]bool{}}
	for i := range c.cids {
		c.cids[i] = pinset.V1(testCID(uint64(i)))
	}
	slices.SortFunc(c.cids, pinset.CompareCIDs)
	var members []allocation.Member
	for _, id := range []peer.ID{self, other, "third"} {
		members = append(members, allocation.Member{ID: id, Cap: 1 << 20})
	}
	c.view = allocation.NewView(members, allocation.Policy{Replication: pinset.Replication{Min: 3, Max: 3}})
	return c
}

// mode returns the mode of the i-th pin. One in ten is direct.
func (c *crowd) mode(i int) pinset.Mode {
	if i%10 == 3 {
		return pinset.Direct
	}
	return pinset.Recursive
}

func (c *crowd) pin(i int) pinset.Pin {
	return pinset.Pin{CID: c.cids[i], Name: "x", Mode: c.mode(i), Size: 1000}
}

func (c *crowd) PinsOf(_ context.Context, k cid.Cid) ([]pinset.Pin, error) {
	i, ok := slices.BinarySearchFunc(c.cids, pinset.V1(k), pinset.CompareCIDs)
	if !ok {
		return nil, nil
	}
	return []pinset.Pin{c.pin(i)}, nil
}

func (c *crowd) SizedPins(context.Context, string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for i := range c.cids {
			if !yield(c.pin(i), nil) {
				return
			}
		}
	}
}

func (c *crowd) Size(context.Context, cid.Cid) (uint64, error)     { return 0, nil }
func (c *crowd) Vector() pinset.Vector                             { return pinset.Vector{"author": {Seq: 1}} }
func (c *crowd) View() *allocation.View                            { return c.view }
func (c *crowd) Changed() <-chan struct{}                          { return nil }
func (c *crowd) Covered(context.Context, pinset.Pin, peer.ID) bool { return false }
func (c *crowd) Declined(cid.Cid) []peer.ID                        { return nil }

func (c *crowd) CoveredEarlier(context.Context, pinset.Pin, peer.ID) bool { return false }
func (c *crowd) Refuses(context.Context, pinset.Pin, peer.ID) bool        { return false }

func (c *crowd) Next(ctx context.Context) (pinset.Changes, error) {
	<-ctx.Done()
	return pinset.Changes{}, ctx.Err()
}

func (c *crowd) fill(tb testing.TB, l *ledger.Ledger) {
	var batch []ledger.Change
	for i, k := range c.cids {
		e := ledger.Entry{Desired: ledger.DepthOf(c.mode(i)), Name: c.mark.PinName("x"), Actual: ledger.DepthOf(c.mode(i)), Seen: true, State: pinset.StatusPinned, Since: 1, Size: 1000}
		if batch = append(batch, ledger.Change{CID: k, New: e}); len(batch) < 1000 && i < len(c.cids)-1 {
			continue
		}
		if err := l.Put(context.Background(), batch...); err != nil {
			tb.Fatal(err)
		}
		batch = batch[:0]
	}
}

// kubo handles requests like Kubo's RPC API.
func (c *crowd) kubo(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	switch r.URL.Path {
	case "/api/v0/version":
		fmt.Fprintln(w, `{"Version":"0.42.0"}`)
	case "/api/v0/repo/stat":
		fmt.Fprintln(w, `{"RepoSize":1000,"StorageMax":1000000000000,"NumObjects":1,"RepoPath":"/nowhere","Version":"fs-repo@18"}`)
	case "/api/v0/pin/ls":
		if arg := q.Get("arg"); arg != "" {
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprintf(w, `{"Message":"path '%s' is not pinned","Code":0,"Type":"error"}`, arg)
			return
		}
		for i := range c.cids {
			if c.mode(i).String() == q.Get("type") && !c.lacks[i] {
				fmt.Fprintf(w, `{"Cid":%q,"Name":%q,"Type":%q}`+"\n", c.cids[i], c.mark.PinName("x"), c.mode(i))
			}
		}
		c.lists.Add(1)
	default: // lost pins cannot be fetched again
		w.WriteHeader(http.StatusInternalServerError)
		io.WriteString(w, `{"Message":"not today","Code":0,"Type":"error"}`)
	}
}

func startCrowd(tb testing.TB, c *crowd) *rig {
	tb.Helper()
	srv := httptest.NewServer(http.HandlerFunc(c.kubo))
	tb.Cleanup(srv.Close)
	client, err := ipfsclient.New(ipfsclient.Config{API: srv.URL})
	if err != nil {
		tb.Fatal(err)
	}

	r := newRig(tb)
	r.store = diskStore(tb)
	l, err := ledger.Open(context.Background(), r.store, r.cfg.Cluster)
	if err != nil {
		tb.Fatal(err)
	}

	c.fill(tb, l)
	r.node = r.world.Node() // not used, because the tracker asks the client instead
	r.deps = func(d *Deps) { d.State, d.Feed, d.Views, d.Coverage, d.Node = c, c, c, c, client }
	return r
}

// A resync reports each lost pin, recursive or direct, and nothing else.
func TestSweepOfManyNamesWhatIsLost(t *testing.T) {
	c := newCrowd(5000)
	for i := 0; i < 5000; i += 500 {
		c.lacks[i] = true // a recursive and a direct pin
		c.lacks[i+3] = true
	}

	r := startCrowd(t, c)
	r.start()
	defer func() { r.stop() }()
	until(t, "report ready", func() bool { return r.Report().Ready })
	var want []cid.Cid
	for i := range c.lacks {
		want = append(want, c.cids[i])
	}

	slices.SortFunc(want, pinset.CompareCIDs)
	if got := slices.SortedFunc(slices.Values(r.exceptions()), pinset.CompareCIDs); !slices.Equal(got, want) {
		t.Errorf("%d are named, want %d", len(got), len(want))
	}
}

func (c *crowd) Temporary(cid.Cid) []peer.ID { return nil }

func (*crowd) Summary() pinset.StateSummary                 { return pinset.StateSummary{} }
func (*crowd) Known(context.Context, cid.Cid) (bool, error) { return true, nil }

func (*crowd) Removals(context.Context, pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	return func(func(pinset.LogEntry, error) bool) {}
}

func (*crowd) LastDownload() string { return "" }

func (*crowd) Lacking(cids []cid.Cid) []int { return make([]int, len(cids)) }

func (*crowd) Searched(cids []cid.Cid, _ map[peer.ID]bool) []bool { return make([]bool, len(cids)) }
