package rights

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// GetSteward is the endpoint that describes the steward.
var GetSteward = api.Endpoint[api.None, Steward]{Method: "GET", Path: "/steward", Scope: pinset.ScopeRead, BeforePinset: true,
	Doc: "Show who appoints the admins, when it was last seen, and who has accepted a claim to that role."}

// Steward describes the admin who appoints and removes the other admins, as this peer sees it.
type Steward struct {
	ID       peer.ID   `json:"id"`
	Name     string    `json:"name"`
	Self     bool      `json:"self"`
	Online   bool      `json:"online"`
	Away     bool      `json:"away"`               // true if this peer has not seen it for the policy's time `absent`
	LastSeen time.Time `json:"last_seen,omitzero"` // when this peer last heard from it
	Next     string    `json:"next,omitempty"`     // name of the admin to whom it is handing over
	Admins   []string  `json:"admins"`             // names of the other admins
	Behind   []string  `json:"behind,omitempty"`   // names of the members that have not accepted this steward
	Claims   []Claim   `json:"claims,omitempty"`
}

// Claim describes a succession of stewards that other members obey, but this peer does not. ID and Name
// are those of its last steward. Several successions can end with one steward; the best one comes first.
type Claim struct {
	ID        peer.ID  `json:"id"`
	Name      string   `json:"name"`
	Confirmed bool     `json:"confirmed"`         // true if this steward has signed the succession; no other succession can be accepted
	Between   []string `json:"between,omitempty"` // names of the earlier stewards that the succession also adds, the oldest first
	Accepted  []string `json:"accepted"`          // names of the other members that say that they have accepted it
	Rival     bool     `json:"rival"`             // true if this peer has obeyed another steward in that term; only joining again helps then

	line identity.Succession
}

// isDirect reports whether the claimer would follow this peer's steward, with nobody between them.
func (c Claim) isDirect() bool { return c.Confirmed && !c.Rival && len(c.Between) == 0 }

// HasConfirmedClaim reports whether somebody has really claimed the role.
func (s Steward) HasConfirmedClaim() bool {
	return slices.ContainsFunc(s.Claims, func(c Claim) bool { return c.Confirmed })
}

// Stewardship knows whom the members obey. It hands the steward's role over, claims it, and accepts claims.
type Stewardship struct {
	thisPeer
	key     identity.Key
	changer *changer
	inviter *Inviter
}

// Steward returns the steward whom this peer obeys, and the claims of others.
func (st *Stewardship) Steward(context.Context) (Steward, error) { return st.stewardOf(), nil }

func (st *Stewardship) stewardOf() Steward {
	a := st.state.Authority()
	id := a.Steward()
	s := Steward{ID: id, Name: membership.LastName(a, id), Self: id == st.self, Admins: []string{}, Away: st.members.IsLongOffline(a, id)}
	s.Online = s.Self || a.IsMember(id) && !slices.Contains(st.members.Offline(), id)
	if !s.Self {
		s.LastSeen = st.members.LastSeen(id)
	}
	if next := a.NextSteward(); next != "" {
		s.Next = membership.LastName(a, next)
	}

	for _, admin := range a.AllAdmins() {
		if admin != id {
			s.Admins = append(s.Admins, membership.LastName(a, admin))
		}
	}

	lines := st.linesOf()
	for _, member := range slices.Sorted(maps.Keys(lines)) {
		s.addLine(a, member, lines[member])
	}
	for i := range s.Claims {
		st.describeClaim(a, &s.Claims[i])
	}
	sortClaims(s.Claims, lines)

	for _, member := range st.yetToAccept(a) {
		if lines[member] == nil {
			s.Behind = append(s.Behind, membership.LastName(a, member))
		}
	}

	slices.Sort(s.Admins)
	slices.Sort(s.Behind)
	return s
}

// addLine notes whom a member obeys.
func (s *Steward) addLine(a *identity.Authority, member peer.ID, line identity.Succession) {
	switch {
	case slices.Equal(line, a.Succession()):
		return
	case a.Succession().BeginsWith(line):
		s.Behind = append(s.Behind, membership.LastName(a, member))
		return
	}

	i := slices.IndexFunc(s.Claims, func(c Claim) bool { return slices.Equal(c.line, line) })
	if i < 0 {
		i = len(s.Claims)
		s.Claims = append(s.Claims, Claim{ID: line.Steward(), Accepted: []string{}, Rival: !line.BeginsWith(a.Succession()), line: line})
	}
	if member != line.Steward() {
		s.Claims[i].Accepted = append(s.Claims[i].Accepted, membership.LastName(a, member))
	}
}

