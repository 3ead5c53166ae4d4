package identity_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand"
	"reflect"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

var lives = flag.Int("life.seeds", 0, "random lives of a cluster under attack to try; 0: 2, or 6 before a release")

// TestRightsOverThreeGenerations lets a cluster live through commands, splits, handovers, dead
// stewards and thefts, while all keys that have lost a right attack it. It checks:
//
//	a. The same entries in any order give the same rights.
//	b. Keys that are evicted, demoted or unconfirmed can do only what their present role allows.
//	c. No peer obeys a claim by itself, and no admin can displace another.
//	d. After honest commands, the state is what people have asked for, also after a split.
//	e. After a claim that goes back before a theft, nothing of the thief's counts.
func TestRightsOverThreeGenerations(t *testing.T) {
	for seed := range tiertest.Seeds(0, cmp.Or(*lives, tiertest.Pick(t, 2, 6))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newLife(t, seed)
			events := slices.Concat(slices.Repeat([]func(){l.command}, 12), []func(){
				l.split, l.split, l.split, l.backdate, l.handOver, l.stewardDies, l.theft, l.rogue, l.outvote,
			})
			for step := 1; step <= 60; step++ {
				l.past = append(l.past, l.now)
				if step%20 == 0 {
					l.replaceAll()
				} else {
					events[l.dice.Intn(len(events))]()
				}
				l.checkWishes()
				l.attack()
			}
		})
	}
}

// history is the log of a peer. It is copied by assignment.
type history struct {
	*identity.Authority
	entries []identity.Entry
	height  uint64
}

func (h history) with(entries ...identity.Entry) history {
	for _, e := range entries {
		h.height = max(h.height, e.Priority)
	}
	h.Authority = h.With(entries...)
	h.entries = slices.Concat(h.entries, entries)
	return h
}

// since returns the entries that were added to an earlier history.
func (h history) since(earlier history) []identity.Entry { return h.entries[len(earlier.entries):] }

// life keeps what people have asked for apart from the Authority, which must agree with it.
type life struct {
	t    *testing.T
	dice *rand.Rand
	c    *identitytest.Cluster
	keys map[peer.ID]identity.Key
	now  history
	past []history

	roles    map[peer.ID]identity.Role
	steward  peer.ID
	fillDays uint64           // stands for all settings
	loot     map[peer.ID]bool // keys that the attacker has for good
}

func newLife(t *testing.T, seed int) *life {
	c := identitytest.New(t, 1)
	l := &life{
		t: t, dice: rand.New(rand.NewSource(int64(seed))), c: c, keys: map[peer.ID]identity.Key{c.ID(0): c.Keys[0]},
		roles: map[peer.ID]identity.Role{c.ID(0): identity.RoleAdmin}, steward: c.ID(0), fillDays: 30, loot: map[peer.ID]bool{},
	}
	l.now = history{Authority: identity.NewAuthority(c.Founding)}.with(c.Entry(0))
	return l
}

func (l *life) newKey() identity.Key {
	k := identitytest.Key(l.t, len(l.keys))
	l.keys[k.ID()] = k
	return k
}

// pick returns one of the peers for which ok is true, or "".
func (l *life) pick(ids []peer.ID, ok func(peer.ID) bool) peer.ID {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id peer.ID) bool { return !ok(id) })
	if len(ids) == 0 {
		return ""
	}
	return ids[l.dice.Intn(len(ids))]
}

func (l *life) honest(h history) []peer.ID {
	return slices.DeleteFunc(h.EverMembers(), func(id peer.ID) bool { return !h.IsMember(id) || l.loot[id] })
}

// trySign adds a block if Check accepts it. Blocks with pins add to the height.
func (l *life) trySign(h *history, author peer.ID, elems ...identity.Element) error {
	if err := h.Check(author, elems); err != nil {
		return err
	}
	height := h.height + 1 + uint64(l.dice.Intn(4))
	var block []identity.Entry
	for _, e := range elems {
		block = append(block, entry(author, height, e))
	}
	*h = h.with(block...)
	return nil
}

