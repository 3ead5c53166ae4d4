package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/cluster/remnants"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/features/takeover"
	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

func testCID(text string) cid.Cid {
	h, err := multihash.Sum([]byte(text), multihash.SHA2_256, -1)
	if err != nil {
		panic(err)
	}
	return cid.NewCidV1(cid.Raw, h)
}

func testPeer(text string) peer.ID { return peer.ID(testCID(text).Hash()) }

// fake answers with what a test has set, and records what it gets. It has none of the core's rules.
type fake struct {
	Daemon // nil; has the methods that no test calls
	nilCore
	*fakeMirrors
	*fakePlanner
	*fakeAudit
	fakeLinks
	web        Web         // nil for no web page
	byOwner    atomic.Bool // the argument of the last EmptyTrash
	mu         sync.Mutex
	pins       map[string]pinset.Pin
	pinner     fakePinner
	files      map[string]string // content by path
	changes    int               // number of changes of any kind
	joined     string
	adminCalls []string
	tokens     []api.Token
	err        error // if set, all methods return this error

	pinsSeq     iter.Seq2[pinset.Pin, error]                         // if set, replaces the list of pins
	addSeq      func(files.Directory) iter.Seq2[pinset.Added, error] // if set, replaces the result of Add
	entries     []health.Finding
	statusSeq   []pinset.Summary
	removed     []history.Removed
	merged      []history.Merge
	events      []health.Event
	samples     []events.Sample
	overview    overview.Overview
	itemQuery   overview.ItemQuery // of the last list of items
	key         identity.Key       // key that signs exports
	imported    []pinset.Pin       // pins that were imported
	queue       func(context.Context, int) (pinset.Queue, error)
	leaveQuery  api.LeaveQuery // the argument of the last Leave
	leaveResult pinset.LeaveResult
}

func newFake() *fake {
	f := &fake{
		pins: map[string]pinset.Pin{}, files: map[string]string{}, fakeMirrors: &fakeMirrors{}, fakePlanner: &fakePlanner{}, fakeAudit: &fakeAudit{},
		queue: func(context.Context, int) (pinset.Queue, error) { return pinset.Queue{}, nil },
	}
	f.pinner.daemon = f
	return f
}

func (f *fake) Queue(ctx context.Context, most int) (pinset.Queue, error) { return f.queue(ctx, most) }

func (f *fake) UsedCluster(context.Context) *link.UsedCluster {
	return &link.UsedCluster{Name: "north"}
}

func (f *fake) Remove(_ context.Context, id peer.ID, _ bool) error { return f.recordCall("remove", id) }

func (f *fake) Allocate(pinset.Pin) []peer.ID { return []peer.ID{testPeer("self"), testPeer("bob")} }

func (f *fake) Join(_ context.Context, in api.Join) (api.Joined, error) {
	invite := in.Invite
	settings := in.Settings
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changes++
	f.joined = fmt.Sprint(invite, "/", settings["name"])
	return api.Joined{Name: "home"}, f.err
}

func (f *fake) Config(context.Context) ([]api.Setting, error) {
	return []api.Setting{{Key: "give", Value: "1 TB", Source: "file"}}, f.err
}

func (f *fake) Set(_ context.Context, settings map[string]string) ([]string, error) {
	f.changed()
	return []string{fmt.Sprint("set ", settings)}, f.err
}

func (f *fake) ChangeConfig(context.Context, api.ConfigChange) (api.ConfigChanged, error) {
	f.changed()
	return api.ConfigChanged{Restarts: true}, f.err
}

func (f *fake) LastChange(context.Context) (api.ConfigChanged, error) {
	return api.ConfigChanged{}, f.err
}

func (f *fake) Tokens(context.Context) ([]api.Token, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.tokens), f.err
}

func (f *fake) AddToken(_ context.Context, t api.Token, secret string) (string, api.Token, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changes++
	t.ID = fmt.Sprint("id", f.changes)
	f.tokens = append(f.tokens, t)
	if secret != "" {
		return "", t, f.err
	}
	return "text of " + t.ID, t, f.err
}

