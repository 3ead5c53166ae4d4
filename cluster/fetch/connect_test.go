package fetch_test

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/clustertest"
	"github.com/pinfold/pinfold/cluster/fetch"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestReadingGetsTheDataOfHolders(t *testing.T) {
	r := clustertest.New(t, 4)
	p := r.Peers[1]
	out, err := clustertest.AddFiles(t, p, clustertest.Nested(), pinset.AddOptions{}, pinset.Pin{Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{r.IDs.ID(1)}})
	clustertest.Must(t, out, err)
	var root, child string
	for _, e := range out {
		switch e.Path {
		case "d":
			root = "/ipfs/" + e.CID.String()
		case "d/a":
			child = "/ipfs/" + e.CID.String()
		}
	}

	for name, path := range map[string]string{"a file in it": root + "/a", "a file without a pin": child} {
		reader := r.Open(0, r.Peers[0].Store)
		r.Peers[0] = reader
		node, err := reader.Open(t.Context(), path)
		if err != nil {
			t.Fatal(name, err)
		}
		b, err := io.ReadAll(node.(files.File))
		if err != nil || string(b) != "1" {
			t.Errorf("%s: %q, %v", name, b, err)
		}
		reader.StopBackground()
	}

	reader := r.Open(2, r.Peers[2].Store)
	r.Peers[2] = reader
	var names []string
	for l, err := range reader.List(t.Context(), root) {
		clustertest.Must(t, 0, err)
		names = append(names, l.Name)
	}

	if strings.Join(names, " ") != "a b" {
		t.Errorf("listed %q", names)
	}
}

func TestReadingLocalDataAsksNoMember(t *testing.T) {
	r := clustertest.New(t, 3)
	p := r.Peers[0]
	out, err := clustertest.AddFiles(t, p, clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{})
	clustertest.Must(t, out, err)
	c := out[len(out)-1].CID
	p.Tracker.Set(pinset.Local{CID: c, Status: pinset.StatusPinned})
	clustertest.Value(p.Open(t.Context(), "/ipfs/"+c.String()))
	p.StopBackground()
	if p.Net.Asked != 0 {
		t.Errorf("%d asked", p.Net.Asked)
	}
}

// A member is asked for its addresses only once in a while.
func TestConnectHoldersRemembersAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0]
		ids := []peer.ID{r.IDs.ID(0), r.IDs.ID(1), r.IDs.ID(2)}
		connect := func(wantAsked, wantConnects int, when string) {
			t.Helper()
			asked, connects := p.Net.Asked, p.Node.Calls(ipfsclienttest.OpConnect)
			p.ConnectOnce(t.Context(), clustertest.CID(1), ids)
			if a, c := p.Net.Asked-asked, p.Node.Calls(ipfsclienttest.OpConnect)-connects; a != wantAsked || c != wantConnects {
				t.Errorf("%s: %d asked, %d connected, want %d, %d", when, a, c, wantAsked, wantConnects)
			}
		}

		connect(2, 2, "at first")
		connect(0, 0, "at once again")
		time.Sleep(fetch.ReconnectInterval / 2)
		connect(0, 0, "a moment later")
		time.Sleep(2 * time.Minute)
		connect(0, 2, "later")
		time.Sleep(20 * time.Minute)
		connect(2, 2, "much later")
		r.Split(1)
		r.Peers[0] = r.Open(0, p.Store)
		p = r.Peers[0]
		connect(2, 1, "after a restart, one away")
		p.Net.Set(2, clustertest.Hang)
		time.Sleep(20 * time.Minute)
		began := time.Now()
		connect(2, 1, "one hangs")
		if took := time.Since(began); took > members.RequestTimeout {
			t.Errorf("took %s", took)
		}

		p.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Hang, ipfsclienttest.OpConnect)})
		time.Sleep(20 * time.Minute)
		began = time.Now()
		p.ConnectOnce(t.Context(), clustertest.CID(1), ids)
		if took := time.Since(began); took > members.RequestTimeout+members.NodeTimeout {
			t.Errorf("the IPFS node hangs: took %s", took)
		}
	})
}

func TestConnectHoldersUsesTheOrigins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 1)
		one, two := r.World.Node(), r.World.Node()
		second := strings.Replace(one.Address(), "/p2p/", "/tcp/7/p2p/", 1)
		r.Peers[0].MustPin(pinset.Pin{CID: clustertest.CID(1), Origins: []string{one.Address(), two.Address(), one.Address()}})
		r.Peers[0].MustPin(pinset.Pin{CID: clustertest.CID(1), Owner: "alice", Origins: []string{second}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r.Peers[0].ConnectHolders(ctx, clustertest.CID(1), nil)
		if n := r.Peers[0].Node.Calls(ipfsclienttest.OpConnect); n != 4 {
			t.Errorf("%d connections", n)
		}
	})
}

