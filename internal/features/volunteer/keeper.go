package volunteer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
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
	"github.com/pinfold/pinfold/internal/stall"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// KeeperConfig contains the parts of the program that a Keeper uses.
type KeeperConfig struct {
	File string // for what the volunteer saves; without that file, the peer is no volunteer
	Key  identity.Key

	// Headroom is the free space that the IPFS node needs to begin a fetch, in bytes.
	Headroom uint64

	State   KeeperState
	Pins    KeeperPins
	Network KeeperNetwork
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

// KeeperState is the replicated state of the volunteer's own cluster.
type KeeperState interface {
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Size(ctx context.Context, c cid.Cid) (uint64, error)
}

// KeeperPins changes the pinset; see package cluster.
type KeeperPins interface {
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
	UnpinAll(ctx context.Context, pins []pinset.Pin, force bool) error
	Allocate(p pinset.Pin) []peer.ID
	Replication() pinset.Replication
}

// KeeperNetwork is the peer's cluster host; see package gossip.
type KeeperNetwork interface {
	Visitor
	Connectivity() pinset.Connectivity
}

// Keeper keeps a volunteer's share of an archive. It is safe for concurrent use.
type Keeper struct {
	cfg     KeeperConfig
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
	looked     time.Time
	err        error
	failing    time.Time // since when passes fail
	checkInErr error
	pins       int
	held       int      // number of held pins
	later      int      // number of chosen versions that have no pin yet; see plan.bases
	unread     int      // number of split pins whose parts are unknown
	unmatched  []string // see Settings.unmatched
}

// NewKeeper returns a Keeper. Call Run to follow the list.
func NewKeeper(ms *members.Members, cfg KeeperConfig) (*Keeper, error) {
	m, err := loadMemory(cfg.File)
	budget := &readBudget{reader: cfg.Reader}
	return &Keeper{
		cfg: cfg, members: ms, lists: exportdag.NewReader(budget.open), budget: budget, memory: m,
		wake: make(chan struct{}, 1), turn: make(chan struct{}, 1), interrupt: func() {},
	}, err
}

// Owner returns the owner of a volunteer's pins. It stays the same when the archive's name changes.
func Owner(volunteer peer.ID) string {
	id := volunteer.String()
	return pinset.FollowOwner + "volunteer-" + id[max(len(id)-6, 0):]
}

// IsVolunteer reports whether this peer follows a list.
func (k *Keeper) IsVolunteer() bool { return k.remembered().isActive() }

func (k *Keeper) remembered() memory {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.memory
}

// remember returns once m is on the disk.
func (k *Keeper) remember(m memory) error {
	if reflect.DeepEqual(m, k.remembered()) {
		return nil
	}
	raw, err := json.Marshal(m)
	if err == nil {
		err = disk.WriteFile(k.cfg.File, raw)
	}
	if err != nil {
		return fmt.Errorf("save the volunteer's choice: %w", err)
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	k.memory = m
	return nil
}

func (k *Keeper) observed() outcome {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.seen
}

func (k *Keeper) observe(change func(*outcome)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change(&k.seen)
}

// inTurn calls do when no pass runs.
func (k *Keeper) inTurn(ctx context.Context, do func() error) error {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Run makes passes until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	if k.IsVolunteer() {
		_, _ = k.pins(ctx) // health must know of held pins before the first good pass
	}

	return wait.Loop{Wake: k.wake}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		idle := min(k.remembered().every(), time.Minute)
		err := k.inTurn(ctx, func() error {
			if k.isPassDue(ctx) {
				_ = k.look(ctx, false) // health shows the error
			}
			if len(k.last.bases) > 0 {
				idle = min(idle, basePoll)
			}
			return nil
		})
		return idle, err
	})
}

// basePoll is how often a volunteer looks whether it can pin the further versions of new units.
const basePoll = 5 * time.Second

// isPassDue reports whether it is time for a pass, the peer lends another size, or the versions
// have arrived for which others wait.
func (k *Keeper) isPassDue(ctx context.Context) bool {
	m := k.remembered()
	if !m.isActive() {
		return false
	}

	for len(k.last.bases) > 0 {
		local, err := k.cfg.Local(ctx, k.last.bases[0])
		if err != nil || local.Status != pinset.StatusPinned {
			break
		}
		k.last.bases = k.last.bases[1:]
		if len(k.last.bases) == 0 {
			return true
		}
	}

	isDue := k.last.pass.isDue(k.members.Now()) || k.lent() != k.last.lent
	return isDue && m.Source.Every != follow.Never
}

// Sync makes a pass with a check-in now. With force, it accepts what the list has lost, and IPNS
// records with lower numbers.
func (k *Keeper) Sync(ctx context.Context, force bool) error {
	defer wait.Signal(k.wake)
	return k.inTurn(ctx, func() error {
		if !k.IsVolunteer() {
			return errNoVolunteer()
		}
		k.last.checkIn = schedule{}
		return k.look(ctx, force)
	})
}

