// Package history records what the current pinset does not show: removed pins, which users
// can restore, and merges of changes that arrived after members had been disconnected.
//
// Each peer makes its own history from the log of changes. Changes have no timestamps, so
// the recorded times are those at which this peer received them.
package history

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a History uses.
type Config struct {
	Self  peer.ID
	Clock wait.Clock
	Log   *slog.Logger

	State  State
	Feed   Feed
	Store  ds.Datastore
	Items  *item.Store
	Pins   Pins
	Events Events
	Trash  Trash
	Parts  Parts // can be nil if no pin is split

	// ForRestore takes withdrawn content out of a removed version; see package folders.
	ForRestore func(ctx context.Context, all pinset.Withdrawals, old pinset.Pin, isStored bool) (_ pinset.Pin, leftOut []string, done func(), err error)
	// Totals sums up the items, or returns false if that takes too long; see package overview.
	Totals func() (pinset.Totals, bool)

	Keep time.Duration // the setting tracker.keep; this peer remembers removed pins for at least as long
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	pinset.RecordReader
	Pin(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	pinset.PinFinder
	pinset.SizeKeys
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
	// Origin returns the author of a key's value, or an error of KindNotFound.
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	Authority() *identity.Authority // members, roles and policy
	Summary() pinset.StateSummary
	// Vector returns which changes of each member are known.
	Vector() pinset.Vector
	// History yields the effects of each change on the pins, starting at a position in the log.
	History(ctx context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error]
	// BeforeCompaction sets a function that runs before a compaction deletes old log entries.
	BeforeCompaction(func(context.Context))
	// DescendsFrom reports whether the author of the later change knew the earlier one. The
	// arguments are the positions of both changes in the log.
	DescendsFrom(ctx context.Context, later, earlier uint64) (bool, error)
	// Position returns the position of a delta in the log, or an error of KindNotFound.
	Position(ctx context.Context, delta cid.Cid) (uint64, error)
}

// Feed reports changes of the replicated state. If Next fails, Run stops.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// Pins adds removed pins again; see package cluster.
type Pins interface {
	Repin(ctx context.Context, removed []pinset.Pin) ([]pinset.Pin, error)
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
}

// Events is told about each change in the log; see package events.
type Events interface {
	NoteChange(ctx context.Context, e pinset.LogEntry, wasRemoved func(ctx context.Context, key string, since time.Time) bool)
}

// History reads the log of changes. It is safe for concurrent use.
type History struct {
	cfg     Config
	members *members.Members
	reports *members.Reports
	self    peer.ID
	log     *slog.Logger
	state   State
	pins    Pins

	firstHeads func() map[peer.ID][]cid.Cid // members.Members.FirstHeads

	wake    chan struct{}
	removed *removedPins
	merges  *mergeLog
	mass    *massRemovals
	late    *lateChanges
	policy  policyWatch
	tasks   *wait.Tasks

	reading  sync.Mutex // held while the log is read; guards the fields below
	progress progress

	recording logs.Retry // logs the results of recordHistory
}

type progress struct {
	Position pinset.LogPosition `cbor:"position"`
	Joined   bool               `cbor:"joined"`        // whether this peer was already a member at this position of the log; earlier changes are not recorded
	OwnPin   uint64             `cbor:"own,omitempty"` // sequence number of the last delta in which this peer added or changed a pin, or 0
}

func progressKey() ds.Key { return ds.NewKey("/history/progress") }

// New reads the stored history. Call Run to record new changes.
func New(ctx context.Context, ms *members.Members, cfg Config) (*History, error) {
	store := cfg.Store
	h := &History{
		cfg: cfg, members: ms, reports: ms.Reports(), self: cfg.Self, log: cfg.Log, state: cfg.State, pins: cfg.Pins, firstHeads: ms.FirstHeads,
		tasks: wait.NewTasks(),
		wake:  make(chan struct{}, 1),
	}

	var err error
	if h.progress, err = h.storedProgress().Load(ctx); err != nil { // if the stored position is damaged, read the whole log again
		return nil, fmt.Errorf("open the record of removed and changed items: %w", err)
	}
	if h.removed, err = openRemovedPins(ctx, store); err != nil {
		return nil, fmt.Errorf("open the record of removed and changed items: %w", err)
	}
	if h.merges, err = openMergeLog(ctx, store); err != nil {
		return nil, fmt.Errorf("open the record of removed and changed items: %w", err)
	}
	if h.mass, err = openMassRemovals(ctx, store); err != nil {
		return nil, fmt.Errorf("open the record of removed and changed items: %w", err)
	}
	if h.late, err = openLateChanges(ctx, store); err != nil {
		return nil, fmt.Errorf("open the record of removed and changed items: %w", err)
	}
	if err = h.policy.load(ctx, store); err != nil {
		return nil, fmt.Errorf("open the record of removed and changed items: %w", err)
	}

	ms.Mux().Handle(trashRequest, h.answerTrash)
	ms.Mux().Handle(keptRequest, h.answerKept)
	ms.Mux().Handle(emptyRequest, h.answerEmpty)
	wait.Signal(h.wake)
	return h, nil
}

const (
	pruneInterval    = time.Hour
	massSaveInterval = 5 * time.Second        // minimum time between two writes of the mass removals
	saveInterval     = 256                    // number of log entries after which the progress is saved
	historyPause     = 100 * time.Millisecond // pause between two reads of the log
)

// Run records new log entries until ctx ends or the feed fails.
func (h *History) Run(ctx context.Context) error {
	defer h.tasks.Stop()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.recordHistory(ctx) })
	g.Go(func() error {
		for {
			if _, err := h.cfg.Feed.Next(ctx); err != nil {
				return pinset.Wrap(pinset.KindInternal, err, "read changes of the list of items")
			}
			wait.Signal(h.wake)
		}
	})
	return g.Wait()
}

