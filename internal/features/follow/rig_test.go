package follow

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const megabyte = 1 << 20

var allKinds = []string{KindFolder, KindName, KindMFS, KindNode}

// contents is what a source has: the sizes of some files or pins, by their numbers.
type contents map[int]uint64

// span returns the files from..to-1, with a megabyte each.
func span(from, to int) contents {
	c := contents{}
	for i := from; i < to; i++ {
		c[i] = megabyte
	}
	return c
}

// followed is a source of any kind, with a watcher in virtual time. The test says what the source has,
// and which data arrives.
type followed struct {
	ipfsclient.Node
	oneRecord
	t     *testing.T
	peer  *clustertest.Peer
	dag   ipld.DAGService
	dir   string
	def   Definition
	now   time.Time
	s     source
	has   contents
	sizes map[cid.Cid]uint64 // of all pins that the source has had

	folders []cid.Cid // further pins of a node

	arrived map[cid.Cid]bool
	isFull  bool // whether data fails to arrive for want of space
}

// newFollowed returns a source with the default options. percent is the policy mass_removal.
func newFollowed(t *testing.T, kind string, percent uint64) *followed {
	policy := identity.DefaultPolicy()
	policy.MassRemoval = percent
	f := &followed{
		t: t, peer: clustertest.NewWith(t, 1, policy, nil).Peers[0], dag: mdtest.Mock(), dir: t.TempDir(),
		now: time.Date(2030, 3, 1, 12, 0, 0, 0, time.UTC), sizes: map[cid.Cid]uint64{}, arrived: map[cid.Cid]bool{},
	}
	f.Node = f.peer.Node
	f.peer.Clock = func() time.Time { return f.now }
	f.def = Definition{Source: kind, Peer: f.peer.ID()}
	if kind == KindName {
		f.def = Definition{Source: "/ipns/example.org"}
	}
	f.restart()
	return f
}

// restart replaces the watcher by one that knows only what is stored.
func (f *followed) restart() {
	follower := memberstest.Value(New(f.peer.Members, Config{
		Self: f.peer.ID(), Clock: f.peer.Monotonic, Log: slog.New(slog.DiscardHandler), Predecessors: f.peer.Rights.NewComputers.Predecessors,
		Batches: batch.NewRegistry("peer", f.peer.Node, noAccount{}), Work: new(progress.Board), PublishSize: func(cid.Cid, uint64, int) {},
		Removed: func(context.Context, history.RemovedFilter) iter.Seq2[history.Removed, error] {
			return func(func(history.Removed, error) bool) {}
		},
		Dir: f.dir, State: f.peer.State, Pins: f.peer.Cluster, Node: f, PinOf: f.PinOf,
		Status: func(ctx context.Context, k cid.Cid, _ bool) (pinset.Summary, error) { return f.status(ctx, k) }, Reported: f.status,
		Answer: func(context.Context, cid.Cid, bool) (pinset.Summary, error) {
			return pinset.Summary{State: pinset.StateSafe}, nil
		},
		Reader:        func(context.Context, cid.Cid) ipld.DAGService { return f.dag },
		EndStaleLinks: func(context.Context, pinset.ItemKey) error { return nil },
	}))
	follower.useRig(f.peer)
	f.s = source{Follower: follower, watcher: follower.watcherOf("x"), name: "x", def: f.def, at: location{Kind: f.def.kind()}}
}

// useRig completes a Follower with what depends on its reader, which a test can replace later.
func (f *Follower) useRig(p *clustertest.Peer) {
	f.cfg.Items = p.ItemStoreOn(func(ctx context.Context, root cid.Cid) ipld.DAGService { return f.cfg.Reader(ctx, root) })
	f.cfg.Folders = uneditedFolders{}
}

// uneditedFolders stands for items to which nobody else has added files.
type uneditedFolders struct{ Folders }

func (uneditedFolders) SetAside(context.Context, pinset.Item, pinset.Pin, item.Folder, cid.Cid) error {
	return nil
}

func (f *followed) status(_ context.Context, k cid.Cid) (s pinset.Summary, _ error) {
	if f.arrived[k] {
		s.Copies = 1
	} else if f.isFull {
		s.Holdings = []pinset.Holding{{Local: pinset.Local{Status: pinset.StatusRefused, Reason: pinset.ReasonLentSpace}}}
	}
	return s, nil
}

func (f *followed) Pins(context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		for _, k := range f.folders {
			if !yield(pinset.NodePin{CID: k, Name: "folder"}, nil) {
				return
			}
		}
		for i := range f.has {
			if !yield(pinset.NodePin{CID: memberstest.CID(i), Name: fmt.Sprint("file ", i)}, nil) {
				return
			}
		}
	}
}

