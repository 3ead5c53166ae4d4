package members

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Health returns the problems with members, and with this peer's membership.
func (ms *Members) Health() []health.Finding {
	return slices.Concat(ms.checkOffline(), ms.checkNamesakes(), ms.checkDivergence(), ms.checkMembership(), ms.checkClock(), ms.checkAbsence(), ms.checkDraining(), ms.checkStrangers(),
		ms.RightsHealth(), ms.checkSuccessors(), ms.checkInvites(), ms.checkRendezvousKey(), ms.checkSecret(), ms.checkLateGuests(), ms.checkLinksOfEvicted(), ms.checkVersions())
}

// Present prepares findings for users. It sorts them, most severe first, and replaces the IDs
// of members by their names, because some parts of the program know only the IDs. It also
// puts the errors of libraries into plain words.
//
// Trouble on another member's computer is an alarm there and for the admins, and a note elsewhere.
func (ms *Members) Present(findings []health.Finding) []health.Finding {
	a := ms.state.Authority()
	for i := range findings {
		f := &findings[i]
		if f.IsAlarm() && f.Peer != "" && !a.IsAdmin(ms.self) {
			f.Severity = health.Note
		}

		f.Title, f.Detail = pinset.Plain(f.Title), pinset.Plain(f.Detail)
		for _, m := range a.Members() {
			if id := m.Peer.String(); strings.Contains(f.Title+f.Detail, id) {
				names := strings.NewReplacer(id, membership.Ref(a, m.Peer))
				f.Title, f.Detail = names.Replace(f.Title), names.Replace(f.Detail)
			}
		}
	}

	health.Sort(findings)
	return findings
}

func (ms *Members) checkOffline() []health.Finding {
	if ms.IsEvicted() { // the others refuse this peer, so they only seem to be offline
		return nil
	}
	a := ms.Count()
	_, isolated := ms.OfflineSince()
	if len(a.Offline) > 0 && ms.Starting() && !isolated {
		return nil
	}

	var last time.Time
	for _, id := range a.Offline {
		if at := ms.LastSeen(id); at.After(last) {
			last = at
		}
	}

	areHere := ms.ranOnThisComputer(a.Offline) && len(ms.Doubted()) == 0 // this host can have the address of a lost one
	if a.Online == 1 && !areHere {
		if n := ms.network.Connectivity(); !n.Online {
			return []health.Finding{silenceFinding(n, len(a.Offline) > 0, last)}
		}
	}
	if len(a.Offline) == 0 {
		return nil
	}

	names, advice := membership.Names(ms.state.Authority(), a.Offline), pinset.Advise("no action is needed if they will be back")
	if areHere {
		advice = pinset.Advise("start them again; they have run on this computer")
	} else if a.Online == 1 {
		advice = freshInviteAdvice
	}

	switch {
	case a.Online == 1 && len(a.Offline) > 1:
		return []health.Finding{{
			Code: "alone", Severity: health.Note, Since: last,
			Title: "this peer cannot find any other member",
			Todo:  advice,
		}}
	case len(a.Offline) == 1:
		return []health.Finding{{
			Code: "members-offline", Severity: health.Note, Since: last,
			Title: names + " is offline",
			Todo:  advice,
		}}
	}

	return []health.Finding{{
		Code: "members-offline", Severity: health.Note,
		Title:  fmt.Sprintf("%d of %d members are offline", len(a.Offline), a.Members),
		Detail: "offline: " + names,
		Todo:   pinset.Advise("no action is needed if they will be back. To see all members: %s", pinset.DoPeers),
	}}
}

// ranOnThisComputer reports whether some members have only IP addresses of this computer. Its
// connection to the Internet then cannot be why they are offline.
func (ms *Members) ranOnThisComputer(ids []peer.ID) bool {
	if len(ids) == 0 {
		return false
	}

	own, _ := manet.InterfaceMultiaddrs() // after an error, only loopback counts
	isElsewhere := func(a ma.Multiaddr) bool {
		return len(a) == 0 || !manet.IsIPLoopback(a) && !slices.ContainsFunc(own, a[:1].Equal)
	}

	states := ms.States()
	for _, id := range ids {
		if addrs := states[id].Addrs; len(addrs) == 0 || slices.ContainsFunc(addrs, isElsewhere) {
			return false
		}
	}
	return true
}

// silenceFinding describes a peer that hears no member, and gets no answer from the Internet.
func silenceFinding(n pinset.Connectivity, missesMembers bool, since time.Time) health.Finding {
	f := health.Finding{Code: "no-public-network", Severity: health.Info, Since: since, Title: noPublicNode, Todo: silenceAdvice(n)}
	if n.NoRoute {
		f.Code, f.Title = "no-internet", "pinfold cannot reach the Internet from this computer"
	}

	// Whether silence is an alarm depends on what this peer holds, so the judge decides that.
	if missesMembers {
		f.Severity = health.Note
	}
	return f
}

