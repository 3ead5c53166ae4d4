package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// rig is a cluster in one process with a fake state, network and trackers. All peers see the
// same state at once.
type rig struct {
	t     testing.TB
	ids   *identitytest.Cluster
	log   *fakeLog
	world *ipfsclienttest.World
	peers []*rigPeer

	mu  sync.Mutex
	cut map[[2]int]bool
}

// rigPeer is a peer of a rig.
type rigPeer struct {
	*Cluster
	index   int
	state   *fakeState
	net     *fakeNet
	tracker *fakeTracker
	node    *ipfsclienttest.Fake
	feed    *fakeFeed
	store   ds.Datastore
}

func newRig(t testing.TB, n int) *rig { return newRigWith(t, n, identity.DefaultPolicy(), nil) }

// newRigWith returns a cluster of n members. change may change their records.
func newRigWith(t testing.TB, n int, p identity.Policy, change func(i int, r *identity.Record)) *rig {
	t.Helper()
	r := &rig{t: t, ids: identitytest.NewWith(t, n, p), world: &ipfsclienttest.World{}, cut: map[[2]int]bool{}}
	r.log = &fakeLog{rig: r, rows: map[string]fakeRow{}, seqs: map[peer.ID]uint64{}}
	r.log.authority = identity.NewAuthority(r.ids.Founding, r.ids.Secret)
	for i := range n {
		rec := r.ids.Record(i)
		if change != nil {
			change(i, &rec)
		}
		r.log.commit(r.ids.ID(i), pinset.Op{Key: identity.MemberKey(rec.Peer), Value: r.ids.Seal(i, rec)})
	}
	for i := range n {
		r.peers = append(r.peers, r.open(i, dssync.MutexWrap(ds.NewMapDatastore())))
	}
	return r
}

func (r *rig) open(i int, store ds.Datastore) *rigPeer {
	r.t.Helper()
	p := &rigPeer{index: i, state: &fakeState{fakeLog: r.log, self: r.ids.ID(i)}, node: r.world.Node(), store: store, feed: newFakeFeed()}
	var err error
	if p.Cluster, err = New(context.Background(), Config{
		Key: r.ids.Keys[i], Secret: r.ids.Secret, Founding: r.ids.Founding, Version: "test", State: p.state, Node: p.node, Store: store,
	}); err != nil {
		r.t.Fatal(err)
	}
	p.net = &fakeNet{state: pinset.Connectivity{Online: true}, rig: r, self: i, faults: map[int]askFault{}, said: map[int]pinset.PeerState{}}
	p.tracker = &fakeTracker{items: map[string]pinset.Local{}, log: &p.state.fakeLog.order, changed: p.StatusChanged}
	p.Connect(Parts{Network: p.net, Tracker: p.tracker, Feed: p.feed})
	return p
}

// fakeLog is the state that all peers share.
type fakeLog struct {
	rig       *rig
	mu        sync.Mutex
	rows      map[string]fakeRow
	seqs      map[peer.ID]uint64
	authority *identity.Authority
	fail      error         // of the next commits
	unsynced  error         // of Sync
	commits   [][]pinset.Op // after the members' records
	order     []string      // of what was done, for tests of order
	sum       pinset.StateSummary
	sumAt     int // commits that sum is of
}

type fakeRow struct {
	value  []byte
	author peer.ID
	seq    uint64
}

func (l *fakeLog) commit(author peer.ID, ops ...pinset.Op) (pinset.ChangeID, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fail != nil {
		return pinset.ChangeID{}, l.fail
	}
	l.seqs[author]++
	seq := l.seqs[author]
	var ch pinset.Changes
	for _, op := range ops {
		if identity.IsControl(op.Key) {
			if err := l.authority.Check(author, []identity.Element{{Key: op.Key, Value: op.Value}}); err != nil {
				return pinset.ChangeID{}, pinset.Wrap(pinset.KindForbidden, err, "commit")
			}
			l.authority = l.authority.With(identity.Entry{Author: author, Priority: uint64(len(l.commits)) + seq, Key: op.Key, Value: op.Value})
			ch.Authority = true
		}
		if k, _, err := pinset.ParseKey(op.Key); err == nil {
			ch.CIDs = append(ch.CIDs, k)
		}
		if op.Value == nil {
			delete(l.rows, op.Key)
		} else {
			l.rows[op.Key] = fakeRow{op.Value, author, seq}
		}
	}
	l.commits = append(l.commits, ops)
	l.order = append(l.order, "commit")
	for _, p := range l.rig.peers {
		p.feed.put(ch)
	}
	return pinset.ChangeID{Author: author, Seq: seq, Head: ipfsclienttest.CID(uint64(len(l.commits)))}, nil
}