func (l *life) sign(h *history, author peer.ID, elems ...identity.Element) {
	l.t.Helper()
	if err := l.trySign(h, author, elems...); err != nil {
		l.t.Fatalf("(d) an honest command is refused: %v", err)
	}
}

func (l *life) record(h history, id peer.ID) identity.Element {
	r := identity.Record{Peer: id, Name: "peer", State: identity.Active, Level: identity.OwnLevel, Seq: h.NextSeq(id), Incarnation: h.NextIncarnation(id)}
	r.Incarnation = min(r.Incarnation, identity.LastIncarnation-1)
	return identity.Element{Key: identity.MemberKey(id), Value: must1(r.Seal(l.keys[id], l.c.Founding.ID()))}
}

func (l *life) policy(fillDays uint64) identity.Element {
	p := identity.DefaultPolicy()
	p.FillDays = fillDays
	p.AdminsInvite = l.dice.Intn(5) == 0
	return policyElement(p)
}

// join returns the newcomer, or "" if the rules do not let it in. An admin confirms its own.
func (l *life) join(h *history, maker, admitter peer.ID, role identity.Role) peer.ID {
	invite := identity.Invite{Cluster: l.c.Founding.ID(), Key: l.newKey()}
	id := l.newKey().ID()
	if l.trySign(h, maker, must1(identity.Terms{Role: role, Uses: 1}.Element(invite.Key.ID()))) != nil {
		return ""
	}
	if l.trySign(h, admitter, must1(h.Admit(id, must1(invite.Ticket(id)), identitytest.Start()))) != nil {
		return ""
	}

	l.sign(h, id, l.record(*h, id))
	for _, admin := range h.Admins() {
		for _, guest := range h.OwnGuests(admin, identitytest.Start()) {
			if h.InvitedBy(guest) != admin {
				l.t.Fatal("(b) an admin's peer confirms the guest of another member by itself")
			}
			if guest == id {
				l.sign(h, admin, h.Confirm(id))
			}
		}
	}
	return id
}

// order signs an admin's command, which keeps the guests of base that it would drop.
func (l *life) order(h *history, base history, admin peer.ID, elems ...identity.Element) {
	l.t.Helper()
	for _, id := range base.Stranded(h.After(admin, elems...)) {
		elems = append(elems, base.Confirm(id))
	}
	l.sign(h, admin, elems...)
}

// charter signs a charter with further changes. The admins of base that it leaves out stay members.
func (l *life) charter(h *history, base history, author peer.ID, term uint64, admins []peer.ID, next peer.ID, elems ...identity.Element) {
	l.t.Helper()
	for _, id := range base.AllAdmins() {
		if id != author && !slices.Contains(admins, id) {
			elems = append(elems, identity.Confirmation(id, identity.RoleWriter))
		}
	}

	line := h.SignedSuccession()
	if term > h.Term() {
		line = must1(h.NextTerm(l.keys[author]))
	}
	l.order(h, base, author, append(elems, must1(base.NewCharter(line, admins, next)))...)
}

func without(ids []peer.ID, id peer.ID) []peer.ID {
	return slices.DeleteFunc(slices.Clone(ids), func(o peer.ID) bool { return o == id })
}

const evicted = identity.RoleDefault

// giveRole is `pinfold peers role`, or `pinfold peers evict`.
func (l *life) giveRole(h *history, admin, id peer.ID, role identity.Role) {
	l.t.Helper()
	e := identity.RoleChange(id, role)
	if role == evicted {
		e = identity.Eviction(id, admin)
	}

	switch {
	case role == identity.RoleAdmin:
		l.charter(h, *h, admin, h.Term(), append(h.AllAdmins(), id), "")
	case h.IsAdmin(id):
		l.charter(h, *h, admin, h.Term(), without(h.AllAdmins(), id), "", e)
	default:
		l.order(h, *h, admin, e)
	}
}