func (ms *Members) checkDivergence() []health.Finding {
	var differ []peer.ID
	var since time.Time
	for _, id := range ms.Count().Behind {
		at := ms.presence.of(id).behind
		if at.IsZero() || ms.Now().Sub(at) <= 2*time.Minute { // a change takes a while to reach every member
			continue
		}
		differ = append(differ, id)
		if since.IsZero() || at.Before(since) {
			since = at
		}
	}

	if len(differ) == 0 {
		return nil
	}
	advice, states := pinset.Advise("wait until the pinsets are in sync. If that takes long, run this on the other computer: %s", pinset.DoHealth.Elsewhere()), ms.States()
	if slices.ContainsFunc(differ, func(id peer.ID) bool { return states[id].Epoch != ms.state.Epoch() }) {
		advice = pinset.Advise("one side has a snapshot of the history that the other has not taken, perhaps because it does not trust it. If that lasts, each member that differs from %s asks them for an invite, and runs: %s",
			lastName(ms.state.Authority(), ms.state.Authority().Steward()), pinset.DoJoinAgain.Elsewhere())
	}

	return []health.Finding{{
		Code: "disagreement", Severity: health.Warning, Since: since,
		Title: "this peer has a different pinset than " + membership.Names(ms.state.Authority(), differ),
		Todo:  advice,
	}}
}

// RemovedTitle is the title of the health finding of a peer that is no longer a member.
const RemovedTitle = "this peer was removed from the cluster"

func (ms *Members) whyRemoved(a *identity.Authority) string {
	excluded := ms.network.Excluded()
	switch {
	case excluded == identity.Dropped, !a.HasPlace(ms.self) && !a.IsEvicted(ms.self) && excluded == "":
		return "it was a guest, and the member who let it in has lost the right to do so"
	case excluded != "", a.IsEvicted(ms.self):
		return "an admin's key has evicted it"
	case a.MayReturn(ms.self):
		return "it was offline for too long"
	}
	return "the members no longer let it in"
}

func (ms *Members) checkMembership() []health.Finding {
	a := ms.state.Authority()
	m, ok := a.Member(ms.self)
	switch {
	case !ok && a.EverMember(ms.self), ms.IsEvicted():
		return []health.Finding{{
			Code: "not-a-member", Severity: health.Warning,
			Title:  RemovedTitle,
			Detail: ms.whyRemoved(a) + "; it can read the pinset, but not change it. The members no longer talk to it, so they only seem to be offline",
			Todo:   pinset.TodoOf(ms.removedError()),
		}}
	case !ok:
		return []health.Finding{{
			Code: "not-a-member", Severity: health.Unknown,
			Title:  "this peer is not a member of the cluster yet",
			Detail: "it can read the pinset, but not change it",
			Todo:   pinset.Advise("wait until the first sync is complete"),
		}}
	case m.Lent == 0:
		return []health.Finding{{
			Code: "nothing-lent", Severity: health.Info,
			Title: "this peer lends no disk space",
			Todo:  pinset.Advise("%s", pinset.DoConfigSetGive.With("SIZE")),
		}}
	}
	return nil
}

func (ms *Members) checkClock() []health.Finding {
	ahead := ms.clockAhead()
	if ahead.Abs() < 2*time.Minute {
		return nil
	}

	direction := "ahead of"
	if ahead < 0 {
		direction = "behind"
	}

	return []health.Finding{{
		Code: "clock", Severity: health.Warning,
		Title:  fmt.Sprintf("this computer's clock is %s %s the other members' clocks", pinset.FormatRoughly(ahead.Abs()), direction),
		Detail: "the other members see wrong times in the status reports of this peer, and items may expire late",
		Todo:   pinset.Advise("synchronise the clock with a time server (NTP)"),
	}}
}

func (ms *Members) checkAbsence() (out []health.Finding) {
	a := ms.state.Authority()
	for _, m := range a.Members() {
		votes, active, _ := a.AbsenceVotes(m.Peer, ms.self)
		if votes == 0 {
			continue
		}
		out = append(out, health.Finding{
			Code: "member-absent", Severity: health.Warning, Peer: m.Peer,
			Title:  fmt.Sprintf("%s has been offline for a long time", m.Name),
			Detail: fmt.Sprintf("%d of %d members have voted to remove them; if more than half do, the member is removed, and others replace their copies", votes, active),
			Todo:   pinset.Advise("start pinfold on this member's computer if they should stay a member"),
		})
	}

	for _, m := range a.Absentees() {
		if m.Peer == ms.self || isReplacedHost(a, m) {
			continue
		}
		out = append(out, health.Finding{
			Code: "member-removed", Severity: health.Note, Peer: m.Peer, Since: ms.LastSeen(m.Peer),
			Title:  m.Name + " was removed, because they were offline for too long",
			Detail: "their copies no longer count",
			Todo:   pinset.Advise("they return when they start pinfold. If they will not be back, an admin can run: %s", pinset.DoPeersEvict.With(ms.LastNameOf(m.Peer))),
		})
	}
	return out
}

func (ms *Members) checkDraining() []health.Finding {
	if m, ok := ms.state.Authority().Member(ms.self); !ok || m.State != identity.Draining {
		return nil
	}
	return []health.Finding{{
		Code: "draining", Severity: health.Info,
		Title: "this peer is draining: it takes no new items",
		Todo:  pinset.Advise("%q works as soon as other members have its data. To stop draining: %s", pinset.DoLeave, pinset.DoDrainStop),
	}}
}

// forAdmins returns the severity of a problem that only an admin can solve.
func (ms *Members) forAdmins() health.Severity {
	if ms.state.Authority().IsAdmin(ms.self) {
		return health.Warning
	}
	return health.Note
}
