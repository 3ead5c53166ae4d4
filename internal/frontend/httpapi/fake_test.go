package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"path"
	"path/filepath"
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

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/remnants"
	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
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
	"github.com/pinfold/pinfold/internal/progress"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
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

// fake is a daemon in memory. Its cluster has one peer.
type fake struct {
	*fakeMirrors
	*fakePlanner
	*fakeAudit
	fakeLinks
	web        Web         // nil for no web page
	byOwner    atomic.Bool // the argument of the last Leave or EmptyTrash
	mu         sync.Mutex
	pins       map[string]pinset.Pin
	seq        uint64
	files      map[string]string // content by path
	changes    int               // number of changes of any kind
	joined     string
	copies     int
	adminCalls []string
	tokens     []api.Token
	err        error // if set, all methods return this error

	pinsSeq      iter.Seq2[pinset.Pin, error]                         // if set, replaces the list of pins
	addSeq       func(files.Directory) iter.Seq2[pinset.Added, error] // if set, replaces the result of Add
	entries      []health.Finding
	statusSeq    []pinset.Summary
	removed      []history.Removed
	merged       []history.Merge
	events       []health.Event
	samples      []events.Sample
	overview     overview.Overview
	itemQuery    overview.ItemQuery // of the last list of items
	key          identity.Key       // key that signs exports
	imported     []pinset.Pin       // pins that were imported
	queue        func(context.Context, int) (pinset.Queue, error)
	previewLeave func(context.Context) (pinset.LeaveResult, error)
	adopt        func(context.Context, cid.Cid) error
}

func newFake() *fake {
	return &fake{
		pins: map[string]pinset.Pin{}, files: map[string]string{}, fakeMirrors: &fakeMirrors{}, fakePlanner: &fakePlanner{}, fakeAudit: &fakeAudit{},
		queue:        func(context.Context, int) (pinset.Queue, error) { return pinset.Queue{}, nil },
		previewLeave: func(context.Context) (pinset.LeaveResult, error) { return pinset.LeaveResult{}, nil },
		adopt:        func(context.Context, cid.Cid) error { return nil },
	}
}

func (f *fake) Queue(ctx context.Context, most int) (pinset.Queue, error) { return f.queue(ctx, most) }

func (f *fake) PreviewLeave(ctx context.Context) (pinset.LeaveResult, error) {
	return f.previewLeave(ctx)
}

func (f *fake) WithFallback(_ context.Context, _ cid.Cid, wait func() error) error { return wait() }

func (f *fake) AdoptPin(ctx context.Context, c cid.Cid) error { return f.adopt(ctx, c) }

func (f *fake) UsedCluster(context.Context) *link.UsedCluster {
	return &link.UsedCluster{Name: "north"}
}

func (f *fake) Remove(_ context.Context, id peer.ID) error { return f.recordCall("remove", id) }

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

func (f *fake) Replace(_ context.Context, r members.Replacement) (members.ReplacementPlan, error) {
	return members.ReplacementPlan{Old: r.ID, Effects: []string{}}, f.recordCall("replace by "+r.By.String(), r.ID)
}

func (f *fake) NewComputers(context.Context) ([]members.NewComputer, error) {
	return []members.NewComputer{}, f.err
}

func (f *fake) PlanReplacement(context.Context, members.ReplacementQuery) (members.ReplacementPlan, error) {
	return members.ReplacementPlan{Old: testPeer("bob"), Effects: []string{}}, f.err
}

func (f *fake) InviteReplacement(ctx context.Context, _ members.ReplacementInvite) (pinset.Invite, error) {
	return f.Invite(ctx, members.InviteOptions{})
}

func (f *fake) Drain(_ context.Context, id peer.ID) error        { return f.recordCall("drain", id) }
func (f *fake) Steward(context.Context) (members.Steward, error) { return members.Steward{}, nil }

func (f *fake) ListNewcomers(context.Context) ([]members.NewMember, error) { return nil, nil }
func (f *fake) Vouch(context.Context, []peer.ID) error                     { return nil }

func (f *fake) Change(_ context.Context, c members.Change) (members.Outcome, error) {
	return members.Outcome{}, f.recordCall("change", c.Member)
}

