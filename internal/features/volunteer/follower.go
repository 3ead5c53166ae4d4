package volunteer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/features/publish/listname"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// FollowerConfig contains the parts of the program that a Follower uses.
type FollowerConfig struct {
	Clock wait.Clock
	Log   *slog.Logger

	File string // for what the volunteer saves; without that file, the peer is no volunteer
	Key  identity.Key

	// Headroom is the free space that the IPFS node needs to begin a fetch, in bytes.
	Headroom uint64

	State   FollowerState
	Pins    FollowerPins
	Network FollowerNetwork
	Node    remnant.Node
	Names   ipfsclient.Namer

	// Local returns the status of a CID on this peer; see package tracker.
	Local func(ctx context.Context, k cid.Cid) (pinset.Local, error)
	// Removed yields the pins that were removed lately; see package history.
	Removed func(ctx context.Context, f history.RemovedFilter) iter.Seq2[history.Removed, error]
	// Reader reads a DAG from anywhere; see package fetch.
	Reader func(ctx context.Context, root cid.Cid) ipld.DAGService
	// ClusterName returns the name of the volunteer's own cluster on this computer.
	ClusterName func() string
}

// FollowerState is the replicated state of the volunteer's own cluster.
type FollowerState interface {
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Size(ctx context.Context, c cid.Cid) (uint64, error)
}

// FollowerPins changes the pinset; see package cluster.
type FollowerPins interface {
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
	UnpinAll(ctx context.Context, pins []pinset.Pin, force bool) error
	Allocate(p pinset.Pin) []peer.ID
	Replication() pinset.Replication
}

// FollowerNetwork is the peer's cluster host; see package gossip.
type FollowerNetwork interface {
	Visitor
	Connectivity() pinset.Connectivity
}

// Follower keeps a volunteer's share of an archive. It is safe for concurrent use.
type Follower struct {
	cfg     FollowerConfig
	self    peer.ID
	members *members.Members
	lists   *exportdag.Reader
	budget  *readBudget // of lists
	wake    chan struct{}
	work    stall.Watch

	turn chan struct{} // held during a pass, and while the settings change
	last lastPass      // belongs to the holder of turn

	mu        sync.Mutex
	memory    memory // only the holder of turn replaces it; its maps never change
	seen      outcome
	interrupt context.CancelFunc // ends the running pass
}

// lastPass is what one pass leaves for the next. It begins anew when the settings change.
type lastPass struct {
	pass, checkIn, announcement schedule

	named     cid.Cid // the root to which the name has led
	root      cid.Cid // that of list; the publisher can have named a newer one
	list      *exportdag.List
	lent      uint64
	space     uint64
	pins      int
	isSettled bool      // whether the same list, space and pins need no other plan
	nextEnd   time.Time // see plan.nextEnd
	bases     []cid.Cid // see plan.bases
	added     map[[2]cid.Cid]uint64
}

// schedule says when something is due. The zero value is due now.
type schedule struct {
	last     time.Time
	pause    time.Duration
	failures int
}

func (s schedule) isDue(now time.Time) bool { return now.Sub(s.last) >= s.pause || now.Before(s.last) }

// done plans the next time. After an error, that comes earlier.
func (s *schedule) done(now time.Time, every time.Duration, err error) {
	if err == nil {
		*s = schedule{last: now, pause: every}
		return
	}
	retries := wait.Backoff{First: time.Minute, Max: 256 * time.Minute}
	*s = schedule{last: now, pause: min(every, retries.After(s.failures)), failures: s.failures + 1}
}

// outcome is what people are told about the last pass.
type outcome struct {
	scanned    time.Time
	err        error
	failing    time.Time // since when passes fail
	checkInErr error
	pins       int
	locked     int // number of pins that the anomaly check locks
	surplus    follow.Surplus
	delay      follow.Delay
	later      int      // number of chosen versions that have no pin yet; see plan.bases
	unread     int      // number of split pins whose parts are unknown
	unmatched  []string // see Settings.unmatched
}

// NewFollower returns a Follower. Call Run to follow the list.
func NewFollower(ms *members.Members, cfg FollowerConfig) (*Follower, error) {
	m, err := loadMemory(cfg.File)
	budget := &readBudget{reader: cfg.Reader}
	return &Follower{
		cfg: cfg, self: cfg.Key.ID(), members: ms, lists: exportdag.NewReader(budget.open), budget: budget, memory: m,
		wake: make(chan struct{}, 1), turn: make(chan struct{}, 1), interrupt: func() {},
	}, err
}

// Owner returns the owner of a volunteer's pins. It stays the same when the archive's name changes.
func Owner(volunteer peer.ID) string {
	id := volunteer.String()
	return pinset.FollowOwner + "volunteer-" + id[max(len(id)-6, 0):]
}

