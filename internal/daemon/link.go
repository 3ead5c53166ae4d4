package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

func linkGrant(l identity.Link) (httpserver.Grant, error) {
	if l.Removed {
		return httpserver.Grant{Link: true}, pinset.Errorf(pinset.KindUnauthorised, "an admin has removed the link %q", l.Name)
	}
	g := httpserver.Grant{User: l.Name, Owner: l.Name, Link: true, Quota: l.Quota, Scopes: []pinset.Scope{pinset.ScopeRead}}
	if l.Scope == identity.LinkPin {
		g.Scopes = append(g.Scopes, pinset.ScopePin, pinset.ScopeAdd)
	}
	return g, nil
}

// linkQuotas returns the quota of each link that has one, in bytes, by the owner of its pins.
func (l *stateLayer) linkQuotas() map[string]uint64 {
	quotas := map[string]uint64{}
	for _, granted := range l.state.Authority().Links() {
		if granted.Quota > 0 {
			quotas[granted.Name] = granted.Quota
		}
	}
	return quotas
}

// linkedCluster is a connection to another cluster, which this peer uses as its IPFS node.
type linkedCluster struct {
	invite  identity.LinkInvite
	network *gossip.Link
	client  *ipfsclient.Client
}

func (l *linkedCluster) close() error { return errors.Join(l.client.Close(), l.network.Close()) }

var portNumber = regexp.MustCompile(`/(tcp|udp)/\d+`)

// dialLink creates a client for another cluster, but does not connect yet.
func (o Options) dialLink(cfg config.Config, invite identity.LinkInvite, public *publicnodes.List) (*linkedCluster, error) {
	network := o.network(cfg, invite.Key, public)
	for i, a := range network.Listen { // the system chooses the ports, because the peer itself uses the configured ones
		network.Listen[i] = ma.StringCast(portNumber.ReplaceAllString(a.String(), "/$1/0"))
	}

	l := &linkedCluster{invite: invite}
	var err error
	if l.network, err = gossip.OpenLink(network, invite); err != nil {
		return nil, err
	}

	l.client, err = ipfsclient.New(ipfsclient.Config{API: invite.Name, Dial: l.network.Dial, Failover: l.network.Failover, IdleTimeout: 30 * time.Second})
	if err != nil {
		return nil, errors.Join(err, l.network.Close())
	}
	return l, nil
}

func (l *nodeLayer) openLink(ctx context.Context) (*ipfsNode, error) {
	dir := l.opts.Dir
	invite, lent, err := dir.ReadLink()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, pinset.Invalid("ipfs.node is \"link\", but this computer has no link to another cluster").
			WithHint("create one: %s", dir.Do(pinset.DoLinkJoin))
	}
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the link")
	}

	l.settings.setNodeSpace(lent)
	linked, err := l.opts.dialLink(l.cfg, invite, l.publicNodes)
	if err != nil {
		return nil, err
	}

	l.closers = append(l.closers, linked.close)
	n := &ipfsNode{Node: linked.client, NodeKind: config.NodeKinds["link"], link: linked, description: fmt.Sprintf("cluster %q", invite.Name),
		run: func(ctx context.Context) error { return linked.follow(ctx, dir, l.settings) }}
	n.noteUnavailable(ctx)
	return n, nil
}

const (
	followEvery = 10 * time.Minute // time between two requests for the other cluster's members and space
	followAgain = 10 * time.Second // delay before a failed request is repeated
)

// follow regularly asks the other cluster for the addresses of its members and its free
// space, and saves them.
func (l *linkedCluster) follow(ctx context.Context, dir datadir.Dir, settings *liveSettings) error {
	invite := l.invite
	for {
		delay := followAgain
		about, err := l.client.Cluster(ctx)
		var stat pinset.RepoStat
		if err == nil {
			stat, err = l.client.RepoStat(ctx)
		}
		if err == nil {
			delay = followEvery
			if members, err := config.ParsePeers("addresses", about.Addresses); err == nil && len(members) > 0 {
				l.network.SetMembers(members)
				invite.Peers = members
			}
			if err := dir.WriteLink(invite, settings.updateLinkSpace(stat.Used+stat.Free)); err != nil {
				return err
			}
		}
		if wait.Sleep(ctx, delay) != nil {
			return nil
		}
	}
}

// roundSpace rounds to few digits, so that the result rarely changes.
func roundSpace(bytes uint64) uint64 {
	bytes = max(bytes, config.MinGive)
	unit := uint64(1)
	for bytes/unit >= 100 {
		unit *= 10
	}
	for _, n := range []uint64{100, 80, 60, 50, 40, 30, 20, 15} {
		if step := n * unit; bytes >= step-step/20 {
			return step
		}
	}
	return 10 * unit
}

// usedCluster describes the other cluster in which this peer stores its data, or returns
// nil if there is none.
func (n *ipfsNode) usedCluster(ctx context.Context) *link.UsedCluster {
	if n.link == nil {
		return nil
	}
	out := &link.UsedCluster{Cluster: string(n.link.invite.Cluster), Name: n.link.invite.Name}
	about, err := n.link.client.Cluster(ctx)
	if err == nil {
		out.Member = about.Member
		out.RoundTrip, err = n.link.network.Ping(ctx)
	}
	if err == nil {
		var stat pinset.RepoStat
		stat, err = n.RepoStat(ctx)
		out.Used, out.Free = stat.Used, stat.Free
	}
	if err != nil {
		out.Error = pinset.Message(err)
	}
	return out
}

