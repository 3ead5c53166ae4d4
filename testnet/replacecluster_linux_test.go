//go:build secondtier

package testnet_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// The peers of a cluster use the cluster "old" as their IPFS node. New peers, which use the
// cluster "new", take their place. Every pin has a copy all the time.
func TestReplaceTheClusterBelow(t *testing.T) {
	tiertest.Second(t, "starts several clusters, and moves their data")
	t.Parallel()
	old := testnettest.Start(t, testnet.Options{Peers: 1, Cluster: "old"})
	fresh := testnettest.Start(t, testnet.Options{Peers: 1, Cluster: "new"})
	above := testnettest.Start(t, testnet.Options{Peers: 2, Links: []string{inviteLink(t, old, "p1"), inviteLink(t, old, "p2")}})
	setPolicy(t, above, "replication", "1")
	files := addFiles(t, above.Peers[0])

	for _, name := range []string{"p3", "p4"} {
		if err := above.AddPeer(t.Context(), inviteLink(t, fresh, name)); err != nil {
			t.Fatal(err)
		}
	}

	awaitConnected(t, above)
	p1 := above.Peers[0].Client
	p2 := above.Peers[1].Client
	p3 := above.Peers[2]
	self, err := p3.Client.Self(t.Context())
	if err == nil {
		handover := rights.Change{Action: rights.GiveSteward, Member: self.Peer.ID} // the steward cannot leave
		_, err = p1.Call(t.Context(), rights.ChangeRights, api.BodyOf(handover))
	}
	if err != nil {
		t.Fatal(err)
	}

	for _, p := range []*restclient.Client{p1, p2} {
		self, err := p.Self(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Do(t.Context(), rights.Drain, rights.ByID{ID: self.ID}); err != nil {
			t.Fatal(err)
		}
	}

	for i, p := range []*restclient.Client{p1, p2} {
		kubotest.Eventually(t, testnettest.Timeout, "the others have all data of a draining peer", func() error {
			if a, err := p.Get(t.Context(), members.GetAgreement); err != nil || a.Members != 4-i {
				return fmt.Errorf("the cluster has %d members: %w", a.Members, err)
			}
			for s, err := range p3.Client.StatusAll(t.Context(), nil, nil) {
				if err != nil {
					return err
				}
				if s.Copies == 0 {
					t.Fatalf("%s has no copy: %+v", s.CID, s.Holdings)
				}
			}

			left, err := p.PreviewLeave(t.Context())
			if err == nil && left.Refusal != "" {
				err = fmt.Errorf("it cannot leave: %s", left.Refusal)
			}
			return err
		})
		if _, err := p.Call(t.Context(), api.LeaveCluster, api.LeaveQuery{}); err != nil {
			t.Fatal(err)
		}
	}

	kubotest.Eventually(t, testnettest.Timeout, "all pins are in the new cluster only", func() error {
		if pins := linkedPins(t, old); pins != 2 { // for each link, a small pin stays that says who has used the invite
			return fmt.Errorf("the old cluster still has %d pins", pins)
		}
		if pins := linkedPins(t, fresh); pins < uint64(len(files)) {
			return fmt.Errorf("the new cluster has %d of %d pins", pins, len(files))
		}
		return nil
	})
	checkFiles(t, p3, files)
}

// A new cluster takes over the pins of an old one. Both use the same cluster as their IPFS
// node, which keeps the data.
func TestReplaceTheClusterAbove(t *testing.T) {
	tiertest.Second(t, "starts several clusters, and moves their data")
	t.Parallel()
	below := testnettest.Start(t, testnet.Options{Peers: 1})
	old := testnettest.Start(t, testnet.Options{Peers: 1, Links: []string{inviteLink(t, below, "old")}}).Peers[0]
	files := addFiles(t, old)

	fresh := testnettest.Start(t, testnet.Options{Peers: 1, Links: []string{inviteLink(t, below, "new")}}).Peers[0]
	var export bytes.Buffer
	for line, err := range old.Client.Export(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		export.Write(append(line, '\n'))
	}

	if _, err := fresh.Client.Import(t.Context(), &export, pinset.ImportOptions{}); err != nil {
		t.Fatal(err)
	}
	for k := range files {
		testnettest.AwaitStored(t, fresh, k)
	}

	base := below.Peers[0].Client
	if err := base.Do(t.Context(), link.Remove, link.ByName{Name: "old"}); err != nil {
		t.Fatal(err)
	}

	for k := range files {
		if _, err := base.Unpin(t.Context(), pinset.Removal{CID: k, Owner: "old", Force: true}); err != nil {
			t.Fatal(err)
		}
	}

	if _, _, err := base.GC(t.Context()); err != nil {
		t.Fatal(err)
	}
	checkFiles(t, fresh, files)
}

// awaitConnected waits until each peer lists every other peer as a connected member.
func awaitConnected(t *testing.T, n *testnet.Network) {
	t.Helper()
	for _, p := range n.Peers {
		kubotest.Eventually(t, testnettest.Timeout, p.Name+" is connected to all members", func() error {
			others := 0
			for m, err := range p.Client.Peers(t.Context()) {
				if err != nil {
					return err
				}
				if m.Connected && m.Name != p.Name {
					others++
				}
			}

			if others < len(n.Peers)-1 {
				return fmt.Errorf("connected to %d of %d other members", others, len(n.Peers)-1)
			}
			return nil
		})
	}
}

func inviteLink(t *testing.T, n *testnet.Network, name string) string {
	t.Helper()
	invite, err := n.Peers[0].Client.Call(t.Context(), link.Invite, api.BodyOf(link.LinkRequest{Name: name, Scope: string(pinset.ScopePin)}))
	if err != nil {
		t.Fatal(err)
	}
	return invite.Text
}

// linkedPins returns how many pins other clusters have in this one.
func linkedPins(t *testing.T, n *testnet.Network) (pins uint64) {
	t.Helper()
	links, err := n.Peers[0].Client.Get(t.Context(), link.List)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range links.Links {
		pins += l.Pins
	}
	return pins
}

func setPolicy(t *testing.T, n *testnet.Network, key, value string) {
	t.Helper()
	if _, err := n.Peers[0].Client.Call(t.Context(), rights.SetPolicy, api.BodyOf(map[string]string{key: value})); err != nil {
		t.Fatal(err)
	}
}

// addFiles adds some small files and a large one.
func addFiles(t *testing.T, p *testnet.Peer) map[cid.Cid][]byte {
	t.Helper()
	out := map[cid.Cid][]byte{}
	for i := range 20 {
		content := testnettest.Blob(i, 10_000)
		if i == 0 {
			content = testnettest.Random(5_000_000)
		}
		out[testnettest.Add(t, p, content, 0)] = content
	}
	return out
}

func checkFiles(t *testing.T, p *testnet.Peer, files map[cid.Cid][]byte) {
	t.Helper()
	for k, want := range files {
		if got, err := testnettest.Read(t.Context(), p, k); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %s at %s: %d bytes, %v, want %d bytes", k, p.Name, len(got), err, len(want))
		}
	}
}