// describeClaim sets the names in a claim, and whether it is confirmed.
func (st *Stewardship) describeClaim(a *identity.Authority, c *Claim) {
	c.Name = st.members.LastNameOf(c.ID)
	c.Confirmed = st.isSigned(c.line)
	for term, id := range c.line[:len(c.line)-1] {
		if !a.Succession().BeginsWith(c.line[:term+1]) {
			c.Between = append(c.Between, st.members.LastNameOf(id))
		}
	}
}

// isSigned reports whether a member has shown that the last steward of a succession has signed it.
func (st *Stewardship) isSigned(line identity.Succession) bool {
	if st.state.Stewards().BeginsWith(line) {
		return true // this peer has accepted it
	}

	for id, s := range st.statesWithClaimers() {
		theirs := s.Stewards
		signed := s.StewardsSigned
		if theirs == nil {
			last := st.members.Presence(id)
			theirs = last.Stewards
			signed = last.StewardsSigned
		}
		if signed && slices.Equal(theirs, line) {
			return true
		}
	}
	return false
}

// sortClaims puts the confirmed claims first. A steward that has joined again can have signed
// several successions, so the one that it announces itself comes before the others.
func sortClaims(claims []Claim, lines map[peer.ID]identity.Succession) {
	rank := func(c Claim) int {
		switch {
		case !c.Confirmed:
			return 3
		case slices.Equal(c.line, lines[c.ID]):
			return 0
		case c.Rival:
			return 2
		}
		return 1
	}
	slices.SortStableFunc(claims, func(x, y Claim) int { return cmp.Compare(rank(x), rank(y)) })
}

// yetToAccept returns the other members that are not known to have accepted the last claim.
func (st *Stewardship) yetToAccept(a *identity.Authority) (ids []peer.ID) {
	term := a.LastClaim()
	if term == 0 {
		return nil
	}

	before := a.Succession()[:term]
	lines := st.linesOf()
	for _, m := range a.Members() {
		if m.Peer != st.self && before.BeginsWith(lines[m.Peer]) {
			ids = append(ids, m.Peer)
		}
	}
	return ids
}

// statesWithClaimers is like members.Members.States, and adds the absent members that obey a steward whom this peer does not.
func (st *Stewardship) statesWithClaimers() map[peer.ID]pinset.PeerState {
	states := st.members.States()
	own := st.state.Authority().Succession()
	for _, s := range st.network.Absentees() {
		if !own.BeginsWith(s.Stewards) {
			states[s.ID] = s
		}
	}
	return states
}

// linesOf returns the stewards that each other member has accepted, as far as this peer knows.
func (st *Stewardship) linesOf() map[peer.ID]identity.Succession {
	lines := map[peer.ID]identity.Succession{}
	for id, s := range st.statesWithClaimers() {
		line := identity.Succession(s.Stewards)
		if line == nil {
			line = st.members.Presence(id).Stewards
		}
		if len(line) > 0 {
			lines[id] = line
		}
	}
	return lines
}

// claimAsHost is the claim that leaves a shared secret open.
var claimAsHost = pinset.DoStewardClaim.With("--old", "writer")

var claimAdvice = pinset.Advise("if that computer is lost, a member can become the steward: %s", pinset.DoStewardClaim)

// handOver names the next steward, and waits until its peer has begun the term.
func (st *Stewardship) handOver(ctx context.Context, c Change) (Outcome, error) {
	if st.members.Connected()[c.Member] && st.lacksSnapshot(c.Member) { // its last heartbeat can be older than the snapshot
		st.network.Refresh(c.Member)
		waitUntil(ctx, stewardTime, func() bool { return !st.lacksSnapshot(c.Member) })
	}

	out, err := st.changer.change(ctx, c)
	if err != nil {
		return out, err
	}
	name := st.members.NameOf(c.Member)
	if c.DryRun || waitUntil(ctx, stewardTime, func() bool { return st.state.Authority().Steward() == c.Member }) {
		out.Changes = append([]string{name + " becomes the steward"}, out.Changes...)
	} else {
		out.Notes = append(out.Notes, name+" becomes the steward as soon as their computer has got this change. Until then, keep pinfold running")
	}
	return out, nil
}

