package cluster

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// Replication returns the default number of copies of a pin.
func (c *Cluster) Replication() pinset.Replication { return c.reports.View().Replication() }

// Self describes this peer, with its addresses and the state of its IPFS node.
func (c *Cluster) Self(ctx context.Context) pinset.Peer {
	p := c.recordedPeer(c.self)
	p.Self = true
	p.Connected = true
	p.Agrees = true
	p.LastSeen = c.cfg.Clock.Now()
	p.Digest = fmt.Sprintf("%x", c.state.Summary().Digest)
	for _, a := range c.network.Addrs() {
		p.Addresses = append(p.Addresses, a.String())
	}

	addReported(&p, c.about(ctx))
	p.Exchange = c.cfg.Exchange()
	p.Readers = c.cfg.Readers()
	p.MembersOnly = c.cfg.MembersOnly()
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
	if !ok || id == c.self && c.members.IsEvicted() {
		if a.EverMember(id) {
			last, _ := a.LastRecord(id)
			return pinset.Peer{ID: id, Name: last.Name, State: "left"}
		}
		return pinset.Peer{ID: id, State: "joining"}
	}

	t := c.members.Totals()
	held := uint64(0)
	if s := c.reports.Latest(id); s != nil {
		held = s.Held()
	}

	ref := c.members.NameOf(id)
	if ref == m.Name {
		ref = ""
	}

	return pinset.Peer{
		Held: held, ID: id, Name: m.Name, Ref: ref, Role: a.Role(id).String(), InvitedBy: a.InvitedBy(id), State: string(m.State), Tags: m.Tags,
		Region: m.Region, Household: m.Household, Mirrored: c.members.IsMirrorOf(m),
		Lent: m.Lent, InPerDay: m.InPerDay, IPFS: pinset.NodeID{Peer: m.IPFSPeer}, Share: t.Share(m), SharesIPFS: t.Shared.Others(id),
		Steward: a.Steward() == id, Guest: a.IsGuest(id),
		DiskAway: c.members.DiskAway(id), CannotWrite: c.members.CannotWrite()[id],
		ServesStrangers: a.ServesStrangers(m), Version: ask.Clean(m.Version), UpdateTo: members.UpdateTo(m, t.NewestVersion),
	}
}

// aboutRequest returns the member's version, IPFS node and disk usage.
const aboutRequest ask.Kind[ask.None, about] = "about"

// about contains what a member reports about itself.
type about struct {
	Version string     `cbor:"v,omitempty"`
	Node    nodes.Info `cbor:"node"`
	Used    uint64     `cbor:"used,omitempty"`    // disk space in bytes that the cluster uses on the IPFS node
	Queued  uint64     `cbor:"queued,omitempty"`  // number of CIDs that wait to be pinned
	Pins    uint64     `cbor:"pins,omitempty"`    // number of pins in the member's pinset
	Traffic string     `cbor:"traffic,omitempty"` // description of the traffic limits, "" if there are none
}

// Clean makes the texts safe to print on a terminal.
func (a *about) Clean() {
	a.Version = ask.Clean(a.Version)
	a.Traffic = ask.Clean(a.Traffic)
	a.Node.Clean()
}

func (c *Cluster) about(ctx context.Context) about {
	usage := c.tracker.Usage()
	return about{Version: c.cfg.Version, Node: c.fetcher.OwnNode(ctx), Used: usage.Used, Queued: usage.Queued, Traffic: usage.Traffic, Pins: c.state.Summary().Count}
}

func addReported(p *pinset.Peer, m about) {
	p.Version = m.Version
	p.Used = m.Used
	p.Pins = m.Pins
	p.Queued = m.Queued
	p.Traffic = m.Traffic
	if m.Node.Peer != "" {
		p.IPFS = m.Node.ID()
	}
	p.IPFS.Error = m.Node.Error
}

