package gossip

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/catchup"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// farewellTime is how long a removed member stays connected to receive the message about
// its removal.
const farewellTime = 500 * time.Millisecond

const (
	statusReportInterval = 5 * time.Second // minimum time between two status reports that this peer sends on the topic
	changeInterval       = 5 * time.Second // minimum time between two heartbeats that this peer sends because its state has changed
	addrsInterval        = 5 * time.Minute // time between two heartbeats that contain this peer's addresses
	outboundQueue        = 256             // maximum number of messages that wait to be sent to one peer
)

// topicName returns the last four characters of the cluster ID. The name is short,
// because every message contains it.
func (n *Network) topicName() string {
	id := string(n.cfg.Founding.ID())
	return id[max(0, len(id)-4):]
}

// signaturePolicy accepts messages with and without a signature, and verifies those that have one.
// send signs only what other members must forward, because a connection already proves who has sent
// a direct message. pubsub v0.20.0 deprecates this policy, but has no other that allows both kinds:
// its default, StrictSign, drops unsigned messages, and StrictNoSign drops signed ones.
const signaturePolicy = pubsub.LaxNoSign

func (n *Network) joinTopic(ctx context.Context) (topic *pubsub.Topic, leave func(), err error) {
	discard := slog.New(slog.DiscardHandler)

	// Pubsub v0.20.0 opens a stream only once, right after a peer has connected. If the peer is still
	// asking to join, the stream must wait.
	mayTakePart := func(p peer.ID) bool {
		waitFor(ctx, dialedTime, func() bool {
			return n.gater.Status(p) != unknownPeer || n.host.Network().Connectedness(p) != network.Connected
		})
		return n.gater.Status(p) != unknownPeer
	}

	ps, err := pubsub.NewGossipSub(ctx, restrictedHost{n.host, mayTakePart},
		pubsub.WithMessageSignaturePolicy(signaturePolicy),
		pubsub.WithNoAuthor(),
		pubsub.WithMaxMessageSize(wire.MaxMessage),
		pubsub.WithFloodPublish(true),
		pubsub.WithPeerExchange(false),
		pubsub.WithSeenMessagesTTL(2*time.Minute),
		pubsub.WithValidateWorkers(1), // with a single worker, the messages of an author stay in order
		pubsub.WithValidateQueueSize(512),
		pubsub.WithPeerOutboundQueueSize(outboundQueue),
		pubsub.WithGossipSubParams(meshParams(len(n.deps.Authority().Members()))),
		pubsub.WithMessageIdFn(messageID),
		pubsub.WithSubscriptionFilter(pubsub.NewAllowlistSubscriptionFilter(n.topicName())),
		pubsub.WithLogger(discard), pubsub.WithRPCLogger(discard),
	)
	if err != nil {
		return nil, nil, fmt.Errorf("start pubsub: %w", err)
	}
	if err := ps.RegisterTopicValidator(n.topicName(), n.validate, pubsub.WithValidatorInline(true)); err != nil {
		return nil, nil, fmt.Errorf("register validator: %w", err)
	}
	if topic, err = ps.Join(n.topicName()); err != nil {
		return nil, nil, fmt.Errorf("join topic: %w", err)
	}
	// Relay receives messages without a Subscription. None is needed, because validate processes each
	// message.
	if leave, err = topic.Relay(); err != nil {
		return nil, nil, fmt.Errorf("join topic: %w", err)
	}
	return topic, leave, nil
}

// meshParams returns parameters for a mesh with few links, because authors send their messages
// directly to most peers. A member accepts more links (Dhi) than it makes (D). That is for a network
// in the shape of a star: its members reach only the hub, and hear the others only if the hub keeps a
// link to them.
func meshParams(members int) pubsub.GossipSubParams {
	p := pubsub.DefaultGossipSubParams()
	p.HistoryGossip = 0
	if members > fullMeshMembers {
		p.HistoryGossip = 2
	}
	p.D = 2
	p.Dlo = 2
	p.Dhi = 8
	p.Dscore = 2
	p.Dout = 0
	p.Dlazy = 2
	p.GossipFactor = 0
	return p
}

// messageID returns the ID by which pubsub recognises duplicates. Unsigned messages get
// random IDs, because members do not forward them.
func messageID(m *pb.Message) string {
	if m.Signature == nil {
		return strconv.FormatUint(rand.Uint64(), 36)
	}
	from := m.GetFrom()
	return string(from[max(0, len(from)-16):]) + string(m.GetSeqno())
}

