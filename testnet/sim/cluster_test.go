package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Cluster is a simulated cluster. All its peers run in the same process.
type Cluster struct {
	RendezvousKey identity.RendezvousKey
	Founding      *identity.Founding
	Log           *slog.Logger

	hosts hosts
	seed  uint64

	// HostOptions returns additional libp2p options for a peer. If it is not nil, the peers
	// also relay connections for each other.
	HostOptions func(number int) []libp2p.Option

	onAnnounce func(delta []byte) // called before a peer announces a delta, with the content of the delta; may be nil
}

// Peer is a peer of a simulated cluster. It keeps its key and directory when it restarts.
type Peer struct {
	Number            int
	Key               identity.Key
	Invite            identity.Key // key of the invite with which the peer joins
	Dir               string
	Store             string          // "badger", "pebble" or "memory"
	Removed           bool            // the peer was removed from the cluster and is stopped
	RemovedButRunning bool            // the peer was removed from the cluster, but is still running
	Bootstrap         []peer.AddrInfo // other peers to which the peer connects at its next start
	ClockSkew         time.Duration   // how far the peer's clock is ahead; a change takes effect at the next start

	State *crdtstate.State // nil while the peer is stopped
	Net   *gossip.Network  // nil while the peer is stopped

	cluster    *Cluster
	poweredOff atomic.Bool // true if a simulated power cut has disconnected the peer
	stop       context.CancelFunc
	done       chan error
	tasks      sync.WaitGroup
}

// In NewCluster, the peer with the number 0 founds the cluster. All keys depend only on
// the seed, so that a test can be repeated.
func NewCluster(network hosts, seed uint64, log *slog.Logger) (*Cluster, error) {
	c := &Cluster{hosts: network, Log: log, seed: seed}
	_, _ = c.random(1 << 32).Read(c.RendezvousKey[:])
	founder, err := c.key(0)
	if err != nil {
		return nil, err
	}
	c.Founding, err = identity.FoundCluster(founder, "simulated", c.RendezvousKey, identity.DefaultPolicy(), time.Now())
	return c, err
}

func (c *Cluster) random(stream uint64) *rand.ChaCha8 {
	var b [32]byte
	binary.BigEndian.PutUint64(b[:], c.seed)
	binary.BigEndian.PutUint64(b[8:], stream)
	return rand.NewChaCha8(b)
}

func (c *Cluster) key(number int) (identity.Key, error) {
	seed := make([]byte, 32)
	_, _ = c.random(uint64(number)).Read(seed)
	private, _, err := crypto.GenerateEd25519Key(bytes.NewReader(seed))
	if err != nil {
		return identity.Key{}, fmt.Errorf("generate key: %w", err)
	}
	return identity.KeyFrom(private)
}

// NewPeer returns a stopped peer. Start makes it join the cluster.
func (c *Cluster) NewPeer(number int, store, dir string) (*Peer, error) {
	key, err := c.key(number)
	invite, inviteErr := c.inviteKey(number)
	return &Peer{Number: number, Key: key, Invite: invite, Dir: dir, Store: store, cluster: c}, errors.Join(err, inviteErr)
}

func (c *Cluster) inviteKey(number int) (identity.Key, error) { return c.key(1<<20 + number) }

// maxPeers is the number of peers for which the founder makes an invite.
const maxPeers = 32

// firstInvites returns the invites in the founder's first delta, one for each peer.
func (p *Peer) firstInvites() (ops []pinset.Op) {
	for number := 1; p.Number == 0 && number < maxPeers; number++ {
		key, _ := p.cluster.inviteKey(number) // cannot fail, because the seed is long enough
		e, _ := identity.Terms{Uses: 1}.Element(key.ID())
		ops = append(ops, pinset.Op{Key: e.Key, Value: e.Value})
	}
	return ops
}

func (p *Peer) AddrInfo() peer.AddrInfo {
	return peer.AddrInfo{ID: p.Key.ID(), Addrs: []ma.Multiaddr{p.cluster.hosts.HostConfig(p.Number).Address}}
}

func (p *Peer) Running() bool { return p.Net != nil }

// authority returns the members that the peer knows, or nil while it is stopped.
func (p *Peer) authority() *identity.Authority {
	if !p.Running() {
		return nil
	}
	return p.State.Authority()
}

func (p *Peer) record(seq uint64) ([]byte, error) {
	id := p.cluster.Founding.ID()
	return identity.Record{
		Peer: p.Key.ID(), Name: fmt.Sprintf("peer-%d", p.Number),
		Lent: uint64(p.Number+1) << 30, State: identity.Active, Seq: seq, Level: identity.OwnLevel,
		Household: fmt.Sprintf("home-%d", p.Number),
	}.Seal(p.Key, id)
}