// IsVolunteer reports whether this peer follows a list.
func (fl *Follower) IsVolunteer() bool { return fl.remembered().isActive() }

func (fl *Follower) remembered() memory {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.memory
}

// remember returns once m is on the disk.
func (fl *Follower) remember(m memory) error {
	if reflect.DeepEqual(m, fl.remembered()) {
		return nil
	}
	raw, err := json.Marshal(m)
	if err == nil {
		err = disk.WriteFile(fl.cfg.File, raw)
	}
	if err != nil {
		return fmt.Errorf("save the volunteer's choice: %w", err)
	}

	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.memory = m
	return nil
}

func (fl *Follower) observed() outcome {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.seen
}

func (fl *Follower) observe(change func(*outcome)) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	change(&fl.seen)
}

// inTurn calls do when no pass runs.
func (fl *Follower) inTurn(ctx context.Context, do func() error) error {
	select {
	case fl.turn <- struct{}{}:
		defer func() { <-fl.turn }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Run makes passes until ctx ends.
func (fl *Follower) Run(ctx context.Context) error {
	if fl.IsVolunteer() {
		fl.guessSurplus(ctx)
	}

	return wait.Loop{Wake: fl.wake}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		idle := min(fl.remembered().every(), time.Minute)
		err := fl.inTurn(ctx, func() error {
			if fl.isPassDue(ctx) {
				_ = fl.scan(ctx, false) // health shows the error
			}
			if len(fl.last.bases) > 0 {
				idle = min(idle, basePoll)
			}
			return nil
		})
		return idle, err
	})
}

// guessSurplus tells the health checks of the former pins before the first good pass, which measures them.
func (fl *Follower) guessSurplus(ctx context.Context) {
	m := fl.remembered()
	pass := follow.NewPass(fl.members, fl.cfg.Clock, m.Source.definition(), false)
	surplus := follow.Surplus{Noun: "item", HighWaterMarks: m.HighWaterMarks}
	pins, _ := fl.pins(ctx) // the pass reports the error
	for _, p := range pins {
		if p.Noted().Ends != 0 {
			surplus.Add(p, p.Size, pass.IsOverdue(p))
		}
	}
	fl.observe(func(o *outcome) { o.surplus = surplus })
}

// basePoll is how often a volunteer looks whether it can pin the further versions of new units.
const basePoll = 5 * time.Second

// isPassDue reports whether it is time for a pass, the peer lends another size, or the versions
// have arrived for which others wait.
func (fl *Follower) isPassDue(ctx context.Context) bool {
	m := fl.remembered()
	if !m.isActive() {
		return false
	}

	for len(fl.last.bases) > 0 {
		local, err := fl.cfg.Local(ctx, fl.last.bases[0])
		if err != nil || local.Status != pinset.StatusPinned {
			break
		}
		fl.last.bases = fl.last.bases[1:]
		if len(fl.last.bases) == 0 {
			return true
		}
	}

	isDue := fl.last.pass.isDue(fl.cfg.Clock.Now()) || fl.lent() != fl.last.lent
	return isDue && m.Source.Every != follow.Never
}

// Sync makes a pass with a check-in now. With q.Force, it accepts what the list has lost, and IPNS
// records with lower numbers.
func (fl *Follower) Sync(ctx context.Context, q follow.SyncQuery) error {
	if err := q.Check(); err != nil {
		return err
	}

	defer wait.Signal(fl.wake)
	return fl.inTurn(ctx, func() error {
		m := fl.remembered()
		if !m.isActive() {
			return errNoVolunteer()
		}
		m.Source.Renews = cmp.Or(uint32(q.Renews), m.Source.Renews)
		if err := fl.remember(m); err != nil {
			return err
		}

		fl.last.checkIn = schedule{}
		return fl.scan(ctx, q.Force)
	})
}

func errNoVolunteer() error {
	return pinset.NotFound("this cluster helps no archive as a volunteer").WithHint("%s", pinset.DoClusterLs)
}

// scan makes a pass, and records how it has ended.
func (fl *Follower) scan(ctx context.Context, force bool) error {
	stalled := follow.ProblemStalled.Found(health.Args{"source": fl.remembered().Name})
	ctx, end := fl.work.Begin(ctx, time.Hour, stalled.WithCure(pinset.Advise("check that the IPFS node works")))
	defer end()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	fl.mu.Lock()
	fl.interrupt = cancel
	fl.mu.Unlock()

	err := fl.pass(ctx, force)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	if err != nil { // the history may have forgotten a removal when the list is back
		_, _ = fl.noteRefusals(ctx)
	}

	now := fl.cfg.Clock.Now()
	fl.last.pass.done(now, fl.remembered().every(), err)
	fl.observe(func(o *outcome) {
		if o.err == nil {
			o.failing = now
		}
		o.scanned = now
		o.err = err
	})

	// Others need the records most when the archive is gone, so a failed pass announces them, too.
	if names := fl.remembered().Names; len(names.Way) > 0 && fl.last.announcement.isDue(now) {
		fl.last.announcement.done(now, announceInterval, fl.resolver().Announce(ctx, names))
	}
	return err
}

