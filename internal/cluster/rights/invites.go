package rights

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// newTerms checks that this peer may create an invite, and returns the change that does so.
func (iv *Inviter) newTerms(key peer.ID, o InviteOptions) (t identity.Terms, e identity.Element, err error) {
	t = identity.Terms{Uses: uint64(o.Uses), Note: o.Note}
	if t.Role, err = identity.ParseRole(cmp.Or(o.Role, "default")); err != nil || t.Role == identity.RoleAdmin {
		return t, e, pinset.Invalid("an invite cannot give the role %q", o.Role).
			WithHint("choose writer, keeper or observer. To make a member an admin after they have joined: %s", pinset.DoPeersRole.With("NAME", "admin"))
	}
	if o.Uses < 0 || o.ExpireIn < 0 {
		return t, e, pinset.Invalid("the limits of an invite cannot be negative").WithHint("0 means no limit")
	}
	if o.ExpireIn > 0 {
		t.Expire = iv.clock.Now().Add(o.ExpireIn).Add(time.Second - 1).Truncate(time.Second).UTC()
	}
	if err := iv.checkInviter(t.Role); err != nil {
		return t, e, err
	}

	e, err = t.Element(key)
	return t, e, pinset.Wrap(pinset.KindInvalid, err, "invite")
}

// checkInviter returns an error unless this peer may invite with a role.
func (iv *Inviter) checkInviter(gives identity.Role) error {
	if !iv.members.IsMember(iv.self) || iv.members.IsEvicted() {
		return iv.members.CheckWriter()
	}
	if err := iv.state.Authority().CheckInviter(iv.self, gives); errors.Is(err, identity.ErrGuest) {
		return pinset.Forbidden("%v", err).WithHint("ask an admin to run: %s", pinset.DoPeersConfirm.With(iv.members.NameOf(iv.self)).Elsewhere())
	} else if err != nil {
		return pinset.Forbidden("%v", err).WithHint("ask an admin for the invite. To see who is one: %s", pinset.DoPeers)
	}
	return nil
}

// defaultRole returns the role that the policy gives to a peer for whom nobody has chosen one.
func defaultRole(a *identity.Authority) identity.Role { return a.Role("") }

// roleGiven returns the role of those who join with an invite now.
func roleGiven(a *identity.Authority, t identity.Terms) string {
	return cmp.Or(t.Role, defaultRole(a)).String()
}

// waitForWriter waits up to five seconds until another writer has the given delta of this peer.
func (iv *Inviter) waitForWriter(ctx context.Context, delta cid.Cid) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	backoff := wait.Backoff{First: 10 * time.Millisecond, Max: 500 * time.Millisecond}
	for {
		a := iv.state.Authority()
		own := iv.state.Summary().Heads
		var writers []peer.ID
		for _, s := range iv.network.Peers() {
			if !s.Connected || !a.MayAdmit(s.ID) {
				continue
			}
			writers = append(writers, s.ID)
			if slices.Contains(s.Heads, delta) || slices.Equal(s.Heads, own) {
				return true
			}
		}

		if len(writers) == 0 {
			return false
		}
		iv.network.Refresh(writers[rand.IntN(len(writers))]) // its next heartbeat can be seconds away
		if wait.Sleep(ctx, backoff.Next()) != nil {
			return false
		}
	}
}

// InviteList contains all invites of the cluster.
type InviteList struct {
	Invites []ListedInvite `json:"invites"` // oldest first
	Roles   []string       `json:"roles"`   // roles with which this peer may invite, the default first; empty if it may not invite

	Former   []FormerMember `json:"former,omitempty"`   // those who need no invite to return, unless an admin evicts them
	Excluded []FormerMember `json:"excluded,omitempty"` // those who were evicted, and guests who have lost their entitlement

	Replaceable []FormerMember `json:"replaceable,omitempty"` // those of them whose place nobody has taken
}

// FormerMember is a peer that was a member.
type FormerMember struct {
	ID        peer.ID `json:"id"`
	Name      string  `json:"name"`
	InvitedBy peer.ID `json:"invited_by,omitempty"` // empty for the founder
}

