package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestPeersShowsOnlineAndOfflineMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 5)
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		clustertest.PeersOf(t, r.Peers[0]) // their IPFS nodes are known from then on
		r.Peers[2].Says(memberstest.CID(1))
		r.Split(2)
		r.Peers[0].Net.Set(3, memberstest.Hang)
		r.Peers[4].Node.Stop()
		began := time.Now()
		got := clustertest.PeersOf(t, r.Peers[0])
		if took := time.Since(began); took > 2*time.Second || len(got) != 5 {
			t.Errorf("%d peers after %s", len(got), took)
		}

		for _, tc := range []struct {
			name      string
			i         int
			connected bool
			used      uint64
			version   string
			err       string
			ipfsErr   bool
		}{
			{"this peer", 0, true, 42, "test", "", false},
			{"one that answers", 1, true, 42, "test", "", false},
			{"one that is away", 2, false, 300, "", "", false},
			{"one that hangs", 3, true, 0, "", "has not answered", false},
			{"one without its IPFS node", 4, true, 42, "test", "", true},
		} {
			p := got[r.IDs.ID(tc.i)]
			switch {
			case p.Self != (tc.i == 0):
				t.Errorf("%s: Self = %v, want %v", tc.name, p.Self, tc.i == 0)
			case p.Connected != tc.connected:
				t.Errorf("%s: Connected = %v, want %v", tc.name, p.Connected, tc.connected)
			case p.Used != tc.used:
				t.Errorf("%s: Used = %v, want %v", tc.name, p.Used, tc.used)
			case p.Version != tc.version:
				t.Errorf("%s: Version = %q, want %q", tc.name, p.Version, tc.version)
			case !strings.Contains(p.Error, tc.err):
				t.Errorf("%s: Error = %q, want %q in it", tc.name, p.Error, tc.err)
			case (tc.err == "") != (p.Error == ""):
				t.Errorf("%s: Error = %q, want %q", tc.name, p.Error, tc.err)
			case (p.IPFS.Error != "") != tc.ipfsErr:
				t.Errorf("%s: IPFS.Error = %q, want an error: %t", tc.name, p.IPFS.Error, tc.ipfsErr)
			}

			switch {
			case p.Name == "":
				t.Errorf("%s: Name is empty", tc.name)
			case p.Lent != 1e12:
				t.Errorf("%s: Lent = %v, want 1e12", tc.name, p.Lent)
			case p.Role == "":
				t.Errorf("%s: Role is empty", tc.name)
			case p.State != "active":
				t.Errorf("%s: State = %q, want %q", tc.name, p.State, "active")
			case p.LastSeen.IsZero():
				t.Errorf("%s: LastSeen is not set", tc.name)
			case p.IPFS.Peer != r.Peers[tc.i].Node.ID():
				t.Errorf("%s: IPFS.Peer = %v, want %v", tc.name, p.IPFS.Peer, r.Peers[tc.i].Node.ID())
			}
		}

		switch p := got[r.IDs.ID(1)]; {
		case !p.Agrees:
			t.Error("Agrees = false, want true")
		case p.Role != "writer":
			t.Errorf("role of peer1 = %q, want %q", p.Role, "writer")
		case got[r.IDs.ID(0)].Role != "admin":
			t.Errorf("role of peer0 = %q, want %q", got[r.IDs.ID(0)].Role, "admin")
		case p.Pins != 1:
			t.Errorf("Pins = %v, want 1", p.Pins)
		}

		time.Sleep(members.RequestTimeout + time.Second) // the request to the member that hangs has gone on
	})
}

func TestViewsDoNotWaitForAFrozenMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		me := r.Peers[0]
		k := memberstest.CID(1)
		me.MustPin(pinset.Pin{CID: k})
		me.Net.Set(1, memberstest.Hang)
		me.Net.Said = map[int]pinset.PeerState{1: {Connected: true, LastSeen: time.Now()}}
		time.Sleep(5 * time.Minute)

		began := time.Now()
		memberstest.Value(me.Status(t.Context(), k, false))
		ctx := browse.Mark(t.Context(), browse.Items)
		if _, err := me.Stat(ctx, "/ipfs/"+k.String()); !errors.Is(err, pinset.ErrMissing) {
			t.Errorf("a listing: %v", err)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the views took %s", took)
		}
	})
}

