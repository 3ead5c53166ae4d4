package paths

import (
	"context"
	"hash/maphash"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Controller uses.
type Config struct {
	Self peer.ID
	Log  *slog.Logger

	State   State
	Feed    Feed
	Pins    Pins
	Status  Status
	Tracker Tracker

	// Block reads a block from this peer or another member; see fetch.Blocks.Get.
	Block func(ctx context.Context, root, k cid.Cid) ([]byte, error)
	// LocalBlock is like Block, but asks no member.
	LocalBlock func(ctx context.Context, k cid.Cid) ([]byte, error)
	// RemovedSplit is called after the removal of a split target.
	RemovedSplit func(ctx context.Context, target pinset.Pin)
}

// State is the replicated state.
type State interface {
	pinset.AddressFinder
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	// Origin returns the member that has last written a key.
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Feed reports changes of the replicated state.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
	Pending() pinset.Changes
}

// Pins changes pins; see package cluster.
type Pins interface {
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
}

// Status knows the copies; see package status.
type Status interface {
	ReportedCopies(ctx context.Context, k cid.Cid) (pinset.Summary, error)
	Recover(ctx context.Context, k cid.Cid) (pinset.Summary, error)
}

// Tracker keeps this peer's copies; see package tracker.
type Tracker interface {
	Room() uint64
	Protect(ctx context.Context, dag pinset.ImportedDAG) (settled func(), err error)
}

const (
	followerDelay = 5 * time.Second // a writer that does not lead waits for up to three times as long
	minLook       = 100 * time.Millisecond
	maxLook       = time.Minute // longest time between two looks at the reports, and before a retry
	pauseFactor   = 3           // a family pauses this many times as long as its last pass has taken
)

// Controller derives the pins of addresses with a path. It is safe for concurrent use.
type Controller struct {
	members *members.Members
	cfg     Config

	families map[string]*family // only for Run
	leads    sync.Map           // names of the families that this peer's user has changed last
	removing chan struct{}      // held from the last look at the aliases until their pins are removed
	failure  atomic.Pointer[error]
}

// family is what a Controller remembers between two passes over a family.
type family struct {
	watched hashSet   // the CIDs of its pins and resolutions
	checked hashSet   // the resolutions that agree with their folder blocks
	awaited []awaited // folder blocks that no member could send

	changed  time.Time // when something has last happened to it
	passAt   time.Time // zero if no pass is needed
	lookAt   time.Time // next look for copies of the awaited blocks
	resumeAt time.Time // earliest time for a pass or a look
	err      error     // of the last pass
}

// hashSet is a set of texts that needs little memory.
type hashSet map[uint64]struct{}

var hashSeed = maphash.MakeSeed()

func (s hashSet) add(text string) { s[maphash.String(hashSeed, text)] = struct{}{} }

func (s hashSet) has(text string) bool {
	_, ok := s[maphash.String(hashSeed, text)]
	return ok
}

// New returns a Controller. Call Run to start it.
func New(ms *members.Members, cfg Config) *Controller {
	return &Controller{members: ms, cfg: cfg, families: map[string]*family{}, removing: make(chan struct{}, 1)}
}

// Run follows the pinset until ctx ends.
func (ct *Controller) Run(ctx context.Context) error {
	changes := pinset.Changes{Rescan: true}
	for {
		if _, err := ct.note(ctx, changes); err != nil {
			ct.failure.Store(&err)
			changes.Rescan = true
			if err := wait.Sleep(ctx, maxLook); err != nil {
				return err
			}
			continue
		}

		var err error
		if changes, err = ct.nextChanges(ctx, ct.work(ctx)); err != nil {
			return err
		}
	}
}

// nextChanges waits for changes, but not beyond a deadline.
func (ct *Controller) nextChanges(ctx context.Context, deadline time.Time) (pinset.Changes, error) {
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	changes, err := ct.cfg.Feed.Next(limited)
	if limited.Err() != nil {
		return changes, ctx.Err()
	}
	return changes, err
}

// note schedules the families that changes concern. It returns the changed pins that have an address.
func (ct *Controller) note(ctx context.Context, changes pinset.Changes) (written []pinset.Pin, err error) {
	for p, err := range ct.changedPins(ctx, changes) {
		if err != nil {
			return nil, err
		}
		name := pinset.FamilyOf(p.Owner)
		if !p.IsDerived() && !changes.Rescan {
			author, _, _ := ct.cfg.State.Origin(ctx, p.Key()) // after an error, this peer only acts later
			ct.leads.Store(name, author == ct.cfg.Self)
			written = append(written, p)
		}
		ct.schedule(name)
	}

	for name, f := range ct.families {
		isWatched := func(c cid.Cid) bool { return f.watched.has(string(c.Hash())) }
		switch {
		case changes.Rescan, changes.Authority, slices.ContainsFunc(changes.CIDs, isWatched):
			ct.schedule(name)
		case slices.ContainsFunc(changes.Sized, isWatched): // a report with the copy will follow
			f.changed = time.Now()
			f.lookAt = time.Now()
		}
	}
	return written, nil
}

// changedPins yields the pins of all families that may have changed.
func (ct *Controller) changedPins(ctx context.Context, changes pinset.Changes) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		if changes.Rescan || len(ct.families) == 0 { // without families, the index answers at once
			for _, kind := range []pinset.PinKind{pinset.AddressPins, pinset.PathPins} {
				for p, err := range ct.cfg.State.QueryPins(ctx, pinset.PinQuery{Kind: kind}) {
					if !yield(p, err) {
						return
					}
				}
			}
			return
		}

		for _, c := range changes.CIDs {
			pins, err := ct.cfg.State.PinsOf(ctx, c)
			if err != nil {
				yield(pinset.Pin{}, err)
				return
			}
			for _, p := range pins {
				hasFamily := pinset.AddressPins.Includes(&p) || pinset.PathPins.Includes(&p)
				if hasFamily && !yield(p, nil) {
					return
				}
			}
		}
	}
}

