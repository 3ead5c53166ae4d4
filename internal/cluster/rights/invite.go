package rights

import (
	"context"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// KuboOpens says what InviteOptions.Kubo does to a cluster that only members can read.
const KuboOpens = "Kubo gives the files to anybody who knows their CIDs."

// Inviter creates, lists and closes invites.
type Inviter struct {
	thisPeer
	keys        *identity.RendezvousKeys
	publicNodes func(members []peer.AddrInfo) []ma.Multiaddr // can be nil
}

// Invite creates an invite, which contains the addresses of some members. It waits up to five
// seconds until another writer knows the invite.
func (iv *Inviter) Invite(ctx context.Context, o InviteOptions) (pinset.Invite, error) {
	if err := iv.checkRoom(); err != nil {
		return pinset.Invite{}, err
	}

	waitUntil(ctx, 5*time.Second, func() bool { // a newcomer should not notice that it is a guest for a moment
		a := iv.state.Authority()
		return !a.IsGuest(iv.self) || !iv.isAboutToBeConfirmed(a, iv.self)
	})
	return iv.newInvite(ctx, o, true)
}

// checkRoom returns an error if the cluster can take no further member.
func (iv *Inviter) checkRoom() error {
	if len(iv.state.Authority().Members()) >= identity.MaxMembers {
		return pinset.Errorf(pinset.KindForbidden, "invite: %w", identity.ErrFull)
	}
	return nil
}

func (iv *Inviter) newInvite(ctx context.Context, o InviteOptions, waitForWriter bool) (pinset.Invite, error) {
	key, err := identity.NewKey()
	if err != nil {
		return pinset.Invite{}, err
	}
	return iv.inviteAs(ctx, key, "", o, waitForWriter)
}

// inviteAs creates an invite with the given key. It is for the new computer of a member, unless replaces is "".
func (iv *Inviter) inviteAs(ctx context.Context, key identity.Key, replaces peer.ID, o InviteOptions, waitForWriter bool) (pinset.Invite, error) {
	terms, e, err := iv.newTerms(key.ID(), o)
	if err != nil {
		return pinset.Invite{}, err
	}

	a := iv.state.Authority()
	membersOnly := a.Readers().MembersOnly()
	switch {
	case o.Kubo && a.Policy().Isolated:
		return pinset.Invite{}, pinset.Isolated("let a member use Kubo")
	case o.Kubo && membersOnly && !a.IsAdmin(iv.self):
		return pinset.Invite{}, pinset.Forbidden("only members can read this cluster, and only an admin can let somebody use Kubo").
			WithHint("ask an admin to run: %s", pinset.DoInvite.With("--kubo").Elsewhere())
	}

	peers, out := iv.members.ReachablePeers(iv.network.InviteAddrs(ctx))
	if len(peers) == 0 {
		return out, members.NoAddressError()
	}

	invite, err := iv.inviteWith(key, peers)
	if err != nil {
		return pinset.Invite{}, err
	}
	invite.Replaces = replaces
	invite.MembersOnly = membersOnly
	invite.StrangersRead = !membersOnly
	invite.NoKubo = membersOnly && !o.Kubo && !a.Policy().Isolated // an isolated cluster ignores the setting
	invite.AllowsKubo = o.Kubo && a.IsAdmin(iv.self)
	if out.Text = invite.String(); out.Text == "" {
		return pinset.Invite{}, pinset.Errorf(pinset.KindInternal, "invite: the addresses of the members are too long; shorten network.announce in the configuration")
	}

	invite.Peers = peers[:1]
	invite.Nodes = nil // a QR code has little room, and the addresses name relays
	out.Short = invite.String()
	change, err := iv.state.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value})
	if err != nil {
		return pinset.Invite{}, err
	}

	out.ID = identity.InviteID(key.ID())
	out.Role = roleGiven(iv.state.Authority(), terms)
	out.Uses = terms.Uses
	out.Expires = terms.Expire
	out.OnlyHere = !waitForWriter || !iv.waitForWriter(ctx, change.Head)
	return out, nil
}

// inviteWith returns an invite with the current stewards and snapshot.
func (iv *Inviter) inviteWith(key identity.Key, peers []peer.AddrInfo) (invite identity.Invite, err error) {
	a := iv.state.Authority()
	invite = identity.Invite{
		Cluster: a.Founding().ID(), Name: a.Founding().Name(), Stewards: a.Succession()[1:],
		Key: key, RendezvousKey: iv.keys.Newest(), Peers: peers,
	}
	if iv.publicNodes != nil {
		invite.Nodes = iv.publicNodes(peers)
	}

	invite.Snapshot, err = iv.state.SnapshotHash()
	return invite, err
}

// isAboutToBeConfirmed reports whether the admin who has invited a guest is online.
func (iv *Inviter) isAboutToBeConfirmed(a *identity.Authority, guest peer.ID) bool {
	by := a.InvitedBy(guest)
	isOnline := by == iv.self || iv.members.Connected()[by]
	return a.IsAdmin(by) && isOnline && slices.Contains(a.OwnGuests(by, iv.clock.Now()), guest)
}
