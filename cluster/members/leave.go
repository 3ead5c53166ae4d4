package members

import (
	"context"
	"slices"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Left returns a channel that is closed when this peer has left and should stop.
func (ms *Members) Left() <-chan struct{} { return ms.left.Done() }

// Leave removes this peer from the cluster. It returns an error if this peer is the last
// member and a writer, or the only admin.
func (ms *Members) Leave(ctx context.Context) error {
	a := ms.state.Authority()
	if founder := a.Founding().Founder(); len(a.Members()) < 2 && founder != ms.self && !a.EverMember(founder) {
		return pinset.Errorf(pinset.KindUnavailable, "this peer has not received the list of members yet").
			WithHint("wait until `pinfold peers` lists the other members. To leave without them, stop pinfold and delete the folder \"clusters\" in this peer's directory")
	}
	if a.IsMember(ms.self) && !ms.IsEvicted() {
		if len(a.Members()) < 2 && a.CanWrite(ms.self) { // a keeper that is left alone can only take its data to a new cluster
			return pinset.Errorf(pinset.KindConflict, "this peer is the last member, so leaving would end the cluster").
				WithHint("stop pinfold, and remove its directory if you no longer need the pinset")
		}
		isOtherAdmin := func(m identity.Record) bool { return m.Peer != ms.self && a.Role(m.Peer) == identity.RoleAdmin }
		if a.Role(ms.self) == identity.RoleAdmin && !slices.ContainsFunc(a.Members(), isOtherAdmin) {
			return ms.onlyAdminError(ms.self)
		}
		if err := ms.commitRemoval(ctx, ms.self); err != nil {
			return err
		}
		waitSynced(ctx, ms)
	}
	ms.leave()
	return nil
}

// waitSynced waits up to ten seconds until a member has the same pinset as this peer.
func waitSynced(ctx context.Context, ms *Members) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		digest, connected := ms.state.Summary().Digest, false
		for _, s := range ms.network.Peers() {
			if s.Connected && s.Digest == digest {
				return
			}
			connected = connected || s.Connected
		}
		if !connected || wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

// IsEvicted reports whether this peer was evicted, according to other members.
func (ms *Members) IsEvicted() bool {
	return slices.Contains(ms.network.Evicted(), ms.self) || ms.wasEvicted.Load() && len(ms.Connected()) == 0
}

// evictedKey exists in the store while this peer is evicted.
var evictedKey = ds.NewKey("/evicted")

// followEvictions stores whether this peer was evicted. An admin's peer also removes
// other evicted peers from the list of members.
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
	if a := ms.state.Authority(); evicted || !a.IsMember(ms.self) || a.Role(ms.self) != identity.RoleAdmin {
		return nil
	}
	for _, id := range ms.network.Evicted() {
		if err := ms.commitRemoval(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// Remove evicts a member from the cluster, and changes the secret. Only an admin can evict members.
// A former member can be evicted too, so that it cannot return.
func (ms *Members) Remove(ctx context.Context, id peer.ID) error {
	a := ms.state.Authority()
	if id == ms.self {
		return ms.Leave(ctx)
	}
	if a.IsMember(id) && (!a.IsMember(ms.self) || a.Role(ms.self) != identity.RoleAdmin) {
		votes, active, _ := a.AbsenceVotes(id, ms.self)
		return leadToVote(ms, pinset.Errorf(pinset.KindForbidden, "this peer is not an admin and cannot evict members").
			WithHint("ask an admin. Without an admin, %s is evicted when it has been offline for %s and more than half of the members have confirmed this. So far: offline for %s, confirmed by %d of %d members",
				ms.NameOf(id), pinset.FormatDuration(a.Policy().Absent), pinset.FormatRoughly(ms.presence.of(id).offline), votes, active))
	}
	target := id
	if a.MayRejoin(id) {
		target = ms.self // CheckAdmin wants a current member
	}
	if err := ms.CheckAdmin(target); err != nil {
		return err
	}
	return ms.commitRemoval(ctx, id)
}

func (ms *Members) commitRemoval(ctx context.Context, id peer.ID) error {
	a := ms.state.Authority()
	e, err := a.Removal(id, ms.self)
	if err != nil {
		return pinset.Wrap(pinset.KindConflict, err, "remove member")
	}
	ops := []pinset.Op{{Key: e.Key, Value: e.Value}}
	if id != ms.self {
		confirmed, err := a.ConfirmEvictions(id, ms.self)
		if err != nil {
			return pinset.Wrap(pinset.KindConflict, err, "remove member")
		}
		for _, e := range confirmed {
			ops = append(ops, pinset.Op{Key: e.Key, Value: e.Value})
		}
		return commitWithNewSecret(ctx, ms, ops...)
	}
	_, err = ms.state.Commit(ctx, ops...)
	return err
}

// voteOnAbsence votes to evict members that have been offline for longer than the policy
// allows. When a majority has voted, it votes again to complete the eviction.
func (ms *Members) voteOnAbsence(ctx context.Context) error {
	a := ms.state.Authority()
	self, isMember := a.Member(ms.self)
	limit := a.Policy().Absent
	if !isMember {
		return nil
	}
	if err := refuteAbsence(ctx, ms); err != nil || self.State != identity.Active || limit == 0 {
		return err
	}
	for _, m := range a.Members() {
		if m.Peer == ms.self || ms.presence.of(m.Peer).offline < limit {
			continue
		}
		votes, active, voted := a.AbsenceVotes(m.Peer, ms.self)
		if voted && 2*votes <= active {
			continue
		}
		e, err := a.AbsenceVote(m.Peer, ms.self)
		if err != nil {
			return err
		}
		if _, err := ms.state.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value}); err != nil {
			return err
		}
		ms.cfg.Log.Info("voted to evict a member that has been offline too long; a majority of votes evicts it", "peer", m.Peer, "offline", ms.presence.of(m.Peer).offline)
	}
	return nil
}

// refuteAbsence cancels the votes to evict this peer for its absence. A higher
// incarnation number in its member record makes the votes invalid.
func refuteAbsence(ctx context.Context, ms *Members) error {
	if votes, _, _ := ms.state.Authority().AbsenceVotes(ms.self, ms.self); votes == 0 {
		return nil
	}
	return ms.cfg.Record.change(ctx, func(r *identity.Record) error { r.Incarnation++; return nil })
}