// schedule asks for a pass over a family.
func (ct *Controller) schedule(name string) {
	f := ct.families[name]
	if f == nil {
		f = new(family)
		ct.families[name] = f
	}

	f.changed = time.Now()
	switch leads, _ := ct.leads.Load(name); {
	case leads == true:
		f.passAt = f.changed
	case f.passAt.IsZero():
		f.passAt = f.changed.Add(followerDelay + rand.N(2*followerDelay))
	}
}

// due returns when a family needs a pass or a look.
func (f *family) due() time.Time {
	at := time.Now().Add(time.Hour)
	switch {
	case !f.passAt.IsZero():
		at = f.passAt
	case len(f.awaited) > 0:
		at = f.lookAt
	}
	if at.Before(f.resumeAt) {
		return f.resumeAt
	}
	return at
}

// work attends to the families that are due, and returns when the next one is.
func (ct *Controller) work(ctx context.Context) (next time.Time) {
	next = time.Now().Add(time.Hour)
	var failure *error
	defer func() { ct.failure.Store(failure) }()
	if ct.members.CheckWriter() != nil {
		return next
	}

	for name, f := range maps.Clone(ct.families) {
		if !f.due().After(time.Now()) {
			ct.attend(ctx, name, f)
		}
	}

	for name, f := range ct.families {
		if f.err != nil {
			failure = new(f.err)
		}
		if len(f.watched) == 0 && f.passAt.IsZero() {
			delete(ct.families, name)
			ct.leads.Delete(name)
		} else if due := f.due(); due.Before(next) {
			next = due
		}
	}
	return next
}

// attend runs the pass over a family if one is scheduled. Otherwise, it schedules one if a member now
// reports a folder block that the last pass lacked.
func (ct *Controller) attend(ctx context.Context, name string, f *family) {
	began := time.Now()
	if !f.passAt.IsZero() {
		f.passAt = time.Time{}
		if f.err = ct.pass(ctx, name, f); f.err != nil && f.passAt.IsZero() {
			f.passAt = time.Now().Add(maxLook)
		}
	} else if slices.ContainsFunc(f.awaited, func(a awaited) bool { return ct.hasCopy(ctx, a) }) {
		changed := f.changed // a member that cannot send its copy must not keep the looks frequent
		ct.schedule(name)
		f.changed = changed
	}

	// No feed tells of reports. They are likely soon after a change, and rare later.
	took := time.Since(began)
	f.resumeAt = time.Now().Add(min(pauseFactor*took, maxLook))
	f.lookAt = time.Now().Add(min(max(time.Since(f.changed)/4, minLook), maxLook))
}

// Removing implements cluster.Paths.
func (ct *Controller) Removing(p pinset.Pin) { ct.leads.Store(pinset.FamilyOf(p.Owner), true) }

// Health warns if the pins of some addresses cannot be written.
func (ct *Controller) Health() []health.Finding {
	err := ct.failure.Load()
	if err == nil {
		return nil
	}
	return []health.Finding{kindPathsFailed.Found(nil).Because(pinset.Message(*err))}
}
