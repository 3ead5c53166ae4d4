package rights

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Checker has the health checks of all jobs but the Replacer.
type Checker struct {
	thisPeer
	arrivals    *arrivals
	rendezvous  *rendezvous
	inviter     *Inviter
	secret      *SharedSecret
	stewardship *Stewardship
	computers   *NewComputers
}

// Health returns all problems with rights, including those of Urgent.
func (hc *Checker) Health() []health.Finding {
	return slices.Concat(
		hc.checkAbsence(), hc.Urgent(), hc.inviter.checkInvites(), hc.rendezvous.checkRendezvousKey(),
		hc.secret.checkSecret(), hc.secret.checkLateGuests(), hc.checkLinksOfEvicted(), hc.checkLevel(hc.state.Authority()),
	)
}

// Urgent reports what threatens the group, or waits for an admin.
func (hc *Checker) Urgent() []health.Finding {
	s := hc.stewardship.stewardOf()
	if len(s.Claims) == 1 && hc.computers.isOwnNewComputer(s.Claims[0]) {
		return []health.Finding{kindReplaced.Found(nil).About("replaced")} // it explains all else
	}
	return slices.Concat(hc.checkClaims(s), hc.checkBehind(), hc.checkRefusals(), hc.checkStewardAway(s), hc.checkVoid(), hc.checkGuests(), hc.checkLongGone())
}

// checkClaims leaves out a handover, whose charter arrives a moment after the heartbeat.
func (hc *Checker) checkClaims(s Steward) (out []health.Finding) {
	for _, c := range s.Claims {
		if c.ID == hc.state.Authority().NextSteward() && !c.Rival && len(c.Between) == 0 {
			continue
		}
		if !c.Confirmed {
			out = append(out, unconfirmedFinding(s, c))
			continue
		}

		kind := kindStewardClaim
		if c.Rival {
			kind = kindStewardRival
		} else if hc.state.Stewards().BeginsWith(c.line) {
			kind = kindStewardAwaited
		} else if hc.computers.isAskedAbout(c) {
			continue
		}

		f := kind.Found(health.Args{"member": c.Name, "steward": s.Name}).About(c.Name)
		if len(c.Accepted) > 0 {
			f.Detail += ": " + strings.Join(c.Accepted, ", ")
		}
		out = append(out, f)
	}
	return out
}

func unconfirmedFinding(s Steward, c Claim) health.Finding {
	f := kindStewardUnconfirmed.Found(health.Args{"rumour": c.WhyUnconfirmed(), "member": c.Name}).About(c.Name)
	if c.ID == s.ID {
		f.Todo = pinset.Advise("ask that member why. If it is a mistake, they get an invite from %s, and run: %s", s.Name, pinset.DoJoinAgain.Elsewhere())
	}
	return f
}

// checkBehind reports online members that have not accepted this peer's steward. The steward also
// sees the offline ones that will not follow by themselves.
func (hc *Checker) checkBehind() []health.Finding {
	a := hc.state.Authority()
	offline := hc.members.Offline()
	lines := hc.stewardship.linesOf()
	behind := map[peer.ID]bool{}
	for id, line := range lines {
		isBehind := len(line) < len(a.Succession()) && a.Succession().BeginsWith(line)
		if isBehind && a.IsMember(id) && !slices.Contains(offline, id) && hc.members.Presence(id).ObeysOthers {
			behind[id] = true
		}
	}

	if a.Steward() == hc.self {
		for _, id := range hc.stewardship.yetToAccept(a) {
			if lines[id] != nil || hc.members.Presence(id).IsApart { // a newcomer's first heartbeat may be on its way
				behind[id] = true
			}
		}
	}

	if len(behind) == 0 {
		return nil
	}
	name := membership.LastName(a, a.Steward())
	ids := slices.Sorted(maps.Keys(behind))
	kind := kindStewardNotAccepted
	if a.StewardHasNewComputer() {
		kind = kindYesMissing
	}
	return []health.Finding{kind.Found(health.Args{"steward": name, "members": membership.Names(a, ids)}).SeenWith(ids...)}
}

