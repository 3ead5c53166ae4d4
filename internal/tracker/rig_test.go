package tracker

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const (
	self     = peer.ID("self")
	testMark = "abcdefghijklmnop"
	gb       = uint64(1e9)
)

// TestMain runs eight tests in parallel by default, because most of them wait for timeouts
// or for other peers.
func TestMain(m *testing.M) {
	flag.Set("test.parallel", "8")
	disktest.UseMemory()
	os.Exit(m.Run())
}

// sets is a fake pinset with its feed, the members and their status reports, for one tracker.
type sets struct {
	onlyPresumes atomic.Bool // whether the members whose copies do not count are presumed replaced, and not absent

	mu               sync.Mutex
	pins             map[string]pinset.Pin
	seq              uint64
	removals         []pinset.LogEntry
	changed          map[cid.Cid]cid.Cid
	deltas           map[cid.Cid]bool
	download         string // see LastDownload
	told             uint64
	rescan           bool
	wake             chan struct{}
	view             *allocation.View
	moved            chan struct{}
	covers           func(pinset.Pin, peer.ID) bool
	coveredEarlier   map[cid.Cid]bool    // CIDs that all members reported under an earlier membership
	coveredEarlierBy map[cid.Cid]peer.ID // CIDs that only one member reported
	away             map[peer.ID]bool    // offline members; true means offline for long
	unable           map[peer.ID]bool
	gone             chan struct{} // closed when away or the refusals change
	full             map[cid.Cid][]peer.ID
	confirms         func(cid.Cid, peer.ID) (kept bool, err error) // nil if the members confirm what their reports cover
	evicted          bool
	newcomers        []pinset.Newcomer
	guests           []peer.ID
	published        uint64 // the last size that the tracker has published
	setsUnknown      bool   // the latest exceptions of members with refusals have not arrived
	fails            error  // error when pins are read
}

func newSets(members ...peer.ID) *sets {
	s := &sets{pins: map[string]pinset.Pin{}, changed: map[cid.Cid]cid.Cid{}, deltas: map[cid.Cid]bool{},
		wake: make(chan struct{}, 1), moved: make(chan struct{}), gone: make(chan struct{}),
		covers: func(pinset.Pin, peer.ID) bool { return false }}
	s.setMembers(members...)
	return s
}

func (s *sets) setMembers(ids ...peer.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var members []allocation.Member
	for _, id := range ids {
		members = append(members, allocation.Member{ID: id, Cap: 1 << 20})
	}
	s.view = allocation.NewView(members, allocation.Policy{Replication: pinset.Replication{Min: 1, Max: 1}})
	close(s.moved)
	s.moved = make(chan struct{})
}

func (s *sets) View() *allocation.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.view
}

func (s *sets) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.moved
}

func (s *sets) Covered(_ context.Context, p pinset.Pin, by peer.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.coveredEarlier[p.CID] || s.coveredEarlierBy[p.CID] == by || s.covers(p, by)
}

func (s *sets) CoveredEarlier(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	return s.Covered(ctx, p, by)
}

func (s *sets) Declined(c cid.Cid) []peer.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.full[c]
}

func (s *sets) Refuses(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	return !s.setsUnknown && slices.Contains(s.Declined(p.CID), by) && !s.Covered(ctx, p, by)
}

// setRefusals sets the members that refuse to hold a CID.
func (s *sets) setRefusals(c cid.Cid, ids ...peer.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.full = map[cid.Cid][]peer.ID{c: ids}
	close(s.gone)
	s.gone = make(chan struct{})
}

func (s *sets) Unable() map[peer.ID]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()

	since := map[peer.ID]time.Time{}
	for id := range s.unable {
		since[id] = time.Now().Add(time.Hour) // so that no pin is new
	}
	return since
}

func (s *sets) Asleep() map[peer.ID]time.Time { return nil }

func (s *sets) WasOnlineLast(peer.ID) bool { return true }

func (s *sets) Absent() map[peer.ID]bool {
	if s.onlyPresumes.Load() {
		return nil
	}
	_, absent, _ := s.Away()
	return absent
}

func (s *sets) setUnable(unable map[peer.ID]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unable = unable
	close(s.gone)
	s.gone = make(chan struct{})
}

