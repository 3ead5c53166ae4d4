package gossip

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/record"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

type peerInfo struct {
	pinset.PeerState // without the fields that Network.state sets

	stewardName  string // what the peer calls the last of its Stewards, or ""
	lastExchange time.Time
	disconnected time.Time
	postponed    postponement

	dialing  bool
	failures int // how many dials have failed since the last successful one
	nextDial time.Time
}

// peerTable stores a peerInfo for each known peer. It is safe for concurrent use.
type peerTable struct {
	founding *identity.Founding

	mu    sync.Mutex
	peers map[peer.ID]*peerInfo
}

const (
	minRedialTime = time.Second
	maxRedialTime = 2 * time.Minute
)

func newPeerTable(founding *identity.Founding) *peerTable {
	return &peerTable{founding: founding, peers: make(map[peer.ID]*peerInfo)}
}

// get must be called with t.mu held.
func (t *peerTable) get(p peer.ID) *peerInfo {
	info, ok := t.peers[p]
	if !ok {
		info = &peerInfo{}
		t.peers[p] = info
	}
	return info
}

func (t *peerTable) update(p peer.ID, f func(*peerInfo)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f(t.get(p))
}

// onHeartbeat stores a heartbeat of p and returns its heads. The result ok is false if the
// heartbeat is invalid.
func (t *peerTable) onHeartbeat(p peer.ID, h *wire.Heartbeat, isForwarded bool) (heads []cid.Cid, ok bool) {
	heads, err := wire.ParseCIDs(h.Heads, wire.MaxHeads)
	if err != nil || len(h.Digest) != 32 || !t.setStewards(p, h.Stewards, h.StewardName, h.StewardSignature) {
		return nil, false
	}
	t.update(p, func(info *peerInfo) {
		info.LastSeen = time.Now()
		if !isForwarded || h.Number > info.HighWaterMark {
			info.HighWaterMark = h.Number
		}
		info.StatusReport = h.Seq
		info.Epoch = h.Epoch
		info.CannotWrite = writeFault(h.CannotWrite)
		info.ClockAhead = time.Until(time.UnixMicro(int64(h.Number)))
		info.Heads = heads
		info.LacksPinset = h.LacksPinset
		info.Count = h.Count
		info.Digest = [32]byte(h.Digest)
		info.Blocks = h.Blocks
		if info.FirstHeads == nil && time.Since(info.disconnected) > forwardTime {
			info.FirstHeads = append([]cid.Cid{}, heads...)
		}
	})
	return heads, true
}

// freshTime is how far the time of a forwarded heartbeat may be from this peer's clock, unless it is the newest.
const freshTime = 5 * time.Minute

// isFresh reports whether a forwarded heartbeat counts. Any member can have recorded one, and could otherwise
// keep a dead member online. The second condition is for an author whose clock was set back.
func isFresh(h *wire.Heartbeat, highWaterMark uint64, now time.Time) bool {
	return h.Number > highWaterMark || now.Sub(time.UnixMicro(int64(h.Number))).Abs() <= freshTime
}

// markOf returns pinset.PeerState.HighWaterMark, which survives a restart.
func (n *Network) markOf(p peer.ID) (mark uint64) {
	var stored uint64
	if n.deps.StoredMark != nil {
		stored = n.deps.StoredMark(p)
	}
	n.peers.update(p, func(info *peerInfo) {
		info.HighWaterMark = cmp.Or(info.HighWaterMark, stored)
		mark = info.HighWaterMark
	})
	return mark
}

// forwardTime is how long others may still forward the heartbeats of a member that has become unreachable.
const forwardTime = 250 * time.Millisecond

func (t *peerTable) onDisconnect(p peer.ID) {
	t.update(p, func(info *peerInfo) {
		info.disconnected = time.Now()
		info.FirstHeads = nil
	})
}

// writeFault reads Heartbeat.CannotWrite. A later version can send other reasons.
func writeFault(number uint64) pinset.Reason {
	switch number {
	case uint64(pinset.NoReason), uint64(pinset.ReasonDiskFull), uint64(pinset.ReasonInodes):
		return pinset.Reason(number)
	}
	return pinset.ReasonReadOnly
}