// recordHistory records new log entries until ctx ends, and returns the error of ctx.
func (h *History) recordHistory(ctx context.Context) error {
	// A compaction deletes old log entries, so read them first. The error is ignored here,
	// because the loop below also reads the log and reports errors.
	h.state.BeforeCompaction(func(ctx context.Context) { _ = h.readLog(ctx) })
	defer h.state.BeforeCompaction(func(context.Context) {})

	tick := time.NewTicker(time.Minute)
	defer tick.Stop()
	var pruned, saved time.Time
	var saveIsDue <-chan time.Time // nil unless a crash would forget removals
	for {
		select {
		case <-saveIsDue:
		case <-ctx.Done():
			_ = h.mass.save(context.WithoutCancel(ctx), h.cfg.Clock.Monotonic(), h.state.Authority().Policy().MassRemoval, h.trashTime())
			return ctx.Err()
		case <-h.wake:
		case <-tick.C:
		case <-h.late.nextLook():
		}

		err := h.merges.finish(ctx, h.cfg.Clock.Monotonic().Add(-mergeIdle))
		if err == nil {
			err = h.readLog(ctx)
		}
		if err == nil {
			err = h.notePolicy(ctx, false)
		}
		if err == nil {
			err = h.undoLateChanges(ctx)
		}
		if now := h.cfg.Clock.Monotonic(); err == nil && now.Sub(saved) >= massSaveInterval {
			h.mass.dropPinned(ctx, h.state)
			h.mass.measure(h.cfg.Totals)
			err = h.mass.save(ctx, now, h.state.Authority().Policy().MassRemoval, h.trashTime())
			saved = now
		}
		if now := h.cfg.Clock.Monotonic(); err == nil && now.Sub(pruned) >= pruneInterval {
			err = errors.Join(h.removed.prune(ctx, now.Add(-h.retention())), h.pruneWeakened(ctx))
			pruned = now
		}
		h.recording.Note(ctx, h.log, "record removed pins for restoring", err)

		saveIsDue = nil
		if err == nil && h.mass.isUnsaved() {
			saveIsDue = time.After(massSaveInterval)
		}
		_ = wait.Sleep(ctx, historyPause) // let new log entries accumulate
	}
}

