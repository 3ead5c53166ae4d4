package gossip

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/network/p2pmetrics"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const joinProtocol protocol.ID = "/pinfold/join/1"

const (
	maxJoinRequest  = 32 << 10 // in bytes
	maxJoinResponse = 4 << 20  // in bytes

	inviteTimeout = 10 * time.Second // time to connect to one member; it is short, because some of them may be gone for good
	invitePause   = time.Second      // time after which a joining peer asks all members again
)

// ErrUnreachable means that none of the peers in the invite answered.
var ErrUnreachable = joinLater("cannot reach any of the members in the invite: they may be offline, or the invite may be wrong")

// ErrJoinRefused means that the peers in the invite answered, but did not let this peer
// join.
var ErrJoinRefused = errors.New("the members refused this invite: ask for a new one")

// ErrNoWriter means that members answered, but none of them can let this peer in yet.
var ErrNoWriter = joinLater("no member who can let you in is online: that takes a writer or an admin who knows the invite")

func joinLater(text string) error {
	return pinset.Errorf(pinset.KindUnavailable, "%s", text).WithCause(pinset.ErrJoinLater)
}

// refusalError returns the error for the text with which a member has refused a newcomer. These
// five texts are frozen; see docs/protocol.md.
func refusalError(text string) error {
	err := pinset.Forbidden("%w: %s", errRefused, text)
	for _, known := range []error{identity.ErrEvicted, identity.ErrFull, identity.ErrInviteClosed, identity.ErrInviteUsedUp, identity.ErrInviteExpired} {
		if strings.Contains(text, known.Error()) {
			return err.WithCause(known)
		}
	}
	return err
}

func (n *Network) serveJoin(ctx context.Context, s wire.TimedStream) error {
	p := s.Conn().RemotePeer()
	req, err := wire.ReadMessage[wire.JoinRequest](bufio.NewReader(s), maxJoinRequest)
	if err != nil {
		return fmt.Errorf("read join request: %w", err)
	}
	resp := n.joinResponse(ctx, p, req)
	if resp.Refused != "" {
		n.explainRefusal(p, &resp)
		n.log.Info("refused a peer that wants to join", "peer", p, "addr", s.Conn().RemoteMultiaddr(), "reason", resp.Refused)
	}
	return wire.WriteMessage(s, resp)
}

// joinResponse lets a peer join if it was admitted before, or has a valid
// invite. Otherwise, the response contains the reason for the refusal.
func (n *Network) joinResponse(ctx context.Context, p peer.ID, req *wire.JoinRequest) wire.JoinResponse {
	if req.Cluster != string(n.cfg.Founding.ID()) {
		return wire.JoinResponse{Refused: "the computer that was asked belongs to another cluster"}
	}
	// Export decides by this Authority which rendezvous keys p gets. Read it before p is checked. The
	// checks then know every eviction that it knows, so an evicted peer never gets the key that was
	// made to lock it out.
	a := n.deps.Authority()
	var resp wire.JoinResponse
	rec, err := n.deps.Authority().CheckRecord(req.Record)
	if err == nil && !n.deps.Authority().EverMember(p) {
		resp.Namesake, resp.NamesakeSeen = n.offlineNamesake(rec.Name)
		resp.NameTaken = slices.ContainsFunc(a.Members(), func(m identity.Record) bool { return m.Name == rec.Name })
	}
	if n.gater.Status(p) == unknownPeer {
		if err != nil {
			return wire.JoinResponse{Refused: err.Error()}
		}
		if rec.Peer != p {
			return wire.JoinResponse{Refused: "the member record in the request belongs to another computer"}
		}
		if err := n.admit(ctx, p, req.Ticket); errors.Is(err, errAskAnother) {
			return wire.JoinResponse{Refused: err.Error(), Later: true, Addresses: n.allSignedAddrs()}
		} else if err != nil {
			return wire.JoinResponse{Refused: err.Error(), Unknown: errors.Is(err, identity.ErrInviteUnknown)}
		}

		n.gater.joining.Store(p, true)
		n.log.Debug("a peer is joining", "peer", p, "name", rec.Name)
	}

	resp.Founding = n.cfg.Founding.Marshal()
	resp.Addresses = n.allSignedAddrs()
	resp.RendezvousKeys = n.cfg.RendezvousKeys.Export(a)
	resp.Stewards = n.cfg.Stewards.Succession()[1:]
	return resp
}

