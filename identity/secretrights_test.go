package identity_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

// openSecret opens a secret in one block with further changes.
func (l *life) openSecret(admin peer.ID, key identity.RendezvousKey, elems ...identity.Element) identity.Invite {
	invite := identity.Invite{Cluster: l.c.Founding.ID(), Key: l.newKey()}
	terms := must1(identity.Terms{Rendezvous: string(key.Hash())}.Element(invite.Key.ID()))
	l.sign(&l.now, admin, append(elems, terms, must1(l.now.After(admin, elems...).RendezvousChange(key)))...)
	return invite
}

func (l *life) joinWith(h *history, secret identity.Invite, admitter peer.ID) peer.ID {
	id := l.newKey().ID()
	l.sign(h, admitter, must1(h.Admit(id, must1(secret.Ticket(id)), identitytest.Start())))
	l.sign(h, id, l.record(*h, id))
	return id
}

func (l *life) raiseLevel() { l.sign(&l.now, l.steward, identity.LevelChange(identity.ConvergeLevel)) }

// deposeSteward makes a member the steward, and the old one a writer.
func (l *life) deposeSteward(heir peer.ID) {
	charter := must1(l.now.NewCharter(must1(l.now.NextTerm(l.keys[heir])), nil, ""))
	l.sign(&l.now, heir, charter, identity.Confirmation(l.steward, identity.RoleWriter))
	l.steward = heir
}

func TestClosedSecretGivesNoRights(t *testing.T) {
	for seed := range 5 {
		l := newLife(t, seed)
		l.raiseLevel()
		secret := l.openSecret(l.steward, identity.RendezvousKey{1})
		hosts := []peer.ID{l.steward}
		for range 12 {
			id := l.joinWith(&l.now, secret, hosts[l.dice.Intn(len(hosts))])
			hosts = append(hosts, id)
			if len(hosts) > 4 {
				l.sign(&l.now, id, must1(l.now.LastingAbsence(hosts[0], id)))
				hosts = hosts[1:]
			}
		}

		l.dice.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		thief, heir, stays := hosts[0], hosts[1], hosts[2]
		old := l.now

		elems := []identity.Element{
			must1(old.NewCharter(must1(old.NextTerm(l.keys[heir])), nil, "")), identity.Eviction(l.steward, heir), identity.Eviction(thief, heir),
		}
		l.openSecret(heir, identity.RendezvousKey{2}, append(elems, old.Ratify(heir, old.After(heir, elems...))...)...)
		if len(l.now.Members()) != 3 || slices.ContainsFunc(hosts[1:], l.now.IsGuest) {
			t.Fatalf("after the closing, the rights are %v", rightsOf(l.now.Authority))
		}

		// The thief dates back keys that let each other in. They, and a host that stays, remove the members.
		var junk []identity.Entry
		h := old
		h.height += uint64(l.dice.Intn(2) * 1000)
		keys := []peer.ID{thief}
		for range 5 {
			keys = append(keys, l.joinWith(&h, secret, keys[l.dice.Intn(len(keys))]))
		}
		for _, author := range append(keys, stays) {
			for _, id := range without(hosts[1:], author) {
				junk = append(junk, entry(author, h.height+1, must1(h.AbsenceVote(id, author))))
				junk = append(junk, entry(author, h.height+2, must1(h.LastingAbsence(id, author))))
			}
		}

		all := slices.Concat(l.now.entries, l.obeyed(l.branch(h, keys, 20).since(old)), junk)
		l.dice.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		got := identity.NewAuthority(l.c.Founding, all[:len(all)/2]...).With(all[len(all)/2:]...)
		if !reflect.DeepEqual(rightsOf(got), rightsOf(l.now.Authority)) {
			t.Fatalf("seed %d: the rights are\n%v, were\n%v", seed, rightsOf(got), rightsOf(l.now.Authority))
		}
	}
}