// clustersBelow describes the cluster that this peer uses as its IPFS node, and all
// clusters that this cluster uses in turn.
func (n *ipfsNode) clustersBelow(ctx context.Context, passed []string) []pinset.TreeCluster {
	if n.link == nil {
		return nil
	}
	tree, err := n.link.client.Tree(ctx, passed)
	if err == nil {
		tree[0].RoundTrip, _ = n.link.network.Ping(ctx) // after an error, the command only leaves out the round trip time
		return tree
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("cluster %s does not answer", n.link.invite.Name)
	}

	reason, _, _ := strings.Cut(pinset.Message(err), "\n") // the other lines only contain failed connection attempts
	return []pinset.TreeCluster{{Cluster: string(n.link.invite.Cluster), Name: n.link.invite.Name, Error: reason}}
}

// CheckJoinLink returns an error if JoinLink would fail with any invite.
func CheckJoinLink(ctx context.Context, o Options) error {
	lock, err := o.lock()
	if err != nil {
		return err
	}
	defer lock.Unlock()
	return o.checkMayLink(ctx)
}

func (o Options) checkMayLink(ctx context.Context) error {
	isolated, err := o.isIsolated()
	if err == nil && isolated {
		return pinset.Isolated("use another cluster as its IPFS node")
	}

	cfg, loadErr := o.Dir.LoadConfig(o.Flags)
	cfg.IPFS.Node = "link"
	if err := cmp.Or(err, loadErr); err != nil {
		return err
	}
	return o.checkNextNode(ctx, cfg)
}

// JoinLink makes a stopped peer use another cluster as its IPFS node. The peer lends the
// disk space in the flag "give" to its own cluster. Without this flag, it lends all the
// space that it can use in the other cluster.
func JoinLink(ctx context.Context, o Options, text string) (link.UsedCluster, error) {
	lock, err := o.lock()
	if err != nil {
		return link.UsedCluster{}, err
	}
	defer lock.Unlock()

	invite, err := datadir.ParseLinkInvite(text)
	if err != nil {
		return link.UsedCluster{}, err
	}

	own, err := o.Dir.CurrentClusters()
	if err != nil {
		return link.UsedCluster{}, err
	}
	if err := o.checkMayLink(ctx); err != nil {
		return link.UsedCluster{}, err
	}

	used, err := o.tryLink(ctx, invite, own)
	if err != nil {
		return link.UsedCluster{}, err
	}

	o.Flags["ipfs.node"] = "link"
	if err := o.Dir.WriteLink(invite, roundSpace(used.Used+used.Free)); err != nil {
		return *used, err
	}

	if _, err := o.configure(ctx); err != nil || o.Flags["give"] != "" {
		return *used, err
	}
	return *used, o.Dir.SaveOptions(api.ConfigChange{Unset: []string{"give"}})
}

// tryLink connects to the cluster in the invite, and checks that this peer can use it as
// its IPFS node.
func (o Options) tryLink(ctx context.Context, invite identity.LinkInvite, own []datadir.Cluster) (*link.UsedCluster, error) {
	for _, c := range own {
		if c.ID == invite.Cluster {
			return nil, pinset.Errorf(pinset.KindConflict, "loop: this computer is a member of cluster %q, so it cannot use that cluster as its IPFS node", invite.Name)
		}
	}

	cfg, err := o.Dir.LoadConfig(o.Flags)
	if err != nil {
		return nil, err
	}

	l, err := o.dialLink(cfg, invite, o.publicNodes(cfg))
	if err != nil {
		return nil, err
	}
	defer l.close()

	for _, c := range own {
		l.client.SetCluster(string(c.ID))
	}
	below, err := l.client.Tree(ctx, nil)
	if err != nil {
		return nil, err
	}

	for _, b := range below {
		if slices.ContainsFunc(own, func(c datadir.Cluster) bool { return string(c.ID) == b.Cluster }) {
			return nil, pinset.Errorf(pinset.KindConflict, "loop: cluster %q already uses %q, directly or through other clusters, so %[2]q cannot use %[1]q", invite.Name, b.Name)
		}
	}

	if err := o.checkLeavingNode(ctx, o.withLastNode(cfg), idOf(ctx, l.client), false); err != nil {
		return nil, err
	}

	saved, _, err := o.Dir.ReadLink()
	first := err != nil || saved.Key.ID() != invite.Key.ID()
	if first { // if two peers used the same invite, each could remove pins of the other
		for _, err := range l.client.Pins(ctx) {
			if err != nil {
				return nil, err
			}
			return nil, pinset.Errorf(pinset.KindConflict, "another computer already uses this invite").
				WithHint("ask an admin of cluster %s for an invite of your own: %s", invite.Name, pinset.DoLinkInvite.With("NAME").Elsewhere())
		}
	}

	used := (&ipfsNode{Node: l.client, link: l}).usedCluster(ctx)
	if used.Error != "" {
		return nil, pinset.Errorf(pinset.KindUnavailable, "%s", used.Error)
	}
	if first {
		err = l.markInviteUsed(ctx, cfg.Name)
	}
	return used, err
}

// markInviteUsed pins a small file in the cluster that has created the invite. If another
// peer tries the same invite, tryLink finds this pin and returns an error.
func (l *linkedCluster) markInviteUsed(ctx context.Context, peerName string) error {
	text := files.NewBytesFile(fmt.Appendf(nil, "The pinfold peer %s has used this link since %s.\n", peerName, time.Now().UTC().Format(time.RFC3339)))
	dir := files.NewMapDirectory(map[string]files.Node{"link": text})
	for _, err := range l.client.Add(ctx, dir, pinset.AddOptions{CIDVersion: 1}, "link used by "+peerName) {
		if err != nil && !errors.Is(err, ipfsclient.ErrUnauthorized) { // links with the scope "read" cannot add files, but any number of peers may use them
			return err
		}
	}
	return nil
}