// offlineNamesake returns the ID of the offline or absent member with the given name that was seen
// most recently, and how many seconds ago that was.
func (n *Network) offlineNamesake(name string) (id []byte, seen uint64) {
	a := n.deps.Authority()
	members := slices.Concat(a.Members(), a.Absentees())
	var last time.Time
	for _, m := range members {
		s := n.state(m.Peer)
		isOnline := m.Peer == n.ID() || s.Connected || time.Since(s.LastSeen) < 3*n.scaled(n.cfg.Heartbeat)
		isReplaced := slices.ContainsFunc(members, func(o identity.Record) bool {
			return a.IsConfirmed(o.Peer) && a.Original(o.Peer) == a.Original(m.Peer) && a.JoinHeight(o.Peer) > a.JoinHeight(m.Peer)
		})
		if m.Name == name && !isOnline && !isReplaced && (id == nil || s.LastSeen.After(last)) {
			id = []byte(m.Peer)
			last = s.LastSeen
		}
	}

	if !last.IsZero() {
		seen = uint64(time.Since(last).Seconds())
	}
	return id, seen
}

// canRejoin reports whether this peer has a valid member record to show to the others. It is false if
// Config.Record is nil, or if this peer was evicted.
func (n *Network) canRejoin(a *identity.Authority) bool {
	_, err := a.CheckRecord(n.cfg.Record)
	return err == nil
}

// showRecord sends this peer's member record to p, so that p lets this peer join.
func (n *Network) showRecord(ctx context.Context, p peer.ID) error {
	req := wire.JoinRequest{Cluster: string(n.cfg.Founding.ID()), Record: n.cfg.Record, Ticket: n.cfg.Ticket}
	resp, err := requestJoin(ctx, n.host, p, req)
	if resp != nil {
		n.noteEndedInvite(resp.Refused)
		n.noteResponse(p, resp)
	}
	if err != nil {
		return err
	}
	n.storeAddrs(true, resp.Addresses...)
	return nil
}

// requestJoin sends a JoinRequest to p. After a refusal, it returns both the response and
// an error.
func requestJoin(ctx context.Context, h host.Host, p peer.ID, req wire.JoinRequest) (*wire.JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, wire.Timeout)
	defer cancel()
	s, end, err := openStream(network.WithAllowLimitedConn(ctx, "join"), h, p, joinProtocol)
	if err != nil {
		return nil, err
	}
	defer end()

	if err := wire.WriteMessage(s, req); err != nil {
		return nil, fmt.Errorf("send join request to %s: %w", p, err)
	}
	resp, err := wire.ReadMessage[wire.JoinResponse](bufio.NewReader(s), maxJoinResponse)
	if err != nil {
		return nil, fmt.Errorf("read join response of %s: %w", p, err)
	}
	if resp.Refused != "" {
		return resp, refusalError(resp.Refused)
	}
	return resp, nil
}

// Welcome is the answer of a member that lets this peer join.
type Welcome struct {
	*identity.Founding
	RendezvousKeys []identity.RendezvousKey // all rendezvous keys of the cluster, oldest first; never empty
	Stewards       identity.Succession      // those after the founder, as far as the member says
	Ticket         []byte                   // for Config.Ticket
	From           peer.AddrInfo            // member that has answered; it may not be in the invite
	Namesake       peer.ID                  // offline member with the same name as this peer, or ""
	NameTaken      bool                     // whether any member has the same name as this peer
	NamesakeSeen   time.Time                // time at which this offline member was last seen; zero if unknown
}