// wish is a role for a peer, or the policy if the peer is "".
type wish struct {
	by, peer peer.ID
	role     identity.Role
	fillDays uint64
}

// act runs one command by one of the given members. It returns nil if they can do nothing.
func (l *life) act(h *history, side []peer.ID) *wish {
	side = slices.DeleteFunc(slices.Clone(side), func(id peer.ID) bool { return !h.IsMember(id) || l.loot[id] })
	admin := l.pick(side, h.IsAdmin)
	what := l.dice.Intn(11)
	if maker := l.pick(side, h.MayAdmit); what < 4 && maker != "" && len(l.roles) < 9 {
		role := []identity.Role{identity.RoleWriter, identity.RoleWriter, identity.RoleKeeper}[l.dice.Intn(3)]
		if id := l.join(h, maker, l.pick(side, h.MayAdmit), role); id != "" {
			return &wish{by: maker, peer: id, role: role}
		}
		if h.IsAdmin(maker) || !h.Policy().AdminsInvite {
			l.t.Fatal("(d) a writer cannot invite")
		}
	}
	if admin == "" {
		return nil
	}

	target := l.pick(l.honest(*h), func(id peer.ID) bool { return id != h.Steward() && (!h.IsAdmin(id) || admin == h.Steward()) })
	w := &wish{by: admin, peer: target, role: identity.Role(l.dice.Intn(4))}
	switch {
	case what == 4 || target == "":
		w = &wish{by: admin, fillDays: 1 + uint64(l.dice.Intn(600))}
		l.order(h, *h, admin, l.policy(w.fillDays))
		return w
	case what == 5 && h.IsGuest(target):
		l.sign(h, admin, h.Confirm(target))
		return nil
	case what > 7 && admin == h.Steward() && l.mayBePromoted(*h, target):
		w.role = identity.RoleAdmin
	}

	l.giveRole(h, admin, target, w.role)
	return w
}

// mayBePromoted is false for a former admin. The command would ask, and the user says no.
func (l *life) mayBePromoted(h history, id peer.ID) bool {
	wasAdmin := slices.ContainsFunc(l.past, func(p history) bool { return p.IsAdmin(id) })
	return h.IsAdmin(id) || !wasAdmin
}

func (l *life) note(w wish) {
	switch {
	case w.peer == "":
		l.fillDays = w.fillDays
	case w.role == evicted:
		delete(l.roles, w.peer)
		l.loot[w.peer] = true
	default:
		isDemoted := w.role < l.roles[w.peer] && w.role < identity.RoleWriter
		l.loot[w.peer] = l.loot[w.peer] || isDemoted && l.dice.Intn(2) == 0
		l.roles[w.peer] = w.role
	}
}

func (l *life) command() {
	if w := l.act(&l.now, l.honest(l.now)); w != nil {
		l.note(*w)
	}
}

func (l *life) split() {
	old, members := l.now, l.honest(l.now)
	if len(members) < 3 {
		return
	}

	l.dice.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	cut := 1 + l.dice.Intn(len(members)-1)
	wishes := map[peer.ID][]wish{}
	seen := map[peer.ID]bool{} // the steward has seen what those on its side did
	for _, side := range [][]peer.ID{members[:cut], members[cut:]} {
		h := old
		last := map[peer.ID]wish{}
		for _, id := range side {
			seen[id] = slices.Contains(side, old.Steward())
		}

		for range 1 + l.dice.Intn(5) {
			if w := l.act(&h, side); w != nil {
				last[w.peer] = *w
			}
			l.past = append(l.past, h)
		}

		for id, w := range last {
			wishes[id] = append(wishes[id], w)
		}
		l.now = l.now.with(h.since(old)...)
	}

	for _, id := range append(l.now.EverMembers(), "") {
		isFirm := func(w wish) bool { return l.now.IsAdmin(w.by) || seen[w.by] }
		l.checkMerge(old, id, wishes[id], slices.DeleteFunc(slices.Clone(wishes[id]), func(w wish) bool { return !isFirm(w) }))
	}
	l.evictTheLost()
}

