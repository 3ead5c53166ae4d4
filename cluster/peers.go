package cluster

import (
	"cmp"
	"context"
	"encoding/hex"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/cluster/internal/ask"
	"github.com/pinfold/pinfold/cluster/internal/membership"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

func (c *Cluster) connected() map[peer.ID]bool {
	out := map[peer.ID]bool{}
	for _, id := range c.network.Connected() {
		if c.IsMember(id) {
			out[id] = true
		}
	}
	return out
}

// IsMember reports whether a peer is a member now.
func (c *Cluster) IsMember(id peer.ID) bool { return c.state.Authority().IsMember(id) }

// Replication returns the default number of copies of a pin.
func (c *Cluster) Replication() pinset.Replication { return c.View().Replication() }

func (c *Cluster) nameOf(id peer.ID) string { return membership.Ref(c.state.Authority(), id) }

// Self describes this peer, with its addresses and the state of its IPFS node.
func (c *Cluster) Self(ctx context.Context) pinset.Peer {
	p := c.recordedPeer(c.self)
	p.Self, p.Connected, p.Agrees, p.LastSeen = true, true, true, c.now()
	for _, a := range c.network.Addrs() {
		p.Addresses = append(p.Addresses, a.String())
	}
	addReported(&p, c.about(ctx))
	if c.exchange != nil {
		p.Exchange = c.exchange()
	}
	for _, s := range c.network.Peers() {
		if s.Sync != nil {
			p.Sync = s.Sync.String()
		}
	}
	return p
}

// recordedPeer describes a peer by its member record, without asking it.
func (c *Cluster) recordedPeer(id peer.ID) pinset.Peer {
	a := c.state.Authority()
	m, ok := a.Member(id)
	if !ok || id == c.self && c.isEvicted() {
		if a.EverMember(id) {
			return pinset.Peer{ID: id, State: "left"}
		}
		return pinset.Peer{ID: id, State: "joining"}
	}
	t, held := c.totals(), uint64(0)
	if s := c.statusReports.Latest(id); s != nil {
		held = s.Items
	}
	return pinset.Peer{
		Held: held, ID: id, Name: m.Name, Role: a.Role(id).String(), State: string(m.State), Tags: m.Tags, Domains: m.Domains,
		Lent: m.Lent, InPerDay: m.InPerDay, IPFS: pinset.NodeID{Peer: m.IPFSPeer}, Share: t.share(m), SharesIPFS: t.shared.Others(id),
	}
}

func addReported(p *pinset.Peer, m ask.Member) {
	p.Version, p.Used, p.Pins, p.Queued, p.Traffic = m.Version, m.Used, m.Pins, m.Queued, m.Traffic
	if m.IPFSPeer != "" {
		p.IPFS = m.IPFS()
	}
	p.IPFS.Error = m.IPFSError
}

// Peers yields the state of all members, sorted by id.
func (c *Cluster) Peers(ctx context.Context) iter.Seq2[pinset.Peer, error] {
	return func(yield func(pinset.Peer, error) bool) {
		ids, states := c.memberIDs(), peerStates(c.network)
		peers := make([]pinset.Peer, len(ids))
		g := new(errgroup.Group)
		g.SetLimit(requestLimit)
		for i, id := range ids {
			g.Go(func() error { peers[i] = c.peer(ctx, id, states[id]); return nil })
		}
		_ = g.Wait()
		if err := ctx.Err(); err != nil {
			yield(pinset.Peer{}, err)
			return
		}
		for _, p := range peers {
			if !yield(p, nil) {
				return
			}
		}
	}
}

// KnownPeers is like Peers, but sends no requests.
func (c *Cluster) KnownPeers(ctx context.Context) (out []pinset.Peer) {
	states := peerStates(c.network)
	for _, id := range c.memberIDs() {
		out = append(out, c.knownPeer(ctx, id, states[id]))
	}
	return out
}

func (c *Cluster) knownPeer(ctx context.Context, id peer.ID, s pinset.PeerState) pinset.Peer {
	if id == c.self {
		return c.Self(ctx)
	}
	p := c.recordedPeer(id)
	p.Connected, p.LastSeen, p.Error, p.Pins = s.Connected, c.lastSeen(id), s.Error, s.Count
	p.Connection, p.Relay = s.Connection, s.Relay
	for _, a := range s.Addrs {
		p.Addresses = append(p.Addresses, a.String())
	}
	p.Agrees = !s.LastSeen.IsZero() && s.Digest == c.state.Summary().Digest
	if !p.Agrees {
		p.Behind = c.unconfirmedChanges(id)
	}
	if s := c.statusReports.Latest(id); s != nil {
		p.Used, p.Queued = s.Bytes, s.Missing
	}
	if n := c.nodes.get(id); n.Peer != "" {
		p.IPFS = n.NodeID
	}
	return p
}

func (c *Cluster) peer(ctx context.Context, id peer.ID, s pinset.PeerState) pinset.Peer {
	p := c.knownPeer(ctx, id, s)
	if p.Self || !s.Connected {
		return p
	}
	var ping sync.WaitGroup
	ping.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		p.RoundTrip, _ = c.network.Ping(ctx, id)
	})
	about, err := c.askAbout(ctx, id)
	ping.Wait()
	if err != nil {
		p.Error = err.Error()
		return p
	}
	addReported(&p, about)
	return p
}

func peerStates(n Network) map[peer.ID]pinset.PeerState {
	out := map[peer.ID]pinset.PeerState{}
	for _, s := range n.Peers() {
		out[s.ID] = s
	}
	return out
}