func (f *fake) Undrain(_ context.Context, id peer.ID) error           { return f.recordCall("undrain", id) }
func (f *fake) RotateSecret(context.Context) (members.Rotated, error) { return members.Rotated{}, nil }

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

func (f *fake) ItemFor(_ context.Context, p pinset.Pin) (pinset.Pin, bool, error) {
	return p, true, nil
}

func (f *fake) VersionOwner(_ context.Context, p pinset.Pin) (string, error) { return p.Owner, nil }

func (f *fake) NextVersion(_ context.Context, old pinset.Pin, to cid.Cid) (pinset.Pin, error) {
	return allocation.NextVersion(old, to, nil, "", time.Now()), nil
}

func (f *fake) ChangePin(ctx context.Context, c cid.Cid, owner string, edit func(pinset.Pin, bool) (pinset.Pin, error)) (pinset.Pin, pinset.ChangeID, error) {
	current, err := f.PinOf(ctx, c, owner)
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		return current, pinset.ChangeID{}, err
	}
	p, err := edit(current, err == nil)
	if err != nil {
		return p, pinset.ChangeID{}, err
	}
	return f.Pin(ctx, p)
}

func (f *fake) Pin(_ context.Context, p pinset.Pin) (pinset.Pin, pinset.ChangeID, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return pinset.Pin{}, pinset.ChangeID{}, f.err
	}
	f.changes++
	f.seq++
	if p.Created.IsZero() {
		p.Created = time.Now().UTC().Truncate(time.Second)
	}
	f.pins[p.Key()] = p
	return p, pinset.ChangeID{Author: testPeer("self"), Seq: f.seq, Head: testCID("head")}, nil
}

func (f *fake) Unpin(_ context.Context, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error) {
	c := r.CID
	owner := r.Owner
	f.mu.Lock()
	defer f.mu.Unlock()
	p, ok := f.pins[pinset.Key(c, owner)]
	if !ok {
		return p, pinset.ChangeID{}, pinset.NotFound("pin %s of owner %q: not in the pinset", c, owner).WithHint("pinfold pin ls")
	}
	f.changes++
	f.seq++
	delete(f.pins, p.Key())
	return p, pinset.ChangeID{Author: testPeer("self"), Seq: f.seq, Head: testCID("head")}, f.err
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
			if err == nil {
				_, _, err = f.Pin(ctx, r.Pin)
			}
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
	s := pinset.Summary{CID: c, Copies: f.copies, Want: pinset.Replication{Min: 2, Max: 3}, Short: max(0, 2-f.copies), Allocation: []peer.ID{testPeer("self")}}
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

func (f *fake) Watch(ctx context.Context, c cid.Cid) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		if s, err := f.Status(ctx, c, false); !yield(s, err) {
			return
		}
		<-ctx.Done()
		yield(pinset.Summary{}, ctx.Err())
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

func (f *fake) Invites(context.Context) (members.InviteList, error) {
	return members.InviteList{Invites: []members.ListedInvite{}, Roles: []string{"writer"}}, f.err
}

func (f *fake) CloseInvite(context.Context, string) error { return f.err }

func (f *fake) Invite(context.Context, members.InviteOptions) (pinset.Invite, error) {
	f.changed()
	return pinset.Invite{Text: "pinfold-secret", Addresses: []string{"/ip4/1.2.3.4/tcp/9096"}}, f.err
}

func (f *fake) Versions(context.Context, cid.Cid, *string, time.Duration) ([]cluster.Version, error) {
	return []cluster.Version{}, f.err
}

func (f *fake) FileVersions(context.Context, cid.Cid, *string, string) ([]cluster.FileVersion, error) {
	return []cluster.FileVersion{}, f.err
}

func (f *fake) DeletedFiles(context.Context, cid.Cid, *string, string) (cluster.DeletedFiles, error) {
	return cluster.DeletedFiles{Files: []cluster.DeletedFile{}}, f.err
}

func (f *fake) OpenEntry(ctx context.Context, p string, _ cid.Cid) (files.Node, error) {
	return f.Open(ctx, p)
}

func (f *fake) ListEntry(ctx context.Context, p string, _ cid.Cid) iter.Seq2[pinset.Link, error] {
	return f.List(ctx, p)
}

func (f *fake) ResolveKept(ctx context.Context, at pinset.Address) (cid.Cid, error) {
	return f.Resolve(ctx, "/ipfs/"+at.String())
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

func (f *fake) BlockLinks(ctx context.Context, p string) iter.Seq2[pinset.Link, error] {
	return f.List(ctx, p)
}

func (f *fake) DialOrigins(context.Context, []string) {}

func (f *fake) OpenCAR(context.Context, string) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader("")), f.err
}