func (f *fake) RevokeToken(_ context.Context, id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.tokens, func(t api.Token) bool { return t.ID == id })
	if i < 0 {
		return pinset.NotFound("token %q", id)
	}
	f.changes++
	f.tokens = slices.Delete(f.tokens, i, i+1)
	return f.err
}

func (f *fake) Pause(_ context.Context, d time.Duration) error {
	return f.recordCall("pause "+d.String(), testPeer("self"))
}
func (f *fake) Resume(context.Context) error { return f.recordCall("resume", testPeer("self")) }

func (f *fake) Replace(_ context.Context, r rights.Replacement) (rights.ReplacementPlan, error) {
	return rights.ReplacementPlan{Old: r.ID, Effects: []string{}}, f.recordCall("replace by "+r.By.String(), r.ID)
}

func (f *fake) Drain(_ context.Context, id peer.ID) error { return f.recordCall("drain", id) }

func (f *fake) Undrain(_ context.Context, id peer.ID) error { return f.recordCall("undrain", id) }

func (f *fake) SetRole(_ context.Context, id peer.ID, role string) error {
	return f.recordCall("role "+role, id)
}

func (f *fake) recordCall(what string, id peer.ID) error {
	f.changed()
	f.adminCalls = append(f.adminCalls, what+" "+id.String())
	return f.err
}

func (f *fake) Policy(context.Context) ([]pinset.Rule, error) {
	return []pinset.Rule{{Key: "grace", Value: "24h0m0s", Doc: "how long"}, {Key: "replication", Value: "2..3"}}, f.err
}

func (f *fake) Replication() pinset.Replication { return pinset.Replication{Min: 2, Max: 3} }

func (f *fake) SetPolicy(_ context.Context, rules map[string]string) error {
	f.changed()
	f.adminCalls = append(f.adminCalls, fmt.Sprint(rules))
	return f.err
}

// fakePinner records the last request of each kind. The rules of pinning are tested in package pinner.
type fakePinner struct {
	daemon *fake

	request    pinner.Request
	isReplaced bool
	awaited    pinset.Pin
	goal       pinner.Goal
	remover    api.Caller
	removal    pinset.Removal
}

var testChange = pinset.ChangeID{Author: testPeer("self"), Seq: 1, Head: testCID("head")}

// Pin returns a pin with the options in the request.
func (f *fakePinner) Pin(_ context.Context, r pinner.Request) (pinner.Result, error) {
	p := pinset.Pin{CID: r.CID, Owner: r.Owner}
	if err := cmp.Or(r.Options(&p, pinset.Pin{}), p.Validate()); err != nil {
		return pinner.Result{}, err
	}
	return pinner.Result{Pin: p, Change: testChange}, f.record(func() { f.request = r })
}

func (f *fakePinner) Replace(ctx context.Context, r pinner.Request, goal pinner.Goal) (pinner.Result, error) {
	f.isReplaced = true
	f.goal = goal
	return f.Pin(ctx, r)
}

func (f *fakePinner) Find(ctx context.Context, _ pinner.Means, k cid.Cid, owner string) (pinset.Pin, error) {
	return f.daemon.PinOf(ctx, k, owner)
}

func (f *fakePinner) Remove(_ context.Context, by api.Caller, _ pinner.Means, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error) {
	return pinset.Pin{CID: r.CID, Owner: r.Owner}, testChange, f.record(func() { f.remover, f.removal = by, r })
}

func (f *fakePinner) Wait(_ context.Context, of pinner.Result, goal pinner.Goal, _ func(pinner.Progress) error) error {
	f.daemon.mu.Lock()
	defer f.daemon.mu.Unlock()
	f.awaited = of.Pin
	f.goal = goal
	return nil
}

// record counts a change, calls set, and returns the daemon's error.
func (f *fakePinner) record(set func()) error {
	f.daemon.mu.Lock()
	defer f.daemon.mu.Unlock()
	f.daemon.changes++
	set()
	return f.daemon.err
}

// put adds pins to the lists.
func (f *fake) put(pins ...pinset.Pin) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range pins {
		f.pins[p.Key()] = p
	}
}