// If all holders are offline, this peer connects its IPFS node to them when they return, even
// 10 minutes later.
func TestConnectHoldersRetries(t *testing.T) {
	for name, begin := range map[string]func(ctx context.Context, p *clustertest.Peer, holder peer.ID){
		"pin": func(ctx context.Context, p *clustertest.Peer, holder peer.ID) {
			p.ConnectHolders(ctx, clustertest.CID(1), []peer.ID{holder})
		},
		"read": func(ctx context.Context, p *clustertest.Peer, _ peer.ID) {
			_, _ = p.Open(ctx, "/ipfs/"+clustertest.CID(1).String())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := clustertest.New(t, 2)
				p := r.Peers[0]
				p.Net.Set(1, clustertest.Hang)
				ctx, cancel := context.WithCancel(t.Context())
				var beside sync.WaitGroup
				beside.Go(func() { begin(ctx, p, r.IDs.ID(1)) })
				time.Sleep(10 * time.Minute)
				if n := p.Node.Calls(ipfsclienttest.OpConnect); n != 0 {
					t.Errorf("%d connections to a member that does not answer", n)
				}

				p.Net.Set(1, nil)
				time.Sleep(members.RequestTimeout + 2*fetch.RetryInterval)

				// A successful connection is repeated after fetch.ReconnectInterval.
				if n := p.Node.Calls(ipfsclienttest.OpConnect); n != 1 && n != 2 {
					t.Errorf("%d connections, want 1 or 2", n)
				}

				cancel()
				beside.Wait()
				p.StopBackground()
			})
		})
	}
}

// A member whose IPFS node was restarted at another address is asked for it again at once.
func TestConnectHoldersFindsMovedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		ctx, cancel := context.WithCancel(t.Context())
		var beside sync.WaitGroup
		beside.Go(func() { p.ConnectHolders(ctx, clustertest.CID(1), []peer.ID{r.IDs.ID(1)}) })
		defer beside.Wait()
		defer cancel()

		time.Sleep(time.Second)
		p.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Refuse, ipfsclienttest.OpConnect)})
		asked := p.Net.Questions()
		time.Sleep(fetch.ReconnectInterval + 3*fetch.RetryInterval)
		if n := p.Net.Questions() - asked; n == 0 {
			t.Error("not asked where its IPFS node is now")
		}

		p.Node.Break(ipfsclienttest.Faults{})
		connects := p.Node.Calls(ipfsclienttest.OpConnect)
		time.Sleep(2 * fetch.RetryInterval)
		if n := p.Node.Calls(ipfsclienttest.OpConnect) - connects; n != 1 {
			t.Errorf("%d connections, want 1", n)
		}
	})
}

// Data that was just added is only at its author, which need not be a holder.
func TestConnectHoldersTriesTheAuthor(t *testing.T) {
	r := clustertest.New(t, 4)
	r.Peers[3].MustPin(pinset.Pin{CID: clustertest.CID(1)})
	for _, s := range []struct {
		name string
		cut  []int
		cid  int
		want int
	}{
		{"the author and the others", nil, 1, 3},
		{"nobody pinned it", nil, 2, 3},
	} {
		p := r.Open(0, clustertest.New(t, 1).Peers[0].Store)
		r.Peers[0] = p
		p.ConnectOnce(t.Context(), clustertest.CID(s.cid), nil)
		if n := p.Net.Asked; n != s.want {
			t.Errorf("%s: %d asked, want %d", s.name, n, s.want)
		}
	}

	far := clustertest.NewWith(t, 40, identity.DefaultPolicy(), nil)
	far.Peers[39].MustPin(pinset.Pin{CID: clustertest.CID(1)})
	p := far.Peers[0]
	p.ConnectOnce(t.Context(), clustertest.CID(1), nil)
	if p.Net.Asked != fetch.MaxSources || p.ConnectedAt(far.IDs.ID(39)).IsZero() {
		t.Errorf("of 40 members %d asked, the author connected at %s", p.Net.Asked, p.ConnectedAt(far.IDs.ID(39)))
	}
}

func TestRunStopsBackgroundWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 1)
		p := r.Peers[0]
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- p.Run(ctx) }()
		ended := false
		p.InBackground(t.Context(), func(ctx context.Context) { <-ctx.Done(); ended = true })
		synctest.Wait()
		cancel()
		if err := <-done; err != nil || !ended {
			t.Errorf("%v, ended %v", err, ended)
		}
		p.InBackground(t.Context(), func(context.Context) { t.Error("work started after the end") })
	})
}
