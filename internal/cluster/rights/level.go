package rights

import (
	"context"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// A change of rights can reach further than its author thinks: guests lose their entitlement with the
// member who let them in, and a former admin's entries count again when it gets the role back.
// So each change is first computed, and is made only if the user has answered for these effects.

// raiseLevelFor raises the cluster's feature level if a policy needs that.
func (ch *changer) raiseLevelFor(ctx context.Context, p identity.Policy) error {
	if p.Min != pinset.PerRegion || !ch.state.Authority().IsAdmin(ch.self) {
		return nil
	}
	return ch.raiseLevel(ctx, identity.RegionLevel)
}

// raiseLevel raises the cluster's feature level, if all members' versions support it.
func (ch *changer) raiseLevel(ctx context.Context, level uint64) error {
	a := ch.state.Authority()
	if a.Level() >= level {
		return nil
	}

	for _, m := range a.Members() {
		if m.State == identity.Active && m.Level < level {
			return pinset.Errorf(pinset.KindConflict, "%s has an older version of pinfold, which does not support this setting", m.Name).
				WithHint("update pinfold on that computer and start it, then try again")
		}
	}
	return ch.commit(ctx, identity.LevelChange(level))
}

// latecomers returns the members who came with a secret that was closed by then.
func (ch *changer) latecomers(a *identity.Authority) []peer.ID {
	now := ch.clock.Now()
	return a.Latecomers(ch.self, func(id identity.EntryID) int64 { return ch.arrivals.timeOf(id, now).UnixMilli() })
}