func (f *fake) ListFolder(context.Context, cluster.FolderQuery) (api.FolderPage, error) {
	return api.FolderPage{Entries: []api.Link{}}, f.err
}

func (f *fake) newVersion() (api.NewVersion, error) {
	f.changed()
	return api.NewVersion{}, f.err
}

func (f *fake) AddToFolder(context.Context, api.Caller, api.FolderChange, files.Directory) (api.NewVersion, error) {
	return f.newVersion()
}

func (f *fake) RemoveFromFolder(context.Context, api.Caller, api.FolderChange) (api.NewVersion, error) {
	return f.newVersion()
}

func (f *fake) MakeFolder(context.Context, api.Caller, cluster.NewFolderQuery) (api.NewVersion, error) {
	return f.newVersion()
}

func (f *fake) MoveInFolder(context.Context, api.Caller, cluster.MoveQuery) (api.NewVersion, error) {
	return f.newVersion()
}

func (f *fake) RestoreFile(context.Context, api.Caller, api.FolderChange) (api.NewVersion, error) {
	return f.newVersion()
}

func (f *fake) MergeVersion(context.Context, api.Caller, cid.Cid) (api.NewVersion, error) {
	return f.newVersion()
}

func (f *fake) RestoreVersion(context.Context, api.Caller, cid.Cid, cid.Cid) (api.NewVersion, error) {
	return f.newVersion()
}

func (f *fake) Preview(ctx context.Context, p string) (files.Node, error) { return f.Open(ctx, p) }

func (f *fake) OnlyFiles(context.Context, cid.Cid, *string, bool) (cluster.OnlyFiles, error) {
	return cluster.OnlyFiles{}, nil
}

func (f *fake) NameConflicts(context.Context, string, []cluster.NewName) ([]pinset.Pin, error) {
	return []pinset.Pin{}, f.err
}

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

func (f *fake) Leave(_ context.Context, byOwner bool) error {
	f.byOwner.Store(byOwner)
	f.changed()
	return f.err
}

func (f *fake) Health(context.Context) (api.Health, error) {
	holds := judge.Proof{Holds: true}
	verdict := judge.Cluster(judge.Counts{States: f.overview.Counts}, f.entries, judge.Proofs{Counted: holds, Heard: holds, Reported: holds})
	return api.Health{OK: verdict.Passes(), Ready: len(f.Faults()) == 0, Verdict: verdict, Entries: f.entries}, nil
}

func (f *fake) Faults() []health.Finding {
	return slices.DeleteFunc(slices.Clone(f.entries), func(e health.Finding) bool { return e.Severity != health.Error })
}

func (f *fake) Seen(context.Context, pinset.ChangeID) (int, error) { return 1, f.err }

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

func (f *fake) AddCARs(ctx context.Context, dir files.Directory, opts pinset.AddOptions, template pinset.Pin) iter.Seq2[pinset.Added, error] {
	return f.Add(ctx, dir, opts, template)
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
	socket, tcp string // addresses of the server for client.New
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
	s, err := New(cfg, Deps{Daemon: f, Routes: f.routes(), Authorise: grants, Metrics: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "pinfold_pins 1") })})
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