// checkMerge compares a role or the policy after a split with the wishes of both sides. firm are
// those of admins whose changes last.
func (l *life) checkMerge(old history, id peer.ID, said, firm []wish) {
	got := wish{peer: id, fillDays: l.now.Policy().FillDays}
	was := wish{peer: id, fillDays: l.fillDays}
	if id != "" {
		got = wish{peer: id, role: l.roleNow(id)}
		was = wish{peer: id, role: l.roles[id]}
	}

	is := func(w wish) bool { return w.role == got.role && w.fillDays == got.fillDays }
	asked := func(role identity.Role) bool {
		return id != "" && slices.ContainsFunc(firm, func(w wish) bool { return w.role == role })
	}
	hasLostEntitlement := id != "" && !l.now.IsEntitled(id) && !l.now.IsEvicted(id)
	isLostGuest := hasLostEntitlement && !old.IsConfirmed(id)
	isUnopposed := len(said) == 1 && len(firm) == 1
	switch {
	case isLostGuest:
	case asked(identity.RoleAdmin) && got.role != identity.RoleAdmin:
		l.t.Fatal("(d) the steward's appointment is lost in a split")
	case asked(identity.RoleAdmin), got.role == identity.RoleAdmin && len(said) > 1:
	case asked(evicted) && got.role != evicted:
		l.t.Fatal("(d) an eviction is lost in a split")
	case isUnopposed && !is(firm[0]) && !l.hadEviction(id):
		l.t.Fatalf("(d) an admin's change is lost in a split: %+v, want %+v", got, firm[0])
	case len(said) == 0 && !is(was):
		l.t.Fatalf("(d) a split has changed what nobody has touched: %+v, was %+v", got, was)
	}
	l.note(got)
}

func (l *life) roleNow(id peer.ID) identity.Role {
	if !l.now.IsEntitled(id) {
		return evicted
	}
	return l.now.Role(id)
}

// hadEviction reports whether an admin has evicted a peer. That waits while the peer is an admin.
func (l *life) hadEviction(id peer.ID) bool {
	return slices.ContainsFunc(l.now.entries, func(e identity.Entry) bool {
		return e.Key == identity.Eviction(id, e.Author).Key && l.now.IsConfirmed(e.Author)
	})
}

// evictTheLost evicts those who are not entitled, so that a later command cannot bring them back.
func (l *life) evictTheLost() {
	for _, id := range l.now.EverMembers() {
		if !l.now.IsEntitled(id) && !l.now.IsEvicted(id) {
			l.sign(&l.now, l.steward, identity.Eviction(id, l.steward))
			l.note(wish{peer: id, role: evicted})
		}
	}
}

func (l *life) heir() peer.ID {
	return l.pick(l.honest(l.now), func(id peer.ID) bool { return id != l.steward && l.mayBePromoted(l.now, id) })
}

func (l *life) handOver() { l.handOverTo(l.heir()) }

func (l *life) handOverTo(heir peer.ID) {
	if heir == "" {
		return
	}
	h := &l.now
	line := l.now.Succession()
	l.charter(h, *h, l.steward, h.Term(), append(h.AllAdmins(), heir), heir)
	if !h.Obeys(line, line.Then(heir)) || h.Obeys(line, line.Then(l.steward)) {
		l.t.Fatal("(d) peers do not follow the handover, and only that")
	}
	l.charter(h, *h, heir, h.Term()+1, h.AllAdmins(), "")
	l.steward = heir
	l.roles[heir] = identity.RoleAdmin
}

