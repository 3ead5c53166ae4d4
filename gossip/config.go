package gossip

import (
	"context"
	"log/slog"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/work/catchup"
	"github.com/pinfold/pinfold/pinset"
)

// Config configures a Network, which connects the members of one cluster.
type Config struct {
	Key            identity.Key
	RendezvousKeys *identity.RendezvousKeys // newcomers get them, and the members publish their addresses with the newest one
	Founding       *identity.Founding
	Stewards       *identity.Stewards // whom this peer obeys; by default, only the founder

	Listen    []ma.Multiaddr
	Announce  []ma.Multiaddr  // further addresses of this peer that libp2p cannot find out, such as a DNS name
	Bootstrap []peer.AddrInfo // peers from the invite, and addresses of members that were saved in the last run

	Secret *identity.Secret // lets those join who know it; nil if there is none
	Hosts  []string         // HOST:PORT of peers with the same Secret, whose IDs are not known in advance

	MDNS    bool // find members on the local network with mDNS
	PortMap bool // ask the router to forward a port (UPnP or NAT-PMP)
	Relay   bool // relay connections for other members, and use them as relays

	RefusesToRelay bool // with Relay: only use relays

	Relays       []peer.AddrInfo    // relays without a data limit; see RunRelay
	RelaySecrets map[peer.ID]string // the secret of each of the Relays

	// Relayed counts data that this peer relays for other members, and blocks for as long as this
	// peer's rate limits require. It returns false if the traffic limits allow no more. If it is nil,
	// there is no limit.
	Relayed func(ctx context.Context, bytes uint64) bool

	// Public contains nodes of the public IPFS network. Through this network, members
	// behind routers connect, and members with new addresses find each other. If it is nil,
	// this peer dials only members and the Relays.
	Public *publicnodes.List

	// Record is this peer's signed member record. This peer sends it to members that do not
	// know this peer yet. It is nil if the replicated state already contains the record.
	Record []byte

	// Ticket is the result of identity.Invite.Ticket, or nil. This peer sends it with Record,
	// because the writer that has admitted it may have gone offline before the others knew.
	Ticket []byte

	Heartbeat time.Duration // time between two heartbeats while the state does not change; default: 30 s

	// Clock returns the wall clock time. The default is time.Now.
	Clock func() time.Time

	// NewHost creates the libp2p host. Simulations replace the default.
	NewHost func(...libp2p.Option) (host.Host, error)

	// IdentifyHost returns the peer that listens at IP:PORT. Simulations replace the default.
	IdentifyHost func(ctx context.Context, addr string) (peer.AddrInfo, error)

	Log *slog.Logger
}

// defaultHeartbeat is the default of Config.Heartbeat. A member counts as offline after three times
// that setting (members.Config.OnlineTimeout), so scale and jitter together must stretch it by
// less. With identity.MaxMembers, they stretch it by up to 2.25.
const defaultHeartbeat = 30 * time.Second