// answerWait is how long Peers waits for the members. A frozen computer stays connected for a
// while. It must exceed identityWait in package nodes, which a member needs to say that its IPFS
// node hangs.
const answerWait = 1250 * time.Millisecond

// Peers yields the state of all members, sorted by id. For a member that does not answer at once,
// it yields what this peer knows.
func (c *Cluster) Peers(ctx context.Context) iter.Seq2[pinset.Peer, error] {
	return func(yield func(pinset.Peer, error) bool) {
		ids := c.members.IDs()
		states := c.members.States()
		peers := make([]pinset.Peer, len(ids))
		var all sync.WaitGroup
		for i, id := range ids {
			all.Go(func() { peers[i] = c.peer(ctx, id, states[id]) })
		}

		all.Wait()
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
	states := c.members.States()
	for _, id := range c.members.IDs() {
		out = append(out, c.knownPeer(ctx, id, states[id]))
	}
	return out
}

func (c *Cluster) knownPeer(ctx context.Context, id peer.ID, s pinset.PeerState) pinset.Peer {
	if id == c.self {
		return c.Self(ctx)
	}
	p := c.recordedPeer(id)
	p.Connected = s.Connected
	p.LastSeen = c.members.LastSeen(id)
	p.Error = s.Error
	p.Pins = s.Count
	p.Connection = s.Connection
	p.Relay = s.Relay
	for _, a := range s.Addrs {
		p.Addresses = append(p.Addresses, a.String())
	}

	if !s.LastSeen.IsZero() {
		p.Digest = fmt.Sprintf("%x", s.Digest)
		p.Agrees = s.Digest == c.state.Summary().Digest
	}
	if !p.Agrees {
		s.ID = id // s is zero for a member that the network does not know
		p.Behind = c.members.ChangesBehind(ctx, s)
	}
	if s := c.reports.Latest(id); s != nil {
		p.Used, p.Queued = s.Used(), s.Missing
	}
	if n := c.fetcher.KnownNode(id); n.Peer != "" {
		p.IPFS = n
	}
	if text, ok := c.observation.nodeErrors.Load(id); ok && p.Connected {
		p.IPFS.Error = text.(string)
	}
	return p
}

func (c *Cluster) peer(ctx context.Context, id peer.ID, s pinset.PeerState) pinset.Peer {
	p := c.knownPeer(ctx, id, s)
	if p.Self || !s.Connected {
		return p
	}

	// The request goes on, so that this peer learns from a late answer, or from the timeout.
	known := p
	asked, err := c.abouts.Do(ctx, string(id), func(ctx context.Context) (pinset.Peer, error) { return c.askAbout(ctx, known), nil })
	if err != nil {
		p.Error = "has not answered yet"
		return p
	}
	return asked
}

// askAbout adds what a member says about itself.
func (c *Cluster) askAbout(ctx context.Context, p pinset.Peer) pinset.Peer {
	id := p.ID
	var ping sync.WaitGroup
	ping.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, members.RequestTimeout)
		defer cancel()
		p.RoundTrip, _ = c.network.Ping(ctx, id)
	})

	about, err := c.members.Ask(ctx, id, aboutRequest, ask.None{})
	ping.Wait()
	if err != nil {
		p.Error = pinset.Message(err)
		return p
	}

	c.fetcher.LearnNode(id, about.Node)
	c.observation.nodeErrors.Store(id, about.Node.Error)
	addReported(&p, about)
	return p
}

// Connectivity describes how this peer is connected, and how to improve the connection.
func (c *Cluster) Connectivity(ctx context.Context) (pinset.Connectivity, error) {
	out := c.network.Connectivity()
	out.Upload = c.fetcher.Upload()
	for p, err := range c.Peers(ctx) {
		if err != nil {
			return out, err
		}
		out.Members = append(out.Members, p)
	}
	out.Todo = members.NetworkAdvice(out)
	if found := c.members.Unreachable(); len(found) > 0 && out.Advice == "" {
		out.Todo = found[0].Todo
	}
	return out, nil
}
