package link

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// InviteLink returns an invite with which a peer of another cluster can use this cluster
// as its IPFS node. Such a connection is called a link. Only an admin can create links.
func (lk *Linker) InviteLink(ctx context.Context, l ClusterLink) (pinset.Invite, error) {
	if err := lk.members.CheckAdmin(lk.self); err != nil {
		return pinset.Invite{}, err
	}
	if lk.state.Authority().Policy().Isolated {
		return pinset.Invite{}, pinset.Isolated("have links")
	}
	if p := "/" + l.Name; l.Name == "" || path.Clean(p) != p { // the endpoint Remove could not be called with such a name
		return pinset.Invite{}, pinset.Invalid("a link cannot have the name %q", l.Name).WithHint("choose a name such as south")
	}
	if slices.ContainsFunc(lk.state.Authority().Links(), func(o identity.Link) bool { return o.Name == l.Name }) {
		return pinset.Invite{}, pinset.Errorf(pinset.KindConflict, "there is already a link with the name %q", l.Name).
			WithHint("choose another name, or remove the old link: %s", pinset.DoLinkRm.With(l.Name))
	}
	if err := lk.checkLinkName(ctx, l.Name); err != nil {
		return pinset.Invite{}, err
	}

	key, err := identity.NewKey()
	if err != nil {
		return pinset.Invite{}, err
	}

	peers, out := lk.members.ReachablePeers(lk.network.InviteAddrs(ctx))
	if len(peers) == 0 {
		return out, members.NoAddressError()
	}

	invite := identity.LinkInvite{Cluster: lk.state.Authority().Founding().ID(), Name: lk.state.Authority().Founding().Name(), Key: key, Peers: peers}
	if out.Text = invite.String(); out.Text == "" {
		return out, pinset.Errorf(pinset.KindInternal, "invite: the addresses of the members are too long; shorten network.announce in the configuration")
	}
	return out, lk.storeLink(ctx, identity.Link{Peer: key.ID(), Name: l.Name, Quota: l.Quota, Scope: l.Scope})
}

// checkLinkName returns an error if the name of a new link already owns pins, because the
// link could remove these pins. Names of earlier links are allowed.
func (lk *Linker) checkLinkName(ctx context.Context, name string) error {
	own, _, err := lk.cfg.Items.Owned(ctx, name)
	if err != nil || own.Copies == 0 || lk.state.Authority().HadLink(name) {
		return err
	}
	return pinset.Errorf(pinset.KindConflict, "%d items in this cluster already belong to %q, and a link with this name could remove them", own.Copies, name).
		WithHint("choose another name for the link")
}

func (lk *Linker) storeLink(ctx context.Context, l identity.Link) error {
	value, err := l.Encode()
	if err == nil {
		err = pinset.ValidateUserOwner(l.Name)
	}
	if err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "store link")
	}
	_, err = lk.state.Commit(ctx, pinset.Op{Key: identity.LinkKey(l.Peer), Value: value})
	return err
}

// RemoveLink stops a peer of another cluster from using this cluster as its IPFS node.
// The pins that it has made here stay.
func (lk *Linker) RemoveLink(ctx context.Context, name string) error {
	if err := lk.members.CheckAdmin(lk.self); err != nil {
		return err
	}
	found := false
	for _, l := range lk.state.Authority().Links() {
		if l.Name != name {
			continue
		}
		found = true
		l.Removed = true
		if err := lk.storeLink(ctx, l); err != nil {
			return err
		}
	}

	if !found {
		return pinset.NotFound("no link has the name %q", name).WithHint("%s", pinset.DoLinkLs)
	}
	return nil
}

// Links returns all links, with the number and the size of their pins.
func (lk *Linker) Links(ctx context.Context) ([]ClusterLink, error) {
	out := []ClusterLink{}
	seen := lk.linkTimes(ctx)
	for _, l := range lk.state.Authority().Links() {
		own, _, err := lk.cfg.Items.Owned(ctx, l.Name)
		if err != nil {
			return nil, err
		}
		link := ClusterLink{Name: l.Name, Peer: l.Peer, Quota: l.Quota, Scope: l.Scope, Pins: own.Copies, Used: own.Bytes}
		if at, ok := seen[l.Peer.String()]; ok {
			link.LastSeen = time.UnixMilli(at).UTC()
		}
		out = append(out, link)
	}
	return out, nil
}

// LinkAddrs returns the addresses at which linked clusters can reach this cluster.
func (lk *Linker) LinkAddrs() []string {
	_, out := lk.members.ReachablePeers(lk.network.Addrs())
	return out.Addresses
}

// NoteLink records that a link was used just now (see InviteLink).
func (lk *Linker) NoteLink(id peer.ID) { lk.linksSeen.Store(id, lk.cfg.Clock.Now()) }

// ownLinkTimes returns when this peer last received a request through each link (see
// InviteLink), in Unix milliseconds.
func (lk *Linker) ownLinkTimes() map[string]int64 {
	out := map[string]int64{}
	for id, at := range lk.linksSeen.Range {
		out[id.(peer.ID).String()] = at.(time.Time).UnixMilli()
	}
	return out
}

// linkTimes returns when this peer or a connected member last received a request through
// each link.
func (lk *Linker) linkTimes(ctx context.Context) map[string]int64 {
	seen := lk.ownLinkTimes()
	for _, times := range lk.members.AskAnswering(ctx, usedRequest, ask.None{}) {
		for link, at := range times {
			seen[link] = max(seen[link], at)
		}
	}
	return seen
}
