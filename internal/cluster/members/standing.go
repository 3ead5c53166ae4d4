package members

import (
	"context"
	"slices"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// This file answers what this peer may do, as far as it knows.

// IsEvicted reports whether this peer was evicted, according to other members.
func (ms *Members) IsEvicted() bool {
	if ms.network.Excluded() != "" {
		return true
	}
	return ms.wasEvicted.Load() && len(ms.Connected()) == 0 && ms.state.Authority().Steward() != ms.self
}

// IsOut reports whether this peer was evicted, according to other members or to its own state.
func (ms *Members) IsOut() bool { return ms.IsEvicted() || ms.state.Authority().IsEvicted(ms.self) }

// evictedKey exists in the store while this peer is evicted.
var evictedKey = ds.NewKey("/evicted")

// followEvictions stores whether this peer was evicted.
func (ms *Members) followEvictions(ctx context.Context) error {
	evicted := ms.IsEvicted()
	if evicted != ms.wasEvicted.Load() {
		change := func() error { return ms.cfg.Store.Delete(ctx, evictedKey) }
		if evicted {
			change = func() error { return ms.cfg.Store.Put(ctx, evictedKey, nil) }
		}
		if err := change(); err != nil {
			return err
		}
		ms.wasEvicted.Store(evicted)
	}
	return nil
}

// CheckAdmin returns an error unless this peer is an admin and target is a member.
func (ms *Members) CheckAdmin(target peer.ID) error {
	a := ms.state.Authority()
	if ms.IsEvicted() {
		return ms.removedError()
	}
	return ms.LeadToClaim(membership.CheckAdmin(a, ms.self, target))
}

// CheckWriter returns an error unless this peer may change pins.
func (ms *Members) CheckWriter() error {
	a := ms.state.Authority()
	if ms.IsEvicted() {
		return ms.removedError()
	}
	return ms.LeadToClaim(membership.CheckWriter(a, ms.self))
}

// removedError explains why the other members refuse this peer.
func (ms *Members) removedError() error {
	if ms.network.Excluded() == identity.Dropped {
		return membership.DroppedError()
	}
	return membership.RemovedError(ms.state.Authority(), ms.self)
}

// LeadToClaim changes the hint of a KindForbidden error if all admins have been away for long. The
// new hint says how to claim the steward's role.
func (ms *Members) LeadToClaim(err error) error {
	if err == nil || pinset.KindOf(err) != pinset.KindForbidden {
		return err
	}
	a := ms.state.Authority()
	if slices.ContainsFunc(a.AllAdmins(), func(id peer.ID) bool { return !ms.IsLongOffline(a, id) }) {
		return err
	}
	return pinset.Errorf(pinset.KindForbidden, "%v", err).WithHint("no admin has been seen for a long time. If they are gone for good, a member can become the steward: %s", pinset.DoStewardClaim)
}
