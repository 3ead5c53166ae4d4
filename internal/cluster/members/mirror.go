package members

import (
	"cmp"
	"context"
	"slices"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// AddMirror makes this peer also hold what another member holds or has added. It takes a name or a peer
// id. With pinset.MirrorAll, it holds the whole pinset.
func (ms *Members) AddMirror(ctx context.Context, of string) error {
	a := ms.state.Authority()
	setting := of
	if of != pinset.MirrorAll {
		m, err := membership.Find(a, of)
		if err != nil {
			return err
		}
		if m.Peer == ms.self {
			return pinset.Invalid("mirror %q: that is this computer", of).WithHint("%s", pinset.DoPeers)
		}
		setting = cmp.Or(m.Replaces, m.Peer).String() // all later replacements name the first member, too
	}
	if a.Role(ms.self) == identity.RoleObserver {
		return pinset.Errorf(pinset.KindForbidden, "mirror %q: this computer is an observer, which stores nothing", of).
			WithHint("ask an admin of the cluster for the role keeper. If all admins are gone, a member can become the steward: %s", pinset.DoStewardClaim)
	}

	return ms.cfg.Record.Change(ctx, func(r *identity.Record) error {
		mirrors := append(slices.Clone(r.Mirrors), setting)
		slices.Sort(mirrors)
		r.Mirrors = slices.Compact(mirrors)
		return nil
	})
}

// RemoveMirror undoes AddMirror.
func (ms *Members) RemoveMirror(ctx context.Context, of string) error {
	return ms.cfg.Record.Change(ctx, func(r *identity.Record) error {
		setting, err := membership.FindMirror(ms.state.Authority(), r.Mirrors, of)
		if err != nil {
			return err
		}
		r.Mirrors = slices.DeleteFunc(slices.Clone(r.Mirrors), func(m string) bool { return m == setting })
		return nil
	})
}

// AsAdder returns what the field By of a pin gains when a user or a source adds the pin here.
func (ms *Members) AsAdder() pinset.Adders {
	self, _ := ms.state.Authority().Member(ms.self)
	return pinset.AddersOf(ms.self, self.Replaces)
}

// MakerOf returns the name of the member that has made a version. A first version knows only who has added or renamed it.
func (ms *Members) MakerOf(v pinset.Pin) string {
	var names []string
	for _, id := range ms.IDs() {
		if slices.ContainsFunc(append(membership.EarlierComputers(ms.state.Authority(), id), id), func(computer peer.ID) bool {
			return v.IsMadeBy(computer, nil) || len(v.Seen) == 0 && v.By.Overlaps(pinset.AddersOf(computer))
		}) {
			names = append(names, ms.NameOf(id))
		}
	}
	if len(names) == 0 && len(v.Seen)+len(v.By) > 0 {
		return "a former member"
	}
	slices.Sort(names)
	return english.WordSeries(names, "or")
}

// adderGroups contains the sets of peers that count as one member.
type adderGroups struct {
	of     *identity.Authority
	groups map[peer.ID]pinset.Adders // by the first computer of a member, or by the key of a secret
}

// AreOneMember reports whether adders are the computers of one member, or hosts that came by one shared secret.
func (ms *Members) AreOneMember(adders pinset.Adders) bool {
	if len(adders) < 2 {
		return len(adders) == 1
	}

	known := ms.adderGroups.Load()
	if a := ms.state.Authority(); known == nil || known.of != a {
		known = &adderGroups{a, groupAdders(a)}
		ms.adderGroups.Store(known)
	}
	for _, group := range known.groups {
		if group.Includes(adders) {
			return true
		}
	}
	return false
}

func groupAdders(a *identity.Authority) map[peer.ID]pinset.Adders {
	groups := map[peer.ID]pinset.Adders{}
	for _, m := range slices.Concat(a.Members(), a.FormerMembers()) {
		if m.Replaces != "" {
			groups[m.Replaces] = groups[m.Replaces].With(pinset.AddersOf(m.Peer, m.Replaces))
		}
	}
	for _, invite := range a.Invites() {
		if invite.IsSecret() { // its maker is the host that has brought the secret
			groups[invite.Key] = pinset.AddersOf(append(invite.Joined, invite.Maker)...)
		}
	}
	return groups
}

// IsMirrorOf reports whether this peer mirrors a member by name, and not only as part of all pins.
func (ms *Members) IsMirrorOf(m identity.Record) bool {
	self, _ := ms.state.Authority().Member(ms.self)
	of := membership.MirroredMembers(self.Mirrors)
	return slices.Contains(of, m.Peer) || slices.Contains(of, m.Replaces)
}
