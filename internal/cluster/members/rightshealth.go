package members

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// RightsHealth reports what threatens the group, or waits for an admin.
func (ms *Members) RightsHealth() []health.Finding {
	s := ms.stewardOf()
	if len(s.Claims) == 1 && ms.isOwnNewComputer(s.Claims[0]) {
		return []health.Finding{kindReplaced.Found(nil).About("replaced")} // it explains all else
	}
	return slices.Concat(ms.checkClaims(s), ms.checkBehind(), ms.checkRefusals(), ms.checkStewardAway(s), ms.checkVoid(), ms.checkGuests(), ms.checkLongGone())
}

// checkClaims leaves out a handover, whose charter arrives a moment after the heartbeat.
func (ms *Members) checkClaims(s Steward) (out []health.Finding) {
	for _, c := range s.Claims {
		if c.ID == ms.state.Authority().NextSteward() && !c.Rival && len(c.Between) == 0 {
			continue
		}
		if !c.Confirmed {
			out = append(out, unconfirmedFinding(s, c))
			continue
		}

		kind := kindStewardClaim
		if c.Rival {
			kind = kindStewardRival
		} else if ms.state.Stewards().BeginsWith(c.line) {
			kind = kindStewardAwaited
		} else if ms.isAskedAbout(c) {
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
func (ms *Members) checkBehind() []health.Finding {
	a := ms.state.Authority()
	offline := ms.Offline()
	lines := ms.linesOf()
	behind := map[peer.ID]bool{}
	for id, line := range lines {
		isBehind := len(line) < len(a.Succession()) && a.Succession().BeginsWith(line)
		if isBehind && a.IsMember(id) && !slices.Contains(offline, id) && ms.presence.of(id).disagrees(ms.Monotonic(), settleTime) {
			behind[id] = true
		}
	}

	if a.Steward() == ms.self {
		for _, id := range ms.yetToAccept(a) {
			seen := ms.presence.of(id)
			if lines[id] != nil || seen.isLong(ms.Monotonic()) { // a newcomer's first heartbeat may be on its way
				behind[id] = true
			}
		}
	}

	if len(behind) == 0 {
		return nil
	}
	name := lastName(a, a.Steward())
	ids := slices.Sorted(maps.Keys(behind))
	kind := kindStewardNotAccepted
	if a.StewardHasNewComputer() {
		kind = kindYesMissing
	}
	return []health.Finding{kind.Found(health.Args{"steward": name, "members": membership.Names(a, ids)}).SeenWith(ids...)}
}

// checkRefusals reports the members that refuse this peer, although they could not evict it.
func (ms *Members) checkRefusals() (out []health.Finding) {
	a := ms.state.Authority()
	refusals := ms.network.Refusals()
	if len(refusals) == 0 || ms.IsEvicted() || !a.IsEntitled(ms.self) {
		return nil
	}

	advice := pinset.Advise("ask %s, the steward, whether that is true", lastName(a, a.Steward()))
	if a.Steward() == ms.self {
		advice = pinset.Advise("ask that member why. To see whether somebody claims your role: %s", pinset.DoSteward)
	}

	for _, id := range slices.Sorted(maps.Keys(refusals)) {
		reason := "it was evicted"
		if refusals[id] == identity.Dropped {
			reason = "it has lost its place as a guest"
		}
		out = append(out, kindRefusedByMember.Found(health.Args{"member": lastName(a, id), "reason": reason}).About(id.String()).WithCure(advice))
	}
	return out
}

func (ms *Members) checkStewardAway(s Steward) []health.Finding {
	if !s.Away || s.HasConfirmedClaim() || ms.isInQuestion(s.ID) {
		return nil
	}

	f := kindStewardAway.Found(health.Args{"steward": ms.LastNameOf(s.ID)}).From(s.LastSeen)
	if ms.IsServer(s.ID) {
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
func (ms *Members) checkVoid() (out []health.Finding) {
	a := ms.state.Authority()
	commands := map[peer.ID][]pinset.Action{}
	hasNew := map[peer.ID]bool{}
	for _, v := range a.Void() {
		if ms.arrivals.isSince(v.ID, ms.Now().Add(-voidTime)) {
			commands[v.Author] = append(commands[v.Author], commandFor(a, v))
		}
		if ms.arrivals.isSince(v.ID, ms.Now().Add(-voidNewTime)) {
			hasNew[v.Author] = true
		}
	}

	for _, author := range slices.Sorted(maps.Keys(commands)) {
		kind := kindChangeVoid
		if !hasNew[author] { // everybody has been notified, and no command ends it
			kind = kindOldChangeVoid
		}
		f := kind.Found(health.Args{"member": lastName(a, author)}).About(lastName(a, author))

		all := commands[author]
		if a.IsAdmin(ms.self) {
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
func (ms *Members) checkGuests() []health.Finding {
	a := ms.state.Authority()
	var guests []peer.ID
	for _, m := range a.Members() {
		isOfConcern := a.IsGuest(m.Peer) && (m.Peer == ms.self || a.IsAdmin(ms.self))
		if isOfConcern && !ms.isAboutToBeConfirmed(a, m.Peer) && !ms.isInQuestion(m.Peer) {
			guests = append(guests, m.Peer)
		}
	}

	switch {
	case len(guests) == 0:
		return nil
	case !a.IsAdmin(ms.self):
		return []health.Finding{kindGuest.Found(health.Args{"inviter": lastName(a, a.InvitedBy(ms.self)), "member": ms.NameOf(ms.self)})}
	}

	var advice pinset.Todo
	if len(guests) == 1 {
		advice = pinset.Advise("if you know them: %s", pinset.DoPeersConfirm.With(ms.NameOf(guests[0])))
	}

	return []health.Finding{kindGuestsWait.Found(health.Args{"members": membership.Names(a, guests)}).WithCure(advice)}
}

// isAboutToBeConfirmed reports whether the admin who has invited a guest is online.
func (ms *Members) isAboutToBeConfirmed(a *identity.Authority, guest peer.ID) bool {
	by := a.InvitedBy(guest)
	isOnline := by == ms.self || ms.Connected()[by]
	return a.IsAdmin(by) && isOnline && slices.Contains(a.OwnGuests(by, ms.Now()), guest)
}

// longGone is the time after which admins are reminded of a former member that could return.
const longGone = 90 * 24 * time.Hour

func (ms *Members) checkLongGone() (out []health.Finding) {
	a := ms.state.Authority()
	if !a.IsAdmin(ms.self) {
		return nil
	}

	for _, m := range a.FormerMembers() {
		if isReplacedHost(a, m) {
			continue
		}
		p := ms.presence.of(m.Peer)
		if p.offline < longGone && (p.lastSeen.IsZero() || ms.Now().Sub(p.lastSeen) < longGone) {
			continue
		}
		out = append(out, kindFormerMember.Found(health.Args{
			"member": m.Name,
			"time":   pinset.FormatDuration(longGone),
			"role":   a.Role(m.Peer),
			"id":     m.Peer,
		}).From(p.lastSeen))
	}
	return out
}