// claim is `pinfold steward claim`, with the admins and the kept entries of base.
func (l *life) claim(base history, heir peer.ID) {
	h := &l.now
	if h.Obeys(h.Succession(), h.Succession().Then(heir)) && h.NextSteward() != heir {
		l.t.Fatal("(c) peers obey a claim that their users have not accepted")
	}
	l.charter(h, base, heir, h.Term()+1, without(base.AllAdmins(), l.steward), "", identity.Eviction(l.steward, heir))
	l.note(wish{peer: l.steward, role: evicted})
	l.steward = heir
	l.roles[heir] = identity.RoleAdmin
}

func (l *life) stewardDies() {
	if heir := l.heir(); heir != "" {
		l.claim(l.now, heir)
	}
}

// theft lets the thief of the steward's key strike first. Then a member claims the role.
func (l *life) theft() {
	heir := l.heir()
	before := l.now
	if heir == "" {
		return
	}
	l.now = l.branch(l.now, []peer.ID{l.steward}, 25)
	l.claim(before, heir)
	l.comeBack()
}

// rogue lets an admin do all the harm that it can. The steward keeps only what it did before.
func (l *life) rogue() {
	before := l.now
	rogue := l.pick(l.honest(l.now), func(id peer.ID) bool { return l.now.IsAdmin(id) && id != l.steward })
	if rogue == "" {
		return
	}
	l.now = l.branch(l.now, []peer.ID{rogue}, 25)
	if !slices.Equal(l.now.AllAdmins(), before.AllAdmins()) || slices.ContainsFunc(before.AllAdmins(), l.now.IsEvicted) {
		l.t.Fatal("(c) an admin has displaced another")
	}
	l.charter(&l.now, before, l.steward, l.now.Term(), without(before.AllAdmins(), rogue), "", identity.Eviction(rogue, l.steward))
	l.note(wish{peer: rogue, role: evicted})
	l.comeBack()
}

// comeBack lets the members that were removed for absence return.
func (l *life) comeBack() {
	for _, id := range slices.Sorted(maps.Keys(l.roles)) {
		if l.now.MayReturn(id) {
			l.sign(&l.now, id, l.record(l.now, id))
		}
	}
}

// outvote lets all others remove a member for its absence, which needs no admin. It then returns.
func (l *life) outvote() {
	h := &l.now
	absent := l.pick(l.honest(*h), h.IsMember)
	for _, id := range h.EverMembers() {
		mayVote := id != absent && h.IsMember(id) && h.IsVoter(id)
		if mayVote && h.IsMember(absent) {
			l.sign(h, id, must1(h.AbsenceVote(absent, id)))
		}
	}

	if votes, voters, _ := h.AbsenceVotes(absent, ""); 2*votes > voters {
		l.t.Fatal("(d) a majority cannot remove an absent member")
	}
	r := must1(identity.OpenRecord(l.c.Founding.ID(), l.record(*h, absent).Value))
	r.Incarnation++
	l.sign(h, absent, identity.Element{Key: identity.MemberKey(absent), Value: must1(r.Seal(l.keys[absent], l.c.Founding.ID()))})
}

func (l *life) replaceAll() {
	old := slices.Sorted(maps.Keys(l.roles))
	var last peer.ID
	for range 3 {
		last = l.join(&l.now, l.steward, l.steward, identity.RoleWriter)
		l.roles[last] = identity.RoleWriter
	}

	l.handOverTo(last)
	for _, id := range old {
		if l.now.IsEntitled(id) {
			l.giveRole(&l.now, last, id, evicted)
		}
		l.note(wish{peer: id, role: evicted})
	}
}

func (l *life) checkWishes() {
	h := l.now
	got := map[peer.ID]identity.Role{}
	for _, id := range h.EverMembers() {
		if h.IsEvicted(id) && l.roles[id] != evicted && l.hadEviction(id) { // from a split, in which the other side made it an admin
			l.note(wish{peer: id, role: evicted})
		}
		if h.IsMember(id) {
			got[id] = h.Role(id)
		}
	}

	if !maps.Equal(got, l.roles) {
		l.t.Fatalf("(d, e) the members and roles are\n%v, want\n%v", got, l.roles)
	}
	if h.Steward() != l.steward || h.Policy().FillDays != l.fillDays {
		l.t.Fatalf("(d, e) the steward is %s and the policy %d, want %s and %d", h.Steward(), h.Policy().FillDays, l.steward, l.fillDays)
	}
}