// fakeState is the state as one peer sees it.
type fakeState struct {
	*fakeLog
	self    peer.ID
	history *changeLog // nil if the test needs no history
}

func (s *fakeState) Commit(_ context.Context, ops ...pinset.Op) (pinset.ChangeID, error) {
	return s.commit(s.self, ops...)
}

func (s *fakeState) get(key string) (fakeRow, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	row, ok := s.rows[key]
	if !ok {
		return row, pinset.NotFound("%s: not there", key)
	}
	return row, nil
}

func (s *fakeState) Pin(_ context.Context, c cid.Cid, owner string) (pinset.Pin, error) {
	row, err := s.get(pinset.Key(c, owner))
	if err != nil {
		return pinset.Pin{}, err
	}
	return pinset.Check(pinset.Key(c, owner), row.value)
}

func (s *fakeState) PinsOf(_ context.Context, c cid.Cid) (out []pinset.Pin, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	prefix := strings.TrimSuffix(pinset.Key(c, ""), "-")
	for _, owner := range []string{"-", "o" + "mfwgsy3f", "o" + "mjxwe"} { // those of the tests: alice, bob
		if row, ok := s.rows[prefix+owner]; ok {
			p, err := pinset.Check(prefix+owner, row.value)
			if err != nil {
				return nil, err
			}
			out = append(out, p)
		}
	}
	return out, nil
}

func (s *fakeState) Pins(_ context.Context, after string) iter.Seq2[pinset.Pin, error] {
	s.mu.Lock()
	rows := maps.Clone(s.rows)
	s.mu.Unlock()
	return func(yield func(pinset.Pin, error) bool) {
		for _, k := range slices.Sorted(maps.Keys(rows)) {
			if k > after && strings.HasPrefix(k, pinset.PinPrefix) {
				if p, err := pinset.Check(k, rows[k].value); !yield(p, err) {
					return
				}
			}
		}
	}
}

func (s *fakeState) SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for p, err := range s.Pins(ctx, after) {
			size, _ := s.Size(ctx, p.CID)
			p.Size = max(p.Size, size)
			if !yield(p, err) {
				return
			}
		}
	}
}

func (s *fakeState) QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for p, err := range s.Pins(ctx, q.After.Key) {
			if err == nil && !q.Match(&p) {
				continue
			}
			if !yield(p, err) {
				return
			}
		}
	}
}

func (s *fakeState) History(ctx context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	if s.history == nil {
		return func(func(pinset.LogEntry, error) bool) {}
	}
	return s.history.History(ctx, from)
}

func (s *fakeState) BeforeCompaction(func(context.Context)) {}

func (s *fakeState) DescendsFrom(ctx context.Context, later, earlier uint64) (bool, error) {
	return s.history.DescendsFrom(ctx, later, earlier)
}

func (s *fakeState) Sync(context.Context) error { return s.unsynced }

func (s *fakeState) SizeOp(c cid.Cid, n uint64) pinset.Op {
	return pinset.Op{Key: "/s/" + pinset.V1(c).String(), Value: fmt.Append(nil, n)}
}

func (s *fakeState) Size(_ context.Context, c cid.Cid) (n uint64, err error) {
	row, err := s.get(s.SizeOp(c, 0).Key)
	if err != nil {
		return 0, nil
	}
	_, err = fmt.Sscan(string(row.value), &n)
	return n, err
}

func (s *fakeState) Origin(_ context.Context, key string) (peer.ID, uint64, error) {
	row, err := s.get(key)
	return row.author, row.seq, err
}

func (s *fakeState) Vector() map[peer.ID]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.seqs)
}

func (s *fakeState) Authority() *identity.Authority {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.authority
}

func (s *fakeState) Summary() pinset.StateSummary {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sumAt == len(s.commits) {
		return s.sum
	}
	var sum pinset.StateSummary
	h := sha256.New()
	for _, k := range slices.Sorted(maps.Keys(s.rows)) {
		fmt.Fprintf(h, "%s=%x;", k, s.rows[k].value)
		if strings.HasPrefix(k, pinset.PinPrefix) {
			sum.Count++
		}
	}
	h.Sum(sum.Digest[:0])
	s.sum, s.sumAt = sum, len(s.commits)
	return sum
}

// fakeFeed yields what was committed since it was created.
type fakeFeed struct {
	mu   sync.Mutex
	wait pinset.Changes
	some bool
	wake chan struct{}
}

func newFakeFeed() *fakeFeed { return &fakeFeed{wake: make(chan struct{}, 1)} }