func (s *sets) Away() (away, long map[peer.ID]bool, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	away = map[peer.ID]bool{}
	long = map[peer.ID]bool{}
	for id, days := range s.away {
		away[id] = true
		if days {
			long[id] = true
		}
	}
	return away, long, s.gone
}

// setOffline sets the members that are offline. The value true means offline for long.
func (s *sets) setOffline(away map[peer.ID]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.away = away
	close(s.gone)
	s.gone = make(chan struct{})
}

func (s *sets) cover(f func(pinset.Pin, peer.ID) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.covers = f
}

// pinAt returns a pin that names its holders.
func pinAt(c cid.Cid, name string, holders ...peer.ID) pinset.Pin {
	p := pinset.Pin{CID: c, Name: name, Include: holders, Created: time.Unix(1, 0).UTC()}
	if n := len(holders); n > 0 {
		p.Replication = pinset.Replication{Min: n, Max: n}
	}
	p.Normalise()
	return p
}

func (s *sets) all() []pinset.Pin {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.pins))
}

func (s *sets) pin(pins ...pinset.Pin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range pins {
		s.pins[p.Key()] = p
		s.changed[pinset.V1(p.CID)] = p.CID
		s.seq++
	}
	wait.Signal(s.wake)
}

func (s *sets) unpin(c cid.Cid, owner string) { s.unpinAs(self, c, owner) }

// unpinAs removes a pin in the name of a member. A pin without adders counts as this peer's.
func (s *sets) unpinAs(author peer.ID, c cid.Cid, owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pins[pinset.Key(c, owner)]
	if len(p.By) == 0 {
		p.By = pinset.AddersOf(self)
	}
	p.Include = nil // the tests' peer IDs are not valid
	if value, err := p.Encode(); err == nil {
		next := pinset.LogPosition{Block: uint64(len(s.removals)) + 1}
		s.removals = append(s.removals, pinset.LogEntry{Author: author, Removed: []pinset.RemovedKey{{Key: pinset.Key(c, owner), Value: value}}, Next: next})
	}

	delete(s.pins, pinset.Key(c, owner))
	s.changed[pinset.V1(c)] = c
	s.seq++
	wait.Signal(s.wake)
}

func (s *sets) Removals(_ context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries := s.removals[min(int(from.Block), len(s.removals)):]
	return func(yield func(pinset.LogEntry, error) bool) {
		for _, e := range entries {
			if !yield(e, nil) {
				return
			}
		}
	}
}

func (s *sets) PinsOf(_ context.Context, c cid.Cid) ([]pinset.Pin, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fails != nil {
		return nil, s.fails
	}
	if p, ok := s.pins[pinset.Key(c, "")]; ok && len(s.pins) > 1000 {
		return []pinset.Pin{p}, nil // all pins of a benchmark have the same owner
	}

	var out []pinset.Pin
	prefix := strings.TrimSuffix(pinset.Key(c, ""), "-")
	for k, p := range s.pins {
		if strings.HasPrefix(k, prefix) {
			out = append(out, p)
		}
	}

	slices.SortFunc(out, func(a, b pinset.Pin) int { return cmp.Compare(a.Key(), b.Key()) })
	return out, nil
}

func (s *sets) SizedPins(_ context.Context, after string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		s.mu.Lock()
		keys := slices.Sorted(maps.Keys(s.pins))
		s.mu.Unlock()
		for _, k := range keys {
			s.mu.Lock()
			p, ok := s.pins[k]
			err := s.fails
			s.mu.Unlock()
			if ok && k > after && !yield(p, err) {
				return
			}
		}
	}
}

func (*sets) CopySources(context.Context, cid.Cid, pinset.PinOptions, []peer.ID) ([]peer.ID, bool) {
	return nil, false
}

func (*sets) Copy(context.Context, cid.Cid, []peer.ID, pinset.CopyOptions) error { return nil }

func (*sets) Confine(ctx context.Context, _ cid.Cid, _ []pinset.Pin) context.Context {
	return ctx
}

func (s *sets) ConnectHolders(context.Context, cid.Cid, []peer.ID) {}

func (s *sets) PublishSize(_ cid.Cid, bytes uint64, _ int) { s.set(func() { s.published = bytes }) }
func (s *sets) PublishHad(context.Context, cid.Cid, int)   {}

