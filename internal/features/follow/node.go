package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	nodePoll     = 5 * time.Second  // how often a watcher asks a node for its size
	inexactPause = 30 * time.Second // time between two listings if the size does not show changes
	pauseFactor  = 10               // a watcher pauses this many times as long as a listing has taken
	maxOrigins   = 4                // number of a node's addresses that each of its pins contains
)

// nodeAPI returns the address of the followed node, or "" for this peer's own.
func (s source) nodeAPI() string {
	if s.at.Kind == KindNode {
		return s.at.Path
	}
	return s.at.API
}

// openNode returns the followed node, and a function that closes it.
func (s source) openNode() (ipfsclient.Node, func() error, error) {
	if s.nodeAPI() == "" {
		return s.cfg.Node, func() error { return nil }, nil
	}
	client, err := ipfsclient.New(ipfsclient.Config{API: s.nodeAPI(), Auth: s.at.Auth})
	if err != nil {
		return nil, nil, err
	}
	return client, client.Close, nil
}

// nodeHasChanged reports whether the pins of a node should be listed now. Kubo has no feed of
// changes, but each change of its pins changes the size of its repository.
func (s source) nodeHasChanged(ctx context.Context) bool {
	now := s.cfg.Clock.Monotonic()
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
	began := s.cfg.Clock.Monotonic()
	listed, template, err := s.readNode(ctx)
	var existing []pinset.Pin
	if err == nil {
		existing, err = s.pins(ctx)
	}

	defer s.pauseAfter(began)
	if err != nil {
		if s.at.Path != "" && pinset.KindOf(err) == pinset.KindUnavailable { // the client's hints are about this peer's own node
			return pinset.Errorf(pinset.KindUnavailable, "%v", err).WithHint("check that Kubo runs there. If its API needs a secret, add the source with --auth")
		}
		return err
	}

	if hasFiles := s.noteFiles(ctx); len(listed)+len(existing) == 0 && !hasFiles {
		return pinset.NotFound("the IPFS node has no pins, except those of pinfold").WithHint("pin something there: ipfs pin add CID")
	}

	if len(existing) == 0 {
		s.local.forgetMemory(s.name) // they are those of an earlier source
		s.scans = nodeScans{}
	}

	m := s.local.loadMemory(s.name)
	if err := s.meetNode(ctx, &m, existing, listed, force); err != nil {
		return err
	}
	if err := s.defineIfAsked(ctx); err != nil {
		return err
	}

	facts := s.newFileFacts(ctx, existing)
	changed := s.scans.plan(existing, listed, template, s.goodPass(force), &m, facts)
	if err := s.commitWithMemory(ctx, existing, changed, m, facts.err); err != nil {
		return err
	}
	return s.settleNode(ctx)
}

// pauseAfter keeps the watcher of a large node idle for most of the time.
func (s source) pauseAfter(began time.Time) {
	now := s.cfg.Clock.Monotonic()
	s.nextListing = now.Add(pauseFactor * min(now.Sub(began), time.Minute))
	if !s.settleAt.IsZero() && s.settleAt.Before(s.nextListing) {
		s.settleAt = s.nextListing
	}
}

// settleNode finds out whether the data of a node's scan has arrived, and then lets old pins expire.
//
// A pin that the node has dropped ends after the source's hold time. But it expires only once a scan
// from after that end has arrived. Before that, the cluster may lack what has replaced the pin, and
// cannot tell whether the node has lost much of its data.
func (s source) settleNode(ctx context.Context) error {
	defer s.pauseAfter(s.cfg.Clock.Monotonic())
	pins, err := s.pins(ctx)
	if err != nil {
		return err
	}

	m := s.local.loadMemory(s.name)
	facts := s.newFileFacts(ctx, pins)
	facts.measure(pins)
	changed, missing := s.scans.settle(pins, s.goodPass(false), &m, facts)
	delay := facts.delayOf(missing, m.Waiting)
	if err := s.commitWithMemory(ctx, pins, changed, m, facts.err); err != nil {
		return err
	}

	s.observe(s.watcher, func(o *observation) { o.delay = delay })
	if len(missing) > 0 {
		s.settleLater(m.Waiting)
	}
	return nil
}