func (f *fake) Removed(_ context.Context, w history.RemovedFilter) iter.Seq2[history.Removed, error] {
	var out []history.Removed
	for _, r := range f.removed {
		if w.Match(&r) {
			out = append(out, r)
		}
	}
	return sequence(out, f.err)
}

func (f *fake) Restore(ctx context.Context, w history.RemovedFilter) iter.Seq2[history.Restored, error] {
	return func(yield func(history.Restored, error) bool) {
		for r, err := range f.Removed(ctx, w) {
			f.changed()
			if !yield(history.Restored{Pin: api.Pin{Pin: r.Pin}}, err) {
				return
			}
		}
	}
}

func (f *fake) Events(_ context.Context, q events.Query) iter.Seq2[health.Event, error] {
	return func(yield func(health.Event, error) bool) {
		for _, e := range f.events {
			if e.ID > uint64(q.After) && e.Severity.AtLeast(q.Severity) && !yield(e, f.err) {
				return
			}
		}
	}
}

func (f *fake) Samples(context.Context) ([]events.Sample, error) { return f.samples, f.err }

func (f *fake) Merges(context.Context) ([]history.Merge, error) { return f.merged, f.err }

func (f *fake) MeasuredSize(context.Context, cid.Cid) (uint64, error) { return 0, nil }

func (f *fake) PinOf(_ context.Context, c cid.Cid, owner string) (pinset.Pin, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p, ok := f.pins[pinset.Key(c, owner)]; ok {
		return p, f.err
	}
	return pinset.Pin{}, pinset.NotFound("pin %s of owner %q: not in the pinset", c, owner)
}

func (f *fake) Pins(context.Context) iter.Seq2[pinset.Pin, error] {
	if f.pinsSeq != nil {
		return f.pinsSeq
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []pinset.Pin
	for _, k := range slices.Sorted(maps.Keys(f.pins)) {
		all = append(all, f.pins[k])
	}
	return sequence(all, f.err)
}

func (f *fake) QueryPins(_ context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error] {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []pinset.Pin
	for _, p := range f.pins {
		if q.Match(&p) && (q.After.IsZero() || pinset.CursorAt(q.Order, &p).Compare(q.After) > 0) {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b pinset.Pin) int {
		return pinset.CursorAt(q.Order, &a).Compare(pinset.CursorAt(q.Order, &b))
	})
	return sequence(all, f.err)
}

// sequence yields all values, and then the error if it is not nil.
func sequence[T any](all []T, err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, v := range all {
			if !yield(v, nil) {
				return
			}
		}
		if err != nil {
			var none T
			yield(none, err)
		}
	}
}

func (f *fake) Status(_ context.Context, c cid.Cid, local bool) (pinset.Summary, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := pinset.Summary{CID: c, Want: pinset.Replication{Min: 2, Max: 3}, Short: 2, Allocation: []peer.ID{testPeer("self")}}
	for _, k := range slices.Sorted(maps.Keys(f.pins)) {
		if p := f.pins[k]; p.CID.Equals(c) {
			s.Pins = append(s.Pins, p)
		}
	}

	s.Holdings = []pinset.Holding{{Local: pinset.Local{CID: c, Status: pinset.StatusPinned}, Peer: testPeer("self"), Name: "me", Assigned: true}}
	if !local {
		s.Holdings = append(s.Holdings, pinset.Holding{Local: pinset.Local{CID: c, Status: pinset.StatusPinError, Error: "no provider", Attempts: 3}, Peer: testPeer("bob"), Name: "bob"})
	}
	return s, f.err
}

func (f *fake) StatusAll(ctx context.Context, local bool) iter.Seq2[pinset.Summary, error] {
	if f.statusSeq != nil {
		return sequence(f.statusSeq, f.err)
	}
	return func(yield func(pinset.Summary, error) bool) {
		seen := map[cid.Cid]bool{}
		for p, err := range f.Pins(ctx) {
			if err != nil {
				yield(pinset.Summary{}, err)
				return
			}
			if seen[p.CID] {
				continue
			}
			seen[p.CID] = true
			if s, err := f.Status(ctx, p.CID, local); !yield(s, err) {
				return
			}
		}
	}
}

func (f *fake) Recover(ctx context.Context, c cid.Cid) (pinset.Summary, error) {
	f.changed()
	return f.Status(ctx, c, false)
}