func TestOpenSecretGivesNoOtherRights(t *testing.T) {
	l := newLife(t, 0)
	l.raiseLevel()
	host := l.joinWith(&l.now, l.openSecret(l.steward, identity.RendezvousKey{1}), l.steward)
	invited := l.join(&l.now, l.steward, host, identity.RoleWriter)
	if _, err := l.now.LastingAbsence(host, invited); err == nil {
		t.Error("a member without the secret can remove another one")
	}
	if guest := l.join(&l.now, host, host, identity.RoleWriter); !l.now.IsGuest(guest) {
		t.Error("a host's invite makes no guest")
	}
	for _, e := range []identity.Element{l.policy(1), identity.Eviction(invited, host), l.now.Confirm(host)} {
		if l.now.Check(host, []identity.Element{e}) == nil {
			t.Errorf("a host may write %s", e.Key)
		}
	}
	if !slices.ContainsFunc(l.now.Vouchers(), func(v identity.Voucher) bool { return v.Peer == host }) {
		t.Error("a host would not count as a new member")
	}
}

func TestRightsOfASecretBeginWithTheLevel(t *testing.T) {
	l := newLife(t, 0)
	admin := l.steward
	secret := l.openSecret(admin, identity.RendezvousKey{1})
	host := l.joinWith(&l.now, secret, admin)
	dead := l.joinWith(&l.now, secret, admin)
	l.sign(&l.now, admin, l.now.Confirm(dead))
	l.sign(&l.now, admin, must1(l.now.LastingAbsence(dead, admin)))
	newcomer := l.newKey().ID()
	admission := must1(l.now.Admit(newcomer, must1(secret.Ticket(newcomer)), identitytest.Start()))

	check := func(want bool) {
		a := l.now
		closed := a.After(admin, identity.CloseInvite(secret.Key.ID()))
		_, hostsRemoval := a.LastingAbsence(admin, host)
		_, repeatedRemoval := a.LastingAbsence(dead, admin)
		for what, got := range map[string]bool{
			"an earlier host is confirmed":           a.IsConfirmed(host),
			"it may admit others":                    a.Check(host, []identity.Element{admission}) == nil,
			"its admission outlives the secret":      closed.After(host, admission).IsEntitled(newcomer),
			"it may remove a member":                 hostsRemoval == nil,
			"an admin may repeat a removal":          repeatedRemoval == nil,
			"an admin ratifies":                      len(a.Ratify(admin, closed)) > 0,
			"admissions are vouchers":                len(a.Vouchers()) > 1,
			"heads of an absent member are accepted": a.AcceptsHeadsOf(dead),
		} {
			if got != want {
				t.Errorf("at level %d, %s: %t, want %t", a.Level(), what, got, want)
			}
		}
	}

	check(false)
	l.sign(&l.now, admin, identity.LevelChange(identity.RegionLevel))
	check(false)
	l.raiseLevel()
	check(true)
}

func TestDemotedAdminCannotDateASecretBack(t *testing.T) {
	l := newLife(t, 0)
	l.raiseLevel()
	founder := l.steward
	key := identity.RendezvousKey{1}
	secret := l.openSecret(founder, key)
	heir := l.joinWith(&l.now, secret, founder)
	host := l.joinWith(&l.now, secret, heir)
	old := l.now
	l.deposeSteward(heir)

	branch := old
	forged := identity.Invite{Cluster: secret.Cluster, Key: l.newKey()}
	l.sign(&branch, founder, must1(identity.Terms{Rendezvous: string(key.Hash())}.Element(forged.Key.ID())))
	puppet := l.joinWith(&branch, forged, founder)
	l.sign(&branch, puppet, must1(branch.LastingAbsence(heir, puppet)))

	a := l.now.with(branch.since(old)...)
	if a.IsConfirmed(puppet) || !a.IsMember(heir) {
		t.Error("the secret that was dated back gives rights")
	}
	if !a.HasSecret(host) {
		t.Error("the secret that the new steward knew gives no rights")
	}
}