// pinFacts reads sizes and copies from the state and the members' reports. It keeps the first error.
type pinFacts struct {
	source
	ctx context.Context
	err error
}

func (f *pinFacts) size(p pinset.Pin) uint64 {
	size, err := f.cfg.State.Size(f.ctx, p.CID)
	f.err = cmp.Or(f.err, err)
	if measured, ok := f.measured.Load(p.CID); ok && size == 0 {
		return measured.(uint64)
	}
	return size
}

func (f *pinFacts) reported(p pinset.Pin) pinset.Summary {
	stall.Progress(f.ctx)
	status, err := f.cfg.Reported(f.ctx, p.CID)
	f.err = cmp.Or(f.err, err)
	return status
}

// sizeTime is how long a watcher waits for a holder to publish the size of a pin.
const sizeTime = 10 * time.Minute

// measure finds the sizes that no holder publishes, as for a pin of the node's owner that nobody has fetched.
func (f *pinFacts) measure(pins []pinset.Pin) {
	node, closeNode, err := f.openNode()
	if err != nil {
		return
	}
	defer closeNode()

	for _, p := range pins {
		if !f.isUnmeasured(p) || f.cfg.Clock.Now().Sub(p.Created).Abs() <= sizeTime {
			continue
		}
		size, err := node.DAGSize(f.ctx, p.CID, p.Mode)
		if err != nil && f.at.Path != "" {
			size, err = f.cfg.Node.DAGSize(f.ctx, p.CID, p.Mode)
		}
		if err != nil {
			continue // nothing expires, and the delay becomes a warning
		}

		f.measured.Store(p.CID, max(size.Bytes, 1))
		if p.Mode == pinset.Recursive {
			f.cfg.PublishSize(p.CID, size.Bytes, 0)
		}
	}
}

func (f *pinFacts) isUnmeasured(p pinset.Pin) bool { return f.size(p) == 0 && f.reported(p).Copies > 0 }

func (f *pinFacts) hasArrived(p pinset.Pin) bool { return f.size(p) > 0 && f.reported(p).Copies > 0 }

// delayOf says why some pins have not arrived.
func (f *pinFacts) delayOf(missing []pinset.Pin, since time.Time) Delay {
	d := Delay{Since: since}
	for _, p := range missing {
		if status := f.reported(p); !f.waitsForSleepers(status) {
			d.Add(cmp.Or(p.Name, p.CID.String()))
			d.LacksSpace = d.LacksSpace || lacksRoom(status)
		}
	}
	return d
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

	cluster := string(s.members.Authority().Founding().ID())
	listed = map[string]pinset.NodePin{}
	for p, err := range node.Pins(ctx) {
		stall.Progress(ctx)
		if err != nil {
			return nil, template, fmt.Errorf("list the pins of the IPFS node: %w", err)
		}
		// A new Kubo has pinned the empty directory by itself.
		if !IsOwnersPin(p) || p.Via.IsLoopFor(cluster) {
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
	if s.nodeAPI() == "" {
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

// IsOwnersPin reports whether a source takes a pin of an IPFS node: the node's owner has made it,
// and not pinfold or Kubo itself.
func IsOwnersPin(p pinset.NodePin) bool {
	isKubos := p.Name == "" && isEmpty(p.CID)
	_, isWrapper := wrapper.Parse(p.CID)
	isPinfolds := isWrapper || strings.HasPrefix(p.Name, "pinfold:") || batch.IsRoot(p.CID)
	return !isKubos && !isPinfolds && p.CID.Type() != cid.Libp2pKey
}