// edit ends the running pass, changes what the volunteer has saved, and starts a new pass.
func (fl *Follower) edit(ctx context.Context, change func(*memory) error) error {
	fl.mu.Lock()
	fl.interrupt()
	fl.mu.Unlock()

	defer wait.Signal(fl.wake)
	return fl.inTurn(ctx, func() error {
		m := fl.remembered()
		if err := change(&m); err != nil {
			return err
		}
		fl.last = lastPass{}
		fl.observe(func(o *outcome) { *o = outcome{pins: o.pins, locked: o.locked, surplus: o.surplus} })
		return fl.remember(m)
	})
}

// Change replaces the settings of a volunteer, also of one that has stopped. Its data stays as far
// as the list has it.
func (fl *Follower) Change(ctx context.Context, s Settings) error {
	return fl.edit(ctx, func(m *memory) error {
		if m.Address == "" {
			return errNoVolunteer()
		}
		return fl.apply(m, s)
	})
}

func (fl *Follower) apply(m *memory, s Settings) error {
	name, err := s.Check()
	if err != nil {
		return err
	}

	// A typing error would drop the items that were meant.
	if fl.last.list != nil && s.Address == m.Address && !slices.Equal(s.Only, m.Only) {
		if unmatched := s.unmatched(fl.last.list); len(unmatched) > 0 {
			return errUnmatched(unmatched)
		}
	}

	// The same address can be that of an admin who was evicted since, so it is trusted anew only
	// if the person was asked.
	if s.Address != m.Address || isQuestion(fl.observed().err) {
		m.Names = listname.Saved{}
	}
	m.Name = cmp.Or(m.Name, name)
	m.IsReselected = m.IsReselected || !slices.Equal(s.Only, m.Only)
	m.Settings = s
	m.Stopped = false
	return nil
}

// isQuestion reports whether a pass has failed because a person must choose a name.
func isQuestion(err error) bool { return err != nil && pinset.KindOf(err) == pinset.KindConflict }

// Stop ends the passes. With unpin, it removes the pins. If they are many, that needs force.
func (fl *Follower) Stop(ctx context.Context, unpin, force bool) error {
	return fl.edit(ctx, func(m *memory) error {
		m.Stopped = true
		if !unpin {
			return nil
		}

		pins, err := fl.pins(ctx)
		if err != nil {
			return err
		}
		m.Refusals = refusals{}
		m.HighWaterMarks = follow.HighWaterMarks{}
		err = fl.cfg.Pins.UnpinAll(ctx, slices.Collect(maps.Values(pins)), force)
		if err != nil && !force {
			return pinset.Errorf(pinset.KindOf(err), "%v", err).WithHint("to remove them anyway, add --force")
		}
		return err
	})
}

// keyOf returns the same text for both versions of a CID.
func keyOf(k cid.Cid) string { return pinset.V1(k).String() }

// pins returns the volunteer's pins by keyOf, and counts the locked ones for Health.
func (fl *Follower) pins(ctx context.Context) (map[string]pinset.Pin, error) {
	pins := map[string]pinset.Pin{}
	locked := 0
	for p, err := range fl.cfg.State.QueryPins(ctx, pinset.PinQuery{Owner: Owner(fl.self), Owned: true}) {
		if err != nil {
			return nil, fmt.Errorf("list the volunteer's items: %w", err)
		}
		pins[keyOf(p.CID)] = p
		if follow.IsLockedByAnomaly(p) {
			locked++
		}
	}

	fl.observe(func(o *outcome) { o.pins, o.locked = len(pins), locked })
	return pins, nil
}

// noteRefusals saves which items a person has removed, and returns the pins.
func (fl *Follower) noteRefusals(ctx context.Context) (map[string]pinset.Pin, error) {
	pins, err := fl.pins(ctx)
	if err != nil {
		return nil, err
	}

	m := fl.remembered()
	own := history.RemovedFilter{PinQuery: pinset.PinQuery{Owner: Owner(fl.self), Owned: true}}
	if err := m.Refusals.forgetVanished(pins, fl.cfg.Removed(ctx, own)); err != nil {
		return nil, err
	}
	m.Refusals.update(pins)
	return pins, fl.remember(m)
}