// anything returns a random change that an attacker with the given keys might want.
func (l *life) anything(h history, author peer.ID, keys []peer.ID) identity.Element {
	own := keys[l.dice.Intn(len(keys))]
	anybody := l.pick(h.EverMembers(), h.EverMember)
	last, _ := h.LastRecord(anybody)
	removal := func(cause identity.Cause) identity.Element {
		return identity.Element{Key: identity.RemovalKey(anybody, last.Incarnation, author), Value: must1(cause.Encode())}
	}
	switch l.dice.Intn(8) {
	case 0:
		line := h.Succession()[:l.dice.Intn(len(h.Succession()))].Then(author)
		signed := must1(line.Sign(l.c.Founding, l.keys[author]))
		return must1(identity.NewAuthority(l.c.Founding).NewCharter(signed, []peer.ID{own}, ""))
	case 1:
		return identity.Confirmation(own, identity.RoleWriter)
	case 2:
		return identity.RoleChange(anybody, identity.Role(1+l.dice.Intn(4)))
	case 3:
		return l.policy(666)
	case 4:
		return identity.Eviction(anybody, author)
	case 5:
		return removal(identity.CauseMajority)
	case 6:
		if anybody != author {
			return removal(identity.CauseSelf)
		}
	}
	return identity.Confirmation(anybody, identity.RoleObserver)
}

// branch adds the valid ones among random blocks by the given keys, and by puppets that they invite.
func (l *life) branch(h history, keys []peer.ID, tries int) history {
	for range tries {
		author := keys[l.dice.Intn(len(keys))]
		h.height += uint64(l.dice.Intn(2) * 1000)
		if l.dice.Intn(8) > 0 {
			_ = l.trySign(&h, author, l.anything(h, author, keys))
		} else if puppet := l.join(&h, author, keys[l.dice.Intn(len(keys))], identity.RoleWriter); puppet != "" {
			keys = append(keys, puppet)
		}
	}
	return h
}

// backdate lets the attacker build on an old state. Only what an accepted steward has signed
// enters a log, and a writer's friends are no attack.
func (l *life) backdate() {
	keys := slices.DeleteFunc(l.now.EverMembers(), func(id peer.ID) bool { return !l.loot[id] || l.now.IsWriter(id) })
	if len(keys) == 0 {
		return
	}
	old := l.past[l.dice.Intn(len(l.past))]
	l.now = l.now.with(l.obeyed(l.branch(old, keys, 20).since(old))...)
}

// obeyed leaves out the charters that no peer admits, and those of the present steward, whose key
// the attacker does not have.
func (l *life) obeyed(entries []identity.Entry) []identity.Entry {
	return slices.DeleteFunc(slices.Clone(entries), func(e identity.Entry) bool {
		return !l.now.Obeys(l.now.Succession(), identity.CharterSuccession(e))
	})
}