func (p *plan) handOver(ch *changer, to peer.ID) error {
	if err := cmp.Or(ch.checkSteward(p.now), ch.members.CheckAdmin(to)); err != nil {
		return err
	}
	if to == ch.self {
		return pinset.Errorf(pinset.KindConflict, "this computer is the steward already")
	}
	if slices.Contains(ch.members.Offline(), to) {
		return pinset.Errorf(pinset.KindUnavailable, "%s must be online to get the role, but is offline", ch.members.NameOf(to)).
			WithHint("try again when they are online. To see who is: %s", pinset.DoPeers)
	}
	if ch.lacksSnapshot(to) {
		return pinset.Errorf(pinset.KindUnavailable, "%s has not caught up with this computer yet", ch.members.NameOf(to)).
			WithHint("try again in a few minutes. If that does not help: %s", pinset.DoHealth)
	}

	p.promoted = to
	return p.setAdmins(ch, append(p.now.AllAdmins(), to), to)
}

// claimInvite describes the invite for `pinfold join --again`. Members do not use it up.
var claimInvite = InviteOptions{Uses: 1, ExpireIn: 30 * 24 * time.Hour, Role: "observer", Note: "for members that join again"}

// claim makes this peer the steward. The others obey it only after they have accepted that.
func (st *Stewardship) claim(ctx context.Context, c Change) (Outcome, error) {
	began := time.Now()
	caughtUp := st.catchUp(ctx)
	c.Revive = true // the user's own changes
	out, err := st.changer.commitPlan(ctx, c, func(p *plan) error {
		p.unreached = st.unreachedSince(began)
		return p.add(st.changer, c)
	})
	if !caughtUp {
		out.Notes = append(out.Notes, "this computer could not fetch all changes of the members that are online")
	}
	if err != nil || c.DryRun {
		return out, err
	}

	waitUntil(ctx, stewardTime, func() bool { return st.members.IsMember(st.self) }) // the old steward may have removed this peer for absence
	invite, err := st.inviter.newInvite(ctx, claimInvite, false)
	if err != nil {
		out.Notes = append(out.Notes, "members that were cut off need an invite to join again, but none could be made: "+pinset.Message(err))
	} else {
		out.Invite = &invite
	}
	return out, nil
}

