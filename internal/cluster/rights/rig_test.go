package rights_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

// rig is a memberstest.Rig whose peers also have the jobs of this package.
type rig struct {
	*memberstest.Rig
	Peers []*member
}

type member struct {
	*memberstest.Peer
	*rights.Rights
}

func newRig(t *testing.T, n int) *rig { return newRigWith(t, n, identity.DefaultPolicy(), nil) }

func newRigWith(t *testing.T, n int, policy identity.Policy, change func(i int, r *identity.Record)) *rig {
	r := &rig{Rig: memberstest.NewWith(t, n, policy, change)}
	for _, p := range r.Rig.Peers {
		r.Peers = append(r.Peers, withRights(p))
	}
	return r
}

func withRights(p *memberstest.Peer) *member {
	return &member{p, memberstest.Value(rights.New(context.Background(), p.Members, rights.Config{
		OnlyOn: func(context.Context, []peer.ID) (none pinset.OnlyCopies, _ error) { return none, nil },
		Key:    p.Rig().IDs.Keys[p.Index], Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler),
		RendezvousKeys: p.RendezvousKeys, State: p.State, Network: p.Net, Record: p.Record, Store: p.Store,
	}))}
}

// Attest lets peers update presence after some time, and then do their duties, one peer after the other.
func (r *rig) Attest(after time.Duration, peers ...int) {
	r.T.Helper()
	for _, i := range peers {
		memberstest.Must(r.T, 0, r.Peers[i].Monitor(context.Background(), after))
		memberstest.Must(r.T, 0, r.Peers[i].Duties.Round(context.Background()))
	}
}
