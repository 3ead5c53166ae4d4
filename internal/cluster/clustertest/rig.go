// Package clustertest runs the core of several peers in one process, with a fake state, network
// and trackers. Tests of the packages below cluster and features use it.
//
// Of the features, it has only those whose health checks other tests read. Go compiles this package
// again for the tests of each package that it imports, so other features are built by their tests.
package clustertest

import (
	"context"
	"iter"
	"log/slog"
	"path/filepath"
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

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// Rig is a cluster in one process with a fake state, network and trackers. All peers see the
// same state at once.
type Rig struct {
	*memberstest.Rig
	Peers []*Peer
}

// Peer is a peer of a rig. It has the methods of all components.
type Peer struct {
	*memberstest.Peer
	*fetch.Fetcher
	*status.Reporter
	*cluster.Cluster
	*overview.Aggregator
	*events.Log
	*history.History

	ItemStore *item.Store
	Rights    *rights.Rights
	Tracker   *Tracker
	Findings  []health.Finding // problems of other components, which Health includes
	Announced sync.Map         // has a key for each CID that cluster.Config.Announce has got

	rig       *Rig
	dir       string // for local files; empty with OnState
	splitter  struct{ cluster.Splitter }
	paths     struct{ cluster.Paths }
	items     item.Config
	manifests sync.Map // their blocks by CID; see NewVersion
}

func New(t testing.TB, n int) *Rig { return NewWith(t, n, identity.DefaultPolicy(), nil) }

// NewWith returns a cluster of n members. change may change their records.
func NewWith(t testing.TB, n int, p identity.Policy, change func(i int, r *identity.Record)) *Rig {
	t.Helper()
	r := &Rig{Rig: memberstest.NewWith(t, n, p, change), Peers: make([]*Peer, n)}
	for _, member := range r.Rig.Peers {
		r.complete(member)
	}
	return r
}

// Open replaces member i by a new instance, as after a restart with the given store.
func (r *Rig) Open(i int, store ds.Datastore) *Peer { return r.complete(r.Rig.Open(i, store)) }

// complete adds the other components to a member.
func (r *Rig) complete(member *memberstest.Peer) *Peer {
	p := &Peer{
		Peer: member, rig: r, dir: r.T.TempDir(),
		Tracker: &Tracker{Items: map[string]pinset.Local{}, order: &r.Shared.Order},
	}
	p.build(r.IDs.Keys[p.Index], p.State, p.Net, func() anyFeed { return r.Shared.Subscribe() })

	r.Peers[p.Index] = p
	return p
}

// OnState returns a peer with a real replicated state, which is that of the founder. All other
// members seem to be connected, and cannot be asked. The fields State and Net are nil.
func OnState[F anyFeed](ids *identitytest.Cluster, state realState[F]) *Peer {
	p := &Peer{
		Peer:    &memberstest.Peer{Node: new(ipfsclienttest.World).Node(), Store: dssync.MutexWrap(ds.NewMapDatastore()), Clock: time.Now},
		Tracker: &Tracker{Items: map[string]pinset.Local{}},
	}
	net := new(connectedNetwork)
	for _, key := range ids.Keys[1:] {
		net.states = append(net.states, pinset.PeerState{ID: key.ID(), Connected: true})
	}

	p.Build(ids.Keys[0], ids.RendezvousKey, state, net)
	p.build(ids.Keys[0], state, net, func() anyFeed { return state.Subscribe() })
	return p
}

// realState is a *crdtstate.State. Naming that would link both databases into each test program.
type realState[F anyFeed] interface {
	anyState
	Subscribe() F
}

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

func (n *connectedNetwork) Connected() []peer.ID { return memberstest.ConnectedIDs(n.states) }

func (n *connectedNetwork) Excluded() identity.Exclusion { return "" }

func (n *connectedNetwork) Refusals() map[peer.ID]identity.Exclusion { return nil }

func (n *connectedNetwork) StewardName(peer.ID) string { return "" }

func (n *connectedNetwork) Absentees() []pinset.PeerState { return nil }

func (n *connectedNetwork) Connectivity() pinset.Connectivity {
	return pinset.Connectivity{Online: true}
}

type anyState interface {
	memberstest.AnyState
	rights.State
	fetch.State
	status.State
	cluster.State
	overview.State
	history.State
}

type anyFeed interface {
	members.Feed
	status.Feed
}

type anyNetwork interface {
	members.Network
	rights.Network
	fetch.Network
	status.Network
	cluster.Network
}

// build creates the components that stand on the members, in the same way as package daemon.
func (p *Peer) build(key identity.Key, state anyState, net anyNetwork, subscribe func() anyFeed) {
	p.Tracker.node = p.Node
	ctx := context.Background()
	clock := p.Monotonic
	log := slog.New(slog.DiscardHandler)
	p.Rights = memberstest.Value(rights.New(ctx, p.Members, rights.Config{
		Key: key, Clock: clock, Log: log, RendezvousKeys: p.RendezvousKeys, State: state, Network: net, Record: p.Record, Store: p.Store,
		OnlyOn: func(ctx context.Context, ids []peer.ID) (pinset.OnlyCopies, error) {
			return p.Reporter.OnlyOn(ctx, ids)
		},
	}))
	reporter := &struct{ *status.Reporter }{}
	p.Fetcher = fetch.New(p.Members, fetch.Config{
		Self: key.ID(), Clock: clock, Log: log,
		State: state, Node: p.Node, Network: net, Store: p.Store, SplitPins: reporter,
	})
	p.Reporter = status.New(p.Members, status.Config{
		Self: key.ID(), Clock: clock, Log: log,
		State: state, Feed: subscribe(), Tracker: p.Tracker, Network: net, Nodes: p.Fetcher, Block: p.block,
		FormerPins: func(ctx context.Context) iter.Seq2[pinset.Pin, error] { return p.FormerPins(ctx) },
	})
	reporter.Reporter = p.Reporter
	p.items = item.Config{
		Key: key, Keyring: sync.OnceValue(func() *private.Keyring { return private.NewKeyring(private.KeyOf(key)) }),
		SentDir: filepath.Join(p.dir, "sent"), FollowerFile: filepath.Join(p.dir, "withdrawals"), Clock: clock, State: state, Reader: p.Reader,
		HighestRemoved: func(context.Context, pinset.ItemKey) (uint64, bool) { return 0, false },
		Source:         func(_ context.Context, name string) (pinset.Keeper, error) { return pinset.Keeper{Name: name}, nil },
	}
	p.ItemStore = item.New(p.items)
	p.SetSplitter(noSplitter{})
	p.SetPaths(noPaths{})
	p.Cluster = cluster.New(p.Members, cluster.Config{
		Clock: clock, Log: log,
		Key: key, Version: "test", State: state, Node: p.Node, Network: net, Tracker: p.Tracker, Fetcher: p.Fetcher, Status: p.Reporter.Status,
		Announce: func(root cid.Cid) { p.Announced.Store(root, true) },
		Exchange: func() *pinset.Exchange { return nil },
		Readers:  func() string { return "" }, MembersOnly: func() bool { return false },
		OldPeer: func(context.Context) peer.ID { return "" }, HasUpload: func(context.Context, cid.Cid) bool { return false },
		Items: p.ItemStore, Splitter: &p.splitter, Paths: &p.paths, Carrier: noCarrier{}, Privacy: noPrivacy{},
	})
	p.Aggregator = overview.New(p.Members, overview.Config{
		Self: key.ID(), Clock: clock, Log: log,
		State: state, Feed: subscribe(), Tracker: p.Tracker, Status: p.Reporter, Counter: p.Reporter.LastKnown(), Sizes: p.Fetcher, Store: p.Store,
		Checks: p.checks, Probe: func(context.Context) []health.Finding { return nil },
	})
	p.Log = memberstest.Value(events.New(ctx, p.Members, events.Config{
		HasItems: func() bool { return p.Members.Count().Count > 0 },
		Self:     key.ID(), Clock: clock, Log: log,
		Store: p.Store, Pins: state, Pin: state.Pin, PinsOf: state.PinsOf, Totals: p.Totals, Space: p.Space, Notify: func() events.Notify { return events.Notify{} },
		Problems: p.Aggregator,
		Urgent:   func() []health.Finding { return append(p.Rights.Checker.Urgent(), p.History.LateHealth()...) },
	}))
	p.History = memberstest.Value(history.New(ctx, p.Members, history.Config{
		Self: key.ID(), Clock: clock, Log: log,
		State: state, Feed: subscribe(), Store: p.Store, Items: p.ItemStore, Pins: p.Cluster, Events: p.Log, Trash: p.Tracker, Totals: p.Totals,
	}))
}

// Run runs the background tasks of all components until ctx ends or one of them fails.
func (p *Peer) Run(ctx context.Context) error {
	return runAll(ctx, p.runCore, p.Aggregator.Run, p.Log.Run, p.History.Run)
}

func (p *Peer) runCore(ctx context.Context) error {
	duties := func(ctx context.Context) error { return p.Rights.Duties.Run(ctx, noChanges{}) }
	return runAll(ctx, p.Members.Run, duties, p.Fetcher.Run, p.Reporter.Run, p.Cluster.Run)
}

// noChanges is a feed without changes. So a peer does its duties only after each update of presence.
type noChanges struct{}

func (noChanges) Next(ctx context.Context) (pinset.Changes, error) {
	<-ctx.Done()
	return pinset.Changes{}, ctx.Err()
}

// Attest lets peers attest who is absent, after some time and in turn.
func (r *Rig) Attest(after time.Duration, peers ...int) {
	r.T.Helper()
	for _, i := range peers {
		memberstest.Must(r.T, 0, r.Peers[i].Monitor(context.Background(), after))
		memberstest.Must(r.T, 0, r.Peers[i].Rights.Duties.Round(context.Background()))
	}
}

func runAll(ctx context.Context, tasks ...func(context.Context) error) error {
	g, gctx := errgroup.WithContext(ctx)
	for _, run := range tasks {
		g.Go(func() error { return run(gctx) })
	}
	err := g.Wait()
	if ctx.Err() == nil {
		return err
	}
	return nil
}

// Health returns the problems of all components, most severe first.
func (p *Peer) Health(ctx context.Context) []health.Finding {
	o, _ := p.Overview(ctx) // it fails only if ctx ends
	return o.Findings
}

func (p *Peer) checks() []health.Finding {
	return slices.Concat(p.Findings, p.Members.Health(), p.Rights.Checker.Health(), p.Fetcher.Health(), p.Reporter.Health(), p.History.Health())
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
	memberstest.Must(p.Rig().T, 0, p.Publish(context.Background()))
}

func (p *Peer) MustPin(pin pinset.Pin) pinset.Pin {
	p.Rig().T.Helper()
	out, _, err := p.Pin(context.Background(), pin)
	if err != nil {
		p.Rig().T.Fatal(err)
	}
	return out
}

// Same returns the options with which cmp compares pins. It is no variable, because the linker
// keeps all exported methods of a program that reaches cmp, which doubles its size.
func Same() cmp.Options {
	return cmp.Options{
		cmp.Comparer(func(a, b cid.Cid) bool { return a == b }),
		cmpopts.IgnoreUnexported(pinset.Pin{}),
	}
}

// Rig returns the rig that the peer belongs to.
func (p *Peer) Rig() *Rig { return p.rig }

// RestartedAgo returns a new instance of a peer, which seems to have run for the given time.
func (p *Peer) RestartedAgo(d time.Duration) *Peer {
	earlier := func() time.Time { return time.Now().Add(-d) }
	next := p.rig.complete(p.rig.OpenAt(p.Index, p.Store, earlier))
	next.Clock = time.Now
	return next
}

// VersionsWith returns the versions of the item that has a CID; see cluster.Cluster.FindVersion.
func (p *Peer) VersionsWith(k cid.Cid, owner *string) []pinset.Pin {
	p.Rig().T.Helper()
	item, _, err := p.FindVersion(context.Background(), k, owner)
	return memberstest.Must(p.Rig().T, item.Versions, err)
}