func (f *fakeFeed) put(c pinset.Changes) {
	f.mu.Lock()
	f.wait.CIDs = append(f.wait.CIDs, c.CIDs...)
	f.wait.Authority = f.wait.Authority || c.Authority
	f.some = true
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *fakeFeed) Next(ctx context.Context) (pinset.Changes, error) {
	for {
		f.mu.Lock()
		c, some := f.wait, f.some
		f.wait, f.some = pinset.Changes{}, false
		f.mu.Unlock()
		if some {
			return c, nil
		}
		select {
		case <-f.wake:
		case <-ctx.Done():
			return pinset.Changes{}, ctx.Err()
		}
	}
}

// askFault changes the answer of a member.
type askFault func(ctx context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error]

// fakeNet connects the peers of a rig by function calls.
type fakeNet struct {
	rig    *rig
	self   int
	mu     sync.Mutex
	faults map[int]askFault
	said   map[int]pinset.PeerState // what replaces the heartbeats
	addrs  []ma.Multiaddr
	shared [][]byte
	asked  int

	state   pinset.Connectivity
	evicted []peer.ID // members that were evicted according to other peers
}

func (n *fakeNet) Addrs() []ma.Multiaddr { return n.addrs }

func (n *fakeNet) InviteAddrs(context.Context) []ma.Multiaddr { return n.addrs }

// set makes a member answer wrongly, or correctly again with nil.
func (n *fakeNet) set(i int, fault askFault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[i] = fault
}

func (n *fakeNet) Connectivity() pinset.Connectivity {
	return n.state
}

func (n *fakeNet) Ping(context.Context, peer.ID) (time.Duration, error) { return time.Millisecond, nil }

func (n *fakeNet) Evicted() []peer.ID { return n.evicted }

func (n *fakeNet) Peers() []pinset.PeerState {
	var out []pinset.PeerState
	for i := range n.rig.peers {
		if i != n.self && n.rig.peers[i] != nil {
			out = append(out, n.stateOf(i))
		}
	}
	return out
}

func (n *fakeNet) Connected() []peer.ID { return connectedIDs(n.Peers()) }

func connectedIDs(peers []pinset.PeerState) (ids []peer.ID) {
	for _, p := range peers {
		if p.Connected {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

func (n *fakeNet) stateOf(i int) pinset.PeerState {
	n.mu.Lock()
	defer n.mu.Unlock()
	if s, ok := n.said[i]; ok {
		s.ID = n.rig.ids.ID(i)
		return s
	}
	s := pinset.PeerState{ID: n.rig.ids.ID(i), Connected: !n.rig.isCut(n.self, i), Addrs: n.rig.peers[i].net.addrs}
	if s.Connected {
		sum := n.rig.peers[i].state.Summary()
		s.LastSeen, s.Digest, s.Count = time.Now(), sum.Digest, sum.Count
		s.StatusReport = n.rig.peers[i].Seqs()[s.ID]
	}
	return s
}

// questions returns how many requests this peer has sent.
func (n *fakeNet) questions() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.asked
}

func (n *fakeNet) Ask(ctx context.Context, to peer.ID, q []byte) iter.Seq2[[]byte, error] {
	i := slices.IndexFunc(n.rig.ids.Keys, func(k identity.Key) bool { return k.ID() == to })
	n.mu.Lock()
	n.asked++
	fault := n.faults[i]
	n.mu.Unlock()
	frames := func(yield func([]byte, error) bool) {
		if n.rig.isCut(n.self, i) {
			yield(nil, errors.New("not connected"))
			return
		}
		stopped := errors.New("stopped")
		err := n.rig.peers[i].Answer(ctx, n.rig.ids.ID(n.self), q, func(b []byte) error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if n.rig.isCut(n.self, i) {
				return errors.New("connection reset")
			}
			if b == nil {
				return nil
			}
			if !yield(bytes.Clone(b), nil) {
				return stopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, stopped) {
			yield(nil, err)
		}
	}
	if fault != nil {
		return fault(ctx, frames)
	}
	return frames
}

func (n *fakeNet) ShareStatusReport(raw []byte) {
	n.mu.Lock()
	n.shared = append(n.shared, raw)
	n.mu.Unlock()
	for i, p := range n.rig.peers {
		if i != n.self && p != nil && !n.rig.isCut(n.self, i) {
			if _, err := p.Accept(context.Background(), raw); err != nil {
				n.rig.t.Errorf("peer %d refuses a report: %v", i, err)
			}
		}
	}
}

// hears replaces what this peer knows about a member by s, or by the truth if s is nil.
func (n *fakeNet) hears(i int, s *pinset.PeerState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if delete(n.said, i); s != nil {
		n.said[i] = *s
	}
}

func (n *fakeNet) shares() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.shared)
}

func hang(ctx context.Context, _ iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		<-ctx.Done()
		yield(nil, ctx.Err())
	}
}

