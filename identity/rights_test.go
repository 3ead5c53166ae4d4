package identity_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

// The peers of newCircle.
const (
	theSteward = iota
	theAdmin
	theWriter
	theNewcomer
)

// newCircle returns a cluster with three members. Nobody has admitted theNewcomer.
func newCircle(t *testing.T) *ground {
	g := &ground{Cluster: identitytest.New(t, 3), t: t, n: 10}
	g.a = g.Authority(3)
	g.Keys = append(g.Keys, identitytest.Key(t, theNewcomer))
	admin(theAdmin)(g)
	return g
}

// after returns a copy of g after some steps.
func (g *ground) after(steps ...func(*ground)) *ground {
	next := *g
	for _, step := range steps {
		step(&next)
	}
	return &next
}

// writes returns the step in which a peer writes a change.
func writes(author int, e identity.Element) func(*ground) {
	return func(g *ground) { g.add(author, e) }
}

func (g *ground) invite() identity.Invite {
	return identity.Invite{Cluster: g.Founding.ID(), Key: identitytest.Key(g.t, 9)}
}

// admit checks the ticket of theNewcomer.
func (g *ground) admit(now time.Time) (identity.Element, error) {
	id := g.ID(theNewcomer)
	return g.a.Admit(id, must1(g.invite().Ticket(id)), now)
}

// invites returns the step in which theWriter admits theNewcomer with a new invite.
func invites(maker int, terms identity.Terms) func(*ground) {
	return func(g *ground) {
		g.add(maker, must1(terms.Element(g.invite().Key.ID())))
		g.add(theWriter, must1(g.admit(identitytest.Start())))
	}
}

func newcomerJoins(g *ground) { g.add(theNewcomer, g.Element(theNewcomer)) }

func TestWhenAnAdmissionEnds(t *testing.T) {
	start := identitytest.Start()
	end := start.Add(time.Hour)
	g := newCircle(t).after(invites(theAdmin, identity.Terms{Uses: 1, Expire: end}))
	closing := identity.CloseInvite(g.invite().Key.ID())
	newKey := must1(g.a.RendezvousChange(identity.RendezvousKey{1}))
	concurrentKey := func(g *ground) { g.a = g.a.With(entry(g.ID(theSteward), g.n, newKey)) }

	for _, tc := range []struct {
		name     string
		g        *ground
		now      time.Time
		admitted bool
		again    error // if the newcomer shows its ticket again
	}{
		{"the invite is open", g, start, true, nil},
		{"it has expired", g, end, false, identity.ErrInviteExpired},
		{"it has expired after the join", g.after(newcomerJoins), end, true, identity.ErrInviteExpired},
		{"another admin closes it", g.after(writes(theSteward, closing)), start, false, identity.ErrInviteClosed},
		{"a writer tries to close it", g.after(writes(theWriter, closing)), start, true, nil},
		{"its maker has lost its place", g.after(writes(theSteward, g.charter(theSteward, 0)), evicts(theAdmin)), start, false, identity.ErrInviteClosed},
		{"the admitting writer is evicted", g.after(evicts(theWriter)), start, false, nil},
		{"the rendezvous key changes later", g.after(writes(theSteward, newKey)), start, false, identity.ErrInviteUsedUp},
		{"it changes at the same height", g.after(concurrentKey), start, true, nil},
	} {
		if got := tc.g.a.IsAdmitted(g.ID(theNewcomer), tc.now); got != tc.admitted {
			t.Errorf("%s: IsAdmitted = %t, want %t", tc.name, got, tc.admitted)
		}
		if _, err := tc.g.admit(tc.now); !errors.Is(err, tc.again) {
			t.Errorf("%s: error of Admit = %v, want %v", tc.name, err, tc.again)
		}
	}
}

func evicts(i int) func(*ground) {
	return func(g *ground) { g.add(theSteward, identity.Eviction(g.ID(i), g.ID(theSteward))) }
}