func (s *sets) Newcomers() []pinset.Newcomer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newcomers
}

func (s *sets) Unconfirmed(id peer.ID) (string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return string(id), slices.Contains(s.guests, id)
}

func (s *sets) Size(context.Context, cid.Cid) (uint64, error) { return 0, nil }

func (s *sets) Vector() pinset.Vector {
	s.mu.Lock()
	defer s.mu.Unlock()
	return pinset.Vector{"author": {Seq: s.seq}}
}

func (s *sets) Next(ctx context.Context) (pinset.Changes, error) {
	for {
		s.mu.Lock()
		if s.told != s.seq || s.rescan {
			c := pinset.Changes{CIDs: slices.Collect(maps.Values(s.changed)), Rescan: s.rescan,
				Vector: pinset.Vector{"author": {Seq: s.seq}}}
			s.told = s.seq
			s.rescan = false
			clear(s.changed)
			s.mu.Unlock()
			return c, nil
		}

		s.mu.Unlock()
		select {
		case <-s.wake:
		case <-ctx.Done():
			return pinset.Changes{}, ctx.Err()
		}
	}
}

// disk is a store for the ledger. A crash loses all writes that were not synced. Strike
// is called before and after each write and can return an error.
type disk struct {
	mu       sync.Mutex
	durable  *ds.MapDatastore
	seen     *ds.MapDatastore // contents as seen by a running process
	unsynced []func(ds.Write)
	strike   func(when string) error
}

func newDisk() *disk { return &disk{durable: ds.NewMapDatastore(), seen: ds.NewMapDatastore()} }

// crash returns the contents after a kill -9.
func (d *disk) crash() *disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	again := newDisk()
	res, _ := d.durable.Query(context.Background(), query.Query{})
	all, _ := res.Rest()
	for _, e := range all {
		_ = again.durable.Put(context.Background(), ds.RawKey(e.Key), e.Value)
		_ = again.seen.Put(context.Background(), ds.RawKey(e.Key), e.Value)
	}
	return again
}

func (d *disk) write(op func(ds.Write)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.strike != nil {
		if err := d.strike("before"); err != nil {
			return err
		}
	}

	op(d.seen)
	d.unsynced = append(d.unsynced, op)
	if d.strike != nil {
		return d.strike("after")
	}
	return nil
}

func (d *disk) Put(ctx context.Context, k ds.Key, v []byte) error {
	return d.write(func(w ds.Write) { _ = w.Put(ctx, k, v) })
}

func (d *disk) Delete(ctx context.Context, k ds.Key) error {
	return d.write(func(w ds.Write) { _ = w.Delete(ctx, k) })
}

func (d *disk) Sync(context.Context, ds.Key) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, op := range d.unsynced {
		op(d.durable)
	}
	d.unsynced = nil
	return nil
}

func (d *disk) Get(ctx context.Context, k ds.Key) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen.Get(ctx, k)
}

func (d *disk) Has(ctx context.Context, k ds.Key) (bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen.Has(ctx, k)
}

func (d *disk) GetSize(ctx context.Context, k ds.Key) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen.GetSize(ctx, k)
}

func (d *disk) Query(ctx context.Context, q query.Query) (query.Results, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen.Query(ctx, q)
}

func (d *disk) Batch(context.Context) (ds.Batch, error) { return &diskBatch{disk: d}, nil }
func (d *disk) Close() error                            { return nil }

type diskBatch struct {
	disk *disk
	ops  []func(ds.Write)
}

func (b *diskBatch) Put(ctx context.Context, k ds.Key, v []byte) error {
	b.ops = append(b.ops, func(w ds.Write) { _ = w.Put(ctx, k, v) })
	return nil
}

func (b *diskBatch) Delete(ctx context.Context, k ds.Key) error {
	b.ops = append(b.ops, func(w ds.Write) { _ = w.Delete(ctx, k) })
	return nil
}

func (b *diskBatch) Commit(context.Context) error {
	return b.disk.write(func(w ds.Write) {
		for _, op := range b.ops {
			op(w)
		}
	})
}