func (f *fake) RecoverAll(context.Context) error { f.changed(); return f.err }

func (f *fake) changed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changes++
}

func (f *fake) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changes
}

func (f *fake) Agreement(context.Context) (pinset.Agreement, error) {
	return pinset.Agreement{Members: 2, Online: 2, Agree: 1, Behind: []peer.ID{testPeer("bob")}, Count: 5, Digest: "abcd"}, f.err
}

func (f *fake) Self(context.Context) pinset.Peer {
	return pinset.Peer{ID: testPeer("self"), Name: "me", Self: true, Connected: true, Version: "1", IPFS: pinset.NodeID{Peer: testPeer("ipfs")}, Lent: 100, Used: 30}
}

func (f *fake) Peers(ctx context.Context) iter.Seq2[pinset.Peer, error] {
	self := f.Self(ctx)
	return sequence([]pinset.Peer{self, {ID: testPeer("bob"), Name: "bob", Connected: true, LastSeen: time.Unix(1.7e9, 0).UTC(), Share: 2500, Behind: 3, SharesIPFS: []peer.ID{testPeer("self")}}}, f.err)
}

func (f *fake) KnownPeers(ctx context.Context) (out []pinset.Peer) {
	for p := range f.Peers(ctx) {
		out = append(out, p)
	}
	return out
}

func (f *fake) Invite(context.Context, rights.InviteOptions) (pinset.Invite, error) {
	f.changed()
	return pinset.Invite{Text: "pinfold-secret", Addresses: []string{"/ip4/1.2.3.4/tcp/9096"}}, f.err
}

func (f *fake) Resolve(ctx context.Context, p string) (cid.Cid, error) {
	slash := strings.LastIndexByte(p, '/')
	for l, err := range f.List(ctx, p[:slash]) {
		if err != nil || l.Name == p[slash+1:] {
			return l.CID, err
		}
	}
	return cid.Undef, pinset.NotFound("path %s: %q does not exist", p, p[slash+1:])
}

func (f *fake) DialOrigins(context.Context, []string) {}

func (f *fake) Connectivity(context.Context) (pinset.Connectivity, error) {
	return pinset.Connectivity{Online: true, Relays: []peer.ID{testPeer("bob")}, Port: 9096, Members: []pinset.Peer{{ID: testPeer("bob"), Connection: pinset.ConnectionRelayed, RoundTrip: time.Second}}}, f.err
}

func (f *fake) Capacity() pinset.Capacity {
	return pinset.Capacity{Members: 2, Lent: 100, Used: 30, Usable: []pinset.Fit{{Replication: 1, Bytes: 100}, {Replication: 2, Bytes: 50}},
		Shared: [][]peer.ID{{testPeer("self"), testPeer("bob")}}}
}

func (f *fake) StateInfo() (pinset.StateInfo, error) { return pinset.StateInfo{}, f.err }

func (f *fake) Compact() error {
	f.changed()
	return nil
}

func (f *fake) Leave(_ context.Context, q api.LeaveQuery) (pinset.LeaveResult, error) {
	f.leaveQuery = q
	if q.DryRun {
		return f.leaveResult, nil
	}
	f.changed()
	return f.leaveResult, f.err
}

func (f *fake) Health(context.Context) (api.Health, error) {
	holds := judge.Proof{Holds: true}
	verdict := judge.Cluster(judge.Counts{States: f.overview.Counts}, f.entries, judge.Proofs{Counted: holds, Heard: holds, Reported: holds})
	return api.Health{OK: verdict.Passes(), Ready: len(f.Faults()) == 0, Verdict: verdict, Entries: f.entries}, nil
}

func (f *fake) Faults() []health.Finding {
	return slices.DeleteFunc(slices.Clone(f.entries), func(e health.Finding) bool { return e.Severity != health.Error })
}

// Add yields each file or directory after reading it. A directory comes after its
// entries.
func (f *fake) Add(_ context.Context, dir files.Directory, o pinset.AddOptions, t pinset.Pin) iter.Seq2[pinset.Added, error] {
	if f.addSeq != nil {
		return f.addSeq(dir)
	}
	return func(yield func(pinset.Added, error) bool) {
		f.changed()
		if err := f.addDir(dir, "", yield); err != nil && !errors.Is(err, errStopped) {
			yield(pinset.Added{}, err)
		}
	}
}