// FetchFounding asks the peers in an invite to let this peer join, and returns the first
// positive answer. The parameter record is this peer's signed member record. Errors are
// ErrUnreachable, ErrNoWriter and ErrJoinRefused. FetchFounding uses only the fields Key, Public,
// Relays, NewHost and Log of cfg.
func FetchFounding(ctx context.Context, cfg Config, invite identity.Invite, record []byte) (*Welcome, error) {
	cfg = cfg.withDefaults()
	j := &joiner{cfg: cfg, invite: invite, record: record}
	j.gater = newGater(func() *identity.Authority { return new(identity.Authority) }, invite.Peers)
	j.gater.limitRelays(cfg)

	var err error
	j.host, err = cfg.NewHost(append(transportOptions(), libp2p.ConnectionGater(j.gater),
		libp2p.Identity(cfg.Key.Private()), libp2p.NoListenAddrs, libp2p.EnableRelay(), p2pmetrics.Off)...)
	if err != nil {
		return nil, fmt.Errorf("create host: %w", err)
	}
	defer j.host.Close()

	// The addresses in the invite may be out of date, and each takes long to fail. So look for the
	// current ones meanwhile.
	ctx, j.finish = context.WithCancel(ctx)
	defer j.finish()
	var lookup sync.WaitGroup
	if cfg.Public != nil {
		hintRelays(cfg.Public, invite.Peers)
		lookup.Go(func() { j.askPublished(ctx) })
	}

	peers := j.askAll(ctx, slices.Clone(invite.Peers))
	for cfg.Public != nil && wait.Sleep(ctx, invitePause) == nil {
		peers = j.askAll(ctx, peers)
	}
	lookup.Wait()

	if j.welcome == nil {
		return nil, j.failed
	}
	return j.welcome, nil
}

// joiner asks members to let this peer join.
type joiner struct {
	cfg    Config
	invite identity.Invite
	record []byte
	host   host.Host
	gater  *gater
	finish context.CancelFunc // called when the members have agreed or refused

	mu      sync.Mutex // held during a request, so that only one member admits this peer
	welcome *Welcome
	failed  error
}

// askPublished asks the members at the addresses that they publish, until ctx ends.
func (j *joiner) askPublished(ctx context.Context) {
	public := newPublicNetwork(j.cfg.Public)
	for wait.Sleep(ctx, invitePause) == nil {
		found, err := publishedPeers(ctx, public, j.invite.RendezvousKey)
		if err == nil {
			j.askAll(ctx, found)
		} else if ctx.Err() == nil {
			j.cfg.Log.Info("cannot find the current addresses of the members", "err", err)
		}
	}
}

// askAll asks one member after the other until one agrees. It returns the members, together with
// those that they have named.
func (j *joiner) askAll(ctx context.Context, peers []peer.AddrInfo) []peer.AddrInfo {
	problems := []error{ErrUnreachable}
	for i := 0; i < len(peers); i++ {
		p := peers[i]
		if p.ID == j.host.ID() {
			continue
		}

		err := j.ask(ctx, p)
		if err == nil {
			return peers
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			break
		}

		j.cfg.Log.Info("cannot join through this member, but perhaps through another", "peer", p.ID, "err", err)
		if !errors.Is(err, errNoConnection) { // ErrUnreachable says that, and the log has the addresses
			problems = append(problems, err)
		}
		if later, ok := errors.AsType[*laterError](err); ok {
			peers = addPeers(peers, later.members)
			for _, member := range peers {
				j.gater.allowRelay(member.ID)
			}
			if problems[0] == ErrUnreachable {
				problems[0] = ErrNoWriter
			}
		} else if errors.Is(err, errRefused) {
			problems[0] = ErrJoinRefused
		}
	}

	j.fail(ctx, errors.Join(problems...))
	return peers
}