func garbage(context.Context, iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) { yield([]byte{0xff, 1, 2}, nil) }
}

// tornAfter ends the answer with an error after n frames.
func tornAfter(n int) askFault {
	return func(_ context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			left := n
			for b, err := range frames {
				if left--; left < 0 {
					yield(nil, errors.New("the stream broke off"))
					return
				}
				if !yield(b, err) {
					return
				}
			}
		}
	}
}

func (r *rig) isCut(a, b int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cut[[2]int{min(a, b), max(a, b)}]
}

// split disconnects some peers from all others.
func (r *rig) split(side ...int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range side {
		for j := range r.ids.Keys {
			if !slices.Contains(side, j) {
				r.cut[[2]int{min(i, j), max(i, j)}] = true
			}
		}
	}
}

// fakeTracker returns what the test has set.
type fakeTracker struct {
	mu        sync.Mutex
	items     map[string]pinset.Local // by the key's prefix
	report    pinset.HoldingReport
	recovered []cid.Cid
	all       int
	protected []cid.Cid
	charged   uint64 // bytes of the DAG that was protected last
	settled   int    // of them
	fail      error  // of Protect
	log       *[]string
	changed   func(cid.Cid)
}

// set sets the status of an item.
func (f *fakeTracker) set(l pinset.Local) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.items[pinset.Key(l.CID, "")] = l
	f.changed(l.CID)
}

func (f *fakeTracker) Local(_ context.Context, c cid.Cid) (pinset.Local, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if l, ok := f.items[pinset.Key(c, "")]; ok {
		return l, nil
	}
	return pinset.Local{CID: c, Status: pinset.StatusRemote}, nil
}

func (f *fakeTracker) All(context.Context) iter.Seq2[pinset.Local, error] {
	f.mu.Lock()
	items := maps.Clone(f.items)
	f.mu.Unlock()
	return func(yield func(pinset.Local, error) bool) {
		for _, k := range slices.Sorted(maps.Keys(items)) {
			if !yield(items[k], nil) {
				return
			}
		}
	}
}

func (f *fakeTracker) Fetches(context.Context, int) (out []pinset.Local, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, k := range slices.Sorted(maps.Keys(f.items)) {
		if f.items[k].Status != pinset.StatusPinned {
			out = append(out, f.items[k])
		}
	}
	return out, nil
}

func (f *fakeTracker) Recover(_ context.Context, c cid.Cid) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recovered = append(f.recovered, c)
	return nil
}

func (f *fakeTracker) RecoverAll(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all++
	return nil
}

func (f *fakeTracker) Protect(_ context.Context, c cid.Cid, _ string, size uint64) (settled func(), err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail != nil {
		return nil, f.fail
	}
	f.protected, f.charged = append(f.protected, c), size
	*f.log = append(*f.log, "protect")
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.settled++
		*f.log = append(*f.log, "settled")
	}, nil
}

func (f *fakeTracker) PinName(name string) string  { return "mark " + name }
func (f *fakeTracker) AwaitUnpins(context.Context) {}
func (f *fakeTracker) Usage() pinset.Usage         { return pinset.Usage{Used: 42, Queued: 7} }

func (f *fakeTracker) Report() pinset.HoldingReport {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.report
}

// reports makes the peer hold all that is assigned to it except missing.
func (p *rigPeer) reports(missing ...cid.Cid) {
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	p.tracker.report = pinset.HoldingReport{
		Ready: true, Version: p.tracker.report.Version + 1, View: p.View().Digest(), Vector: p.state.Vector(),
		Items: 3, Bytes: 300, Missing: missing,
	}
}

// says makes the peer publish a status report that it holds all that is assigned to it except
// missing.
func (p *rigPeer) says(missing ...cid.Cid) {
	p.net.rig.t.Helper()
	p.reports(missing...)
	if err := p.publishStatusReport(context.Background()); err != nil {
		p.net.rig.t.Fatal(err)
	}
}

func (p *rigPeer) pin(pin pinset.Pin) pinset.Pin {
	p.net.rig.t.Helper()
	out, _, err := p.Pin(context.Background(), pin)
	if err != nil {
		p.net.rig.t.Fatal(err)
	}
	return out
}

func must[T any](t testing.TB, v T, err error) T {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func cidN(n int) cid.Cid { return ipfsclienttest.CID(uint64(n)) }

var same = cmp.Options{
	cmp.Comparer(func(a, b cid.Cid) bool { return a == b }),
	cmpopts.IgnoreUnexported(pinset.Pin{}),
}

func (s *fakeState) Known(context.Context, cid.Cid) (bool, error) { return true, nil }

func (*fakeNet) NodeTunnel(peer.ID) (ma.Multiaddr, error) { return nil, net.ErrClosed }
