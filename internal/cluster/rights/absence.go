package rights

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
)

// absenceVoter takes part in the votes that remove members who have been offline for too long.
type absenceVoter struct {
	thisPeer
	record      *members.Record
	listedPeers func(context.Context) []peer.ID
}

// voteOnAbsence votes to evict members that have been offline for longer than the policy
// allows. When a majority has voted, an admin, or a member with the open secret, confirms the removal.
// The absent peer then no longer counts among the voters.
func (av *absenceVoter) voteOnAbsence(ctx context.Context) error {
	a := av.state.Authority()
	limit := a.Policy().Absent
	if !a.IsMember(av.self) {
		return nil
	}
	if err := av.refuteAbsence(ctx); err != nil || limit == 0 {
		return err
	}

	listedPeers := sync.OnceValue(func() []peer.ID { return av.listedPeers(ctx) }) // a silent host makes this slow
	for _, id := range a.EverMembers() {
		if id == av.self || av.members.Presence(id).Offline < limit {
			continue
		}
		if err := errors.Join(av.voteAbsent(ctx, id), av.confirmAbsence(ctx, id, listedPeers)); err != nil {
			return err
		}
	}
	return nil
}

func (av *absenceVoter) voteAbsent(ctx context.Context, id peer.ID) error {
	a := av.state.Authority()
	if _, _, voted := a.AbsenceVotes(id, av.self); voted || !a.IsMember(id) || !a.IsVoter(av.self) {
		return nil
	}
	e, err := a.AbsenceVote(id, av.self)
	if err != nil {
		return err
	}
	av.log.Info("voted to evict a member that has been offline too long; a majority of votes evicts it", "peer", id, "offline", av.members.Presence(id).Offline)
	return av.commit(ctx, e)
}

func (av *absenceVoter) confirmAbsence(ctx context.Context, id peer.ID, listedPeers func() []peer.ID) error {
	a := av.state.Authority()
	if !a.IsAdmin(av.self) && !a.HasSecret(av.self) {
		return nil
	}
	if !a.IsOutvoted(id) && !av.isFormerHost(a, id, listedPeers) {
		return nil
	}

	e, err := a.LastingAbsence(id, av.self)
	if err != nil {
		return err
	}
	return av.commit(ctx, e)
}

// refuteAbsence cancels the votes to evict this peer for its absence. A higher
// incarnation number in its member record makes the votes invalid.
func (av *absenceVoter) refuteAbsence(ctx context.Context) error {
	if votes, _, _ := av.state.Authority().AbsenceVotes(av.self, av.self); votes == 0 {
		return nil
	}
	return av.record.Change(ctx, func(r *identity.Record) error { r.Incarnation++; return nil })
}

// isFormerHost reports whether a host was gone before this peer joined, and all listed hosts, this one
// among them, have voted that it is absent. After quick replacements, dead hosts can be half of the
// voters, so no majority would ever remove them. In a partition, some listed host is silent.
func (av *absenceVoter) isFormerHost(a *identity.Authority, id peer.ID, listedPeers func() []peer.ID) bool {
	if !a.HasSecret(av.self) || !a.IsMember(id) {
		return false
	}
	if !av.isUnmetServer(id) || a.JoinHeight(id) >= a.JoinHeight(av.self) {
		return false
	}

	listed := listedPeers()
	for _, host := range listed {
		if _, _, voted := a.AbsenceVotes(id, host); !voted {
			return false
		}
	}
	return len(listed) > 1 && slices.Contains(listed, av.self)
}

// isReplacedHost reports whether a former member has a namesake in a cluster that uses a shared secret. That is
// routine there, and nobody should be advised to evict it.
func isReplacedHost(a *identity.Authority, former identity.Record) bool {
	usesSecret := slices.ContainsFunc(a.Invites(), func(i identity.InviteState) bool { return i.IsSecret() })
	return usesSecret && slices.ContainsFunc(a.Members(), func(m identity.Record) bool { return m.Name == former.Name })
}
