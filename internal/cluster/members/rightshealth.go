package members

import (
	"fmt"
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

		f := health.Finding{
			Code: "steward-claim", Severity: health.Warning,
			Title:  fmt.Sprintf("%s wants to replace %s as the steward, who appoints the admins", c.Name, s.Name),
			Detail: "this peer gets no changes from those who follow " + c.Name,
			Todo:   pinset.Advise("ask %s in person. If the claim is right: %s. If not, do not accept it", c.Name, pinset.DoStewardAccept.With(c.Name)),
		}
		if len(c.Accepted) > 0 {
			f.Detail += ": " + strings.Join(c.Accepted, ", ")
		}
		if c.Rival {
			f.Code, f.Title = "steward-rival", fmt.Sprintf("some members obey %s as the steward, but this peer obeys %s", c.Name, s.Name)
			f.Todo = pinset.Advise("agree on one steward. The other side then gets an invite from that member, and runs: %s", pinset.DoJoinAgain.Elsewhere())
		} else if ms.state.Stewards().BeginsWith(c.line) {
			f.Code, f.Title = "steward-awaited", "this peer has accepted "+c.Name+" as the steward, but has not got their changes yet"
			f.Todo = pinset.Advise("wait until %s is online. If that does not help, ask them for an invite, and run: %s", c.Name, pinset.DoJoinAgain)
		}
		out = append(out, f)
	}
	return out
}

func unconfirmedFinding(s Steward, c Claim) health.Finding {
	f := health.Finding{
		Code: "steward-unconfirmed", Severity: health.Warning,
		Title:  c.WhyUnconfirmed(),
		Detail: "anybody can say that, so this peer cannot accept it",
		Todo:   pinset.Advise("ask %s in person. If they have claimed the role, wait until their computer is online", c.Name),
	}
	if c.ID == s.ID {
		f.Todo = pinset.Advise("ask that member why. If it is a mistake, they get an invite from %s, and run: %s", s.Name, pinset.DoJoinAgain.Elsewhere())
	}
	return f
}

// checkBehind reports online members that have not accepted this peer's steward. The steward also
// sees the offline ones that will not follow by themselves.
func (ms *Members) checkBehind() []health.Finding {
	a, offline, lines := ms.state.Authority(), ms.Offline(), ms.linesOf()
	behind := map[peer.ID]bool{}
	for id, line := range lines {
		isBehind := len(line) < len(a.Line()) && a.Line().BeginsWith(line)
		if isBehind && a.IsMember(id) && !slices.Contains(offline, id) && ms.presence.of(id).disagrees(ms.Now(), settleTime) {
			behind[id] = true
		}
	}

	if a.Steward() == ms.self {
		for _, id := range ms.yetToAccept(a) {
			seen := ms.presence.of(id)
			if lines[id] != nil || seen.isLong(ms.Now()) { // a newcomer's first heartbeat may be on its way
				behind[id] = true
			}
		}
	}

	if len(behind) == 0 {
		return nil
	}
	name := lastName(a, a.Steward())
	return []health.Finding{{
		Code: "steward-not-accepted", Severity: health.Warning,
		Title:  fmt.Sprintf("these members have not accepted %s as the steward: %s", name, membership.Names(a, slices.Collect(maps.Keys(behind)))),
		Detail: "they get no new changes, so the others make temporary copies of their share",
		Todo:   pinset.Advise("ask each of them to run: %s", pinset.DoStewardAccept.With(name).Elsewhere()),
	}}
}

// checkRefusals reports the members that refuse this peer, although they could not evict it.
func (ms *Members) checkRefusals() (out []health.Finding) {
	a, refusals := ms.state.Authority(), ms.network.Refusals()
	if len(refusals) == 0 || ms.IsEvicted() || !a.HasPlace(ms.self) {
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
		out = append(out, health.Finding{
			Code: "refused-by-member", Severity: health.Warning,
			Title:  fmt.Sprintf("%s refuses this peer and says that %s. No admin has confirmed that", lastName(a, id), reason),
			Detail: "this peer goes on working, but that member takes no changes from it",
			Todo:   advice,
		})
	}
	return out
}

func (ms *Members) checkStewardAway(s Steward) []health.Finding {
	isDoubted := ms.Doubted()[s.ID]
	if !s.Away && !isDoubted || s.HasConfirmedClaim() {
		return nil
	}
	if isDoubted {
		return []health.Finding{{
			Code: "steward-in-doubt", Severity: health.Warning, Since: s.LastSeen,
			Title:  "the steward, " + s.Name + ", is offline, and a new member has taken that name",
			Detail: "without the steward, newcomers stay guests, and the history is not compacted",
			Todo: pinset.Advise("anybody can take a name, so check that the disk is really lost. If its key was saved: stop that host once all items are safe, empty its data directory, run %q, and start it. "+
				"Otherwise, run this on one member, which closes the shared secret: %s",
				pinset.DoKeyRestore.With("FILE").Elsewhere(), pinset.DoStewardClaim),
		}}
	}

	f := health.Finding{
		Code: "steward-away", Severity: health.Warning, Since: s.LastSeen,
		Title:  s.Name + ", who appoints the admins, has not been seen for a long time",
		Detail: "without this steward, nobody can change who is an admin",
		Todo:   pinset.Advise("no action is needed if they will be back; %s", claimAdvice),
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
	a, commands := ms.state.Authority(), map[peer.ID][]pinset.Action{}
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
		f := health.Finding{
			Code: "change-void", Severity: health.Warning,
			Title:  fmt.Sprintf("changes by %s do not count, because they are no longer an admin", lastName(a, author)),
			Detail: "they came too late, or were undone. A thief may have made them with the member's key",
			Todo:   pinset.Advise("no action is needed"),
		}
		if !hasNew[author] { // everybody has been notified, and no command ends it
			f.Severity = health.Note
		}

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
		if a.IsGuest(m.Peer) && (m.Peer == ms.self || a.IsAdmin(ms.self)) && !ms.isAboutToBeConfirmed(a, m.Peer) {
			guests = append(guests, m.Peer)
		}
	}

	switch {
	case len(guests) == 0:
		return nil
	case !a.IsAdmin(ms.self):
		return []health.Finding{{
			Code: "guest", Severity: health.Info,
			Title:  "this peer is a guest until an admin confirms it",
			Detail: "it cannot invite others, and loses its place if " + lastName(a, a.InvitedBy(ms.self)) + " does",
			Todo:   pinset.Advise("ask an admin to run: %s", pinset.DoPeersConfirm.With(ms.NameOf(ms.self)).Elsewhere()),
		}}
	}

	advice := pinset.Advise("if you know them: %s", pinset.DoPeersConfirm.With(ms.NameOf(guests[0])))
	if len(guests) > 1 {
		advice = pinset.Advise("for each one that you know: %s", pinset.DoPeersConfirm.With("NAME"))
	}

	return []health.Finding{{
		Code: "guests-wait", Severity: health.Info,
		Title:  "guests wait for an admin to confirm them: " + membership.Names(a, guests),
		Detail: "until then, they cannot invite others, and no member deletes a copy because a guest has it",
		Todo:   advice,
	}}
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
		out = append(out, health.Finding{
			Code: "former-member", Severity: health.Info, Since: p.lastSeen,
			Title: fmt.Sprintf("%s has been gone for over %s, and could still return with the role %s", m.Name, pinset.FormatDuration(longGone), a.Role(m.Peer)),
			Todo:  pinset.Advise("if they will not be back: %s", pinset.DoPeersEvict.With(m.Peer)),
		})
	}
	return out
}