func (f *fake) Bandwidth() map[string]pinset.Bandwidth {
	return map[string]pinset.Bandwidth{"/meshsub/1.2.0": {TotalIn: 1000, TotalOut: 2000}}
}

var errStopped = errors.New("stopped")

func (f *fake) addDir(dir files.Directory, at string, yield func(pinset.Added, error) bool) error {
	it := dir.Entries()
	for it.Next() {
		name := path.Join(at, it.Name())
		var size uint64
		switch n := it.Node().(type) {
		case files.Directory:
			if err := f.addDir(n, name, yield); err != nil {
				return err
			}
		case files.File:
			content, err := io.ReadAll(n)
			if err != nil {
				return fmt.Errorf("add %s: %w", name, err)
			}
			size = uint64(len(content))
			f.mu.Lock()
			f.files[name] = string(content)
			f.mu.Unlock()
		}

		if !yield(pinset.Added{Path: name, CID: testCID(name), Size: size}, nil) {
			return errStopped
		}
	}
	return it.Err()
}

// fakeFile is a file in which a client can seek, as in files of IPFS nodes.
type fakeFile struct {
	files.File
	content *strings.Reader
}

func (f fakeFile) Read(p []byte) (int, error)               { return f.content.Read(p) }
func (f fakeFile) Seek(to int64, whence int) (int64, error) { return f.content.Seek(to, whence) }
func (f fakeFile) Size() (int64, error)                     { return f.content.Size(), nil }

func (f *fake) Open(_ context.Context, p string) (files.Node, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return nil, f.err
	}
	if content, ok := f.files[p]; ok {
		return fakeFile{files.NewBytesFile(nil), strings.NewReader(content)}, nil
	}

	var under []files.DirEntry
	for name, content := range f.files {
		if rest, ok := strings.CutPrefix(name, p+"/"); ok {
			under = append(under, files.FileEntry(rest, files.NewBytesFile([]byte(content))))
		}
	}

	if under == nil {
		return nil, pinset.NotFound("path %s: there is no such name", p)
	}
	return files.NewSliceDirectory(under), nil
}

func (f *fake) Stat(_ context.Context, p string) (pinset.Link, error) {
	return pinset.Link{Name: p, CID: testCID(p), Size: uint64(len(f.files[p]))}, f.err
}

func (f *fake) List(_ context.Context, p string) iter.Seq2[pinset.Link, error] {
	var out []pinset.Link
	for _, name := range slices.Sorted(maps.Keys(f.files)) {
		if rest, ok := strings.CutPrefix(name, p+"/"); ok {
			out = append(out, pinset.Link{Name: rest, CID: testCID(rest), Size: uint64(len(f.files[name]))})
		}
	}
	if out == nil {
		return sequence(out, pinset.NotFound("path %s: there is no such name", p))
	}
	return sequence(out, f.err)
}

func (f *fake) GC(context.Context) iter.Seq2[cid.Cid, error] {
	f.changed()
	return sequence([]cid.Cid{testCID("a"), testCID("b")}, f.err)
}

// RepoStat returns a size that is 1000 bytes smaller after each change.
func (f *fake) RepoStat(context.Context) (pinset.RepoStat, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return pinset.RepoStat{Used: 1e9 - 1000*uint64(f.changes)}, nil
}

func (f *fake) Verify(context.Context) iter.Seq2[cid.Cid, error] {
	return sequence([]cid.Cid{testCID("damaged")}, f.err)
}

// grants returns what the tokens in the tests allow.
func grants(_ context.Context, token string) (httpserver.Grant, error) {
	scopes := map[string][]pinset.Scope{"admin": {pinset.ScopeAdmin}, "reader": {pinset.ScopeRead}, "pinner": {pinset.ScopePin}, "adder": {pinset.ScopeAdd},
		"alice": {pinset.ScopeRead, pinset.ScopePin}, "news": {pinset.ScopeRead, pinset.ScopePin, pinset.ScopeAdd}}
	g := httpserver.Grant{User: token, Scopes: scopes[token]}
	switch token {
	case "alice":
		g.Owner = "alice"
	case "news":
		g.NamePrefix = "news/"
	}

	if g.Scopes == nil {
		return httpserver.Grant{}, errors.New("unknown token")
	}
	return g, nil
}

