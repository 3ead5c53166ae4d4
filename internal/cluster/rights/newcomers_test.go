package rights_test

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

func TestNoTokenCanVouch(t *testing.T) {
	p := newRig(t, 1).Peers[0]
	jobs := rights.Handlers{Roles: p.Roles, Stewardship: p.Stewardship, Inviter: p.Inviter, Secret: p.Secret, Drainer: p.Drainer, Newcomers: p.Newcomers}
	for _, r := range jobs.Routes() {
		if r.Path != rights.Vouch.Path {
			continue
		}
		_, err := r.Call(api.WithCaller(t.Context(), api.Caller{Admin: true}), api.BodyOf([]peer.ID{}))
		if pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("an admin's token: %v", err)
		}
		return
	}
	t.Fatal("the route is missing")
}