// readLog reads the new changes in the log, and stores removed pins, merges and events.
func (h *History) readLog(ctx context.Context) error {
	h.reading.Lock()
	defer h.reading.Unlock()
	unsaved := 0
	for e, err := range h.state.History(ctx, h.progress.Position) {
		if err != nil {
			return err
		}
		if e.Next.Epoch != h.progress.Position.Epoch {
			clear(h.merges.recentRemovals) // the log was compacted, so the positions are invalid
			h.merges.arrivals = nil
		}

		h.progress.Joined = h.progress.Joined || e.Author == h.self
		if e.Author == h.self && len(e.Set) > 0 {
			h.progress.OwnPin = max(h.progress.OwnPin, e.Seq)
		}
		if h.progress.Joined {
			if err := h.recordEntry(ctx, e); err != nil {
				return err
			}
		}

		h.progress.Position = e.Next
		unsaved++
		if unsaved >= saveInterval {
			if err := h.saveProgress(ctx); err != nil {
				return err
			}
			unsaved = 0
		}
	}

	if unsaved == 0 {
		return nil
	}
	return h.saveProgress(ctx)
}

func (h *History) recordEntry(ctx context.Context, e pinset.LogEntry) error {
	now := h.cfg.Clock.Monotonic()
	if err := h.late.note(ctx, e, now); err != nil {
		return err
	}

	h.mass.noteAdded(e, now)
	if err := h.recordRemovals(ctx, e, now); err != nil {
		return err
	}

	kept, err := h.findRepinned(ctx, e)
	if err != nil {
		return err
	}

	apart, err := h.wasMadeApart(ctx, e, now)
	if err != nil {
		return err
	}

	h.cfg.Events.NoteChange(ctx, e, h.removed.contains)
	if e.Author != h.self {
		h.merges.add(e, kept, now, apart)
	}
	return nil
}

// recordRemovals stores the removals in a log entry, and the changes that count as removals.
func (h *History) recordRemovals(ctx context.Context, e pinset.LogEntry, now time.Time) error {
	cut, expiring, err := h.noteReplaced(ctx, e)
	if err != nil {
		return err
	}

	removals, bySource, err := h.removalsOf(ctx, e)
	if err != nil {
		return err
	}

	records := []removalRecord{{Author: []byte(e.Author), Pins: cut, Kind: OneCopy}, {Author: []byte(e.Author), Pins: expiring, Kind: EarlierExpiry}}
	for _, by := range slices.Sorted(maps.Keys(removals)) {
		records = append(records, removalRecord{Author: []byte(by), Pins: removals[by], IsAct: e.HasMark(true) || e.HasMark(false)})
	}

	for i, r := range records {
		r.Seq = e.Seq
		r.At = now.Unix()
		if err := h.removed.add(ctx, fmt.Sprintf("%08x-%016x-%x", e.Next.Epoch, e.Block, i), r); err != nil {
			return err
		}
		taken, err := h.takenPins(ctx, r, bySource, e.HasMark(true) && !e.HasMark(false))
		if err != nil {
			return err
		}
		h.mass.noteRemoved(peer.ID(r.Author), r.Kind, taken, h.state.Summary().Count, now)
	}
	return nil
}

func (h *History) storedProgress() stored.Value[progress] {
	return stored.CBOR[progress](h.cfg.Store, progressKey())
}

func (h *History) saveProgress(ctx context.Context) error {
	if err := errors.Join(h.merges.save(ctx), h.storedProgress().Save(ctx, h.progress)); err != nil {
		return fmt.Errorf("write the record of removed and changed items: %w", err)
	}
	return nil
}

// Health reports mass removals, changes by former writers, and pins that may exist only here.
func (h *History) Health() []health.Finding {
	return slices.Concat(h.checkMassRemovals(), h.LateHealth(), h.checkUnsharedChanges())
}

// checkUnsharedChanges warns an evicted peer if no other member has confirmed its latest
// pins.
func (h *History) checkUnsharedChanges() []health.Finding {
	if !h.members.IsEvicted() || h.state.Summary().Count == 0 {
		return nil
	}
	shared := uint64(0)
	for id := range h.reports.Seqs() {
		if id != h.self {
			shared = max(shared, h.reports.KnownUpTo(h.reports.Latest(id), h.self))
		}
	}

	h.reading.Lock()
	defer h.reading.Unlock()
	if h.progress.OwnPin <= shared {
		return nil
	}

	return []health.Finding{kindUnsharedPins.Found(nil)}
}