// rig is a tracker with fake dependencies.
type rig struct {
	t     testing.TB
	world *ipfsclienttest.World
	node  *ipfsclienttest.Fake
	sets  *sets
	store ds.Batching
	cfg   Config
	deps  func(*Deps)
	*Tracker
	stop func()
}

// newRig returns a rig that is not running. Every CID has a provider, and every DAG has 1
// KiB.
func newRig(t testing.TB, members ...peer.ID) *rig {
	w := &ipfsclienttest.World{SimulatedDAG: ipfsclienttest.Everything}
	if len(members) == 0 {
		members = []peer.ID{self}
	}

	r := &rig{t: t, world: w, sets: newSets(members...), store: newDisk(), stop: func() {}}
	r.cfg = Config{
		Self: self, Cluster: "cluster", PinPrefix: testMark, Lent: func() uint64 { return 1000 * gb }, TrafficLimits: func() TrafficLimits { return TrafficLimits{} },
		Fetches: 16, ResyncInterval: time.Hour, RecheckInterval: time.Minute,
		TrashPeriod: func() time.Duration { return 0 }, AreOneMember: func(a pinset.Adders) bool { return len(a) == 1 },
		GracePeriod: func() time.Duration { return 24 * time.Hour }, Log: slog.New(slog.DiscardHandler),
	}
	if os.Getenv("TRACKER_LOG") != "" {
		r.cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	return r
}

// newOwnedRig is like newRig, with a node that has an owner.
func newOwnedRig(t testing.TB, members ...peer.ID) *rig {
	r := newRig(t, members...)
	r.node = r.world.NodeWith(ipfsclienttest.Config{HasOwner: true})
	return r
}

// allDeps returns the tracker's dependencies, after r.deps has changed them.
func (r *rig) allDeps() Deps {
	caughtUp := make(chan struct{})
	close(caughtUp)
	deps := Deps{
		State: r.sets, Feed: r.sets, Views: r.sets, Coverage: r.sets, Holders: r.sets, Absence: r.sets, Connector: r.sets, Sizes: r.sets,
		Node: r.node, Ledger: r.store, CaughtUp: caughtUp,
	}
	if r.deps != nil {
		r.deps(&deps)
	}
	return deps
}

// start starts a tracker with the current node and store. It can be called again after
// stop.
func (r *rig) start() *rig {
	r.t.Helper()
	if r.node == nil {
		r.node = r.world.Node()
	}

	deps := r.allDeps()
	tr, err := New(context.Background(), r.cfg, deps)
	if err != nil {
		r.t.Fatal(err)
	}

	r.Tracker = tr
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- tr.Run(ctx) }()
	r.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, errKilled) {
			r.t.Errorf("Run: %v", err)
		}
	})
	return r
}

// errKilled is the error of writes after kill.
var errKilled = errors.New("killed")

// kill stops the tracker like kill -9. Writes that were not synced are lost.
func (r *rig) kill() {
	old := r.store.(*disk)
	found := old.crash()
	old.failWith(errKilled)
	r.stop()
	r.store = found
}

// bubble runs a test in virtual time, in parallel with other tests. Call it at most once
// for each t.
func bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, f)
}

// settle lets virtual time pass and waits until all goroutines are idle.
func settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (r *rig) status(c cid.Cid) pinset.Local {
	r.t.Helper()
	l, err := r.Local(context.Background(), c)
	if err != nil {
		r.t.Fatal(err)
	}
	return l
}

func (r *rig) wantStatus(c cid.Cid, want pinset.Status) pinset.Local {
	r.t.Helper()
	l := r.status(c)
	if l.Status != want {
		r.t.Errorf("status of %s = %s (%s), want %s", c, l.Status, l.Error, want)
	}
	return l
}

// pinned returns the node's pin of a CID, or else that of the tracker's wrapper, in the form "recursive name", or "".
func (r *rig) pinned(c cid.Cid) string {
	r.t.Helper()
	return r.pinnedOn(r.node, c)
}

