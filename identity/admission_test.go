package identity_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

func TestInvitesAndAdmissions(t *testing.T) {
	c := identitytest.New(t, 6)
	now := identitytest.Start()
	entries := []identity.Entry{c.Entry(0), c.Entry(1), entry(c.ID(0), 3, identity.Confirmation(c.ID(1), identity.RoleDefault))}
	a := identity.NewAuthority(c.Founding, entries...)
	write := func(author int, e identity.Element, valid bool) {
		t.Helper()
		if err := a.Check(c.ID(author), []identity.Element{e}); (err == nil) != valid {
			t.Fatalf("%s by peer %d: %v", e.Key, author, err)
		}
		if valid {
			entries = append(entries, identity.Entry{Author: c.ID(author), Priority: uint64(len(entries) + 10), Key: e.Key, Value: e.Value})
			a = a.With(entries[len(entries)-1])
		}
	}

	invite := identity.Invite{Cluster: c.Founding.ID(), Key: identitytest.Key(t, 9)}
	admit := func(i int) (identity.Element, error) { return a.Admit(c.ID(i), must1(invite.Ticket(c.ID(i))), now) }
	terms := must1(identity.Terms{Uses: 2, Role: identity.RoleObserver}.Element(invite.Key.ID()))
	write(0, terms, true)
	write(1, terms, false)                                               // the terms cannot change
	write(1, identity.Confirmation(c.ID(2), identity.RoleWriter), false) // a writer needs a ticket
	if _, err := a.Admit(c.ID(3), must1(invite.Ticket(c.ID(2))), now); !errors.Is(err, identity.ErrForged) {
		t.Errorf("with the ticket of another peer: %v", err)
	}

	write(1, identity.Element{Key: identity.AdmissionPrefix + c.ID(3).String(), Value: must1(admit(2)).Value}, false)
	write(1, must1(admit(2)), true)
	write(2, c.Element(2), true)
	write(2, must1(admit(3)), false) // an observer cannot admit
	write(1, must1(admit(3)), true)
	if _, err := admit(4); !errors.Is(err, identity.ErrInviteUsedUp) {
		t.Errorf("third use: %v", err)
	}
	if _, err := admit(3); err != nil || !a.IsAdmitted(c.ID(3), now) {
		t.Errorf("the same key again: %v", err)
	}

	evidence := a.Evidence()
	if got := identity.FromEvidence(c.Founding, evidence).Role(c.ID(2)); got != identity.RoleObserver {
		t.Errorf("a receipt shows the role %s", got)
	}

	write(0, identity.Eviction(c.ID(2), c.ID(0)), true)
	if _, err := admit(3); !errors.Is(err, identity.ErrInviteClosed) || a.IsAdmitted(c.ID(3), now) {
		t.Errorf("a spare key after the eviction of a member with the same invite: %v", err)
	}

	other := must1(identity.Terms{}.Element(c.ID(5)))
	policy := identity.DefaultPolicy()
	policy.AdminsInvite = true
	write(0, policyElement(policy), true)
	write(1, other, false)
	write(0, other, true)
	write(1, identity.CloseInvite(c.ID(5)), false)
	write(0, identity.CloseInvite(c.ID(5)), true)

	slices.Reverse(entries)
	if !identitytest.SameAuthority(a, identity.NewAuthority(c.Founding, entries...)) {
		t.Error("the order of the entries matters")
	}
}

// One admin's peer confirms a newcomer by itself, while another admin demotes the newcomer.
func TestRoleAndConfirmationDoNotReplaceEachOther(t *testing.T) {
	c := identitytest.New(t, 2)
	a := identity.NewAuthority(c.Founding, c.Entry(0), c.Entry(1), entry(c.ID(0), 5, identity.RoleChange(c.ID(1), identity.RoleObserver)))
	if a.IsConfirmed(c.ID(1)) || a.IsMember(c.ID(1)) {
		t.Error("a role alone makes a member")
	}
	a = a.With(entry(c.ID(0), 25, identity.Confirmation(c.ID(1), identity.RoleWriter)))
	if !a.IsMember(c.ID(1)) || a.Role(c.ID(1)) != identity.RoleObserver {
		t.Errorf("after a later confirmation, the role is %s", a.Role(c.ID(1)))
	}
}