func errNoVolunteer() error {
	return pinset.NotFound("this cluster helps no archive as a volunteer").WithHint("%s", pinset.DoClusterLs)
}

// look makes a pass, and records how it has ended.
func (k *Keeper) look(ctx context.Context, force bool) error {
	ctx, end := k.work.Begin(ctx, time.Hour, health.Finding{Todo: pinset.Advise("check that the IPFS node works")})
	defer end()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k.mu.Lock()
	k.interrupt = cancel
	k.mu.Unlock()

	err := k.pass(ctx, force)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	if err != nil { // the history may have forgotten a removal when the list is back
		_, _ = k.noteRefusals(ctx)
	}

	now := k.members.Now()
	k.last.pass.done(now, k.remembered().every(), err)
	k.observe(func(o *outcome) {
		if o.err == nil {
			o.failing = now
		}
		o.looked, o.err = now, err
	})

	// Others need the records most when the archive is gone, so a failed pass announces them, too.
	if names := k.remembered().Names; len(names.Way) > 0 && k.last.announcement.isDue(now) {
		k.last.announcement.done(now, announceInterval, k.resolver().Announce(ctx, names))
	}
	return err
}

// edit ends the running pass, changes what the volunteer has saved, and starts a new pass.
func (k *Keeper) edit(ctx context.Context, change func(*memory) error) error {
	k.mu.Lock()
	k.interrupt()
	k.mu.Unlock()

	defer wait.Signal(k.wake)
	return k.inTurn(ctx, func() error {
		m := k.remembered()
		if err := change(&m); err != nil {
			return err
		}
		k.last = lastPass{}
		k.observe(func(o *outcome) { *o = outcome{pins: o.pins, held: o.held} })
		return k.remember(m)
	})
}

// Change replaces the settings of a volunteer, also of one that has stopped. Its data stays as far
// as the list has it.
func (k *Keeper) Change(ctx context.Context, s Settings) error {
	return k.edit(ctx, func(m *memory) error {
		if m.Address == "" {
			return errNoVolunteer()
		}
		return k.apply(m, s)
	})
}

func (k *Keeper) apply(m *memory, s Settings) error {
	name, err := s.Check()
	if err != nil {
		return err
	}

	// A typing error would drop the items that were meant.
	if k.last.list != nil && s.Address == m.Address && !slices.Equal(s.Only, m.Only) {
		if unmatched := s.unmatched(k.last.list); len(unmatched) > 0 {
			return errUnmatched(unmatched)
		}
	}

	// The same address can be that of an admin who was evicted since, so it is trusted anew only
	// if the person was asked.
	if s.Address != m.Address || isQuestion(k.observed().err) {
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
func (k *Keeper) Stop(ctx context.Context, unpin, force bool) error {
	return k.edit(ctx, func(m *memory) error {
		m.Stopped = true
		if !unpin {
			return nil
		}

		pins, err := k.pins(ctx)
		if err != nil {
			return err
		}
		m.Refusals = refusals{}
		err = k.cfg.Pins.UnpinAll(ctx, slices.Collect(maps.Values(pins)), force)
		if err != nil && !force {
			return pinset.Errorf(pinset.KindOf(err), "%v", err).WithHint("to remove them anyway, add --force")
		}
		return err
	})
}

// keyOf returns the same text for both versions of a CID.
func keyOf(k cid.Cid) string { return pinset.V1(k).String() }

// pins returns the volunteer's pins by keyOf, and counts the held ones for Health.
func (k *Keeper) pins(ctx context.Context) (map[string]pinset.Pin, error) {
	pins := map[string]pinset.Pin{}
	held := 0
	for p, err := range k.cfg.State.QueryPins(ctx, pinset.PinQuery{Owner: Owner(k.members.ID()), Owned: true}) {
		if err != nil {
			return nil, fmt.Errorf("list the volunteer's pins: %w", err)
		}
		pins[keyOf(p.CID)] = p
		if isHeld(p) {
			held++
		}
	}

	k.observe(func(o *outcome) { o.pins, o.held = len(pins), held })
	return pins, nil
}

// noteRefusals saves which items a person has removed, and returns the pins.
func (k *Keeper) noteRefusals(ctx context.Context) (map[string]pinset.Pin, error) {
	pins, err := k.pins(ctx)
	if err != nil {
		return nil, err
	}

	m := k.remembered()
	own := history.RemovedFilter{PinQuery: pinset.PinQuery{Owner: Owner(k.members.ID()), Owned: true}}
	if err := m.Refusals.forgetVanished(pins, k.cfg.Removed(ctx, own)); err != nil {
		return nil, err
	}
	m.Refusals.update(pins)
	return pins, k.remember(m)
}