func TestSelfBeforeJoining(t *testing.T) {
	r := clustertest.New(t, 2)
	memberstest.Must(t, 0, r.Peers[1].Rights.Departure.Leave(t.Context()))
	if self := r.Peers[1].Self(t.Context()); self.State != "left" || !self.Self {
		t.Errorf("State = %q, Self = %t; want left and true", self.State, self.Self)
	}
	if got := clustertest.PeersOf(t, r.Peers[1]); len(got) != 2 {
		t.Errorf("%d peers", len(got))
	}
}

func TestAgreement(t *testing.T) {
	other := [32]byte{1}
	for _, tc := range []struct {
		name                 string
		said                 map[int]pinset.PeerState
		heard, agree, silent int
		behind               []int
	}{
		{"all agree", nil, 4, 4, 0, nil},
		{"one has another pinset", map[int]pinset.PeerState{2: {Connected: true, LastSeen: time.Now(), Digest: other}}, 4, 3, 0, []int{2}},
		{"one was never heard", map[int]pinset.PeerState{2: {}}, 3, 3, 1, nil},
		{"one was last seen long ago", map[int]pinset.PeerState{2: {LastSeen: time.Now().Add(-time.Hour), Digest: other}}, 3, 3, 1, nil},
		{"all are silent", map[int]pinset.PeerState{1: {}, 2: {}, 3: {}}, 1, 1, 3, nil},
	} {
		r := clustertest.New(t, 4)
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		r.Peers[0].Net.Said = tc.said
		a, err := r.Peers[0].Agreement(t.Context())
		memberstest.Must(t, 0, err)
		var behind []peer.ID
		for _, i := range tc.behind {
			behind = append(behind, r.IDs.ID(i))
		}
		switch {
		case a.Members != 4:
			t.Errorf("%s: Members = %v, want 4", tc.name, a.Members)
		case a.Online != tc.heard:
			t.Errorf("%s: Online = %v, want %v", tc.name, a.Online, tc.heard)
		case a.Agree != tc.agree:
			t.Errorf("%s: Agree = %v, want %v", tc.name, a.Agree, tc.agree)
		case len(a.Offline) != tc.silent:
			t.Errorf("%s: len(Offline) = %d, want %d", tc.name, len(a.Offline), tc.silent)
		case !slices.Equal(a.Behind, behind):
			t.Errorf("%s: Behind = %v, want %v", tc.name, a.Behind, behind)
		case a.Count != 1:
			t.Errorf("%s: Count = %v, want 1", tc.name, a.Count)
		case len(a.Digest) != 64:
			t.Errorf("%s: len(Digest) = %d, want 64", tc.name, len(a.Digest))
		}
	}
}

func TestInviteNeedsAMemberWithAnAddress(t *testing.T) {
	r := clustertest.New(t, 2)
	if _, err := r.Peers[0].Rights.Inviter.Invite(t.Context(), rights.DefaultInvite()); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("no address: %v", err)
	}
	memberstest.Must(t, 0, r.Peers[1].Rights.Departure.Leave(t.Context()))
	if _, err := r.Peers[1].Rights.Inviter.Invite(t.Context(), rights.DefaultInvite()); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("no member: %v", err)
	}
}

func TestAboutDoesNotWaitForIPFSNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		r.Peers[1].Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Hang, ipfsclienttest.OpIdentity)})
		defer time.Sleep(members.NodeTimeout) // until the request has ended
		began := time.Now()
		p := clustertest.PeersOf(t, r.Peers[0])[r.IDs.ID(1)]
		switch took := time.Since(began); {
		case took >= members.RequestTimeout:
			t.Errorf("duration = %v, want less than %v", took, members.RequestTimeout)
		case p.Used != 42:
			t.Errorf("Used = %v, want 42", p.Used)
		case p.IPFS.Error == "":
			t.Error("IPFS.Error is empty")
		case p.Error != "":
			t.Errorf("Error = %q, want none", p.Error)
		}
	})
}

