package members

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// GetSteward is the endpoint that describes the steward.
var GetSteward = api.Endpoint[api.None, Steward]{Method: "GET", Path: "/steward", Scope: pinset.ScopeRead,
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

// Steward returns the steward whom this peer obeys, and the claims of others.
func (ms *Members) Steward(context.Context) (Steward, error) { return ms.stewardOf(), nil }

func (ms *Members) stewardOf() Steward {
	a := ms.state.Authority()
	id := a.Steward()
	s := Steward{ID: id, Name: lastName(a, id), Self: id == ms.self, Admins: []string{}, Away: ms.isAway(a, id)}
	s.Online = s.Self || a.IsMember(id) && !slices.Contains(ms.Offline(), id)
	if !s.Self {
		s.LastSeen = ms.LastSeen(id)
	}
	if next := a.NextSteward(); next != "" {
		s.Next = lastName(a, next)
	}

	for _, admin := range a.AllAdmins() {
		if admin != id {
			s.Admins = append(s.Admins, lastName(a, admin))
		}
	}

	lines := ms.linesOf()
	for _, member := range slices.Sorted(maps.Keys(lines)) {
		s.addLine(a, member, lines[member])
	}
	for i := range s.Claims {
		ms.describeClaim(a, &s.Claims[i])
	}
	sortClaims(s.Claims, lines)

	for _, member := range ms.yetToAccept(a) {
		if lines[member] == nil {
			s.Behind = append(s.Behind, lastName(a, member))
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
		s.Behind = append(s.Behind, lastName(a, member))
		return
	}

	i := slices.IndexFunc(s.Claims, func(c Claim) bool { return slices.Equal(c.line, line) })
	if i < 0 {
		i = len(s.Claims)
		s.Claims = append(s.Claims, Claim{ID: line.Steward(), Accepted: []string{}, Rival: !line.BeginsWith(a.Succession()), line: line})
	}
	if member != line.Steward() {
		s.Claims[i].Accepted = append(s.Claims[i].Accepted, lastName(a, member))
	}
}

// describeClaim sets the names in a claim, and whether it is confirmed.
func (ms *Members) describeClaim(a *identity.Authority, c *Claim) {
	c.Name = ms.uniqueName(a, c.ID)
	c.Confirmed = ms.isSigned(c.line)
	for term, id := range c.line[:len(c.line)-1] {
		if !a.Succession().BeginsWith(c.line[:term+1]) {
			c.Between = append(c.Between, ms.uniqueName(a, id))
		}
	}
}

// isSigned reports whether a member has shown that the last steward of a succession has signed it.
func (ms *Members) isSigned(line identity.Succession) bool {
	if ms.state.Stewards().BeginsWith(line) {
		return true // this peer has accepted it
	}

	for id, s := range ms.statesWithClaimers() {
		theirs := s.Stewards
		signed := s.StewardsSigned
		if theirs == nil {
			last := ms.presence.of(id)
			theirs = last.stewards
			signed = last.signed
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

// uniqueName is like NameOf, but takes the name of a steward that this peer does not know from the
// other members. It returns the end of the peer ID if another member has that name. Otherwise a
// claimer could pose as that member.
func (ms *Members) uniqueName(a *identity.Authority, id peer.ID) string {
	if a.EverMember(id) {
		return membership.Ref(a, id)
	}

	name := ms.network.StewardName(id)
	others := slices.Concat(a.Members(), a.FormerMembers())
	if name == "" || slices.ContainsFunc(others, func(m identity.Record) bool { return m.Name == name }) {
		return endOf(id)
	}
	return name
}

// yetToAccept returns the other members that are not known to have accepted the last claim.
func (ms *Members) yetToAccept(a *identity.Authority) (ids []peer.ID) {
	term := a.LastClaim()
	if term == 0 {
		return nil
	}

	before := a.Succession()[:term]
	lines := ms.linesOf()
	for _, m := range a.Members() {
		if m.Peer != ms.self && before.BeginsWith(lines[m.Peer]) {
			ids = append(ids, m.Peer)
		}
	}
	return ids
}

// statesWithClaimers is like States, and adds the absent members that obey a steward whom this peer does not.
func (ms *Members) statesWithClaimers() map[peer.ID]pinset.PeerState {
	states := ms.States()
	own := ms.state.Authority().Succession()
	for _, s := range ms.network.Absentees() {
		if !own.BeginsWith(s.Stewards) {
			states[s.ID] = s
		}
	}
	return states
}

// linesOf returns the stewards that each other member has accepted, as far as this peer knows.
func (ms *Members) linesOf() map[peer.ID]identity.Succession {
	lines := map[peer.ID]identity.Succession{}
	for id, s := range ms.statesWithClaimers() {
		line := identity.Succession(s.Stewards)
		if line == nil {
			line = ms.presence.of(id).stewards
		}
		if len(line) > 0 {
			lines[id] = line
		}
	}
	return lines
}

// isAway reports whether this peer has not seen another one for the policy's time `absent`.
//
// The offline times of presence stand still while this peer is alone, as the survivor of two
// members is. So the time since the last message also counts, once this peer has looked for a while.
func (ms *Members) isAway(a *identity.Authority, id peer.ID) bool {
	if id == ms.self || !a.IsMember(ms.self) || ms.IsEvicted() {
		return false
	}
	if !a.IsMember(id) {
		return true
	}
	limit := cmp.Or(a.Policy().Absent, identity.DefaultPolicy().Absent)
	awake := ms.AwakeSince()
	hasLooked := ms.Monotonic().Sub(awake) >= min(limit, ms.cfg.Outage)
	isSilent := hasLooked && ms.Now().Sub(cmp.Or(ms.LastSeen(id), awake)) >= limit
	return slices.Contains(ms.Offline(), id) && (isSilent || ms.presence.of(id).offline >= limit)
}

// claimAsHost is the claim that leaves a shared secret open.
var claimAsHost = pinset.DoStewardClaim.With("--old", "writer")

var claimAdvice = pinset.Advise("if that computer is lost, a member can become the steward: %s", pinset.DoStewardClaim)

// leadToClaim changes the hint of a KindForbidden error if all admins have been away for long. The
// new hint says how to claim the steward's role.
func (ms *Members) leadToClaim(err error) error {
	if err == nil || pinset.KindOf(err) != pinset.KindForbidden {
		return err
	}
	a := ms.state.Authority()
	if slices.ContainsFunc(a.AllAdmins(), func(id peer.ID) bool { return !ms.isAway(a, id) }) {
		return err
	}
	return pinset.Errorf(pinset.KindForbidden, "%v", err).WithHint("no admin has been seen for a long time. If they are gone for good, a member can become the steward: %s", pinset.DoStewardClaim)
}

// checkSteward returns an error unless this peer is the steward.
func (ms *Members) checkSteward(a *identity.Authority) error {
	if a.Steward() == ms.self {
		return nil
	}
	name := lastName(a, a.Steward())
	e := pinset.Forbidden("only the steward, %s, can change who is an admin", name)
	if ms.isAway(a, a.Steward()) {
		return e.WithHint("%s has not been seen for a long time; %s", name, claimAdvice)
	}
	return e.WithHint("ask %s to run this command", name)
}

func (ms *Members) handOverFirstError() error {
	return pinset.Errorf(pinset.KindConflict, "%s is the steward, who appoints the admins, and the cluster needs one", ms.NameOf(ms.self)).
		WithHint("hand the role over to another member first: %s", pinset.DoStewardGive.With("NAME"))
}

// stewardTime is how long a command waits for the other members.
const stewardTime = 15 * time.Second

// waitUntil reports whether a condition becomes true within a time.
func waitUntil(ctx context.Context, limit time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	backoff := wait.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	for !condition() {
		if wait.Sleep(ctx, backoff.Next()) != nil {
			return false
		}
	}
	return true
}

// handOver names the next steward, and waits until its peer has begun the term.
func (ms *Members) handOver(ctx context.Context, c Change) (Outcome, error) {
	if ms.Connected()[c.Member] && ms.lacksSnapshot(c.Member) { // its last heartbeat can be older than the snapshot
		ms.network.Refresh(c.Member)
		waitUntil(ctx, stewardTime, func() bool { return !ms.lacksSnapshot(c.Member) })
	}

	out, err := ms.change(ctx, c)
	if err != nil {
		return out, err
	}
	name := ms.NameOf(c.Member)
	if c.DryRun || waitUntil(ctx, stewardTime, func() bool { return ms.state.Authority().Steward() == c.Member }) {
		out.Changes = append([]string{name + " becomes the steward"}, out.Changes...)
	} else {
		out.Notes = append(out.Notes, name+" becomes the steward as soon as their computer has got this change. Until then, keep pinfold running")
	}
	return out, nil
}

func (p *plan) handOver(ms *Members, to peer.ID) error {
	if err := cmp.Or(ms.checkSteward(p.now), ms.CheckAdmin(to)); err != nil {
		return err
	}
	if to == ms.self {
		return pinset.Errorf(pinset.KindConflict, "this computer is the steward already")
	}
	if slices.Contains(ms.Offline(), to) {
		return pinset.Errorf(pinset.KindUnavailable, "%s must be online to get the role, but is offline", ms.NameOf(to)).
			WithHint("try again when they are online. To see who is: %s", pinset.DoPeers)
	}
	if ms.lacksSnapshot(to) {
		return pinset.Errorf(pinset.KindUnavailable, "%s has not caught up with this computer yet", ms.NameOf(to)).
			WithHint("try again in a few minutes. If that does not help: %s", pinset.DoHealth)
	}

	p.promoted = to
	return p.setAdmins(ms, append(p.now.AllAdmins(), to), to)
}

// lacksSnapshot reports whether a member is in an earlier epoch. As the steward, it could not catch
// up, because it would trust only its own acknowledgement.
func (ms *Members) lacksSnapshot(id peer.ID) bool { return ms.States()[id].Epoch < ms.state.Epoch() }

// claimInvite describes the invite for `pinfold join --again`. Members do not use it up.
var claimInvite = InviteOptions{Uses: 1, ExpireIn: 30 * 24 * time.Hour, Role: "observer", Note: "for members that join again"}

// claim makes this peer the steward. The others obey it only after they have accepted that.
func (ms *Members) claim(ctx context.Context, c Change) (Outcome, error) {
	began := time.Now()
	caughtUp := ms.catchUp(ctx)
	c.Revive = true // the user's own changes
	out, err := ms.commitPlan(ctx, c, func(p *plan) error {
		p.unreached = ms.unreachedSince(began)
		return p.add(ms, c)
	})
	if !caughtUp {
		out.Notes = append(out.Notes, "this computer could not fetch all changes of the members that are online")
	}
	if err != nil || c.DryRun {
		return out, err
	}

	waitUntil(ctx, stewardTime, func() bool { return ms.IsMember(ms.self) }) // the old steward may have removed this peer for absence
	invite, err := ms.newInvite(ctx, claimInvite, false)
	if err != nil {
		out.Notes = append(out.Notes, "members that were cut off need an invite to join again, but none could be made: "+pinset.Message(err))
	} else {
		out.Invite = &invite
	}
	return out, nil
}

// unreachedSince returns the names of the other members except the steward, if no member has been
// heard since the given time. They can have a snapshot that this peer has missed.
func (ms *Members) unreachedSince(since time.Time) (names []string) {
	if slices.ContainsFunc(ms.network.Peers(), func(s pinset.PeerState) bool { return !s.LastSeen.Before(since) }) {
		return nil
	}

	a := ms.state.Authority()
	for _, m := range a.Members() {
		if m.Peer != ms.self && m.Peer != a.Steward() {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// catchUp fetches the changes of the connected members, and reports whether it has them all.
// Those of a member with another steward cannot be had.
func (ms *Members) catchUp(ctx context.Context) bool {
	asked := time.Now()
	own := ms.state.Stewards()
	for id := range ms.Connected() {
		ms.network.Refresh(id)
	}

	isMissing := func(head cid.Cid) bool {
		known, err := ms.state.Known(ctx, head)
		return err != nil || !known
	}
	return waitUntil(ctx, stewardTime, func() bool {
		return !slices.ContainsFunc(ms.network.Peers(), func(s pinset.PeerState) bool {
			canGive := s.Connected && own.BeginsWith(s.Stewards) && !ms.IsEvicted()
			return canGive && (s.LastSeen.Before(asked) || slices.ContainsFunc(s.Heads, isMissing))
		})
	})
}

// claim adds the charter of the next term, and takes the rights of the old steward. With
// Change.Since, the steward of that time loses them, too.
func (p *plan) claim(ms *Members, roleName string) error {
	switch a := p.now; {
	case a.Steward() == ms.self:
		return pinset.Errorf(pinset.KindConflict, "this computer is the steward already")
	case !a.EverMember(ms.self) || a.HasLeft(ms.self):
		return pinset.Forbidden("only a member can become the steward").WithHint("to see why this computer is none: %s", pinset.DoHealth)
	case roleName != "" && roleName != identity.RoleWriter.String():
		return pinset.Invalid("the old steward can only be evicted, or get the role writer")
	}

	old := slices.Compact([]peer.ID{p.base.Steward(), p.now.Steward()})
	old = slices.DeleteFunc(old, func(id peer.ID) bool { return id == ms.self })
	for _, id := range old {
		if p.base.IsEntitled(id) {
			p.elems = append(p.elems, identity.Confirmation(id, identity.RoleWriter))
		}
		if roleName == "" {
			p.elems = append(p.elems, identity.Eviction(id, ms.self))
			p.newKey = true
		} else {
			p.elems = append(p.elems, identity.RoleChange(id, identity.RoleWriter))
		}
	}

	admins := slices.DeleteFunc(p.base.AllAdmins(), func(id peer.ID) bool { return slices.Contains(old, id) })
	for _, id := range admins {
		if id != ms.self {
			p.notes = append(p.notes, lastName(p.now, id)+" stays an admin")
		}
	}

	line, err := p.now.NextTerm(ms.cfg.Key)
	if err != nil {
		return err
	}
	e, err := p.base.NewCharter(line, admins, "")
	p.elems = append(p.elems, e)
	p.promoted = ms.self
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
func (ms *Members) accept(ctx context.Context, c Change) (Outcome, error) {
	before := ms.state.Authority()
	claim, err := ms.claimOf(c.Member)
	if err != nil {
		return Outcome{}, err
	}

	line := claim.line
	var earlier []string
	for _, name := range claim.Between {
		earlier = append(earlier, name+" counts as a steward before "+claim.Name)
	}

	after, arrived := ms.state.IfAccepted(line)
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
	if err := ms.follow(line); err != nil {
		return out, err
	}
	if waitUntil(ctx, stewardTime, func() bool { return ms.state.Authority().Succession().BeginsWith(line) || ms.IsEvicted() }) && !ms.IsEvicted() {
		return Outcome{Changes: slices.Concat(earlier, differences(before, ms.state.Authority()))}, nil
	}

	out.Notes = []string{"this computer obeys the new steward as soon as it has got the changes. If that takes long: pinfold health"}
	return out, nil
}

// claimOf returns the best claim of a member, or an error if this peer cannot accept that.
func (ms *Members) claimOf(id peer.ID) (Claim, error) {
	s := ms.stewardOf()
	var c Claim
	if i := slices.IndexFunc(s.Claims, func(c Claim) bool { return c.ID == id }); i >= 0 {
		c = s.Claims[i]
	}

	switch name := ms.uniqueName(ms.state.Authority(), id); {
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
func (ms *Members) follow(line identity.Succession) error {
	if err := ms.state.AcceptStewards(line); err != nil {
		return err
	}
	ms.cfg.Log.Info("accepted a new steward", "peer", line.Steward())
	for id := range ms.statesWithClaimers() {
		ms.network.Refresh(id)
	}
	return nil
}