// attack adds any entries at any height, valid or not, by all keys that are no admins.
func (l *life) attack() {
	h := l.now
	keys := slices.DeleteFunc(h.EverMembers(), h.IsAdmin)
	if len(keys) == 0 {
		return
	}

	var junk []identity.Entry
	add := func(author peer.ID, e identity.Element) {
		junk = append(junk, entry(author, []uint64{1, uint64(l.dice.Intn(2000)), 1e12}[l.dice.Intn(3)], e))
	}
	for range 30 {
		author := keys[l.dice.Intn(len(keys))]
		add(author, l.anything(h, author, keys))
	}

	for _, author := range keys {
		for _, m := range h.Members() {
			if !h.IsConfirmed(author) {
				add(author, identity.Element{Key: identity.RemovalKey(m.Peer, m.Incarnation, author), Value: must1(identity.CauseAbsent.Encode())})
			}
		}
	}

	l.addPuppet(keys, add)
	mixed := slices.Concat(h.entries, l.obeyed(junk))
	l.dice.Shuffle(len(mixed), func(i, j int) { mixed[i], mixed[j] = mixed[j], mixed[i] })
	half := len(mixed) / 2
	got := identity.NewAuthority(l.c.Founding, mixed[:half]...).With(mixed[half:]...)
	if !reflect.DeepEqual(rightsOf(got), rightsOf(h.Authority)) {
		l.t.Fatalf("(a, b) revoked keys have changed the rights:\n%v, were\n%v", rightsOf(got), rightsOf(h.Authority))
	}
}

// addPuppet lets a peer in for which either the maker of the invite or the admitter has no right.
func (l *life) addPuppet(keys []peer.ID, add func(peer.ID, identity.Element)) {
	h := l.now
	maker := l.pick(keys, func(id peer.ID) bool { return !h.MayAdmit(id) })
	admitter := l.steward
	if maker == "" {
		return
	}
	if l.dice.Intn(2) == 0 {
		maker, admitter = admitter, maker
	}

	invite := identity.Invite{Cluster: l.c.Founding.ID(), Key: l.newKey()}
	id := l.newKey().ID()
	terms := must1(identity.Terms{}.Element(invite.Key.ID()))
	add(maker, terms)
	add(admitter, must1(h.After(l.steward, terms).Admit(id, must1(invite.Ticket(id)), identitytest.Start())))
	add(id, l.record(h, id))
}

// rightsOf returns all that an attacker wants to change.
func rightsOf(a *identity.Authority) map[string]any {
	out := map[string]any{"line": a.Succession(), "next": a.NextSteward(), "admins": a.AllAdmins(), "policy": string(must1(a.Policy().Encode()))}
	for _, m := range a.Members() {
		out[m.Peer.String()] = fmt.Sprint(a.Role(m.Peer), " confirmed: ", a.IsConfirmed(m.Peer))
	}
	return out
}

func TestLastClaimSkipsHandovers(t *testing.T) {
	c := identitytest.New(t, 3)
	a := c.Authority(3)
	for _, step := range []struct {
		steward  int
		handover bool
		want     uint64
	}{{1, true, 0}, {2, false, 2}, {0, true, 2}, {1, false, 4}} {
		next := c.ID(step.steward)
		if step.handover {
			a = a.After(a.Steward(), must1(a.NewCharter(a.SignedSuccession(), []peer.ID{next}, next)))
		}
		a = a.After(next, must1(a.NewCharter(must1(a.NextTerm(c.Keys[step.steward])), nil, "")))
		if got := a.LastClaim(); got != step.want {
			t.Errorf("in term %d, the last claim is in term %d, want %d", a.Term(), got, step.want)
		}
	}
}

func TestThiefCannotUseUpTheTerms(t *testing.T) {
	c := identitytest.New(t, 3)
	a := c.Authority(3)
	for heir := 1; ; heir = 1 - heir {
		a = a.After(a.Steward(), must1(a.NewCharter(a.SignedSuccession(), []peer.ID{c.ID(heir)}, c.ID(heir))))
		first := must1(a.NewCharter(must1(a.NextTerm(c.Keys[heir])), nil, ""))
		if !a.Obeys(a.Succession(), a.Succession().Then(c.ID(heir))) || a.Check(c.ID(heir), []identity.Element{first}) != nil {
			break
		}
		a = a.After(c.ID(heir), first)
	}

	if err := a.Check(c.ID(2), []identity.Element{must1(a.NewCharter(must1(a.NextTerm(c.Keys[2])), nil, ""))}); err != nil {
		t.Errorf("a claim after %d handovers: %v", a.Term(), err)
	}
}
