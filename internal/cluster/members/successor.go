package members

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Somebody who has lost their key joins again under the old name. Anybody can choose that name,
// so the new member gets the old role only when an admin confirms it with Replace.

// passOnRole gives a member the role of the one that it replaces, if both have the same name.
// An admin stays an admin. Only the steward can pass on that role, so other admins give writer.
func (ms *Members) passOnRole(ctx context.Context, old, by peer.ID) error {
	a := ms.state.Authority()
	before, _ := a.LastRecord(old)
	if now, _ := a.Member(by); now.Name != before.Name || !lacksRole(a, old, by) {
		return nil
	}

	role := a.Role(old)
	if a.Steward() != ms.self {
		role = min(role, identity.RoleWriter)
	}
	if err := ms.SetRole(ctx, by, role.String()); err != nil {
		return pinset.Wrap(pinset.KindOf(err), err, "pass on the role")
	}
	return nil
}

// removeNamesake removes an offline member if its successor has the same name. Unlike an eviction, that
// bans no key, and leaves a shared secret open.
func (ms *Members) removeNamesake(ctx context.Context, old, by peer.ID) error {
	a := ms.state.Authority()
	before, isMember := a.Member(old)
	if now, _ := a.Member(by); !isMember || now.Name != before.Name {
		return nil
	}

	e, err := a.LastingAbsence(old, ms.self)
	if err != nil {
		return pinset.Wrap(pinset.KindConflict, err, "remove the old member")
	}
	return ms.commit(ctx, e)
}

func lacksRole(a *identity.Authority, old, by peer.ID) bool {
	return a.Role(by) != a.Role(old) && a.Role(by) != identity.RoleAdmin
}

// checkSuccessors reports members that have the name of one that was removed for absence, and
// have not taken its place yet. checkNamesakes covers the time before the removal.
func (ms *Members) checkSuccessors() (out []health.Finding) {
	a := ms.state.Authority()
	for _, old := range a.Absentees() {
		i := slices.IndexFunc(a.Members(), func(m identity.Record) bool { return m.Name == old.Name })
		if i < 0 {
			continue
		}

		by := a.Members()[i]
		if by.Replaces != "" && (by.Replaces != old.Peer || a.Role(by.Peer) >= a.Role(old.Peer)) {
			continue
		}
		if ms.self != by.Peer && a.Role(ms.self) != identity.RoleAdmin {
			continue
		}

		who := "an admin"
		if a.IsAdmin(old.Peer) {
			who = "the steward, " + lastName(a, a.Steward()) + ","
		}

		out = append(out, kindSuccessor.Found(health.Args{
			"member": by.Name,
			"role":   a.Role(old.Peer),
			"admin":  who,
			"old":    old.Peer,
			"new":    membership.Ref(a, by.Peer),
		}))
	}
	return out
}
