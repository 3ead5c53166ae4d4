package rights

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// A change of rights can reach further than its author thinks: guests lose their entitlement with the
// member who let them in, and a former admin's entries count again when it gets the role back.
// So each change is first computed, and is made only if the user has answered for these effects.

func (p *plan) evict(ch *changer, c Change) error {
	a := p.now
	id := c.Member
	if a.IsMember(id) && (!a.IsMember(ch.self) || !a.IsAdmin(ch.self)) {
		votes, voters, _ := a.AbsenceVotes(id, ch.self)
		return ch.members.LeadToClaim(pinset.Errorf(pinset.KindForbidden, "this computer is not an admin and cannot evict members").
			WithHint("ask an admin. Without an admin, %s is evicted when they have been offline for %s and more than half of the members have voted for that. So far: offline for %s, votes of %d of %d members",
				ch.members.NameOf(id), pinset.FormatDuration(a.Policy().Absent), pinset.FormatRoughly(ch.members.Presence(id).Offline), votes, voters))
	}
	if err := p.checkTarget(ch, c); err != nil {
		return err
	}
	p.newKey = true
	return p.takeRights(ch, c, identity.RoleWriter, identity.Eviction(id, ch.self))
}

// checkTarget returns an error unless this peer is an admin, and the member is or was one whose
// rights can still change.
func (p *plan) checkTarget(ch *changer, c Change) error {
	target := c.Member
	if p.now.IsEvicted(target) && c.Since == 0 {
		return pinset.NotFound("%s has been evicted", membership.LastName(p.now, target)).
			WithHint("that person can join again with a new key and a new invite")
	}
	if p.now.EverMember(target) {
		target = ch.self // CheckAdmin wants a current member
	}
	return ch.members.CheckAdmin(target)
}

// takeRights adds an eviction or a role below admin. An admin also needs a new charter, and so
// does a former one whose kept changes are undone.
//
// An admin may be entitled only through the charter, as the founder is. So it is also confirmed, with the role
// stays, and the new charter alone does not end its membership. An eviction in e overrules that.
func (p *plan) takeRights(ch *changer, c Change, stays identity.Role, e identity.Element) error {
	a := p.now
	id := c.Member
	p.elems = append(p.elems, e)
	if !a.IsAdmin(id) && (c.Since == 0 || a.Steward() != ch.self) {
		return nil
	}
	if id == ch.self && id == a.Steward() {
		return ch.handOverFirstError()
	}
	if a.IsAdmin(id) {
		p.elems = append(p.elems, identity.Confirmation(id, stays))
	}

	admins := slices.DeleteFunc(a.AllAdmins(), func(admin peer.ID) bool { return admin == id })
	return p.setAdmins(ch, admins, a.NextSteward())
}

// setAdmins adds a charter for the current term. next counts only if it is one of the admins.
func (p *plan) setAdmins(ch *changer, admins []peer.ID, next peer.ID) error {
	if err := ch.checkSteward(p.now); err != nil {
		return err
	}
	if !slices.Contains(admins, next) {
		next = ""
	}
	e, err := p.base.NewCharter(p.now.SignedSuccession(), admins, next)
	p.elems = append(p.elems, e)
	return charterError(err)
}

// charterError explains the only way in which a charter of this peer can be invalid.
func charterError(err error) error {
	if err == nil {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "cannot keep all changes of former admins: %w", err).
		WithHint("if one of them has flooded the cluster with changes, undo these with --since")
}

func (p *plan) giveRole(ch *changer, c Change) error {
	if err := p.checkTarget(ch, c); err != nil {
		return err
	}
	role, err := identity.ParseRole(c.Role)
	if err != nil {
		return pinset.Invalid("%v", err).Suggest(c.Role, []string{"admin", "writer", "keeper", "observer", "default"})
	}
	if role != identity.RoleAdmin {
		return p.takeRights(ch, c, role, identity.RoleChange(c.Member, role))
	}
	if c.Since > 0 {
		return pinset.Invalid("all changes of an admin count, so they cannot be undone").WithHint("leave out --since, or give another role")
	}
	if err := ch.members.CheckAdmin(c.Member); err != nil || p.now.IsAdmin(c.Member) {
		return err
	}

	p.promoted = c.Member
	return p.setAdmins(ch, append(p.now.AllAdmins(), c.Member), p.now.NextSteward())
}

// confirm also works for a guest that has lost its entitlement, which it then gets back.
func (p *plan) confirm(ch *changer, id peer.ID) error {
	if err := p.checkTarget(ch, Change{Member: id}); err != nil {
		return err
	}
	if p.now.IsConfirmedByAdmin(id) && !slices.Contains(ch.latecomers(p.now), id) {
		return nil
	}

	p.elems = append(p.elems, p.now.Confirm(id))
	return nil
}