// memberIDs returns all members, and this peer even if it is not a member.
func (c *Cluster) memberIDs() []peer.ID {
	var ids []peer.ID
	for _, m := range c.state.Authority().Members() {
		ids = append(ids, m.Peer)
	}
	if !slices.Contains(ids, c.self) {
		ids = append(ids, c.self)
		slices.Sort(ids)
	}
	return ids
}

func (c *Cluster) lastSeen(id peer.ID) time.Time {
	at := c.presence.of(id).lastSeen
	if s := peerStates(c.network)[id]; s.LastSeen.After(at) {
		at = s.LastSeen
	}
	if s := c.statusReports.Latest(id); s != nil && s.At.After(at) {
		at = s.At
	}
	return at
}

// isOnline reports whether a member is online, even if it is not connected to this peer
// directly.
func (c *Cluster) isOnline(s pinset.PeerState, anyConnected bool) bool {
	return !s.LastSeen.IsZero() && c.now().Sub(s.LastSeen) <= c.cfg.OnlineTimeout &&
		(s.Connected || anyConnected && s.LastSeen.After(c.presence.of(s.ID).unlinked))
}

func (c *Cluster) agreement() pinset.Agreement {
	sum, states, members := c.state.Summary(), peerStates(c.network), c.state.Authority().Members()
	connected := slices.ContainsFunc(members, func(m identity.Record) bool { return states[m.Peer].Connected })
	out := pinset.Agreement{Count: sum.Count, Digest: hex.EncodeToString(sum.Digest[:]), Members: len(members)}
	for _, m := range members {
		s := states[m.Peer]
		switch {
		case m.Peer != c.self && !c.isOnline(s, connected):
			out.Offline = append(out.Offline, m.Peer)
			continue
		case m.Peer == c.self, s.Digest == sum.Digest:
			out.Agree++
		default:
			out.Behind = append(out.Behind, m.Peer)
		}
		out.Online++
	}
	return out
}

// Offline returns the members that have sent no message for Config.OnlineTimeout.
func (c *Cluster) Offline() []peer.ID { return c.agreement().Offline }

// Agreement groups the members by their pinset. This peer's group comes first, and
// offline members come last.
func (c *Cluster) Agreement(ctx context.Context) (pinset.Agreement, error) {
	out, states := c.agreement(), peerStates(c.network)
	for _, s := range states { // look at all peers, because a peer that is joining does not have the list of members yet
		if s.Sync != nil {
			out.Sync = s.Sync.String()
		}
	}
	own := pinset.AgreeingGroup{Online: true, Count: out.Count, Digest: out.Digest}
	for _, m := range c.state.Authority().Members() {
		if !slices.Contains(out.Offline, m.Peer) && !slices.Contains(out.Behind, m.Peer) {
			own.Members = append(own.Members, m.Peer)
		}
	}
	var others []pinset.AgreeingGroup
	for _, id := range out.Behind {
		s := states[id]
		digest := hex.EncodeToString(s.Digest[:])
		i := slices.IndexFunc(others, func(g pinset.AgreeingGroup) bool { return g.Digest == digest })
		if i < 0 {
			i = len(others)
			others = append(others, pinset.AgreeingGroup{Online: true, Since: c.presence.of(id).differs, Count: s.Count, Digest: digest})
			for _, head := range s.Heads {
				known, err := c.state.Known(ctx, head)
				if err != nil {
					return out, err
				}
				if !known {
					others[i].Unknown++
				}
			}
		}
		others[i].Members = append(others[i].Members, id)
		others[i].Behind = max(others[i].Behind, c.unconfirmedChanges(id))
	}
	slices.SortFunc(others, func(a, b pinset.AgreeingGroup) int {
		return cmp.Or(cmp.Compare(len(b.Members), len(a.Members)), cmp.Compare(a.Digest, b.Digest))
	})
	out.Groups = append([]pinset.AgreeingGroup{own}, others...)
	for _, id := range out.Offline {
		out.Groups = append(out.Groups, pinset.AgreeingGroup{Members: []peer.ID{id}, Since: c.lastSeen(id), Count: states[id].Count})
	}
	return out, nil
}

// SyncLag returns the longest time for which an online member has had a different pinset
// than this peer.
func (c *Cluster) SyncLag() (longest time.Duration) {
	for _, id := range c.agreement().Behind {
		if since := c.presence.of(id).differs; !since.IsZero() {
			longest = max(longest, c.now().Sub(since))
		}
	}
	return longest
}

// unconfirmedChanges returns how many known changes are missing in another member's
// latest status report.
func (c *Cluster) unconfirmedChanges(id peer.ID) (n uint64) {
	s := c.statusReports.Latest(id)
	if s == nil {
		return 0
	}
	for author, seq := range c.state.Vector() {
		n += seq - min(seq, s.Vector[author])
	}
	return n
}

// Seen returns how many members are known to have received a change, including this peer.
func (c *Cluster) Seen(_ context.Context, r pinset.ChangeID) (int, error) {
	n, states, digest := 0, peerStates(c.network), c.state.Summary().Digest
	for _, m := range c.state.Authority().Members() {
		p, s := states[m.Peer], c.statusReports.Latest(m.Peer)
		agrees := !p.LastSeen.IsZero() && p.Digest == digest
		if m.Peer == c.self || agrees || slices.Contains(p.Heads, r.Head) || s != nil && s.Knows(r.Author, r.Seq) {
			n++
		}
	}
	return n, nil
}