// ListedInvite describes an invite without its secret text.
type ListedInvite struct {
	ID       string    `json:"id"`
	By       string    `json:"by"`               // name of the member who has made the invite
	Role     string    `json:"role"`             // role of those who join
	Uses     uint64    `json:"uses"`             // how many peers can join, or 0 for any number
	Expires  time.Time `json:"expires,omitzero"` // zero if the invite does not expire
	Note     string    `json:"note,omitempty"`
	State    string    `json:"state"`     // open, used up, expired or closed
	Joined   []string  `json:"joined"`    // names of the peers that were admitted with the invite
	MayClose bool      `json:"may_close"` // whether this peer may close the invite
}

var inviteStates = map[error]string{nil: "open", identity.ErrInviteUsedUp: "used up", identity.ErrInviteExpired: "expired", identity.ErrInviteClosed: "closed"}

// Invites returns all invites, including those that have ended.
func (iv *Inviter) Invites(context.Context) (InviteList, error) {
	a := iv.state.Authority()
	out := InviteList{Invites: []ListedInvite{}, Roles: []string{}}
	member := a.IsMember(iv.self) && !iv.members.IsEvicted()
	for _, s := range a.Invites() {
		i := ListedInvite{
			ID: identity.InviteID(s.Key), By: membership.LastName(a, s.Maker), Role: roleGiven(a, s.Terms), Uses: s.Uses, Expires: s.Expire, Note: s.Note,
			State: inviteStates[s.Check(iv.clock.Now())], Joined: []string{}, MayClose: member && (s.Maker == iv.self || a.Role(iv.self) == identity.RoleAdmin),
		}
		for _, id := range s.Joined {
			i.Joined = append(i.Joined, membership.LastName(a, id))
		}
		slices.Sort(i.Joined)
		out.Invites = append(out.Invites, i)
	}

	for _, m := range a.FormerMembers() {
		out.Former = append(out.Former, FormerMember{ID: m.Peer, Name: membership.Ref(a, m.Peer), InvitedBy: a.InvitedBy(m.Peer)})
	}
	for _, id := range a.EverMembers() {
		if !a.IsEntitled(id) {
			out.Excluded = append(out.Excluded, FormerMember{ID: id, Name: membership.Ref(a, id), InvitedBy: a.InvitedBy(id)})
		}
	}

	for _, m := range out.Excluded {
		computers := membership.Computers(a, m.ID)
		if len(computers) > 0 && computers[len(computers)-1] == m.ID {
			out.Replaceable = append(out.Replaceable, m)
		}
	}

	for _, role := range []identity.Role{defaultRole(a), identity.RoleWriter, identity.RoleKeeper, identity.RoleObserver} {
		if member && a.CheckInviter(iv.self, role) == nil && !slices.Contains(out.Roles, role.String()) {
			out.Roles = append(out.Roles, role.String())
		}
	}
	return out, nil
}

// CloseInvite closes the invite with the given ID for good. Members who came with it stay.
func (iv *Inviter) CloseInvite(ctx context.Context, id string) error {
	a := iv.state.Authority()
	if !a.IsMember(iv.self) || iv.members.IsEvicted() {
		return iv.members.CheckWriter()
	}

	p := newPlan(a)
	refusal := pinset.NotFound("there is no invite with the ID %q", id).WithHint("%s", pinset.DoInviteLs)
	for _, s := range a.Invites() { // IDs are short, so two invites can have the same one
		switch {
		case identity.InviteID(s.Key) != id:
		case s.Maker != iv.self && a.Role(iv.self) != identity.RoleAdmin:
			refusal = pinset.Forbidden("only its maker or an admin can close invite %s", id).WithHint("ask %s or an admin", membership.LastName(a, s.Maker))
		default:
			p.elems = append(p.elems, identity.CloseInvite(s.Key))
		}
	}

	if len(p.elems) == 0 {
		return refusal
	}
	p.ratify(iv.self)
	return iv.commit(ctx, p.elems...)
}

// checkInvites reports invites with which too many members have joined. This happens if writers
// that cannot reach each other both accept the last use.
func (iv *Inviter) checkInvites() (out []health.Finding) {
	a := iv.state.Authority()
	for _, s := range a.Invites() {
		joined := slices.DeleteFunc(s.Joined, func(id peer.ID) bool { return !a.IsMember(id) })
		if s.Removed || s.Uses == 0 || uint64(len(joined)) <= s.Uses {
			continue
		}
		id := identity.InviteID(s.Key)
		out = append(out, kindInviteOverused.Found(health.Args{
			"number":  len(joined),
			"uses":    s.Uses,
			"members": membership.Names(a, joined),
			"maker":   membership.LastName(a, s.Maker),
			"invite":  id,
		}).About(id))
	}
	return out
}
