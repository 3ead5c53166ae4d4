package follow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/internal/stall"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	nodePoll     = 5 * time.Second  // how often a watcher asks a node for its size
	inexactPause = 30 * time.Second // time between two listings if the size does not show changes
	pauseFactor  = 10               // a watcher pauses this many times as long as a listing has taken
	maxOrigins   = 4                // number of a node's addresses that each of its pins contains
)

// openNode returns the followed node, and a function that closes it.
func (s source) openNode() (ipfsclient.Node, func() error, error) {
	if s.at.Path == "" {
		return s.cfg.Node, func() error { return nil }, nil
	}
	client, err := ipfsclient.New(ipfsclient.Config{API: s.at.Path, Auth: s.at.Auth})
	if err != nil {
		return nil, nil, err
	}
	return client, client.Close, nil
}

// nodeHasChanged reports whether the pins of a node should be listed now. Kubo has no feed of
// changes, but each change of its pins changes the size of its repository.
func (s source) nodeHasChanged(ctx context.Context) bool {
	now := s.members.Now()
	if now.Before(s.nextListing) {
		return false
	}

	node, closeNode, err := s.openNode()
	if err != nil {
		return false
	}
	defer closeNode()

	stat, err := node.RepoStat(ctx)
	if err != nil {
		return s.failures == 0 // the pass reports the error
	}
	return stat.Used != s.repoSize || !stat.Exact && now.Sub(s.nextListing) >= inexactPause
}

// passNode gives the cluster a pin for each pin of a node's owner.
func (s source) passNode(ctx context.Context, force bool) error {
	began := s.members.Now()
	listed, template, err := s.readNode(ctx)
	var existing []pinset.Pin
	if err == nil {
		existing, err = s.pins(ctx)
	}

	s.nextListing = s.members.Now().Add(pauseFactor * min(s.members.Now().Sub(began), time.Minute))
	if err != nil {
		if s.at.Path != "" && pinset.KindOf(err) == pinset.KindUnavailable { // the client's hints are about this peer's own node
			return pinset.Errorf(pinset.KindUnavailable, "%v", err).WithHint("check that Kubo runs there. If its API needs a secret, add the source with --auth")
		}
		return err
	}

	if len(listed)+len(existing) == 0 {
		return pinset.NotFound("the IPFS node has no pins, except those of pinfold").WithHint("pin something there: ipfs pin add CID")
	}

	changed := planNode(existing, listed, template, s.goodPass(force))
	if err := s.commit(ctx, existing, changed); err != nil || len(changed) == 0 {
		return err
	}

	_, err = s.pins(ctx)
	return err
}

// readNode returns the pins of a node's owner by their keys in the cluster, and the options for
// new pins.
func (s source) readNode(ctx context.Context) (listed map[string]pinset.NodePin, template pinset.Pin, err error) {
	node, closeNode, err := s.openNode()
	if err != nil {
		return nil, template, err
	}
	defer closeNode()

	if stat, err := node.RepoStat(ctx); err == nil {
		s.repoSize = stat.Used
	}
	if template, err = s.nodeTemplate(ctx, node); err != nil {
		return nil, template, err
	}

	listed = map[string]pinset.NodePin{}
	for p, err := range node.Pins(ctx) {
		stall.Progress(ctx)
		if err != nil {
			return nil, template, fmt.Errorf("list the pins of the IPFS node: %w", err)
		}
		// A new Kubo has pinned the empty directory by itself.
		if !IsOwnersPin(p) {
			continue
		}
		key := pinset.Key(p.CID, s.owner()) // the same for both versions of a CID
		if other, ok := listed[key]; !ok || cmp.Or(cmp.Compare(p.Mode, other.Mode), cmp.Compare(p.CID.Version(), other.CID.Version())) < 0 {
			listed[key] = p
		}
	}
	return listed, template, nil
}

// nodeTemplate returns the options for the pins of a node. They tell the holders where the data is.
func (s source) nodeTemplate(ctx context.Context, node ipfsclient.Node) (pinset.Pin, error) {
	if s.at.Path == "" {
		return s.template(true)
	}
	id, err := node.Identity(ctx)
	if err != nil {
		return pinset.Pin{}, err
	}
	if own, err := s.cfg.Node.Identity(ctx); err == nil && own.Peer == id.Peer {
		return s.template(true)
	}

	p, err := s.template(false)
	if len(p.Origins) == 0 {
		p.Origins = originsOf(id)
	}
	return p, err
}

// originsOf returns a few addresses of a node. It takes them in turns from the public, private and
// loopback addresses, because a holder can be anywhere.
func originsOf(id pinset.NodeID) (origins []string) {
	var groups [3][]string
	addrs := slices.SortedFunc(slices.Values(id.Addresses), func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	for _, text := range addrs {
		suffix := "/p2p/" + id.Peer.String()
		text = strings.TrimSuffix(text, suffix) + suffix
		switch a, err := ma.NewMultiaddr(text); {
		case err != nil || len(text) > 512:
		case publicaddr.Is(a):
			groups[0] = append(groups[0], text)
		case !manet.IsIPLoopback(a):
			groups[1] = append(groups[1], text)
		default:
			groups[2] = append(groups[2], text)
		}
	}

	for i := range maxOrigins {
		for _, g := range groups {
			if i < len(g) && len(origins) < maxOrigins {
				origins = append(origins, g[i])
			}
		}
	}
	return origins
}

// planNode returns the pins that must change, so that the cluster has the listed pins of a node.
func planNode(existing []pinset.Pin, listed map[string]pinset.NodePin, template pinset.Pin, pass Pass) (changed []pinset.Pin) {
	if len(listed) == 0 && !pass.Accepts {
		if held := pass.holdAll(existing); len(held) > 0 {
			return held
		}
	}

	added := maps.Clone(listed)
	next := slices.Clone(existing)
	var kept []Amount
	var left []Departure
	for i, p := range existing {
		amount := Amount{Since: p.Created, Items: 1}
		found, isListed := listed[p.Key()]
		delete(added, p.Key())
		if isListed {
			p = p.WithNotes(func(n *pinset.Notes) { n.Held, n.Ends, n.Compared = "", 0, false })
			p.Name = cmp.Or(shorten(found.Name, pinset.MaxName), p.Name)
			p.Mode, p.ExpireAt = min(found.Mode, p.Mode), time.Time{} // a recursive pin cannot become direct
			next[i], kept = p, append(kept, amount)
		} else if !isExpiring(p) {
			next[i], left = pass.WithEnd(p), append(left, Departure{Pin: &next[i], Amount: amount})
		}
	}

	pass.Settle(kept, Amount{Items: uint64(len(added))}, left)
	for i, p := range next {
		if !isSame(p, existing[i]) {
			changed = append(changed, p)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		p, found := template, added[key]
		p.CID, p.Name, p.Mode = found.CID, shorten(found.Name, pinset.MaxName), found.Mode
		p.Created = pass.Now
		changed = append(changed, p)
	}
	return changed
}

// IsOwnersPin reports whether a source takes a pin of an IPFS node: the node's owner has made it,
// and not pinfold or Kubo itself.
func IsOwnersPin(p pinset.NodePin) bool {
	isKubos := p.Name == "" && isEmpty(p.CID)
	return !isKubos && !strings.HasPrefix(p.Name, "pinfold:") && p.CID.Type() != cid.Libp2pKey
}