// fail keeps the error that says the most. An attempt that was cut short or has reached nobody
// says less than an earlier one.
func (j *joiner) fail(ctx context.Context, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	saysLess := ctx.Err() != nil || errors.Is(err, ErrUnreachable) && errors.Is(j.failed, ErrNoWriter)
	if j.failed == nil || !saysLess {
		j.failed = err
	}
	if errors.Is(err, ErrJoinRefused) {
		j.finish()
	}
}

// ask connects to one member, and asks it.
func (j *joiner) ask(ctx context.Context, p peer.AddrInfo) (err error) {
	dial, cancel := context.WithTimeout(ctx, inviteTimeout)
	defer cancel()
	if err := connectNow(dial, j.host, p); err != nil {
		return fmt.Errorf("%w to %s: %s", errNoConnection, p.ID, describeDialError(err))
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	if j.welcome != nil {
		return nil
	}
	if j.welcome, err = fetchFoundingFrom(ctx, j.host, p, j.invite, j.record); err != nil {
		return err
	}

	j.welcome.From.Addrs = ma.Unique(slices.Concat(p.Addrs, j.host.Peerstore().Addrs(p.ID))) // it may have answered at a published address
	j.finish()
	return nil
}

var errNoConnection = errors.New("no connection")

// laterError is the answer of a member that cannot admit a newcomer, although another one may.
type laterError struct {
	reason  string
	members [][]byte // signed peer records
}

func (e *laterError) Error() string { return e.reason }

// addPeers adds the peers and addresses in signed peer records to a list.
func addPeers(peers []peer.AddrInfo, envelopes [][]byte) []peer.AddrInfo {
	for _, raw := range envelopes {
		r, _, err := openPeerRecord(raw)
		if err != nil {
			continue
		}
		if i := slices.IndexFunc(peers, func(p peer.AddrInfo) bool { return p.ID == r.PeerID }); i >= 0 {
			peers[i].Addrs = ma.Unique(slices.Concat(peers[i].Addrs, r.Addrs))
		} else if len(peers) < wire.MaxAddresses {
			peers = append(peers, peer.AddrInfo{ID: r.PeerID, Addrs: r.Addrs})
		}
	}
	return peers
}

func fetchFoundingFrom(ctx context.Context, h host.Host, p peer.AddrInfo, invite identity.Invite, record []byte) (*Welcome, error) {
	ticket, err := invite.Ticket(h.ID())
	if err != nil {
		return nil, err
	}

	resp, err := requestJoin(ctx, h, p.ID, wire.JoinRequest{Cluster: string(invite.Cluster), Record: record, Ticket: ticket})
	isMaker := len(invite.Peers) > 0 && p.ID == invite.Peers[0].ID
	if err != nil && resp != nil && (resp.Later || resp.Unknown && !isMaker) { // a new invite may not have reached the other members yet
		return nil, &laterError{fmt.Sprintf("%s: %s", p.ID, resp.Refused), resp.Addresses}
	}
	if err != nil {
		return nil, err
	}

	f, err := identity.ParseFounding(resp.Founding)
	if err != nil {
		return nil, fmt.Errorf("founding record from %s: %w", p.ID, err)
	}
	if f.ID() != invite.Cluster {
		return nil, fmt.Errorf("founding record from %s: it belongs to cluster %s, but the invite is for cluster %s", p.ID, f.ID(), invite.Cluster)
	}

	w := &Welcome{Founding: f, Stewards: resp.Stewards, Ticket: ticket, From: p, Namesake: peer.ID(resp.Namesake), NameTaken: resp.NameTaken}
	if w.RendezvousKeys, err = identity.ImportRendezvousKeys(resp.RendezvousKeys); err != nil || f.CheckRendezvousKey(w.RendezvousKeys[0]) != nil {
		return nil, fmt.Errorf("rendezvous key from %s: %w", p.ID, identity.ErrRendezvousKey)
	}
	if resp.NamesakeSeen > 0 {
		w.NamesakeSeen = time.Now().Add(-time.Duration(resp.NamesakeSeen) * time.Second)
	}
	return w, nil
}