// If an IPFS node hangs that has worked before, its last answer is used after a moment.
func TestPeersDoNotWaitForHangingIPFSNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		before := clustertest.PeersOf(t, r.Peers[0])[r.IDs.ID(1)].IPFS
		r.Peers[1].Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Hang, ipfsclienttest.OpIdentity)})
		defer time.Sleep(members.NodeTimeout) // until the request has ended
		for range 3 {
			began := time.Now()
			p := clustertest.PeersOf(t, r.Peers[0])[r.IDs.ID(1)]
			if took := time.Since(began); took > time.Second || p.IPFS.Peer != before.Peer || before.Peer == "" {
				t.Errorf("after %s: %+v, before: %+v", took, p.IPFS, before)
			}
		}

		if p := clustertest.PeersOf(t, r.Peers[0])[r.IDs.ID(1)]; p.IPFS.Error == "" {
			t.Error("the node hangs, but there is no error")
		}
	})
}

func TestCapacityOfUnequalMembers(t *testing.T) {
	r := clustertest.NewWith(t, 4, identity.DefaultPolicy(), func(i int, rec *identity.Record) { rec.Lent = 1 << (30 + i) }) // 1, 2, 4, 8 GiB
	for i, p := range r.Peers {
		if i > 0 {
			p.Says()
		}
	}

	got := r.Peers[0].Capacity()
	want := pinset.Capacity{Members: 4, Lent: 15 << 30, Used: 42 + 3*300, Free: 7<<30 - (42+3*300)/2, Usable: []pinset.Fit{
		{Replication: 1, Bytes: 15 << 30}, {Replication: 2, Bytes: 7 << 30}, {Replication: 3, Bytes: 3 << 30}, {Replication: 4, Bytes: 1 << 30},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("capacity (-want +got):\n%s", diff)
	}

	for i, share := range []uint32{666, 1333, 2666, 5333} {
		if p := r.Peers[0].RecordedPeer(r.IDs.ID(i)); p.Share != share {
			t.Errorf("share of member %d is %d, want %d", i, p.Share, share)
		}
	}

	c := r.Peers[0].RestartedAgo(time.Hour) // directly after a start, nobody counts as offline
	c.Net.Hears(3, &pinset.PeerState{LastSeen: time.Now().Add(-time.Hour)})
	if got, want := c.Capacity().Free, uint64(3<<30-(42+2*300)/2); got != want {
		t.Errorf("without an offline member, there is room for %d bytes, want %d", got, want)
	}

	c.Net.Hears(3, nil)
	r.Rewrite(3, func(rec *identity.Record) { rec.State = identity.Draining })
	r.GiveRole(2, identity.RoleObserver)
	if got := r.Peers[0].Capacity(); got.Lent != 3<<30 {
		t.Errorf("with one that drains and an observer, %d MiB are lent", got.Lent>>20)
	}
}

func TestSharedIPFSNodeCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 4)
		for _, i := range []int{1, 2} {
			r.Uses(i, r.Peers[1].Node)
		}

		first, second := r.IDs.ID(1), r.IDs.ID(2)
		if second < first {
			first, second = second, first
		}

		c := r.Peers[0]
		sum := c.Capacity()
		if sum.Lent>>20 != 3*(uint64(1e12)>>20) || !cmp.Equal(sum.Shared, [][]peer.ID{{first, second}}) {
			t.Errorf("capacity %+v", sum)
		}

		for i := range 50 {
			if holders := c.Allocate(pinset.Pin{CID: memberstest.CID(i)}); slices.Contains(holders, second) {
				t.Fatalf("item %d is given to the second member on one IPFS node: %v", i, holders)
			}
		}

		if p := c.RecordedPeer(second); p.Share != 0 || !slices.Equal(p.SharesIPFS, []peer.ID{first}) {
			t.Errorf("the second one's row: %+v", p)
		}
		isReported := func() bool { return slices.Contains(clustertest.Problems(c), "shared-ipfs-node") }
		if isReported() {
			t.Error("health warns before it is known whether the node is a cluster")
		}
		synctest.Wait() // the check has asked the members, and a late answer would replace what follows

		c.LearnNode(first, nodes.Info{Peer: r.Peers[1].Node.ID(), Addrs: []string{"/ip4/192.0.2.1/tcp/4001"}})
		if !isReported() {
			t.Error("health does not warn")
		}

		c.LearnNode(first, nodes.Info{Peer: r.Peers[1].Node.ID()})
		c.LearnNode(second, nodes.Info{Peer: r.Peers[1].Node.ID()})
		if isReported() {
			t.Error("health warns although the node has no addresses, so it is another cluster")
		}

		r.Rewrite(1, func(rec *identity.Record) { rec.Lent /= 2 })
		if sum := c.Capacity(); sum.Shared[0][0] != r.IDs.ID(2) {
			t.Errorf("who lends more counts: %+v", sum)
		}
	})
}

