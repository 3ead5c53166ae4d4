//go:build secondtier

package sim

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// During a split, each side lets a newcomer in with the same invite for one, and evicts a
// member. Afterwards all agree on the members, and the invites of the evicted are closed.
func TestInvitesAndEvictionsOnBothSidesOfASplit(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := startPeers(t, 4, 20*time.Millisecond)
		defer p.end(t)
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}

		commit := func(o *Peer, key string, value []byte, err error) {
			t.Helper()
			must(err)
			_, err = o.State.Commit(t.Context(), pinset.Op{Key: key, Value: value})
			must(err)
		}

		founder := p.peers[0]
		charter, err := founder.State.Authority().NewCharter(founder.State.Authority().SignedSuccession(), []peer.ID{p.peers[1].Key.ID()}, "")
		commit(founder, charter.Key, charter.Value, err)
		confirm := func(admin, guest *Peer) {
			t.Helper()
			e := admin.State.Authority().Confirm(guest.Key.ID())
			commit(admin, e.Key, e.Value, nil)
		}

		must(p.awaitAgreement(t.Context(), 4))

		p.network.Connect(7, func(from, to int) bool { return from%2 == to%2 })
		shared, err := p.cluster.inviteKey(4)
		must(err)
		spare, err := p.cluster.inviteKey(maxPeers) // made on the side that does not know of its maker's eviction
		must(err)
		e, err := identity.Terms{}.Element(spare.ID())
		commit(p.peers[3], e.Key, e.Value, err)
		newcomer := func(number int, invite identity.Key, through *Peer) *Peer {
			o, err := p.cluster.NewPeer(number, "memory", "")
			must(err)
			o.Invite = invite
			o.Bootstrap = []peer.AddrInfo{through.AddrInfo()}
			p.peers = append(p.peers, o)
			must(o.Start(t.Context()))
			time.Sleep(30 * time.Second)
			return o
		}

		confirm(p.peers[0], newcomer(4, shared, p.peers[2]))
		confirm(p.peers[1], newcomer(5, shared, p.peers[3]))
		must(p.remove(t.Context(), p.peers[3], p.peers[0]))
		must(p.remove(t.Context(), p.peers[2], p.peers[1]))

		p.network.Heal()
		must(p.awaitAgreement(t.Context(), 4))
		late := newcomer(6, spare, p.peers[1])
		if late.State.Summary().Blocks > 0 {
			t.Error("a peer with the invite of an evicted member got the state")
		}

		ticket, err := identity.Invite{Cluster: p.cluster.Founding.ID(), Key: spare}.Ticket(late.Key.ID())
		must(err)
		for _, i := range []int{0, 1, 4, 5} {
			a := p.peers[i].State.Authority()
			if _, err := a.Admit(late.Key.ID(), ticket, time.Now()); !errors.Is(err, identity.ErrInviteClosed) {
				t.Errorf("peer %d: the invite of an evicted member: %v", i, err)
			}
			for _, s := range a.Invites() {
				if s.Key == shared.ID() && len(s.Joined) != 2 {
					t.Errorf("peer %d knows %d uses of the shared invite, want 2", i, len(s.Joined))
				}
			}
		}
	})
}