// served is a running server with a fake daemon.
type served struct {
	*fake
	socket, tcp string // addresses of the server for restclient.New
	stop        func()
}

func serve(t testing.TB, cfg Config) *served {
	t.Helper()
	f := newFake()
	cfg.Socket = filepath.Join(disktest.ShortDir(t), "api")
	cfg.Listen = []string{"127.0.0.1:0"}
	cfg.Version = "1.2.3"
	cfg.ClusterID = "bafycluster"
	cfg.ClusterName = "home"
	s, err := New(cfg, Deps{Daemon: f, Pinner: &f.pinner, Routes: f.routes(), Authorise: grants, Metrics: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "pinfold_pins 1") })})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("run: %v", err)
		}
	})

	t.Cleanup(stop)
	return &served{fake: f, socket: s.Addrs()[0], tcp: s.Addrs()[1], stop: stop}
}

func (f *fake) Export(_ context.Context, begin func(pinset.Export, []byte) error, pin func(pinset.Pin) error) (e pinset.Export, signature []byte, err error) {
	if f.key.Private() == nil {
		return e, nil, pinset.Errorf(pinset.KindUnavailable, "this fake has no key")
	}
	e = pinset.Export{Cluster: "bafycluster", Name: "home", By: f.key.ID(), At: time.Unix(1e9, 0).UTC()}
	sign := func(b []byte) []byte { s, _ := f.key.Private().Sign(b); return s }
	if err := begin(e, sign(e.Head())); err != nil {
		return e, nil, err
	}

	var d pinset.ExportDigest
	for p := range f.Pins(context.Background()) {
		if err := errors.Join(d.Add(p), pin(p)); err != nil {
			return e, nil, err
		}
	}

	e.Pins, e.Digest = d.Sum()
	return e, sign(e.End()), f.err
}

func (f *fake) Import(_ context.Context, lines iter.Seq2[pinset.ImportLine, error], o pinset.ImportOptions) (pinset.Import, error) {
	out := pinset.Import{DryRun: o.DryRun}
	for l, err := range lines {
		if err != nil {
			return out, err
		}
		out.Lines++
		if l.Err != nil {
			out.AddBadLine(l.Line, l.Text, l.Err)
			continue
		}
		f.imported = append(f.imported, l.Pin)
		out.Added++
	}
	return out, f.err
}

func (f *fake) IsMember(id peer.ID) bool { return id == f.key.ID() }

func (f *fake) Overview(context.Context) (overview.Overview, error) { return f.overview, f.err }

func (f *fake) FetchReports(context.Context) {}

func (f *fake) Revision(context.Context) string { return f.overview.Revision }

func (f *fake) OverviewOf(_ context.Context, owner string) (overview.Overview, error) {
	o := f.overview
	o.Fetching = slices.DeleteFunc(slices.Clone(o.Fetching), func(it overview.Item) bool { return it.Pin.Owner != owner })
	return o, f.err
}

func (f *fake) Items(_ context.Context, q overview.ItemQuery) (overview.ItemPage, error) {
	f.itemQuery = q
	return overview.ItemPage{Items: f.overview.Fetching, Total: 1}, f.err
}

func (f *fake) Item(_ context.Context, id cid.Cid) (overview.Item, error) {
	return overview.Item{Pin: pinset.Pin{CID: id, Name: "of another owner"}}, f.err
}

func (f *fake) ItemOf(ctx context.Context, id cid.Cid, owner string) (overview.Item, error) {
	p, err := f.PinOf(ctx, id, owner)
	return overview.Item{Pin: p}, err
}