// validate processes a message. Pubsub drops messages if validate is slow.
func (n *Network) validate(_ context.Context, from peer.ID, m *pubsub.Message) pubsub.ValidationResult {
	if from == n.ID() {
		return pubsub.ValidationAccept
	}
	author := from
	forward := pubsub.ValidationIgnore
	if m.Signature != nil {
		author = m.GetFrom()
		forward = pubsub.ValidationAccept
	}
	if n.gater.Status(author) == unknownPeer { // the author was removed, or is a new member whose member record has not arrived yet
		return pubsub.ValidationIgnore
	}

	msg, err := n.packer.Unpack(m.GetData())
	if err != nil {
		n.blame(author, err)
		return pubsub.ValidationReject
	}
	if msg.Heartbeat != nil {
		n.onHeartbeat(author, from, msg)
	}
	if len(msg.Heads) > 0 || msg.StatusReport != nil || len(msg.CompactionRecords) > 0 {
		n.inbox.add(author, from, msg)
	}
	return forward
}

// resubscribeTime is how long restoreSubscriptions waits for a peer to subscribe again by
// itself.
const resubscribeTime = 5 * time.Second

// restoreSubscriptions reconnects to peers whose subscription pubsub has lost. Pubsub v0.20.0
// loses a subscription when one of several connections to a peer ends.
func (n *Network) restoreSubscriptions(ctx context.Context, topic *pubsub.Topic) {
	events, err := topic.EventHandler()
	if err != nil {
		return // the topic is closed
	}
	defer events.Cancel()

	for {
		e, err := events.NextPeerEvent(ctx)
		if err != nil {
			return
		}
		connected := n.host.Network().Connectedness(e.Peer) == network.Connected
		if e.Type == pubsub.PeerLeave && connected && wait.Sleep(ctx, resubscribeTime) == nil && !slices.Contains(topic.ListPeers(), e.Peer) {
			n.reconnect(e.Peer)
		}
	}
}

// subscribeTime is the minimum time that a peer has to subscribe after it has connected.
const subscribeTime = 10 * time.Second

// awaitSubscriptions reconnects to peers that have not subscribed. If pubsub v0.20.0 fails to open
// its stream, it tries again only on a new connection.
func (n *Network) awaitSubscriptions(ctx context.Context, topic *pubsub.Topic) {
	var late []peer.ID
	for wait.Sleep(ctx, subscribeTime) == nil {
		subscribed := topic.ListPeers()
		missing := slices.DeleteFunc(n.connected(), func(p peer.ID) bool { return slices.Contains(subscribed, p) })
		late = slices.DeleteFunc(missing, func(p peer.ID) bool {
			if !slices.Contains(late, p) {
				return false
			}
			n.reconnect(p)
			return true
		})
	}
}

// reconnect ends the connections to a peer that has no subscription. dialMembers makes a new one.
func (n *Network) reconnect(p peer.ID) {
	if slices.Contains(n.Connected(), p) { // otherwise it has stopped, or was removed
		n.deps.CatchUps.Add(catchup.Subscription)
	}
	_ = n.host.Network().ClosePeer(p)
}

// publisher records what this peer has sent on the topic, to decide what it must send
// next.
type publisher struct {
	lastMessage, lastHeartbeat, lastStatusReport, lastAddrs time.Time

	summary      pinset.StateSummary // state that this peer described in its last heartbeat
	addrs        string              // signed peer record in the last heartbeat that contained addresses
	regular      time.Time           // time of the next regular heartbeat
	soon         bool                // true if an event requires a heartbeat before the regular one
	stewards     identity.Succession // succession in the last heartbeat
	hadReceivers bool                // whether any peer was subscribed to the topic when this peer sent its last message

	retry logs.Retry // logs the results of send
}

func (p *publisher) heartbeatDue(now time.Time, s pinset.StateSummary, changeInterval time.Duration) bool {
	changed := s.Digest != p.summary.Digest || s.Blocks != p.summary.Blocks || len(s.Heads) != len(p.summary.Heads)
	since := now.Sub(p.lastHeartbeat)
	return now.After(p.regular) || p.soon && since > time.Second || changed && since > changeInterval
}

func (n *Network) publish(ctx context.Context, topic *pubsub.Topic) {
	var p publisher
	authority := n.deps.Authority()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-n.heartbeatSoon:
			p.soon = true
		case <-tick.C:
			p.soon = p.soon || !p.hadReceivers && len(topic.ListPeers()) > 0 // the last message had no receivers; a heartbeat tells new subscribers what they have missed
		case <-n.outbox.wake:
			if !n.outbox.collect(ctx, p.lastMessage) {
				return
			}
		}

		if m := n.nextMessage(&p, time.Now()); m != nil {
			p.lastMessage = time.Now()
			n.send(ctx, topic, &p, m)
		}
		if current := n.deps.Authority(); current != authority {
			if current.IsMember(n.ID()) && !authority.IsMember(n.ID()) {
				// The others refuse this peer's requests until they have its member record. A
				// new connection may not carry the messages of the topic yet.
				connected := n.connected()
				for _, p := range connected[:min(len(connected), maxExchanges)] {
					n.queueExchange(p)
				}
			}

			authority = current
			removed := slices.DeleteFunc(n.host.Network().Peers(), func(p peer.ID) bool { return !current.EverMember(p) || n.gater.Status(p) != unknownPeer })
			if len(removed) > 0 && wait.Sleep(ctx, farewellTime) == nil {
				for _, p := range removed {
					_ = n.host.Network().ClosePeer(p)
				}
			}
		}
	}
}

