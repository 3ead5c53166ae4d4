// Package follow keeps pins in step with sources that change: an IPNS name, a folder, a path in
// the MFS, or all pins of an IPFS node.
//
// The definition of a source is a record in the replicated state. A pass reads the source,
// compares it with the pins of the owner "follow:NAME", and commits the difference. Every writer
// watches a name. Only the peer in the definition watches the other kinds.
//
// The package guarantees:
//
//   - A pass never removes a pin. It only sets the time at which the pin expires.
//   - Pins expire only after a good pass, so they stay while a source is stopped or its computer is off.
//   - A source that is missing or unreadable changes nothing.
//   - Nothing expires until the source's new data has arrived, and a backup never shrinks by itself; see highwater.go.
//   - What looks like damage stays until a person accepts it, or it returns; see anomaly.go.
//   - All that stays beyond the source is reported, with its reason; see surplus.go.
//   - A pass that is interrupted goes on where it was; see checkpoint.go.
//   - A pass stores a folder again if the members have lost data of its newest version; see mend.go.
//   - A folder is written to only when a new computer adds it, or its user accepts files of others. No file is
//     replaced; see earlier.go and accept.go.
//   - Paths and addresses of APIs never come from the replicated state; see local.go.
package follow

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the parts of the program that a Follower uses.
type Config struct {
	Self  peer.ID
	Clock wait.Clock
	Log   *slog.Logger

	Dir     string // directory for what is not replicated
	DataDir string // the peer's data directory, which is never stored
	Reserve uint64 // bytes that temporary files in Dir must leave free

	State   State
	Feed    members.Feed
	Items   *item.Store
	Pins    Pins
	Folders Folders
	Node    ipfsclient.Node
	Privacy *privacy.Service // can be nil if no folder is private

	// PinOf returns the pin on Node that holds this peer's copy of a CID; see package tracker.
	PinOf func(ctx context.Context, k cid.Cid) (pinset.NodePin, error)

	// LocalKubo returns the address that the source "node" stands for, or "" for Node. It may be nil.
	LocalKubo func(ctx context.Context, auth string) string

	// CheckUpload returns an error if a caller who has named this cluster, or "", may not bring data into it. It may be nil.
	CheckUpload func(named string) error

	// StrangersRead reports whether others than the members may be able to fetch the files. It may be nil.
	StrangersRead func() bool

	Batches *batch.Registry
	Work    *progress.Board

	// Status asks the members for their copies of a CID; see package status.
	Status func(ctx context.Context, k cid.Cid, local bool) (pinset.Summary, error)
	// Answer is like Status, with the state that people see. Nothing that lets a version go may use it.
	Answer func(ctx context.Context, c cid.Cid, local bool) (pinset.Summary, error)
	// Reported is like Status, but asks nobody: it counts the copies in the members' reports.
	Reported func(ctx context.Context, k cid.Cid) (pinset.Summary, error)
	// Recover makes the members try again to fetch a CID; see package status.
	Recover func(ctx context.Context, k cid.Cid) (pinset.Summary, error)
	// PlanSplit decides whether data is kept in parts; see cluster.Splitter.
	PlanSplit func(p pinset.Pin, size uint64, fitsHere bool) (bool, error)
	// Room returns how large data may be on this peer; see cluster.Cluster.Room.
	Room func(isVersion bool) uint64
	// PublishSize tells the members the size of a DAG; see package fetch.
	PublishSize func(k cid.Cid, bytes uint64, rank int)
	// Reader reads a DAG from the members; see package fetch.
	Reader func(ctx context.Context, root cid.Cid) ipld.DAGService
	// Removed yields the pins that can be restored; see package history.
	Removed func(context.Context, history.RemovedFilter) iter.Seq2[history.Removed, error]
	// EndStaleLinks ends the share links that an earlier item with the same key has left; see package gateway.
	EndStaleLinks func(ctx context.Context, key pinset.ItemKey) error
	// HasLatestLink reports whether a share link shows each new version of an item. It may be nil.
	HasLatestLink func(ctx context.Context, key pinset.ItemKey) (bool, error)

	// Predecessors returns the earlier computers of this peer's user; see rights.NewComputers.Predecessors.
	Predecessors func() ([]peer.ID, error)
	// TightenCollector makes Go collect garbage more often while a large folder is scanned. It can be nil.
	TightenCollector func() (relax func())
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
	Pin(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Pins changes the pinset; see package cluster.
type Pins interface {
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
	Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, template pinset.Pin) iter.Seq2[pinset.Added, error]
	AddEncrypted(ctx context.Context, folder *private.Folder, opts pinset.AddOptions, template pinset.Pin, e cluster.Encryption) iter.Seq2[pinset.Added, error]
	Adopt(ctx context.Context, template pinset.Pin, roots ...pinset.Added) error
	Measure(ctx context.Context, root cid.Cid, placementKey pinset.PlacementKey) (pinset.Added, error)
	RemovalsOf(ctx context.Context, pins []pinset.Pin) ([]cluster.ItemRemoval, error)
	CheckMassRemoval(all []cluster.ItemRemoval) error
	UnpinAll(ctx context.Context, pins []pinset.Pin, force bool) error
	Rename(ctx context.Context, versions []pinset.Pin, name string) ([]pinset.Pin, error)
	Allocate(p pinset.Pin) []peer.ID
	AddedFrom(ctx context.Context, name, path string) (from string, newest pinset.Pin, err error)
	NameConflicts(ctx context.Context, owner string, names []cluster.NewName) ([]pinset.Pin, error)
	Disks() []pinset.Peer
	Replication() pinset.Replication
	Stat(ctx context.Context, path string) (pinset.Link, error)
}

// Follower watches the sources of a cluster. It is safe for concurrent use.
type Follower struct {
	cfg     Config
	members *members.Members
	local   *localFile
	former  *localFile  // see former.go
	asked   *wait.Tasks // the work that requests have begun, and that outlasts them

	defining sync.Mutex // locked while the definitions and the local file are changed or compared

	mu       sync.Mutex
	watchers map[string]*watcher // by the name of the source
}

// New returns a Follower. Call Run to watch the sources.
func New(ms *members.Members, cfg Config) (*Follower, error) {
	local, err := openLocal(cfg.Dir)
	if err != nil {
		return nil, err
	}
	former, err := openLocations(cfg.Dir, "former")
	if err != nil {
		return nil, err
	}

	f := &Follower{cfg: cfg, members: ms, local: local, former: former, asked: wait.NewTasks(), watchers: map[string]*watcher{}}
	f.keepBatches()
	return f, nil
}

// watcher is what this peer remembers about a source while it runs.
type watcher struct {
	turn chan struct{} // held during a pass
	wake chan struct{}
	work stall.Watch

	measured sync.Map // maps the CIDs of a node's pins to the sizes that this peer has found
	first    *firstScan
	cancel   atomic.Pointer[context.CancelCauseFunc] // ends the latest pass

	// These fields belong to the holder of turn.
	next        time.Time // when the next pass is due
	failures    int       // number of passes in a row that have failed
	current     Scan      // what the source had in the last pass; zero after a failure
	scannedAt   time.Time // when it had that; see Pass.Corrected
	settleAt    time.Time // when to look again whether new data has arrived; zero if none is awaited
	renewed     time.Time // when this peer last announced the IPNS record
	mended      time.Time // when a folder was last stored again because of lost data; zero once its version has a copy
	repoSize    uint64    // size of a followed node before its pins were last listed
	nextListing time.Time // when its pins may be listed again

	keptBack folder.Findings // also belongs to the holder of turn

	isToDefine bool // whether the running pass must store the definition; also belongs to the holder of turn
	reread     bool // whether the running pass reads all files of a folder; also belongs to the holder of turn

	setAside []pinset.Pin // see folderPass.setOthersAside; also belongs to the holder of turn

	scans    nodeScans                    // also belongs to the holder of turn
	files    nodeFiles                    // also belongs to the holder of turn
	compared map[versionPair]dagwalk.Loss // results of lossBetween; also belongs to the holder of turn

	seen observation // guarded by Follower.mu
}

// observation is what health checks and lists know about a source.
type observation struct {
	scanned time.Time
	err     error     // why the last pass has failed
	failing time.Time // since when passes fail
	pins    int
	locked  []cid.Cid
	saved   time.Time   // when a pass has last succeeded
	savedAs cid.Cid     // the newest version after that pass
	old     oldVersions // zero unless space is short

	surplus Surplus
	delay   Delay
	own     map[cid.Cid]Extent // results of ownData for the versions in surplus; the map never changes

	omitted []folder.Omission // see Source.Omitted
	unasked []string          // private entries that are taken although the user has not chosen them

	hasFiles bool // whether a node has `ipfs files`

	leftOut   []string // paths of the accepted files that no version has
	acceptErr error    // why files were not saved without a question

	readsAll string // see Source.ReadsAll
}

func (f *Follower) watcherOf(name string) *watcher {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watchers[name] == nil {
		f.watchers[name] = &watcher{turn: make(chan struct{}, 1), wake: make(chan struct{}, 1), first: f.local.firstScan(name)}
	}
	return f.watchers[name]
}

func (f *Follower) observe(w *watcher, change func(*observation)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&w.seen)
}