func (r *rig) pinnedOn(node Node, c cid.Cid) string {
	r.t.Helper()
	for _, x := range []ledger.Depth{ledger.Nothing, ledger.WholeDAG, ledger.OneBlock} {
		target := c
		if x > ledger.Nothing {
			target = ledger.PinPrefix(r.cfg.PinPrefix).Wrapper(c, x)
		}

		switch p, err := node.PinOf(context.Background(), target); {
		case err == nil && target == c:
			return fmt.Sprintf("%s %s", p.Mode, p.Name)
		case err == nil:
			return fmt.Sprintf("%s %s", x.Mode(), p.Name)
		case pinset.KindOf(err) != pinset.KindNotFound:
			r.t.Fatal(err)
		}
	}
	return ""
}

func (r *rig) wantPinned(c cid.Cid, want string) {
	r.t.Helper()
	if got := r.pinned(c); got != want {
		r.t.Errorf("node's pin of %s is %q, want %q", c, got, want)
	}
}

func (r *rig) ownerPins(c cid.Cid, mode pinset.Mode, name string) {
	r.t.Helper()
	if err := r.node.Pin(context.Background(), c, pinset.PinOptions{Mode: mode, Name: name}); err != nil {
		r.t.Fatal(err)
	}
}

// bringIn protects an imported DAG and immediately reports its pin as settled.
func (r *rig) bringIn(ctx context.Context, c cid.Cid, pinName string, size uint64) error {
	settled, err := r.Protect(ctx, pinset.ImportedDAG{CID: c, Name: pinName, Size: size})
	if err == nil {
		settled()
	}
	return err
}

func (r *rig) exceptions() []cid.Cid {
	rep := r.Report()
	if !rep.Ready {
		r.t.Error("report is not ready")
	}
	return rep.Missing
}

func mapStore() ds.Batching { return dssync.MutexWrap(ds.NewMapDatastore()) }

// Summary returns one head for each number of changes.
func (s *sets) Summary() pinset.StateSummary {
	s.mu.Lock()
	defer s.mu.Unlock()
	head := testCID(s.seq)
	s.deltas[head] = true
	return pinset.StateSummary{Heads: []cid.Cid{head}}
}

func (s *sets) Known(_ context.Context, delta cid.Cid) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deltas[delta], nil
}

func (s *sets) Temporary(cid.Cid) []peer.ID { return nil }

func (s *sets) MayAsk() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.evicted
}

func (s *sets) Confirm(ctx context.Context, id peer.ID, cids []cid.Cid) (out []pinset.Local, err error) {
	s.mu.Lock()
	confirms := s.confirms
	_, offline := s.away[id]
	s.mu.Unlock()
	if offline {
		return nil, errors.New("not connected")
	}

	for _, c := range cids {
		pins, _ := s.PinsOf(ctx, c)
		kept := slices.ContainsFunc(pins, func(p pinset.Pin) bool { return s.Covered(ctx, p, id) })
		if confirms != nil {
			if kept, err = confirms(c, id); err != nil {
				return nil, err
			}
		}
		if kept {
			out = append(out, pinset.Local{CID: c, Status: pinset.StatusPinned})
		}
	}
	return out, nil
}

// set changes the fake while the tracker runs.
func (s *sets) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *sets) LastDownload() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.download
}

// untilTime is the timeout of until. It is long enough for a slow and busy machine.
const untilTime = 15 * time.Minute

// until polls in real time until done returns true.
func until(tb testing.TB, what string, done func() bool) {
	tb.Helper()
	deadline := time.After(untilTime)
	beat := time.NewTicker(5 * time.Millisecond)
	defer beat.Stop()
	for !done() {
		select {
		case <-beat.C:
		case <-deadline:
			tb.Fatalf("%s: not in %v", what, untilTime)
		}
	}
}

func (r *rig) pinMany(n int) {
	pins := make([]pinset.Pin, n)
	for i := range pins {
		pins[i] = pinAt(testCID(uint64(i)), "x")
	}
	r.sets.pin(pins...)
}

// diskStore returns the same kind of store that the daemon uses for the ledger.
func diskStore(tb testing.TB) ds.Batching {
	tb.Helper()
	store, err := crdtstate.OpenStore(tb.TempDir())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { store.Close() })
	return store
}

// failWith makes all writes return an error, or none if it is nil.
func (d *disk) failWith(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.strike = func(string) error { return err }
}

func (*sets) Route(context.Context, cid.Cid, uint64, []peer.ID) ([]peer.ID, string) { return nil, "" }