// unreachedSince returns the names of the other members except the steward, if no member has been
// heard since the given time. They can have a snapshot that this peer has missed.
func (st *Stewardship) unreachedSince(since time.Time) (names []string) {
	if slices.ContainsFunc(st.network.Peers(), func(s pinset.PeerState) bool { return !s.LastSeen.Before(since) }) {
		return nil
	}

	a := st.state.Authority()
	for _, m := range a.Members() {
		if m.Peer != st.self && m.Peer != a.Steward() {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// claim adds the charter of the next term, and takes the rights of the old steward. With
// Change.Since, the steward of that time loses them, too.
func (p *plan) claim(ch *changer, roleName string) error {
	switch a := p.now; {
	case a.Steward() == ch.self:
		return pinset.Errorf(pinset.KindConflict, "this computer is the steward already")
	case !a.EverMember(ch.self) || a.HasLeft(ch.self):
		return pinset.Forbidden("only a member can become the steward").WithHint("to see why this computer is none: %s", pinset.DoHealth)
	case roleName != "" && roleName != identity.RoleWriter.String():
		return pinset.Invalid("the old steward can only be evicted, or get the role writer")
	}

	old := slices.Compact([]peer.ID{p.base.Steward(), p.now.Steward()})
	old = slices.DeleteFunc(old, func(id peer.ID) bool { return id == ch.self })
	for _, id := range old {
		if p.base.IsEntitled(id) {
			p.elems = append(p.elems, identity.Confirmation(id, identity.RoleWriter))
		}
		if roleName == "" {
			p.elems = append(p.elems, identity.Eviction(id, ch.self))
			p.newKey = true
		} else {
			p.elems = append(p.elems, identity.RoleChange(id, identity.RoleWriter))
		}
	}

	admins := slices.DeleteFunc(p.base.AllAdmins(), func(id peer.ID) bool { return slices.Contains(old, id) })
	for _, id := range admins {
		if id != ch.self {
			p.notes = append(p.notes, membership.LastName(p.now, id)+" stays an admin")
		}
	}

	line, err := p.now.NextTerm(ch.key)
	if err != nil {
		return err
	}
	e, err := p.base.NewCharter(line, admins, "")
	p.elems = append(p.elems, e)
	p.promoted = ch.self
	return charterError(err)
}

// mustAcceptNote names the computers that must accept a claim. after is the state with that claim.
func mustAcceptNote(after *identity.Authority) []string {
	var names []string
	for _, m := range slices.Concat(after.Members(), after.FormerMembers()) {
		if m.Peer != after.Steward() && !after.HasLeft(m.Peer) {
			names = append(names, m.Name)
		}
	}

	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{"somebody must accept you as the steward on each of these computers: " + strings.Join(slices.Compact(names), ", ")}
}

// accept makes this peer obey a member who has claimed the role of steward.
func (st *Stewardship) accept(ctx context.Context, c Change) (Outcome, error) {
	before := st.state.Authority()
	claim, err := st.claimOf(c.Member)
	if err != nil {
		return Outcome{}, err
	}

	line := claim.line
	var earlier []string
	for _, name := range claim.Between {
		earlier = append(earlier, name+" counts as a steward before "+claim.Name)
	}

	after, arrived := st.state.IfAccepted(line)
	out := Outcome{Changes: differences(before, after)}
	if arrived {
		out.addCosts(before, after, nil)
	} else {
		out.Changes = []string{claim.Name + " becomes the steward"}
		out.Notes = []string{"the new steward's changes have not arrived yet, so pinfold cannot say what else changes"}
	}
	out.Changes = slices.Concat(earlier, out.Changes)
	if !before.EverMember(c.Member) {
		out.Notes = append(out.Notes, "this computer does not know the new steward yet, and anybody can choose a name. Ask whether their peer ID is "+c.Member.String())
	}
	if c.DryRun {
		return out, nil
	}
	if err := st.follow(line); err != nil {
		return out, err
	}
	if waitUntil(ctx, stewardTime, func() bool { return st.state.Authority().Succession().BeginsWith(line) || st.members.IsEvicted() }) && !st.members.IsEvicted() {
		return Outcome{Changes: slices.Concat(earlier, differences(before, st.state.Authority()))}, nil
	}

	out.Notes = []string{"this computer obeys the new steward as soon as it has got the changes. If that takes long: pinfold health"}
	return out, nil
}

// claimOf returns the best claim of a member, or an error if this peer cannot accept that.
func (st *Stewardship) claimOf(id peer.ID) (Claim, error) {
	s := st.stewardOf()
	var c Claim
	if i := slices.IndexFunc(s.Claims, func(c Claim) bool { return c.ID == id }); i >= 0 {
		c = s.Claims[i]
	}

	switch name := st.members.LastNameOf(id); {
	case !c.Confirmed && s.ID == id:
		return c, pinset.Errorf(pinset.KindConflict, "%s is the steward already", name)
	case c.line == nil:
		return c, pinset.NotFound("this computer has not heard that %s claims the role of steward", name).
			WithHint("wait until %s is online. If they stay offline here, ask them for an invite, and run: %s", name, pinset.DoJoinAgain)
	case !c.Confirmed:
		return c, pinset.Errorf(pinset.KindConflict, "%s, so this computer cannot accept it", c.WhyUnconfirmed()).
			WithHint("wait until %s is online. If they stay offline here, ask them for an invite, and run: %s", name, pinset.DoJoinAgain)
	case c.Rival:
		return c, pinset.Errorf(pinset.KindConflict, "this computer has obeyed another steward than %s, so the two have different histories", name).
			WithHint("ask %s for an invite, and run: %s", name, pinset.DoJoinAgain)
	}
	return c, nil
}

// WhyUnconfirmed says who announces the succession of an unconfirmed claim, and who has not signed it.
func (c Claim) WhyUnconfirmed() string {
	who := cmp.Or(strings.Join(c.Accepted, ", "), "a member")
	stewards := c.Name
	if len(c.Between) > 0 {
		stewards += ", after " + strings.Join(c.Between, ", ")
	}
	return "according to " + who + ", the steward is " + stewards + ", but " + c.Name + " has not confirmed that"
}

// follow accepts a succession, and fetches the changes that have waited for that.
func (st *Stewardship) follow(line identity.Succession) error {
	if err := st.state.AcceptStewards(line); err != nil {
		return err
	}
	st.log.Info("accepted a new steward", "peer", line.Steward())
	for id := range st.statesWithClaimers() {
		st.network.Refresh(id)
	}
	return nil
}

// beginTerm writes the first charter of this peer, if the steward has handed over to it.
func (st *Stewardship) beginTerm(ctx context.Context) error {
	unlock := st.changer.lock()
	defer unlock()
	a := st.state.Authority()
	if a.NextSteward() != st.self || !slices.Equal(st.state.Stewards(), a.Succession()) {
		return nil
	}

	line, err := a.NextTerm(st.key)
	if err != nil {
		return err
	}
	e, err := a.NewCharter(line, a.AllAdmins(), "")
	if err != nil {
		return err
	}
	st.log.Info("the steward has handed over to this computer", "peer", a.Steward())
	return st.commit(ctx, e)
}