// lock waits until no other pass of the source runs.
func (w *watcher) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case w.turn <- struct{}{}:
		return func() { <-w.turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// interrupt ends the running pass, if there is one.
func (w *watcher) interrupt(why string) {
	if cancel := w.cancel.Load(); cancel != nil {
		(*cancel)(pinset.Errorf(pinset.KindConflict, "%s", why))
	}
}

// Run watches the sources until ctx ends.
func (f *Follower) Run(ctx context.Context) error {
	type worker struct {
		def  Definition
		stop context.CancelFunc
	}
	var running sync.WaitGroup
	defer running.Wait()

	defer f.asked.Stop()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := f.recordPatterns(ctx); err != nil {
		f.cfg.Log.Debug("cannot store the patterns of added folders in the cluster, will retry at the next start", "err", err)
	}

	workers := map[string]worker{}
	note := logs.Retrying(f.cfg.Log, "read the followed sources")
	for {
		defs, err := f.reload(ctx)
		note(ctx, err)
		if err != nil {
			if err := f.awaitRecords(ctx); err != nil {
				return err
			}
			continue
		}

		for name, w := range workers {
			if def, ok := defs[name]; !ok || !reflect.DeepEqual(def, w.def) {
				w.stop()
				delete(workers, name)
			}
		}

		for name, def := range defs {
			if _, ok := workers[name]; !ok {
				ctx, stop := context.WithCancel(ctx)
				workers[name] = worker{def, stop}
				running.Go(func() { f.watch(ctx, name, def) })
			}
		}

		if err := f.awaitRecords(ctx); err != nil {
			return err
		}
	}
}

// awaitRecords returns when records or roles have changed. It also returns after recountInterval, so
// that reload can repeat what has failed.
func (f *Follower) awaitRecords(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, recountInterval)
	defer cancel()
	for {
		c, err := f.cfg.Feed.Next(limited)
		if limited.Err() != nil {
			return ctx.Err()
		}
		if err != nil || c.Records || c.Authority || c.Rescan {
			return err
		}
	}
}