// checkRefusals reports the members that refuse this peer, although they could not evict it.
func (hc *Checker) checkRefusals() (out []health.Finding) {
	a := hc.state.Authority()
	refusals := hc.network.Refusals()
	if len(refusals) == 0 || hc.members.IsEvicted() || !a.IsEntitled(hc.self) {
		return nil
	}

	advice := pinset.Advise("ask %s, the steward, whether that is true", membership.LastName(a, a.Steward()))
	if a.Steward() == hc.self {
		advice = pinset.Advise("ask that member why. To see whether somebody claims your role: %s", pinset.DoSteward)
	}

	for _, id := range slices.Sorted(maps.Keys(refusals)) {
		reason := "it was evicted"
		if refusals[id] == identity.Dropped {
			reason = "it has lost its place as a guest"
		}
		out = append(out, kindRefusedByMember.Found(health.Args{"member": membership.LastName(a, id), "reason": reason}).About(id.String()).WithCure(advice))
	}
	return out
}

func (hc *Checker) checkStewardAway(s Steward) []health.Finding {
	if !s.Away || s.HasConfirmedClaim() || hc.computers.isInQuestion(s.ID) {
		return nil
	}

	f := kindStewardAway.Found(health.Args{"steward": hc.members.LastNameOf(s.ID)}).From(s.LastSeen)
	if hc.members.IsServer(s.ID) {
		f.Todo = pinset.Advise("hosts can still join and be replaced. If that host is gone for good, run this on one member: %s", claimAsHost)
	}
	if len(s.Admins) == 0 {
		f.Detail = "without an admin, nobody can change roles or the policy, or evict a member"
	}
	return []health.Finding{f}
}

const (
	voidTime     = 7 * 24 * time.Hour // how long a change that does not count is reported
	voidNewTime  = time.Hour          // how long it is a warning
	maxVoidShown = 10
)

// checkVoid reports recent changes of former admins that do not count.
func (hc *Checker) checkVoid() (out []health.Finding) {
	a := hc.state.Authority()
	commands := map[peer.ID][]pinset.Action{}
	hasNew := map[peer.ID]bool{}
	for _, v := range a.Void() {
		if hc.arrivals.isSince(v.ID, hc.clock.Now().Add(-voidTime)) {
			commands[v.Author] = append(commands[v.Author], commandFor(a, v))
		}
		if hc.arrivals.isSince(v.ID, hc.clock.Now().Add(-voidNewTime)) {
			hasNew[v.Author] = true
		}
	}

	for _, author := range slices.Sorted(maps.Keys(commands)) {
		kind := kindChangeVoid
		if !hasNew[author] { // everybody has been notified, and no command ends it
			kind = kindOldChangeVoid
		}
		f := kind.Found(health.Args{"member": membership.LastName(a, author)}).About(membership.LastName(a, author))

		all := commands[author]
		if a.IsAdmin(hc.self) {
			f.Todo = pinset.Advise("%s. Only if the member has really made them, and you want them, you can repeat them:", f.Todo)
			for _, command := range all[:min(len(all), maxVoidShown)] {
				f.Todo = pinset.Advise("%s\n%s", f.Todo, command)
			}
		}
		out = append(out, f)
	}
	return out
}

// checkGuests tells the admins who waits for them, and a guest why it cannot invite. It leaves out
// newcomers whom an admin's peer is about to confirm by itself.
func (hc *Checker) checkGuests() []health.Finding {
	a := hc.state.Authority()
	var guests []peer.ID
	for _, m := range a.Members() {
		isOfConcern := a.IsGuest(m.Peer) && (m.Peer == hc.self || a.IsAdmin(hc.self))
		if isOfConcern && !hc.inviter.isAboutToBeConfirmed(a, m.Peer) && !hc.computers.isInQuestion(m.Peer) {
			guests = append(guests, m.Peer)
		}
	}

	switch {
	case len(guests) == 0:
		return nil
	case !a.IsAdmin(hc.self):
		return []health.Finding{kindGuest.Found(health.Args{"inviter": membership.LastName(a, a.InvitedBy(hc.self)), "member": hc.members.NameOf(hc.self)})}
	}

	var advice pinset.Todo
	if len(guests) == 1 {
		advice = pinset.Advise("if you know them: %s", pinset.DoPeersConfirm.With(hc.members.NameOf(guests[0])))
	}

	return []health.Finding{kindGuestsWait.Found(health.Args{"members": membership.Names(a, guests)}).WithCure(advice)}
}

