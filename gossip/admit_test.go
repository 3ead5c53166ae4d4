package gossip

import (
	"testing"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
)

// Somebody who expects an eviction keeps a spare key connected, without making it a member.
func TestClosedInviteStopsPeerThatStayedConnected(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.start(c.keys[0], nil)
		spare := c.key()
		ticket, err := c.invite(a).Ticket(spare.ID())
		if err != nil {
			t.Fatal(err)
		}

		req := &wire.JoinRequest{Cluster: string(c.founding.ID()), Record: c.record(spare), Ticket: ticket}
		if resp := a.joinResponse(t.Context(), spare.ID(), req); resp.Refused != "" || a.gater.Status(spare.ID()) != joiningPeer {
			t.Fatalf("with an open invite: %q", resp.Refused)
		}

		e := identity.CloseInvite(c.inviteKey.ID())
		c.write(a.ID(), e.Key, e.Value)
		if resp := a.joinResponse(t.Context(), spare.ID(), req); len(resp.RendezvousKeys)+len(resp.Addresses) > 0 {
			t.Error("the peer still gets secrets and addresses")
		}
		if s := a.gater.Status(spare.ID()); s != unknownPeer {
			t.Errorf("the peer has the status %d, so it can still sync and join", s)
		}
	})
}