// setStewards stores the stewards after the founder that p has accepted, the name of the last
// one, and whether that one has signed the succession. It stores nothing if they are malformed.
func (t *peerTable) setStewards(p peer.ID, later []peer.ID, name string, signature []byte) (ok bool) {
	if identity.Succession(later).Validate() != nil || name != "" && !identity.IsMemberName(name) {
		return false
	}

	line := append(identity.Succession{t.founding.Founder()}, later...)
	isSigned := identity.SignedSuccession{Succession: line, Signature: signature}.IsValid(t.founding)
	t.update(p, func(info *peerInfo) {
		info.Stewards = line
		info.StewardsSigned = isSigned
		info.stewardName = name
	})
	return true
}

// ownStewards returns the stewards after the founder that this peer has accepted. It also returns
// the name of the last one and its signature of the succession, if they are known.
func (n *Network) ownStewards() (later []peer.ID, name string, signature []byte) {
	a := n.deps.Authority()
	line := n.cfg.Stewards.Succession()
	if m, ok := a.LastRecord(line.Steward()); ok && len(line) > 1 {
		name = m.Name
	}
	if signed := a.SignedSuccession(); slices.Equal(signed.Succession, line) {
		signature = signed.Signature
	}
	return line[1:], name, signature
}

// StewardName returns what the members that obey a steward call it, or "". A peer that has been
// away needs that for a steward who has joined meanwhile. Nothing proves the name.
func (n *Network) StewardName(steward peer.ID) (name string) {
	for _, p := range n.others() {
		n.peers.update(p, func(info *peerInfo) {
			isBetter := name == "" || info.StewardsSigned && info.stewardName != ""
			if isBetter && identity.Succession(info.Stewards).Steward() == steward {
				name = info.stewardName
			}
		})
	}
	return name
}

// silentTime must exceed the time between two regular heartbeats of any member. Apart from jitter,
// that is at most maxInterval, or the member's Config.Heartbeat if that is longer.
const silentTime = 5 * time.Minute

func (t *peerTable) isSilent(p peer.ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.get(p).LastSeen) > silentTime
}

// startDials chooses peers to dial now. The parameter missing says how many more
// connections this peer needs.
func (t *peerTable) startDials(now time.Time, ids []peer.ID, missing int) (due []peer.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range ids {
		if t.get(p).dialing {
			missing--
		}
	}

	for _, p := range ids {
		if info := t.get(p); len(due) < min(missing, maxDials) && !info.dialing && !now.Before(info.nextDial) {
			info.dialing = true
			due = append(due, p)
		}
	}
	return due
}

func (t *peerTable) dialed(p peer.ID, err error) {
	t.update(p, func(info *peerInfo) {
		info.dialing = false
		if err == nil {
			info.failures = 0
			info.Error = ""
			info.nextDial = time.Time{}
			return
		}
		info.Error = describeDialError(err)
		pause := wait.Backoff{First: minRedialTime, Max: maxRedialTime}.After(info.failures)
		info.failures++
		info.nextDial = time.Now().Add(pause/2 + rand.N(pause))
	})
}

// retryWithin makes sure that each peer is dialed again within the given time.
func (t *peerTable) retryWithin(within time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, info := range t.peers {
		if soon := now.Add(rand.N(within + 1)); info.nextDial.After(soon) {
			info.nextDial = soon
			info.failures = 0
		}
	}
}

// others returns the other members, and the configured peers that are not members yet.
func (n *Network) others() (ids []peer.ID) {
	authority := n.deps.Authority()
	for _, m := range authority.Members() {
		ids = append(ids, m.Peer)
	}
	for _, b := range n.cfg.Bootstrap {
		if !authority.IsMember(b.ID) && n.gater.Status(b.ID) == memberPeer {
			ids = append(ids, b.ID)
		}
	}
	return slices.DeleteFunc(ids, func(p peer.ID) bool { return p == n.ID() })
}

// Peers returns the state of the other members, and of the configured peers that are not
// members yet.
func (n *Network) Peers() (out []pinset.PeerState) {
	for _, p := range n.others() {
		out = append(out, n.state(p))
	}
	return out
}