func (c Config) withDefaults() Config {
	if c.Heartbeat <= 0 {
		c.Heartbeat = defaultHeartbeat
	}
	if c.Clock == nil {
		c.Clock = time.Now
	}
	if c.IdentifyHost == nil {
		c.IdentifyHost = identifyHost
	}
	if c.Relayed == nil {
		c.Relayed = func(context.Context, uint64) bool { return true }
	}
	if c.NewHost == nil {
		c.NewHost = newLibp2pHost
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c
}

// Blocks is the log of deltas, which are the changes of the replicated state. Its methods
// must be safe for concurrent use.
type Blocks interface {
	// Known reports whether the log contains the given delta.
	Known(context.Context, cid.Cid) (bool, error)
	// Haves returns the CIDs of at most 4,096 deltas in the log, from which another peer
	// can tell what this peer has: the heads and some of their ancestors.
	Haves(context.Context) ([]cid.Cid, error)
	// Send yields the deltas in wanted and all their ancestors, oldest first. It leaves out
	// the deltas in received and all their ancestors. Unknown CIDs in received are ignored.
	Send(ctx context.Context, wanted, received []cid.Cid, yield func(raw []byte) error) error
	// Receive verifies and stores the deltas that nextDelta returns, until nextDelta
	// returns io.EOF. It accepts only the given heads and their ancestors. After an error,
	// the deltas that are already stored remain.
	Receive(ctx context.Context, heads []cid.Cid, nextDelta func() (raw []byte, err error)) (admitted int, err error)
}

// StatusReports stores the latest signed status report of each member.
type StatusReports interface {
	// Seqs returns the sequence number of each member's latest status report.
	Seqs() map[peer.ID]uint64
	// StatusReport returns the latest status report of a current or former member, or nil.
	StatusReport(peer.ID) []byte
	// Accept verifies a status report and stores it if it is newer than the stored one.
	Accept(ctx context.Context, raw []byte) (isNew bool, err error)
}

// Epochs stores the snapshot with which the current epoch began, and the signed
// compaction records with which the members agree on the next one. A snapshot replaces
// all earlier deltas, so a peer that has missed some of them must fetch the snapshot.
type Epochs interface {
	// Epoch returns the number of the current epoch.
	Epoch() uint64
	CompactionRecords() [][]byte
	CompactionDigest() []byte
	// AddCompactionRecord verifies a compaction record and stores it.
	AddCompactionRecord(ctx context.Context, raw []byte) (isNew bool, err error)

	// NeedsSnapshot reports whether this peer must fetch the snapshot with which the given
	// epoch began.
	NeedsSnapshot(epoch uint64) bool
	// SnapshotProgress returns the root of a snapshot that has arrived only in part, and
	// the number of pieces that have arrived.
	SnapshotProgress() (root []byte, pieces int)
	// InstallSnapshot installs a snapshot. The function nextPiece returns the root, then
	// its acknowledgements, then each piece, and then io.EOF.
	InstallSnapshot(ctx context.Context, nextPiece func() ([]byte, error)) error
	// Snapshot yields the root, the acknowledgements and the pieces of the current snapshot. It
	// leaves out the pieces that the receiver has according to its SnapshotProgress.
	Snapshot(ctx context.Context, root []byte, pieces int, yield func(raw []byte) error) error
}

// Answerer answers the requests of Network.Ask. It must be safe for concurrent use.
type Answerer interface {
	// Answer calls yield with each frame of the answer. Frames can be buffered until
	// yield(nil) is called. The function yield returns an error if the peer that asked has
	// disconnected.
	Answer(ctx context.Context, from peer.ID, request []byte, yield func([]byte) error) error
}

// Deps contains the other components of pinfold that a Network uses.
type Deps struct {
	Blocks        Blocks
	Summary       func() pinset.StateSummary
	CannotWrite   func() pinset.Reason       // why this peer can store nothing new, for its heartbeats; may be nil
	CheckPinset   func() error               // returns an error until this peer has got the pinset, for its heartbeats; may be nil
	Authority     func() *identity.Authority // called for every message, and must therefore be fast
	StatusReports StatusReports
	Answerer      Answerer
	Epochs        Epochs
	NodeAddrs     func(context.Context) ([]ma.Multiaddr, error) // returns the addresses of this peer's IPFS node

	CatchUps   *catchup.Counter     // may be nil
	StoredMark func(peer.ID) uint64 // returns a member's pinset.PeerState.HighWaterMark from before this start; may be nil

	// Commit writes the admission of a newcomer to the replicated state.
	Commit func(context.Context, ...pinset.Op) (pinset.ChangeID, error)

	// SecretInvite returns the state of Config.Secret for a peer, and its invite if it is open.
	SecretInvite func(asker peer.ID, own []ma.Multiaddr) (identity.SecretState, string, error)

	// Refused reports whether an error of Blocks.Receive means that a delta is invalid.
	// Health then names the member that has sent it.
	Refused func(error) bool
}