// routes returns the declared endpoints of all packages. If no test reads the answer of an endpoint, its
// handler only counts a change.
func (f *fake) routes() []api.Route {
	routes := slices.Concat(AdminRoutes(f, f.web), ClusterRoutes(fakeClusters{}), ComputerRoutes(fakeClusters{}), members.Routes(f),
		rights.Handlers{Roles: f, Stewardship: f, Inviter: f, Secret: f, Drainer: f, Newcomers: f}.Routes(), rights.ReplacerRoutes(f),
		cluster.Routes(f), overview.Routes(f), events.Routes(f), history.Routes(f), audit.Routes(f), plan.Routes(f), link.Routes(f), gateway.Routes(f),
		follow.Routes(fakeSources{f}), []api.Route{new(follow.Follower).PatternRoute()}, volunteer.FollowerRoutes(fakeFollower{}))
	for i, r := range routes {
		if slices.Contains(unreadEndpoints, r.Spec) {
			routes[i] = f.stub(r)
		}
	}

	unread := slices.Concat(new(folders.Folders).Routes(), new(follow.Follower).InboxRoutes(), new(items.Service).Routes(), rules.Routes(new(rules.Rules)), publish.Routes(new(publish.Publisher)),
		split.Routes(new(split.Splitter)), unlisted.Routes(new(unlisted.Finder)), lists.Routes(new(lists.Service)), remnants.Routes(new(remnants.Controller)),
		takeover.Taker{}.Routes(), volunteer.RegistryRoutes(nil), gateway.NodeRoutes(nil), cluster.WatchRoutes(nil, nil))
	for _, r := range unread {
		routes = append(routes, f.stub(r))
	}
	return routes
}

// unreadEndpoints are the endpoints whose methods the fake gets from nilCore.
var unreadEndpoints = []api.Spec{
	api.Spec(rights.ListNewComputers), api.Spec(rights.PlanReplacement), api.Spec(rights.InviteReplacement),
	api.Spec(rights.GetSteward), api.Spec(rights.ListNewcomers), api.Spec(rights.Vouch), api.Spec(rights.ChangeRights),
	api.Spec(rights.RotateSecret), api.Spec(rights.ListInvites), api.Spec(rights.CloseInvite),
	api.Spec(overview.Mute), api.Spec(overview.Unmute), api.Spec(events.TestWebhook),
	api.Spec(cluster.FindNameConflicts), api.Spec(history.ListMassRemovals),
}

// nilCore has the methods that the routes ask for, and that no test calls.
type nilCore struct {
	*rights.Roles
	*rights.Stewardship
	*rights.Inviter
	*rights.SharedSecret
	*rights.Newcomers
	*members.Members
	*rights.Replacer
	*cluster.Cluster
	*overview.Aggregator
	*events.Log
	*history.History
}

// stub returns a route that counts a change, and answers with nothing.
func (f *fake) stub(r api.Route) api.Route {
	if r.Stream != nil {
		r.Stream = func(context.Context, any) iter.Seq2[any, error] { f.changed(); return sequence[any](nil, nil) }
		return r
	}
	r.Call = func(context.Context, any) (any, error) { f.changed(); return reflect.Zero(r.Out).Interface(), nil }
	return r
}

// allRoutes returns the routes with handlers of their own, and those of the declared endpoints.
func allRoutes() []route {
	routes := (&Server{}).routes()
	for _, r := range newFake().routes() {
		routes = append(routes, declared(r))
	}
	return routes
}

func (f *fake) WithData(_ context.Context, list iter.Seq2[history.Removed, error]) iter.Seq2[history.Removed, error] {
	return list
}

func (f *fake) AcceptEmptying(context.Context) (history.Accepted, error) {
	f.changed()
	return history.Accepted{}, f.err
}

func (f *fake) TrashSize(context.Context) (pinset.TrashSize, error) { return pinset.TrashSize{}, f.err }

func (f *fake) EmptyTrash(_ context.Context, _ *history.RemovedFilter, byOwner bool) (history.Emptied, error) {
	f.byOwner.Store(byOwner)
	f.changed()
	return history.Emptied{}, f.err
}

func (f *fake) JoinAgain(context.Context, string) (api.Joined, error) {
	return api.Joined{}, f.recordCall("join again", "")
}

func (f *fake) Work() *progress.Board { return new(progress.Board) }

func (*fake) CheckPinset() error { return nil }