// A member names the IPFS node of another one, which has not signed for it. If the node has
// signed for neither, both count.
func TestClaimingAnotherIPFSNodeTakesNoShare(t *testing.T) {
	r := clustertest.New(t, 4)
	honest, liar := r.IDs.ID(1), r.IDs.ID(2)
	node := r.Peers[1].Node
	var copied []byte
	for _, vouched := range []bool{false, true} {
		name := fmt.Sprintf("the node vouches for its member: %v", vouched)
		if vouched {
			r.Uses(1, node)
			rec, _ := r.Shared.Current.Member(honest)
			copied = rec.IPFSProof
		} else {
			r.Rewrite(1, func(rec *identity.Record) { rec.IPFSPeer = node.ID() })
		}

		r.Rewrite(2, func(rec *identity.Record) {
			rec.IPFSPeer = node.ID()
			rec.IPFSProof = copied
			rec.Lent = 100 * rec.Lent
		})
		held := map[peer.ID]int{}
		for i := range 200 {
			for _, id := range r.Peers[0].Allocate(pinset.Pin{CID: memberstest.CID(i)}) {
				held[id]++
			}
		}

		if held[honest] == 0 {
			t.Errorf("%s: the real user of the node gets nothing: %v", name, held)
		}
		if vouched == (held[liar] > 0) {
			t.Errorf("%s: the member that only names the node gets %d items", name, held[liar])
		}
	}
}

func TestCopiesOnOneIPFSNodeCountOnce(t *testing.T) {
	r := clustertest.New(t, 4)
	pin := r.Pin0(pinset.Replication{Min: 2, Max: 2})
	for _, i := range []int{1, 2} {
		r.Rewrite(i, func(rec *identity.Record) { rec.IPFSPeer = r.Peers[1].Node.ID() })
		r.Peers[i].Tracker.Set(pinset.Local{CID: pin.CID, Status: pinset.StatusPinned})
	}
	s, err := r.Peers[0].Status(context.Background(), pin.CID, false)
	if err != nil || s.Copies != 1 || s.Short != 1 {
		t.Errorf("%d copies, %d short, %v; want one of each", s.Copies, s.Short, err)
	}
}

func TestBehindCountsUnconfirmedChanges(t *testing.T) {
	r := clustertest.New(t, 3)
	r.Peers[1].Says()
	r.Split(1)
	r.Pin0(pinset.Replication{})
	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(2)})
	got := clustertest.PeersOf(t, r.Peers[0])
	if p := got[r.IDs.ID(1)]; p.Agrees || p.Behind != 2 {
		t.Errorf("disconnected: agrees %v, behind by %d; want 2", p.Agrees, p.Behind)
	}
	if p := got[r.IDs.ID(2)]; !p.Agrees || p.Behind != 0 {
		t.Errorf("online: agrees %v, behind by %d", p.Agrees, p.Behind)
	}
}

// `pinfold status` makes several requests that each describe this peer.
func TestOnlyTheFirstRequestWaitsForAFrozenIPFSNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := clustertest.New(t, 1).Peers[0]
		thaw := make(chan struct{})
		p.Node.Break(ipfsclienttest.Faults{Before: func(ctx context.Context, _ ipfsclienttest.Call) error {
			select {
			case <-thaw:
			case <-ctx.Done():
			}
			return ctx.Err()
		}})

		began := time.Now()
		for range 5 {
			if p.Self(t.Context()).IPFS.Error == "" {
				t.Error("the node hangs, but there is no error")
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("five requests took %s", took)
		}

		close(thaw)
		synctest.Wait()
		if node := p.Self(t.Context()).IPFS; node.Error != "" {
			t.Errorf("the node answers again: %s", node.Error)
		}
	})
}

func TestOnlyTheFirstListWaitsForAFrozenMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		r.Peers[0].Net.Set(1, memberstest.Hang)
		defer time.Sleep(members.TaskTimeout) // until the request has ended

		clustertest.PeersOf(t, r.Peers[0])
		began := time.Now()
		p := clustertest.PeersOf(t, r.Peers[0])[r.IDs.ID(1)]
		if took := time.Since(began); took > 0 || p.Error == "" {
			t.Errorf("after %s: %+v", took, p)
		}
	})
}