func TestAdminConfirmsOnlyItsOwnGuestsByItself(t *testing.T) {
	g := newCircle(t)
	own := g.after(invites(theAdmin, identity.Terms{}))
	replacing := g.record(theNewcomer, func(r *identity.Record) { r.Replaces = g.ID(theWriter) })
	closing := identity.CloseInvite(g.invite().Key.ID())

	for _, tc := range []struct {
		name string
		g    *ground
		want []peer.ID
	}{
		{"its own guest", own.after(newcomerJoins), []peer.ID{g.ID(theNewcomer)}},
		{"another's guest", g.after(invites(theWriter, identity.Terms{}), newcomerJoins), nil},
		{"the invite is closed", own.after(newcomerJoins, writes(theAdmin, closing)), nil},
		{"the guest wants another's place", own.after(writes(theNewcomer, replacing)), nil},
	} {
		if got := tc.g.a.OwnGuests(g.ID(theAdmin), identitytest.Start()); !slices.Equal(got, tc.want) {
			t.Errorf("%s: OwnGuests = %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestWhoCanComeBack(t *testing.T) {
	g := newCircle(t)
	id := g.ID(theWriter)
	removes := func(signer int, cause identity.Cause) func(*ground) {
		return writes(signer, g.removal(theWriter, 0, signer, cause))
	}
	outvoted := g.after(attestedBy(theSteward, theAdmin))

	type standing struct{ IsMember, CanWrite, IsWriter, IsOutvoted, HasLeft, MayReturn, MayRejoin bool }
	member := standing{IsMember: true, CanWrite: true, IsWriter: true}
	for _, tc := range []struct {
		name string
		g    *ground
		want standing
	}{
		{"a writer", g, member},
		{"a keeper", g.after(writes(theAdmin, g.role(theWriter, identity.RoleKeeper))), standing{IsMember: true}},
		{"another member signs its departure", g.after(removes(theAdmin, identity.CauseSelf)), member},
		{"an eviction in another's name", g.after(writes(theAdmin, identity.Eviction(id, g.ID(theSteward)))), member},
		{"outvoted", outvoted, standing{IsWriter: true, IsOutvoted: true, MayReturn: true, MayRejoin: true}},
		{"lastingly absent", outvoted.after(removes(theAdmin, identity.CauseMajority)), standing{IsWriter: true, MayReturn: true, MayRejoin: true}},
		{"has left", g.after(removes(theWriter, identity.CauseSelf)), standing{IsWriter: true, HasLeft: true, MayRejoin: true}},
		{"evicted", outvoted.after(evicts(theWriter)), standing{}},
	} {
		a := tc.g.a
		got := standing{a.IsMember(id), a.CanWrite(id), a.IsWriter(id), a.IsOutvoted(id), a.HasLeft(id), a.MayReturn(id), a.MayRejoin(id)}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}

func TestEntriesOfEqualHeightAreDecidedByTheirValue(t *testing.T) {
	g := newCircle(t)
	id := g.ID(theWriter)
	named := func(name string) identity.Entry {
		return entry(id, 20, g.record(theWriter, func(r *identity.Record) { r.Name = name }))
	}
	for _, order := range [][2]string{{"a", "b"}, {"b", "a"}} {
		if got, _ := g.a.With(named(order[0]), named(order[1])).Member(id); got.Name != "b" {
			t.Errorf("order %v: name = %q, want the greater one", order, got.Name)
		}
	}
}

func TestWhatNoSnapshotMayTakeAway(t *testing.T) {
	g := newCircle(t)
	dismissal := entry(g.ID(theSteward), 30, g.charter(theSteward, 0))
	g = g.after(writes(theAdmin, policyElement(listed())), writes(theSteward, must1(identity.Terms{}.Element(g.invite().Key.ID()))))

	for _, tc := range []struct {
		name     string
		snapshot []identity.Entry
		key      string
		want     bool
	}{
		{"the steward's charter", nil, identity.CharterKey(0), true},
		{"an admin's entry", nil, identity.PolicyKey, true},
		{"the entry of an admin whom the snapshot dismisses", []identity.Entry{dismissal}, identity.PolicyKey, false},
		{"the steward's invite", nil, identity.InvitePrefix + g.invite().Key.ID().String(), false},
	} {
		got := slices.ContainsFunc(g.a.Indispensable(tc.snapshot), func(e identity.Entry) bool { return e.Key == tc.key })
		if got != tc.want {
			t.Errorf("%s: indispensable = %t, want %t", tc.name, got, tc.want)
		}
	}
}

func TestItsMakerOrAnAdminClosesAnInvite(t *testing.T) {
	for _, author := range []int{theWriter, theAdmin} {
		g := newCircle(t).after(invites(theWriter, identity.Terms{}))
		closing := identity.CloseInvite(g.invite().Key.ID())
		if err := g.a.Check(g.ID(author), []identity.Element{closing}); err != nil {
			t.Errorf("peer %d may not close the invite: %v", author, err)
		}

		g.add(author, closing)
		if _, err := g.admit(identitytest.Start()); !errors.Is(err, identity.ErrInviteClosed) {
			t.Errorf("peer %d has closed the invite: error = %v, want %v", author, err, identity.ErrInviteClosed)
		}
	}
}

func TestListedWriterInvitesNoWriters(t *testing.T) {
	g := newCircle(t)
	g.add(theAdmin, policyElement(listed()))
	g.add(theAdmin, g.role(theWriter, identity.RoleWriter))
	for role, valid := range map[identity.Role]bool{identity.RoleKeeper: true, identity.RoleWriter: false} {
		invite := must1(identity.Terms{Role: role}.Element(g.invite().Key.ID()))
		if err := g.a.Check(g.ID(theWriter), []identity.Element{invite}); (err == nil) != valid {
			t.Errorf("invite for a %s: error = %v, want valid = %t", role, err, valid)
		}
	}
}

func TestGuestThatIsNoLongerEntitledCanBeAdmittedAgain(t *testing.T) {
	before := newCircle(t).after(invites(theAdmin, identity.Terms{}), newcomerJoins)
	g := before.after(evicts(theWriter))
	if got, want := before.a.Stranded(g.a), []peer.ID{g.ID(theNewcomer)}; !slices.Equal(got, want) {
		t.Errorf("Stranded = %v, want %v", got, want)
	}

	admission := []identity.Element{must1(g.admit(identitytest.Start()))}
	if err := g.a.Check(g.ID(theAdmin), admission); err != nil {
		t.Errorf("the second admission is refused: %v", err)
	}
	if before.a.Check(g.ID(theAdmin), admission) == nil {
		t.Error("a guest that has its place is admitted again")
	}
}

func TestEvidenceKeepsMembersRolesAndPolicy(t *testing.T) {
	g := newCircle(t)
	g.add(theAdmin, g.charter(theAdmin, 1))
	g.add(theAdmin, policyElement(listed()))
	g.add(theAdmin, identity.Confirmation(g.ID(theSteward), identity.RoleDefault)) // the founder is no admin any more

	got := identity.FromEvidence(g.Founding, g.a.Evidence())
	if diff := cmp.Diff(g.a.Members(), got.Members(), recordEqual); diff != "" {
		t.Errorf("members (-want +got):\n%s", diff)
	}
	for i, want := range []identity.Role{identity.RoleKeeper, identity.RoleAdmin, identity.RoleKeeper} {
		if role := got.Role(g.ID(i)); role != want {
			t.Errorf("role of peer %d = %s, want %s", i, role, want)
		}
	}
}

func TestWhichChangesConcernRights(t *testing.T) {
	g := newCircle(t)
	for _, tc := range []struct {
		name string
		e    identity.Element
		want bool
	}{
		{"a role", g.role(theWriter, identity.RoleKeeper), true},
		{"an eviction", g.removal(theWriter, 0, theAdmin, identity.CauseAdmin), true},
		{"a vote", g.removal(theWriter, 0, theAdmin, identity.CauseAbsent), false},
		{"a departure", g.removal(theWriter, 0, theWriter, identity.CauseSelf), false},
		{"a member record", g.Element(theWriter), false},
		{"a pin", pin(), false},
	} {
		if got := tc.e.ChangesRights(); got != tc.want {
			t.Errorf("%s: ChangesRights = %t, want %t", tc.name, got, tc.want)
		}
	}
}

// The steward dismisses theAdmin with a charter that does not keep its last change.
func TestVoidListsOnlyChangesThatWouldMakeADifference(t *testing.T) {
	g := newCircle(t).after(invites(theWriter, identity.Terms{}))
	dismissal := writes(theSteward, g.charter(theSteward, 0))
	demotion := g.role(theWriter, identity.RoleKeeper)
	closing := identity.CloseInvite(g.invite().Key.ID())

	for _, tc := range []struct {
		name   string
		change identity.Element
		later  func(*ground)
		want   int
	}{
		{"a role", demotion, nil, 1},
		{"a role that is overruled", demotion, writes(theSteward, g.role(theWriter, identity.RoleObserver)), 0},
		{"the role of an evicted peer", demotion, evicts(theWriter), 0},
		{"the steward's role", g.role(theSteward, identity.RoleKeeper), nil, 0},
		{"a guest's confirmation", g.a.Confirm(g.ID(theNewcomer)), nil, 1},
		{"a second confirmation", g.a.Confirm(g.ID(theWriter)), nil, 0},
		{"the closing of an open invite", closing, nil, 1},
		{"the closing of an invite that has ended", closing, evicts(theWriter), 0},
		{"a link", link(t, identity.LinkPin), nil, 1},
	} {
		g := g.after(writes(theAdmin, tc.change), dismissal)
		if tc.later != nil {
			tc.later(g)
		}
		if got := g.a.Void(); len(got) != tc.want {
			t.Errorf("%s: Void = %+v, want %d changes", tc.name, got, tc.want)
		}
	}
}

func TestNewComputerGetsThePresentRoleOfTheOldOne(t *testing.T) {
	g := newCircle(t)
	g.add(theSteward, g.role(theWriter, identity.RoleKeeper))
	g.add(theSteward, g.role(theNewcomer, identity.RoleWriter))

	for i, want := range map[int]identity.Role{theNewcomer: identity.RoleKeeper, theAdmin: identity.RoleAdmin} {
		changes := g.a.ConfirmLike(g.ID(i), g.ID(theWriter))
		if err := g.a.Check(g.ID(theSteward), changes); err != nil {
			t.Errorf("peer %d: %v", i, err)
		}
		if got := g.a.After(g.ID(theSteward), changes...).Role(g.ID(i)); got != want {
			t.Errorf("peer %d: role = %s, want %s", i, got, want)
		}
	}
}

func TestGuestBelongsToThoseWhoInvitedAndAdmittedIt(t *testing.T) {
	g := newCircle(t).after(invites(theAdmin, identity.Terms{}), newcomerJoins)
	guest := []peer.ID{g.ID(theNewcomer)}
	for i, want := range [][]peer.ID{theSteward: nil, theAdmin: guest, theWriter: guest} {
		if got := g.a.GuestsOf(g.ID(i)); !slices.Equal(got, want) {
			t.Errorf("guests of peer %d = %v, want %v", i, got, want)
		}
	}
}

// While a secret is open, an admin can replace a member without votes.
func TestOrdinaryInviteIsNoSecret(t *testing.T) {
	g := newCircle(t)
	key := identity.RendezvousKey{1}
	g.add(theAdmin, must1(g.a.RendezvousChange(key)))

	for want, terms := range map[bool]identity.Terms{false: {}, true: {Rendezvous: string(key.Hash())}} {
		a := g.after(invites(theAdmin, terms)).a
		if got := a.HasOpenSecret(); got != want {
			t.Errorf("HasOpenSecret = %t, want %t", got, want)
		}
		if got := a.CameWithSecret(g.ID(theNewcomer)); got != want {
			t.Errorf("CameWithSecret = %t, want %t", got, want)
		}
	}
}