func TestFloodOfHostsCannotBlockAnEviction(t *testing.T) {
	const maxChanges = 1000 // in a block
	l := newLife(t, 0)
	l.raiseLevel()
	secret := l.openSecret(l.steward, identity.RendezvousKey{1})
	host := l.joinWith(&l.now, secret, l.steward)
	thief := l.joinWith(&l.now, secret, l.steward)

	var flood []identity.Entry
	for range maxChanges {
		id := l.newKey().ID()
		admission := must1(l.now.Admit(id, must1(secret.Ticket(id)), identitytest.Start()))
		flood = append(flood, entry(thief, l.now.height+1, admission), entry(id, l.now.height+2, l.record(l.now, id)))
	}
	l.now = l.now.with(flood...)

	eviction := identity.Eviction(thief, l.steward)
	block := append(l.now.Ratify(l.steward, l.now.After(l.steward, eviction)), eviction)
	if len(block) > maxChanges/2 {
		t.Fatalf("the eviction has %d changes, which leaves too little room for kept guests", len(block))
	}
	if block[0].Key != l.now.Confirm(host).Key {
		t.Errorf("the first change is %s, want the confirmation of the oldest host", block[0].Key)
	}
	l.sign(&l.now, l.steward, block...)
}

func TestUndoneHostTakesItsOwnHostsWithIt(t *testing.T) {
	l := newLife(t, 0)
	l.raiseLevel()
	secret := l.openSecret(l.steward, identity.RendezvousKey{1})
	thief := l.joinWith(&l.now, secret, l.steward)
	second := l.joinWith(&l.now, secret, l.joinWith(&l.now, secret, thief))

	undone := l.now.Without(func(_ identity.EntryID, author peer.ID) bool { return author == thief })
	eviction := identity.Eviction(thief, l.steward)
	l.sign(&l.now, l.steward, append(undone.Ratify(l.steward, l.now.After(l.steward, eviction)), eviction)...)
	if l.now.IsEntitled(second) {
		t.Error("the thief's second key stays")
	}
}

func TestEvictedFounderCannotCloseALaterSecret(t *testing.T) {
	l := newLife(t, 0)
	l.raiseLevel()
	founder := l.steward
	heir := l.joinWith(&l.now, l.openSecret(founder, identity.RendezvousKey{1}), founder)
	old := l.now
	l.deposeSteward(heir)
	l.openSecret(heir, identity.RendezvousKey{2}, identity.Eviction(founder, heir))

	if !l.now.with(entry(founder, 1000, must1(old.RendezvousChange(identity.RendezvousKey{3})))).HasOpenSecret() {
		t.Error("a change that was dated back has closed the secret")
	}
}

func TestHostOfAnAdminWhoMissedTheClosingIsALatecomer(t *testing.T) {
	l := newLife(t, 0)
	l.raiseLevel()
	secret := l.openSecret(l.steward, identity.RendezvousKey{1})
	admin := l.joinWith(&l.now, secret, l.steward)
	l.sign(&l.now, l.steward, identitytest.RoleChange(t, l.now.Authority, admin, identity.RoleAdmin)...)
	old := l.now
	l.sign(&l.now, l.steward, identity.CloseInvite(secret.Key.ID()))
	known := l.now.Grants()
	arrival := func(id identity.EntryID) int64 {
		if slices.Contains(known, id) {
			return 1
		}
		return 2
	}

	branch := old
	late := l.joinWith(&branch, secret, admin)
	l.sign(&branch, admin, branch.Confirm(late))
	l.sign(&branch, admin, must1(branch.LastingAbsence(late, admin))) // absence must not hide it
	l.now = l.now.with(branch.since(old)...)
	if got := l.now.Latecomers(l.steward, arrival); !slices.Equal(got, []peer.ID{late}) {
		t.Errorf("latecomers = %v, want %s", got, late)
	}

	l.sign(&l.now, l.steward, l.now.Confirm(late))
	if got := l.now.Latecomers(l.steward, arrival); len(got) > 0 {
		t.Errorf("after a confirmation, latecomers = %v", got)
	}
}