// maxSources limits the work that a writer can cause on other members.
const maxSources = 1000

// definitions returns the sources by their names. It leaves out those with invalid names.
func (f *Follower) definitions(ctx context.Context) (map[string]Definition, error) {
	entries, err := f.cfg.State.Records(ctx, Records.Prefix())
	defs := Records.Decode(entries)
	maps.DeleteFunc(defs, func(name string, _ Definition) bool { return checkName(name) != nil })
	return defs, err
}

// reload returns the sources to watch, after it has restored those of this peer.
func (f *Follower) reload(ctx context.Context) (map[string]Definition, error) {
	f.defining.Lock()
	defer f.defining.Unlock()
	defs, err := f.definitions(ctx)
	if err != nil {
		return nil, err
	}
	f.restoreDefinitions(ctx, defs)
	for _, name := range slices.Sorted(maps.Keys(defs))[min(len(defs), maxSources):] {
		delete(defs, name)
	}
	return defs, nil
}

const catchUpPause = 5 * time.Second

// watch looks after one source until ctx ends. It begins after a random time, so that the members
// do not all scan a name at once.
func (f *Follower) watch(ctx context.Context, name string, def Definition) {
	w := f.watcherOf(name)
	loop := wait.Loop{Delay: rand.N(min(def.every(), 10*time.Second)), Wake: w.wake}
	_ = loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		unlock, err := w.lock(ctx)
		if err != nil {
			return 0, err
		}
		defer unlock()
		if def.Peer == f.cfg.Self && def.kind() == KindFolder && f.catchUp(ctx) != nil { // the list of problems says why
			return catchUpPause, nil
		}
		return f.source(name, def).step(ctx), nil
	})
}