// routes returns the declared endpoints of all packages, which the fake answers.
func (f *fake) routes() []api.Route {
	return slices.Concat(AdminRoutes(f, f.web), ClusterRoutes(fakeClusters{}), ComputerRoutes(fakeClusters{}), members.Routes(f), members.ReplacerRoutes(f), cluster.Routes(f), cluster.FolderRoutes(f), overview.Routes(f), events.Routes(f),
		history.Routes(f), audit.Routes(f), plan.Routes(f), link.Routes(f), rules.Routes(f), gateway.Routes(f), publish.Routes(f), follow.Routes(fakeSources{f}), split.Routes(fakeSplitPins{}),
		unlisted.Routes(fakeUnlisted{}), lists.Routes(fakeLists{}), remnants.Routes(fakeRemnants{}),
		volunteer.FollowerRoutes(fakeFollower{}),
		takeover.Taker{Tracker: fakeOldPins{}, OnKubo: func(context.Context) bool { return true }}.Routes(),
		volunteer.RegistryRoutes(func(context.Context, cid.Cid) ([]volunteer.ReportedCopy, error) {
			return []volunteer.ReportedCopy{}, f.err
		}),
		gateway.NodeRoutes(func() gateway.NodeInfo { return gateway.NodeInfo{Addresses: []string{}} }))
}

type fakeUnlisted struct{}

func (fakeUnlisted) ListUnlisted(context.Context) ([]unlisted.Item, error) {
	return []unlisted.Item{}, nil
}

func (fakeUnlisted) PinUnlisted(context.Context, unlisted.Selection) (unlisted.Result, error) {
	return unlisted.Result{}, nil
}

func (fakeUnlisted) DeleteUnlisted(context.Context, unlisted.Selection) (unlisted.Result, error) {
	return unlisted.Result{}, nil
}

type fakeOldPins struct{}

func (fakeOldPins) UnnamedPins() uint64 { return 0 }

func (fakeOldPins) TakeOver(context.Context, cid.Cid, pinset.TakeOverOptions) (pinset.TakeOver, error) {
	return pinset.TakeOver{Outcome: pinset.PinAbsent}, nil
}

type fakeRemnants struct{}

func (fakeRemnants) Missing(context.Context, cid.Cid) iter.Seq2[remnants.MissingFile, error] {
	return func(yield func(remnants.MissingFile, error) bool) { yield(remnants.MissingFile{Path: "a"}, nil) }
}

type fakeSplitPins struct{}

func (fakeSplitPins) Parts(context.Context, cid.Cid) iter.Seq2[split.Part, error] {
	return func(yield func(split.Part, error) bool) { yield(split.Part{Holders: []string{"ann"}}, nil) }
}

func (fakeSplitPins) FilesAtRisk(context.Context, cid.Cid) iter.Seq2[split.FileAtRisk, error] {
	return func(yield func(split.FileAtRisk, error) bool) { yield(split.FileAtRisk{Path: "a", Copies: 1}, nil) }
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

func (f *fake) AcceptEmptying(context.Context) (pinset.Amount, error) {
	f.changed()
	return pinset.Amount{}, f.err
}

func (f *fake) EmptyTrash(_ context.Context, _ *history.RemovedFilter, byOwner bool) (history.Emptied, error) {
	f.byOwner.Store(byOwner)
	f.changed()
	return history.Emptied{}, f.err
}

func (f *fake) MassRemovals(context.Context) ([]history.MassRemoval, error) { return nil, f.err }

func (f *fake) JoinAgain(context.Context, string) (api.Joined, error) {
	return api.Joined{}, f.recordCall("join again", "")
}

func (f *fake) ResolveName(_ context.Context, path string) (string, error) {
	return "/ipfs/" + testCID(path).String(), nil
}

func (f *fake) Mute(_ context.Context, r overview.MuteRequest) (health.Finding, error) {
	return health.Finding{Code: r.Code, Severity: health.Note, State: health.Muted}, nil
}

func (f *fake) Unmute(_ context.Context, r overview.MuteRequest) (health.Finding, error) {
	return health.Finding{Code: r.Code, Severity: health.Warning, State: health.Firing}, nil
}

func (f *fake) Work() *progress.Board { return new(progress.Board) }

func (f *fake) TestWebhook(context.Context) (events.WebhookTest, error) {
	return events.WebhookTest{Status: 200}, nil
}
