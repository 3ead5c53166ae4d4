// Package clustertest runs the core and the features of several peers in one process, with a
// fake state, network and trackers. Tests of the packages below cluster use it.
package clustertest

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/cluster/ask"
	"github.com/pinfold/pinfold/cluster/fetch"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/cluster/status"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/features/audit"
	"github.com/pinfold/pinfold/features/events"
	"github.com/pinfold/pinfold/features/history"
	"github.com/pinfold/pinfold/features/link"
	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/features/plan"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// Rig is a cluster in one process with a fake state, network and trackers. All peers see the
// same state at once.
type Rig struct {
	T      testing.TB
	IDs    *identitytest.Cluster
	Shared *SharedState
	World  *ipfsclienttest.World
	Peers  []*Peer
	age    time.Duration // how long ago the peers that Open creates seem to have started

	Mu  sync.Mutex
	Cut map[[2]int]bool
}

// Peer is a peer of a rig. It has the methods of all parts.
type Peer struct {
	*members.Reports
	*members.Members
	*fetch.Fetcher
	*status.Reporter
	*cluster.Cluster
	*overview.Surveyor
	*events.Log
	*history.History
	*audit.Auditor
	*plan.Planner
	*link.Linker

	Index   int
	State   *State
	Net     *Network
	Tracker *Tracker
	Node    *ipfsclienttest.Fake
	Feed    *Feed // feed of the Surveyor
	Store   ds.Datastore
	Record  *members.Record
	Secrets *identity.Secrets

	Clock    func() time.Time // time.Now, unless the test replaces it
	Findings []health.Finding // problems of other parts, which Health includes

	historyFeed *Feed
}

func New(t testing.TB, n int) *Rig { return NewWith(t, n, identity.DefaultPolicy(), nil) }

// NewWith returns a cluster of n members. change may change their records.
func NewWith(t testing.TB, n int, p identity.Policy, change func(i int, r *identity.Record)) *Rig {
	t.Helper()
	r := &Rig{T: t, IDs: identitytest.NewWith(t, n, p), World: &ipfsclienttest.World{}, Cut: map[[2]int]bool{}}
	r.Shared = &SharedState{rig: r, Rows: map[string]fakeRow{}, seqs: map[peer.ID]uint64{}}
	r.Shared.Current = r.IDs.Authority(0)
	for i := range n {
		rec := r.IDs.Record(i)
		if change != nil {
			change(i, &rec)
		}
		r.Shared.Write(r.IDs.ID(i), pinset.Op{Key: identity.MemberKey(rec.Peer), Value: r.IDs.Seal(i, rec)})
	}

	for i := range n {
		r.Peers = append(r.Peers, r.Open(i, dssync.MutexWrap(ds.NewMapDatastore())))
	}
	return r
}

// Open creates the parts of member i, as after a restart with the given store.
func (r *Rig) Open(i int, store ds.Datastore) *Peer {
	r.T.Helper()
	key := r.IDs.Keys[i]
	p := &Peer{
		Index: i, State: &State{SharedState: r.Shared, self: key.ID()}, Node: r.World.Node(), Store: store, Feed: NewFeed(), historyFeed: NewFeed(),
		Net:     &Network{Connection: pinset.Connectivity{Online: true}, rig: r, self: i, Faults: map[int]Fault{}, Said: map[int]pinset.PeerState{}},
		Tracker: &Tracker{Items: map[string]pinset.Local{}, order: &r.Shared.Order},
	}
	p.Clock = func() time.Time { return time.Now().Add(-r.age) }
	p.build(key, r.IDs.Secret, p.State, p.Net, p.Feed, p.historyFeed)
	p.Clock = time.Now
	return p
}