// longGone is the time after which admins are reminded of a former member that could return.
const longGone = 90 * 24 * time.Hour

func (hc *Checker) checkLongGone() (out []health.Finding) {
	a := hc.state.Authority()
	if !a.IsAdmin(hc.self) {
		return nil
	}

	for _, m := range a.FormerMembers() {
		if isReplacedHost(a, m) {
			continue
		}
		p := hc.members.Presence(m.Peer)
		if p.Offline < longGone && (p.LastSeen.IsZero() || hc.clock.Now().Sub(p.LastSeen) < longGone) {
			continue
		}
		out = append(out, kindFormerMember.Found(health.Args{
			"member": m.Name,
			"time":   pinset.FormatDuration(longGone),
			"role":   a.Role(m.Peer),
			"id":     m.Peer,
		}).From(p.LastSeen))
	}
	return out
}

func (hc *Checker) checkAbsence() (out []health.Finding) {
	a := hc.state.Authority()
	for _, m := range a.Members() {
		if hc.members.Presence(m.Peer).IsSilent && !hc.computers.isInQuestion(m.Peer) {
			args := health.Args{"member": hc.members.NameOf(m.Peer), "time": pinset.FormatDuration(members.SilenceLimit(a.Policy().Absent))}
			out = append(out, kindSilent.Found(args).On(m.Peer).From(hc.members.LastSeen(m.Peer)))
			continue
		}

		votes, active, _ := a.AbsenceVotes(m.Peer, hc.self)
		if votes == 0 {
			continue
		}
		out = append(out, kindMemberAbsent.Found(health.Args{"member": hc.members.NameOf(m.Peer), "votes": votes, "all": active}).On(m.Peer))
	}

	for _, m := range a.Absentees() {
		isRoutine := hc.isUnmetServer(m.Peer) || isReplacedHost(a, m)
		if m.Peer == hc.self || isRoutine || hc.computers.isInQuestion(m.Peer) {
			continue
		}
		out = append(out, kindMemberRemoved.Found(health.Args{"member": hc.members.LastNameOf(m.Peer)}).On(m.Peer).From(hc.members.LastSeen(m.Peer)))
	}
	return out
}

// checkLevel says who keeps the cluster below identity.ConvergeLevel.
func (hc *Checker) checkLevel(a *identity.Authority) []health.Finding {
	if a.Level() >= identity.ConvergeLevel || !a.IsMember(hc.self) {
		return nil
	}

	hasAdmin := slices.ContainsFunc(a.AllAdmins(), func(id peer.ID) bool { return !hc.members.IsLongOffline(a, id) })
	missing := a.Lacking(identity.ConvergeLevel)
	if len(missing) == 0 && !hasAdmin {
		missing = a.AllAdmins() // only their peers raise the level
	}
	if len(missing) == 0 {
		return nil
	}

	var names []string
	for _, id := range missing {
		names = append(names, hc.members.LastNameOf(id))
	}
	slices.Sort(names)

	f := kindLevelWaits.Found(health.Args{"members": strings.Join(names, ", ")})
	if !hasAdmin && !hc.stewardship.stewardOf().HasConfirmedClaim() {
		f.Todo = pinset.Advise("%s\nNo admin has been seen for a long time. If they are gone for good, first run: %s", f.Todo, claimAsHost)
	}
	return []health.Finding{f}
}

// checkLinksOfEvicted reports links whose invite an evicted admin has seen. They stay, because
// another cluster may keep its data here.
func (hc *Checker) checkLinksOfEvicted() (out []health.Finding) {
	a := hc.state.Authority()
	for _, l := range a.Links() {
		if a.IsEvicted(l.Author) {
			out = append(out, kindLinkExposed.Found(health.Args{"link": l.Name}).About(l.Name))
		}
	}
	return out
}