// nextMessage returns the message to send now, or nil if there is nothing to send.
func (n *Network) nextMessage(p *publisher, now time.Time) *wire.Message {
	s := n.deps.Summary()
	stewards := n.cfg.Stewards.Succession()
	p.soon = p.soon || p.stewards != nil && !slices.Equal(p.stewards, stewards)
	due := p.heartbeatDue(now, s, n.scaled(changeInterval))

	// A heartbeat contains the number of the latest status report. The report must be in the
	// same message. Otherwise, every receiver would request it separately.
	m := n.outbox.take(due || now.Sub(p.lastStatusReport) > statusReportInterval)
	if m == nil && !due {
		return nil
	}
	if m == nil {
		m = &wire.Message{}
	}
	if m.StatusReport != nil {
		p.lastStatusReport = now
	}
	if due {
		addrs := string(n.signedAddrs(n.ID()))
		withAddrs := now.Sub(p.lastAddrs) > addrsInterval || addrs != p.addrs
		h := n.heartbeat(withAddrs)
		m.Heartbeat = &h
		p.stewards = stewards
		p.summary = s
		p.lastHeartbeat = now
		p.regular = now.Add(jitter(n.scaled(n.cfg.Heartbeat)))
		p.soon = false
		if withAddrs {
			p.lastAddrs = now
			p.addrs = addrs
		}
	}
	return m
}

// reachesAll reports whether this peer can send a message directly to all members that
// need it. Members that seem offline need only heartbeats.
func (n *Network) reachesAll(topicPeers []peer.ID, m *wire.Message) bool {
	members := n.deps.Authority().Members()
	if len(members) > fullMeshMembers {
		return false
	}
	reached := make(map[peer.ID]bool, len(topicPeers)+1)
	reached[n.ID()] = true
	for _, p := range topicPeers {
		reached[p] = true
	}
	return !slices.ContainsFunc(members, func(r identity.Record) bool {
		return !reached[r.Peer] && (m.Heartbeat != nil || !n.peers.isSilent(r.Peer))
	})
}

func (n *Network) send(ctx context.Context, topic *pubsub.Topic, p *publisher, m *wire.Message) {
	var signed []pubsub.PubOpt
	topicPeers := topic.ListPeers()
	if !n.reachesAll(topicPeers, m) { // other members must forward the message, which requires a signature
		signed = append(signed, pubsub.WithSecretKeyAndPeerId(n.cfg.Key.Private(), n.ID()))
	}

	p.hadReceivers = len(topicPeers) > 0
	b, err := n.packer.Pack(m)
	if err == nil && len(b) > wire.MaxMessage-1024 { // pubsub adds fields to the message, and these need space, too
		m.Blocks = nil
		b, err = n.packer.Pack(m)
	}
	if err == nil {
		err = topic.Publish(ctx, b, signed...)
	}
	p.retry.Note(ctx, n.log, "publish messages to the other members", err)
}

// onHeartbeat processes a heartbeat that another peer may have forwarded, and fetches
// missing data.
func (n *Network) onHeartbeat(author, sender peer.ID, m *wire.Message) {
	h := m.Heartbeat
	if author != sender && !isFresh(h, n.markOf(author), n.cfg.Clock()) {
		return
	}
	if !n.follow(author, h, author, sender) {
		return
	}

	newRecords := !bytes.Equal(h.CompactionDigest, n.deps.Epochs.CompactionDigest()) && n.gater.Status(author) == memberPeer
	newStatusReport := m.StatusReport == nil && h.Seq > n.deps.StatusReports.Seqs()[author] && n.deps.Authority().IsMember(author)

	// Two members that join at the same time ignore each other's addresses, because each is still unknown to the other.
	lacksAddress := author != sender && len(n.addrsOf(author)) == 0
	if !newRecords && !newStatusReport && !lacksAddress {
		return
	}

	var lastExchange time.Time
	n.peers.update(sender, func(info *peerInfo) { lastExchange = info.lastExchange })
	if time.Since(lastExchange) >= changeInterval {
		n.queueExchange(sender)
	}
}