// scan makes a pass in which the source has the given contents. It returns the pins that these need.
func (f *followed) scan(has contents, force bool) (needed []cid.Cid) {
	f.t.Helper()
	ctx := f.t.Context()
	f.has = has
	defer f.s.noteSurplus(ctx)
	if !f.def.hasVersions() {
		for _, i := range slices.Sorted(maps.Keys(has)) {
			needed = append(needed, memberstest.CID(i))
			f.sizes[memberstest.CID(i)] = has[i]
		}
		if err := f.s.passNode(ctx, force); err != nil && len(has) > 0 {
			f.t.Fatal(err)
		}
		return needed
	}

	dir := f.folderOf(has)
	found := content{root: dir.Cid()}
	if f.def.kind() == KindFolder {
		for i, size := range has {
			if i < hiddenFrom {
				found.extent.Add(Extent{1, size})
			}
		}
	}

	before := f.pins()
	err := f.s.passVersions(ctx, func(context.Context, []pinset.Pin) (content, error) { return found, nil })
	if len(has) == 0 { // the pass fails
		return nil
	}
	if err == nil && force {
		err = f.s.acceptLosses(ctx, before)
	}
	return memberstest.Must(f.t, []cid.Cid{dir.Cid()}, err)
}

// hiddenFrom is the first number in contents that stands for a hidden file.
const hiddenFrom = 1 << 30

func (f *followed) folderOf(has contents) ipld.Node {
	dir := unixfs.EmptyDirNode()
	for i, size := range has {
		name := fmt.Sprint(i)
		if i >= hiddenFrom {
			name = "." + name
		}
		memberstest.Must(f.t, 0, dir.AddRawLink(name, &ipld.Link{Cid: memberstest.CID(i), Size: size}))
	}
	memberstest.Must(f.t, 0, f.dag.Add(f.t.Context(), dir))
	f.sizes[dir.Cid()] = memberstest.Value(dir.Size())
	return dir
}

// scanFolders makes a pass in which a node has one pin for each of some folders. It returns these pins.
func (f *followed) scanFolders(folders ...contents) []cid.Cid {
	f.t.Helper()
	f.folders = nil
	for _, has := range folders {
		f.folders = append(f.folders, f.folderOf(has).Cid())
	}
	memberstest.Must(f.t, 0, f.s.passNode(f.t.Context(), false))
	f.s.noteSurplus(f.t.Context())
	return f.folders
}

// deliver lets pins arrive, and makes the retry that the watcher has planned.
func (f *followed) deliver(pins []cid.Cid) {
	f.t.Helper()
	ctx := f.t.Context()
	var sizes []pinset.Op
	for _, k := range pins {
		if !f.arrived[k] {
			f.arrived[k] = true
			sizes = append(sizes, f.peer.State.SizeOp(k, f.sizes[k]))
		}
	}
	if len(sizes) > 0 {
		memberstest.Value(f.peer.State.Commit(ctx, sizes...))
	}
	if !f.s.settleAt.IsZero() {
		memberstest.Must(f.t, 0, f.s.settle(ctx))
		f.s.noteSurplus(ctx)
	}
}

// wait lets time pass, and removes the expired pins.
func (f *followed) wait(d time.Duration) {
	f.now = f.now.Add(d)
	for _, p := range f.pins() {
		if p.Expired(f.now) {
			memberstest.Value(f.peer.State.Commit(f.t.Context(), pinset.Op{Key: p.Key()}))
		}
	}
}

// live makes one scan a day, whose data arrives.
func (f *followed) live(has contents, days int) {
	f.t.Helper()
	for range days {
		f.deliver(f.scan(has, false))
		f.wait(day)
	}
}

func (f *followed) pins() []pinset.Pin { return memberstest.Value(f.s.pins(f.t.Context())) }

// keeps reports whether the cluster has all the given pins.
func (f *followed) keeps(cids []cid.Cid) bool {
	return !slices.ContainsFunc(cids, func(k cid.Cid) bool {
		_, err := f.peer.State.Pin(f.t.Context(), k, f.s.owner())
		return err != nil
	})
}

// says returns the findings as "severity code", separated by commas.
func (f *followed) says() (text string) {
	for _, p := range f.s.findings(f.t.Context()) {
		if text != "" {
			text += ", "
		}
		text += fmt.Sprint(p.Severity, " ", p.Code)
	}
	return text
}

func (f *followed) expectSays(when, want string) {
	f.t.Helper()
	if got := f.says(); got != want {
		f.t.Errorf("%s, health has %q, want %q", when, got, want)
	}
}

func (f *followed) describe() Source { return memberstest.Value(f.s.describe(f.t.Context())) }

// forEachKind runs a test with a source of each kind, and the default policy.
func forEachKind(t *testing.T, test func(*testing.T, *followed)) {
	for _, kind := range allKinds {
		t.Run(kind, func(t *testing.T) { test(t, newFollowed(t, kind, 20)) })
	}
}
