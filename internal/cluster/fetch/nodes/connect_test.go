package nodes_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

type rig struct {
	*memberstest.Rig
	Peers []*member
}

type member struct {
	*memberstest.Peer
	*nodes.Nodes
}

func newRig(t *testing.T, n int) *rig {
	r := &rig{Rig: memberstest.New(t, n)}
	for _, p := range r.Rig.Peers {
		r.Peers = append(r.Peers, withNodes(p))
	}
	return r
}

func withNodes(p *memberstest.Peer) *member {
	return &member{p, nodes.New(nodes.Config{
		Self: p.ID(), Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler), Tasks: wait.NewTasks(), Members: p.Members, State: p.State, Node: p.Node, Network: p.Net,
	})}
}

// Open returns a new instance of member i, as after a restart with the given store.
func (r *rig) Open(i int, store ds.Datastore) *member { return withNodes(r.Rig.Open(i, store)) }

// A member is asked for its addresses only once in a while.
func TestConnectHoldersRemembersAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		p := r.Peers[0]
		ids := []peer.ID{r.IDs.ID(0), r.IDs.ID(1), r.IDs.ID(2)}
		connect := func(wantAsked, wantConnects int, when string) {
			t.Helper()
			asked := p.Net.Asked
			connects := p.Node.Calls(ipfsclienttest.OpConnect)
			p.ConnectOnce(t.Context(), memberstest.CID(1), ids)
			if a, c := p.Net.Asked-asked, p.Node.Calls(ipfsclienttest.OpConnect)-connects; a != wantAsked || c != wantConnects {
				t.Errorf("%s: %d asked, %d connected, want %d, %d", when, a, c, wantAsked, wantConnects)
			}
		}

		connect(2, 2, "at first")
		connect(0, 0, "at once again")
		time.Sleep(nodes.ReconnectInterval / 2)
		connect(0, 0, "a moment later")
		time.Sleep(2 * time.Minute)
		connect(0, 2, "later")
		time.Sleep(20 * time.Minute)
		connect(2, 2, "much later")
		r.Split(1)
		r.Peers[0] = r.Open(0, p.Store)
		p = r.Peers[0]
		connect(2, 1, "after a restart, one away")
		p.Net.Set(2, memberstest.Hang)
		time.Sleep(20 * time.Minute)
		began := time.Now()
		connect(2, 1, "one hangs")
		if took := time.Since(began); took > members.RequestTimeout {
			t.Errorf("took %s", took)
		}

		p.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Hang, ipfsclienttest.OpConnect)})
		time.Sleep(20 * time.Minute)
		began = time.Now()
		p.ConnectOnce(t.Context(), memberstest.CID(1), ids)
		if took := time.Since(began); took > members.RequestTimeout+members.NodeTimeout {
			t.Errorf("the IPFS node hangs: took %s", took)
		}
	})
}

func TestConnectHoldersUsesTheOrigins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1)
		one, two := r.World.Node(), r.World.Node()
		second := strings.Replace(one.Address(), "/p2p/", "/tcp/7/p2p/", 1)
		r.Peers[0].WritePin(pinset.Pin{CID: memberstest.CID(1), Origins: []string{one.Address(), two.Address(), one.Address()}})
		r.Peers[0].WritePin(pinset.Pin{CID: memberstest.CID(1), Owner: "alice", Origins: []string{second}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r.Peers[0].ConnectHolders(ctx, memberstest.CID(1), nil)
		if n := r.Peers[0].Node.Calls(ipfsclienttest.OpConnect); n != 3 { // each address once
			t.Errorf("%d connections", n)
		}
	})
}

func TestPinsWithTheSameOriginShareAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1)
		p := r.Peers[0]
		origins := []string{r.World.Node().Address()}
		for want := 1; want <= 2; want++ {
			p.DialOrigins(t.Context(), origins)
			p.DialOrigins(t.Context(), origins)
			if got := p.Node.Calls(ipfsclienttest.OpConnect); got != want {
				t.Errorf("connections = %d, want %d", got, want)
			}
			time.Sleep(time.Second)
		}
	})
}

// A member whose IPFS node was restarted at another address is asked for it again at once.
func TestConnectHoldersFindsMovedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		p := r.Peers[0]
		ctx, cancel := context.WithCancel(t.Context())
		var beside sync.WaitGroup
		beside.Go(func() { p.ConnectHolders(ctx, memberstest.CID(1), []peer.ID{r.IDs.ID(1)}) })
		defer beside.Wait()
		defer cancel()

		time.Sleep(time.Second)
		p.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Refuse, ipfsclienttest.OpConnect)})
		asked := p.Net.Questions()
		time.Sleep(nodes.ReconnectInterval + 3*nodes.RetryInterval)
		if n := p.Net.Questions() - asked; n == 0 {
			t.Error("not asked where its IPFS node is now")
		}

		p.Node.Break(ipfsclienttest.Faults{})
		connects := p.Node.Calls(ipfsclienttest.OpConnect)
		time.Sleep(2 * nodes.RetryInterval)
		if n := p.Node.Calls(ipfsclienttest.OpConnect) - connects; n != 1 {
			t.Errorf("%d connections, want 1", n)
		}
	})
}

// Data that was just added is only at its author, which need not be a holder.
func TestConnectHoldersTriesTheAuthor(t *testing.T) {
	r := newRig(t, 4)
	r.Peers[3].WritePin(pinset.Pin{CID: memberstest.CID(1)})
	for _, s := range []struct {
		name string
		cut  []int
		cid  int
		want int
	}{
		{"the author and the others", nil, 1, 3},
		{"nobody pinned it", nil, 2, 3},
	} {
		p := r.Open(0, newRig(t, 1).Peers[0].Store)
		r.Peers[0] = p
		p.ConnectOnce(t.Context(), memberstest.CID(s.cid), nil)
		if n := p.Net.Asked; n != s.want {
			t.Errorf("%s: %d asked, want %d", s.name, n, s.want)
		}
	}

	far := newRig(t, 40)
	far.Peers[39].WritePin(pinset.Pin{CID: memberstest.CID(1)})
	p := far.Peers[0]
	p.ConnectOnce(t.Context(), memberstest.CID(1), nil)
	if p.Net.Asked != nodes.MaxSources || p.ConnectedAt(far.IDs.ID(39)).IsZero() {
		t.Errorf("of 40 members %d asked, the author connected at %s", p.Net.Asked, p.ConnectedAt(far.IDs.ID(39)))
	}
}
