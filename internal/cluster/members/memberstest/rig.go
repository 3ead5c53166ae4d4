// Package memberstest runs the members of a cluster in one process, on a fake state and a fake
// network. It imports nothing that stands on package members, so Go need not compile those
// packages again for a test. Package clustertest adds them.
package memberstest

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// Rig is a cluster in one process. All peers see the same state at once.
type Rig struct {
	T      testing.TB
	IDs    *identitytest.Cluster
	Shared *SharedState
	World  *ipfsclienttest.World
	Peers  []*Peer

	Mu  sync.Mutex
	Cut map[[2]int]bool
}

// Peer is a peer of a rig.
type Peer struct {
	*members.Reports
	*members.Members

	Index          int
	State          *State
	Net            *Network
	Node           *ipfsclienttest.Fake
	Store          ds.Datastore
	Record         *members.Record
	RendezvousKeys *identity.RendezvousKeys

	Clock func() time.Time // time.Now, unless the test replaces it

	id peer.ID
}

// New returns a cluster of n members, with the default policy.
func New(t testing.TB, n int) *Rig { return NewWith(t, n, identity.DefaultPolicy(), nil) }

// NewWith returns a cluster of n members. change may change their records.
func NewWith(t testing.TB, n int, p identity.Policy, change func(i int, r *identity.Record)) *Rig {
	t.Helper()
	r := &Rig{T: t, IDs: identitytest.NewWith(t, n, p), World: &ipfsclienttest.World{}, Peers: make([]*Peer, n), Cut: map[[2]int]bool{}}
	r.Shared = &SharedState{Rows: map[string]fakeRow{}, seqs: map[peer.ID]uint64{}}
	r.Shared.Current = r.IDs.Authority(0)
	for i := range n {
		rec := r.IDs.Record(i)
		if change != nil {
			change(i, &rec)
		}
		r.Shared.Write(r.IDs.ID(i), pinset.Op{Key: identity.MemberKey(rec.Peer), Value: r.IDs.Seal(i, rec)})
	}

	for i := range n {
		r.Open(i, dssync.MutexWrap(ds.NewMapDatastore()))
	}
	return r
}

// Open replaces member i by a new instance, as after a restart with the given store.
func (r *Rig) Open(i int, store ds.Datastore) *Peer { return r.OpenAt(i, store, time.Now) }

// OpenAt is like Open, but gives the peer a clock of its own.
func (r *Rig) OpenAt(i int, store ds.Datastore, clock func() time.Time) *Peer {
	key := r.IDs.Keys[i]
	p := &Peer{
		Index: i, State: &State{SharedState: r.Shared, self: key.ID()}, Node: r.World.Node(), Store: store, Clock: clock,
		Net: &Network{Connection: pinset.Connectivity{Online: true}, rig: r, self: i, Faults: map[int]Fault{}, Said: map[int]pinset.PeerState{}},
	}
	p.Build(key, r.IDs.RendezvousKey, p.State, p.Net)

	r.Peers[i] = p
	return p
}

// AnyState is a fake or a real replicated state.
type AnyState interface {
	members.State
	members.RecordState
	copies.State
}

// Build creates the peer's components in the same way as package daemon. Store and Clock must be set.
func (p *Peer) Build(key identity.Key, rendezvous identity.RendezvousKey, state AnyState, net members.Network) {
	ctx := context.Background()
	log := slog.New(slog.DiscardHandler)
	p.id = key.ID()
	p.Reports = Value(members.OpenReports(ctx, p.Store, key, state, log))
	p.RendezvousKeys = identity.NewRendezvousKeys(rendezvous)
	p.Record = members.NewRecord(members.RecordConfig{Key: key, State: state, Log: log})
	p.Members = Value(members.New(ctx, members.Config{
		Self: key.ID(), State: state, Network: net, Mux: new(ask.Mux), Record: p.Record, Reports: p.Reports, Store: p.Store,
		Clock: p.Monotonic, Log: log,
	}))
}

// ID returns the ID of the peer.
func (p *Peer) ID() peer.ID { return p.id }

// Monotonic follows the field Clock, also if the test replaces that later.
func (p *Peer) Monotonic() time.Time { return p.Clock() }

// RestartedAgo returns a new instance of a peer, which seems to have run for the given time.
func (p *Peer) RestartedAgo(d time.Duration) *Peer {
	next := p.Rig().OpenAt(p.Index, p.Store, func() time.Time { return time.Now().Add(-d) })
	next.Clock = time.Now
	return next
}

// Rig returns the rig that the peer belongs to.
func (p *Peer) Rig() *Rig { return p.Net.rig }

// WritePin puts a pin into the state, with this peer as its author.
func (p *Peer) WritePin(pin pinset.Pin) {
	pin.Created = time.Now()
	Value(p.State.Commit(context.Background(), PinOpOf(pin)))
}

func (r *Rig) IsCut(a, b int) bool {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return r.Cut[[2]int{min(a, b), max(a, b)}]
}

// Split disconnects some peers from all others.
func (r *Rig) Split(side ...int) {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	for _, i := range side {
		for j := range r.IDs.Keys {
			if !slices.Contains(side, j) {
				r.Cut[[2]int{min(i, j), max(i, j)}] = true
			}
		}
	}
}