func (p *Peer) config(record []byte) gossip.Config {
	site := p.cluster.hosts.HostConfig(p.Number)
	newHost := site.NewHost
	if p.cluster.HostOptions != nil {
		newHost = func(opts ...libp2p.Option) (host.Host, error) {
			return site.NewHost(append(opts, p.cluster.HostOptions(p.Number)...)...)
		}
	}

	ticket, _ := identity.Invite{Cluster: p.cluster.Founding.ID(), Key: p.Invite}.Ticket(p.Key.ID()) // cannot fail, because NewPeer has set the key
	return gossip.Config{
		Key: p.Key, RendezvousKeys: identity.NewRendezvousKeys(p.cluster.RendezvousKey), Founding: p.cluster.Founding, Record: record, Ticket: ticket,
		Listen: []ma.Multiaddr{site.Listen}, Bootstrap: p.Bootstrap,
		NewHost: newHost, Relay: p.cluster.HostOptions != nil, Log: p.cluster.Log.With("peer", p.Number),
		Clock: p.clock(),
	}
}

func (p *Peer) clock() func() time.Time {
	skew := p.ClockSkew
	return func() time.Time { return time.Now().Add(skew) }
}

// Start starts the peer, which joins the cluster in the background.
func (p *Peer) Start(ctx context.Context) error {
	cfg := crdtstate.Config{
		Dir: p.Dir, Store: p.Store, Founding: p.cluster.Founding, Key: p.Key,
		Log: p.cluster.Log.With("peer", p.Number),
	}
	if p.Store == "memory" {
		cfg.Dir = ""
		cfg.Disk = crdtstatetest.Memory()
	}

	state, err := crdtstate.Open(ctx, cfg)
	if err != nil {
		return fmt.Errorf("open state of peer %d: %w", p.Number, err)
	}

	first, err := p.record(1)
	if err != nil {
		return errors.Join(err, state.Close())
	}

	shown, err := p.record(identity.LastIncarnation - 1)
	if err != nil {
		return errors.Join(err, state.Close())
	}

	n, err := gossip.New(p.config(shown), gossip.Deps{
		Blocks: state, Authority: state.Authority, Commit: state.Commit,
		Refused: func(err error) bool { return errors.Is(err, crdtstate.ErrRefused) },
		Summary: state.Summary,
		Epochs:  state, StatusReports: &statusReports{},
	})
	if err != nil {
		return errors.Join(err, state.Close())
	}

	ctx, p.stop = context.WithCancel(ctx)
	p.State = state
	p.Net = n
	p.done = make(chan error, 1)
	go func() { p.done <- n.Run(ctx) }()
	p.tasks.Go(func() { p.announce(ctx, state, n) })
	p.tasks.Go(func() { p.joinCluster(ctx, state, first) })
	if p.Number == 0 {
		p.tasks.Go(func() { p.confirmGuests(ctx, state) })
	}
	return nil
}

// confirmGuests confirms the newcomers, as an admin's daemon does. Only then can they admit others.
func (p *Peer) confirmGuests(ctx context.Context, s *crdtstate.State) {
	feed := s.SubscribeRecords()
	for err := error(nil); err == nil; _, err = feed.Next(ctx) {
		a := s.Authority()
		for _, id := range a.OwnGuests(p.Key.ID(), time.Now()) {
			e := a.Confirm(id)
			if _, err := s.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value}); err != nil {
				p.cluster.Log.Warn("cannot confirm a guest", "err", err)
			}
		}
	}
}

func (p *Peer) announce(ctx context.Context, state *crdtstate.State, n *gossip.Network) {
	for {
		select {
		case <-ctx.Done():
			return
		case a, ok := <-state.Announcements():
			if !ok {
				return
			}
			if p.cluster.onAnnounce != nil && !p.poweredOff.Load() {
				p.cluster.onAnnounce(a.Block)
			}
			n.Announce(a.Head, a.Block)
		case raw := <-state.NewCompactionRecords():
			n.ShareCompactionRecord(raw)
		}
	}
}

// joinCluster writes the peer's member record into the replicated state. A new peer must
// first receive the state from another member. The founder's record is the first delta.
func (p *Peer) joinCluster(ctx context.Context, s *crdtstate.State, record []byte) {
	for !s.Authority().IsMember(p.Key.ID()) {
		if s.Summary().Blocks > 0 || p.Number == 0 {
			ops := append(p.firstInvites(), pinset.Op{Key: identity.MemberKey(p.Key.ID()), Value: record})
			if p.Number == 0 && s.Authority().Level() < identity.ConvergeLevel {
				ops = append(ops, crdtstatetest.LevelOp())
			}

			_, err := s.Commit(ctx, ops...)
			if err == nil {
				return
			}
			p.cluster.Log.Warn("cannot join", "peer", p.Number, "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (p *Peer) Stop() error {
	if !p.Running() {
		return nil
	}
	if addrs := p.Net.KnownAddrs(); len(addrs) > 0 {
		p.Bootstrap = addrs
	}
	p.stop()
	err := <-p.done
	p.tasks.Wait()
	err = errors.Join(err, p.State.Close())
	p.Net = nil
	p.State = nil
	return err
}

// statusReports contains the sequence numbers of status reports that all members already
// have.
type statusReports struct {
	mu   sync.Mutex
	seqs map[peer.ID]uint64
}

func (w *statusReports) Seqs() map[peer.ID]uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seqs
}

func (w *statusReports) StatusReport(peer.ID) []byte { return nil }

func (w *statusReports) Accept(context.Context, []byte) (bool, error) { return false, nil }
