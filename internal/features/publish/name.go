package publish

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/features/publish/listname"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// publishers returns the admins whose lists are not stale.
func (pb *Publisher) publishers(ctx context.Context) (out []peer.ID, err error) {
	for _, admin := range pb.members.Authority().Admins() {
		candidates, err := pb.pinsOf(ctx, admin)
		if err != nil {
			return nil, err
		}

		isFresh := func(p pinset.Pin) bool {
			return pb.cfg.Clock.Now().Sub(p.Created) <= listname.StaleAfter && isSignedBy(admin, p)
		}
		if slices.ContainsFunc(candidates, isFresh) {
			out = append(out, admin)
		}
	}
	return out, nil
}

// nameToShare returns the name that readers of an admin's list should get. Unless that is the
// steward's, it also returns a warning.
func (pb *Publisher) nameToShare(admin peer.ID, publishers []peer.ID) (name, warning string) {
	steward := pb.members.Authority().Steward()
	if admin == steward || slices.Contains(publishers, steward) {
		return listname.Of(steward), ""
	}
	return listname.Of(admin), "The steward " + pb.members.NameOf(steward) + " does not publish. So this name belongs to " +
		pb.members.NameOf(admin) + ", and its readers would stay there even after an eviction."
}

// checkPublishers warns the admins if the public name depends on one member.
func (pb *Publisher) checkPublishers() []health.Finding {
	a := pb.members.Authority()
	if !a.Policy().Public || !a.IsAdmin(pb.self) {
		return nil
	}
	publishers, err := pb.publishers(context.Background())
	if err != nil || len(publishers) == 0 { // another check reports that the state cannot be read
		return nil
	}

	args := health.Args{"steward": pb.members.NameOf(a.Steward())}
	switch {
	case !slices.Contains(publishers, a.Steward()):
		return []health.Finding{kindStewardDoesNotPublish.Found(args)}
	case len(publishers) == 1:
		return []health.Finding{kindOnePublisher.Found(args)}
	}
	return nil
}