// Absentees is like Peers, for the members that were removed for their absence. When such a member
// returns, its heartbeats arrive before its new member record. If it has claimed the role of steward,
// that record even waits until this peer accepts the claim.
func (n *Network) Absentees() (out []pinset.PeerState) {
	for _, m := range n.deps.Authority().Absentees() {
		if m.Peer != n.ID() {
			out = append(out, n.state(m.Peer))
		}
	}
	return out
}

// Connected returns the IDs of all peers that Peers lists as connected.
func (n *Network) Connected() []peer.ID {
	return slices.DeleteFunc(n.others(), func(p peer.ID) bool { return n.host.Network().Connectedness(p) != network.Connected })
}

func (n *Network) state(p peer.ID) (s pinset.PeerState) {
	isConnected := n.host.Network().Connectedness(p) == network.Connected
	n.peers.update(p, func(info *peerInfo) {
		if isConnected { // the last dial can have failed before p has dialed this peer
			info.Error = ""
		}
		s = info.PeerState
		s.Forwarded = !isConnected && info.LastSeen.Sub(info.disconnected) > forwardTime
		if s.Sync != nil {
			progress := *s.Sync
			s.Sync = &progress
		}
	})
	s.ID = p
	s.Addrs = n.addrsOf(p)
	s.Connected = isConnected
	if s.Connected {
		s.Connection, s.Relay = n.connectionTo(p)
	}
	return s
}

// KnownAddrs returns the addresses of the other members. The caller stores them and
// passes them as Config.Bootstrap at the next start.
func (n *Network) KnownAddrs() []peer.AddrInfo {
	var out []peer.AddrInfo
	for _, s := range n.Peers() {
		if len(s.Addrs) > 0 {
			out = append(out, peer.AddrInfo{ID: s.ID, Addrs: s.Addrs})
		}
	}
	return out
}

func (n *Network) addrsOf(p peer.ID) []ma.Multiaddr {
	return slices.DeleteFunc(n.host.Peerstore().Addrs(p), isBareCircuit)
}

// storeAddrs stores the addresses in signed peer records. It ignores outdated records,
// and those of unknown peers unless acceptUnknown is true.
func (n *Network) storeAddrs(acceptUnknown bool, envelopes ...[]byte) {
	book, ok := peerstore.GetCertifiedAddrBook(n.host.Peerstore())
	if !ok {
		return
	}

	for _, raw := range envelopes {
		r, envelope, err := openPeerRecord(raw)
		if err != nil || r.PeerID == n.ID() || bytes.Equal(raw, n.signedAddrs(r.PeerID)) || !acceptUnknown && n.gater.Status(r.PeerID) == unknownPeer {
			continue
		}
		if isNew, err := book.ConsumePeerRecord(envelope, peerstore.PermanentAddrTTL); err == nil && isNew {
			n.peers.update(r.PeerID, func(info *peerInfo) { info.nextDial = time.Time{} })
		}
	}
}

// openPeerRecord verifies and decodes a signed peer record.
func openPeerRecord(raw []byte) (r peer.PeerRecord, envelope *record.Envelope, err error) {
	if len(raw) > wire.MaxEnvelope {
		return r, nil, wire.ErrTooLarge
	}
	envelope, err = record.ConsumeTypedEnvelope(raw, &r)
	return r, envelope, err
}

// signedAddrs returns the latest signed peer record of p, or nil.
func (n *Network) signedAddrs(p peer.ID) []byte {
	book, ok := peerstore.GetCertifiedAddrBook(n.host.Peerstore())
	if !ok {
		return nil
	}

	envelope := book.GetPeerRecord(p)
	if envelope == nil {
		return nil
	}

	b, err := envelope.Marshal()
	if err != nil || len(b) > wire.MaxEnvelope {
		return nil
	}
	return b
}

func (n *Network) allSignedAddrs() (out [][]byte) {
	for _, p := range append([]peer.ID{n.ID()}, n.others()...) {
		if b := n.signedAddrs(p); b != nil && len(out) < wire.MaxAddresses {
			out = append(out, b)
		}
	}
	return out
}

func (n *Network) addressMissing() bool {
	return slices.ContainsFunc(n.others(), func(p peer.ID) bool { return len(n.addrsOf(p)) == 0 })
}