// OnState returns a peer with a real replicated state, which is that of the founder. All other
// members seem to be connected, and cannot be asked. The fields State, Net and Feed are nil.
func OnState(ids *crdtstatetest.Cluster, state *crdtstate.State) *Peer {
	p := &Peer{
		Node: new(ipfsclienttest.World).Node(), Store: dssync.MutexWrap(ds.NewMapDatastore()), Clock: time.Now,
		Tracker: &Tracker{Items: map[string]pinset.Local{}},
	}
	net := new(connectedNetwork)
	for _, key := range ids.Keys[1:] {
		net.states = append(net.states, pinset.PeerState{ID: key.ID(), Connected: true})
	}
	p.build(ids.Keys[0], ids.Secret, sizedState{state}, net, state.Subscribe(), state.Subscribe())
	return p
}

type sizedState struct{ *crdtstate.State }

func (sizedState) SizeOp(c cid.Cid, bytes uint64) pinset.Op { return crdtstate.SizeOp(c, bytes) }

type connectedNetwork struct {
	anyNetwork
	states []pinset.PeerState
}

func (n *connectedNetwork) Peers() []pinset.PeerState {
	for i := range n.states {
		n.states[i].LastSeen = time.Now()
	}
	return n.states
}

func (n *connectedNetwork) Connected() []peer.ID { return ConnectedIDs(n.states) }

func (n *connectedNetwork) Excluded() identity.Exclusion { return "" }

func (n *connectedNetwork) Refusals() map[peer.ID]identity.Exclusion { return nil }

func (n *connectedNetwork) StewardName(peer.ID) string { return "" }

func (n *connectedNetwork) Connectivity() pinset.Connectivity {
	return pinset.Connectivity{Online: true}
}

type anyState interface {
	members.State
	members.RecordState
	fetch.State
	status.State
	cluster.State
	overview.State
	history.State
	audit.State
}

type anyNetwork interface {
	members.Network
	fetch.Network
	status.Network
	cluster.Network
	link.Network
}

// build creates the parts of a peer in the same way as package daemon.
func (p *Peer) build(key identity.Key, secret identity.Secret, state anyState, net anyNetwork, surveyFeed, historyFeed members.Feed) {
	p.Tracker.node = p.Node
	ctx, log := context.Background(), slog.New(slog.DiscardHandler)
	p.Reports = Value(members.OpenReports(ctx, p.Store, key, state, log))
	p.Secrets = identity.NewSecrets(secret)
	p.Record = members.NewRecord(members.RecordConfig{Key: key, State: state, Log: log})
	p.Members = Value(members.New(ctx, members.Config{
		Key: key, Secrets: p.Secrets, State: state, Network: net, Mux: new(ask.Mux), Record: p.Record, Reports: p.Reports, Store: p.Store,
		Clock: func() time.Time { return p.Clock() }, Log: log,
	}))
	p.Fetcher = fetch.New(p.Members, fetch.Config{State: state, Node: p.Node, Network: net})
	p.Reporter = status.New(p.Members, status.Config{State: state, Tracker: p.Tracker, Network: net, Nodes: p.Fetcher, Block: p.Fetcher.Blocks().Get})
	p.Cluster = cluster.New(p.Members, cluster.Config{
		Key: key, Version: "test", State: state, Node: p.Node, Network: net, Tracker: p.Tracker, Fetcher: p.Fetcher, Exchange: func() *pinset.Exchange { return nil },
	})
	p.Surveyor = overview.New(p.Members, overview.Config{State: state, Feed: surveyFeed, Tracker: p.Tracker, Status: p.Reporter, Sizes: p.Fetcher})
	p.Log = Value(events.New(ctx, p.Members, events.Config{
		Store: p.Store, Pin: state.Pin, PinsOf: state.PinsOf, Collection: p.Collection, Space: p.Space, Notify: func() events.Notify { return events.Notify{} },
		Findings: func() []health.Finding { return p.findings(p.Surveyor.Health()) },
		Urgent:   func() []health.Finding { return append(p.RightsHealth(), p.History.LateHealth()...) },
	}))
	p.History = Value(history.New(ctx, p.Members, history.Config{State: state, Feed: historyFeed, Store: p.Store, Pins: p.Cluster, Events: p.Log, Trash: p.Tracker}))
	p.Auditor = audit.New(p.Members, audit.Config{Key: key, State: state, Blocks: p.Fetcher.Blocks(), SplitPins: p.Reporter, OwnNode: p.Fetcher.OwnNode, Condition: p.Tracker.Condition})
	p.Planner = plan.New(p.Members, state, p.Cluster)
	p.Linker = link.New(p.Members, link.Config{
		State: state, Network: net, Items: p.Surveyor, Capacity: p.Capacity,
		Used: func(context.Context) *link.UsedCluster { return nil }, Below: func(context.Context, []string) []pinset.TreeCluster { return nil },
	})
}

