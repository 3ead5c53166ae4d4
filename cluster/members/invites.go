package members

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// newTerms checks that this peer may create an invite, and returns the change that does so.
func (ms *Members) newTerms(key peer.ID, o InviteOptions) (t identity.Terms, e identity.Element, err error) {
	if !ms.IsMember(ms.self) || ms.IsEvicted() {
		return t, e, ms.CheckWriter()
	}
	t = identity.Terms{Uses: uint64(o.Uses), Note: o.Note}
	if t.Role, err = identity.ParseRole(cmp.Or(o.Role, "default")); err != nil || t.Role == identity.RoleAdmin {
		return t, e, pinset.Invalid("an invite cannot give the role %q", o.Role).
			WithHint("choose writer, keeper or observer. To make a member an admin after it has joined: pinfold role NAME admin")
	}
	if o.Uses < 0 || o.ExpireIn < 0 {
		return t, e, pinset.Invalid("the limits of an invite cannot be negative").WithHint("0 means no limit")
	}
	if o.ExpireIn > 0 {
		t.Expire = ms.Now().Add(o.ExpireIn).Add(time.Second - 1).Truncate(time.Second).UTC()
	}
	if err := ms.state.Authority().CheckInviter(ms.self, t.Role); err != nil {
		return t, e, pinset.Forbidden("%v", err).WithHint("ask an admin for the invite. To see who is one: pinfold peers")
	}
	e, err = t.Element(key)
	return t, e, pinset.Wrap(pinset.KindInvalid, err, "invite")
}

// roleGiven returns the role of those who join with an invite now.
func roleGiven(a *identity.Authority, t identity.Terms) string {
	return cmp.Or(t.Role, a.Role("")).String()
}

// waitForWriter waits up to five seconds until another writer has the given delta of this peer.
func (ms *Members) waitForWriter(ctx context.Context, delta cid.Cid) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for {
		a, own, connected := ms.state.Authority(), ms.state.Summary().Heads, false
		for _, s := range ms.network.Peers() {
			if !s.Connected || !a.CanWrite(s.ID) {
				continue
			}
			connected = true
			if slices.Contains(s.Heads, delta) || slices.Equal(s.Heads, own) {
				return true
			}
		}
		if !connected || wait.Sleep(ctx, 20*time.Millisecond) != nil {
			return false
		}
	}
}