// Run runs the background tasks of all parts until ctx ends or one of them fails.
func (p *Peer) Run(ctx context.Context) error {
	g, gctx := errgroup.WithContext(ctx)
	for _, run := range []func(context.Context) error{p.Members.Run, p.Fetcher.Run, p.Reporter.Run, p.Cluster.Run, p.Surveyor.Run, p.Log.Run, p.History.Run} {
		g.Go(func() error { return run(gctx) })
	}
	err := g.Wait()
	if ctx.Err() == nil {
		return err
	}
	return nil
}

// Health returns the problems of all parts, most severe first.
func (p *Peer) Health(ctx context.Context) []health.Finding { return p.findings(p.LatestHealth(ctx)) }

func (p *Peer) findings(copies []health.Finding) []health.Finding {
	return p.Present(slices.Concat(p.Findings, p.Members.Health(), p.Fetcher.Health(), p.Reporter.Health(), p.History.Health(), copies))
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

// Holds makes the peer hold all that is assigned to it except missing.
func (p *Peer) Holds(missing ...cid.Cid) {
	p.Tracker.Mu.Lock()
	defer p.Tracker.Mu.Unlock()
	p.Tracker.Holding = pinset.HoldingReport{
		Ready: true, Version: p.Tracker.Holding.Version + 1, View: p.View().Digest(), Vector: p.State.Vector(),
		Items: 3, Bytes: 300, Missing: missing,
	}
}

// Says makes the peer publish a status report that it holds all that is assigned to it except
// missing.
func (p *Peer) Says(missing ...cid.Cid) {
	p.Rig().T.Helper()
	p.Holds(missing...)
	if err := p.Publish(context.Background()); err != nil {
		p.Rig().T.Fatal(err)
	}
}

// SaysDiskAway is like Says, and also reports that the peer's disk is away.
func (p *Peer) SaysDiskAway(missing ...cid.Cid) {
	p.Rig().T.Helper()
	p.Holds(missing...)
	p.Tracker.Mu.Lock()
	p.Tracker.Holding.DiskAway = true
	p.Tracker.Mu.Unlock()
	Must(p.Rig().T, 0, p.Publish(context.Background()))
}

func (p *Peer) MustPin(pin pinset.Pin) pinset.Pin {
	p.Rig().T.Helper()
	out, _, err := p.Pin(context.Background(), pin)
	if err != nil {
		p.Rig().T.Fatal(err)
	}
	return out
}

func Must[T any](t testing.TB, v T, err error) T {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func CID(n int) cid.Cid { return ipfsclienttest.CID(uint64(n)) }

var Same = cmp.Options{
	cmp.Comparer(func(a, b cid.Cid) bool { return a == b }),
	cmpopts.IgnoreUnexported(pinset.Pin{}),
}

// Rig returns the rig that the peer belongs to.
func (p *Peer) Rig() *Rig { return p.Net.rig }

// RestartedAgo returns a new instance of a peer, which seems to have run for the given time.
func (p *Peer) RestartedAgo(d time.Duration) *Peer {
	r := p.Rig()
	r.age = d
	defer func() { r.age = 0 }()
	next := r.Open(p.Index, p.Store)
	r.Peers[p.Index] = next
	return next
}
