// Package derived keeps derived pins in step with their parents, the pins because of which they exist.
//
// A Controller decides which derived pins a CID needs. A Loop follows the pinset, asks the
// controller, commits its answers in batches, and retries after errors. Every writer runs the loop,
// because a controller can know things that other members do not, such as the reads of its users.
//
// Work that is too expensive to do twice needs a single writer instead; see IsResponsible.
package derived

import (
	"context"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Controller decides about one kind of derived pins. Each round of a Loop calls the methods in this order.
type Controller interface {
	// Affected returns the parents to reconcile after some changes, or nil if there are none. The
	// changes can be empty. They have Rescan in the first round and after an error.
	Affected(ctx context.Context, changes pinset.Changes) (Parents, error)

	// Reconcile returns the derived pins to write and to remove for a parent. They wait for their
	// batch, so it must be quick.
	Reconcile(ctx context.Context, parent cid.Cid) (set, remove []pinset.Pin, err error)

	// Recheck does the work that is slow or depends on time, after the last batch is committed.
	// It returns when it needs the next round.
	Recheck(ctx context.Context) (again time.Duration)
}

// Parents yields the CIDs of parents, each at most once.
type Parents = iter.Seq2[cid.Cid, error]

// Config contains the components that a Loop uses, and its pace.
type Config struct {
	State State
	Feed  Feed

	// Write stores derived pins. If it is nil, the loop commits them as they are.
	Write func(ctx context.Context, pins []pinset.Pin) error
	// Report gets the result of each round, unless the context has ended. It can be nil.
	Report func(context.Context, error)

	Stagger     time.Duration // average time between the turns of two writers; it must be positive
	Pause       time.Duration // shortest pause after a round
	PauseFactor time.Duration // the pause is at least this many times as long as the round's work
}

// State is the replicated state.
type State interface {
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Feed reports changes of the replicated state.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

const (
	backoff   = time.Minute // shortest pause after a round that has failed
	maxTurns  = 10          // number of online members above which the random delay stops growing
	maxOps    = 500         // maximum number of changes in one commit
	maxWrites = 50          // number of the largest pins that fit into one commit
)

// Loop runs a Controller. It is safe for concurrent use.
type Loop struct {
	members    *members.Members
	controller Controller
	cfg        Config
	pending    backlog
	wake       chan struct{}

	applying sync.Mutex
	failed   atomic.Pointer[error] // see Err
}

// NewLoop returns a Loop. Call Run to start it.
func NewLoop(ms *members.Members, c Controller, cfg Config) *Loop {
	l := &Loop{members: ms, controller: c, cfg: cfg, wake: make(chan struct{}, 1)}
	l.pending.add(pinset.Changes{Rescan: true})
	return l
}

// Run follows the pinset until ctx ends or the feed fails.
func (l *Loop) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for {
			changes, err := l.cfg.Feed.Next(ctx)
			if err != nil {
				return err
			}
			l.Notify(changes)
		}
	})
	g.Go(func() error { return wait.Loop{Wake: l.wake}.Run(ctx, l.round) })
	return g.Wait()
}

// Notify adds changes to those from the feed, and asks for a round.
func (l *Loop) Notify(changes pinset.Changes) {
	l.pending.add(changes)
	l.Wake()
}

// Wake asks for a round.
func (l *Loop) Wake() { wait.Signal(l.wake) }

// round handles the pending changes, and then pauses. It returns an error only if ctx has ended.
func (l *Loop) round(ctx context.Context) (again time.Duration, err error) {
	began := time.Now()
	parents, err := l.controller.Affected(ctx, l.pending.take())

	// Each writer waits for a random time. Normally, the first one then makes the changes for all.
	var delay time.Duration
	if err == nil && parents != nil {
		turns := max(1, min(l.members.Count().Online, maxTurns))
		delay = rand.N(time.Duration(turns) * l.cfg.Stagger)
		if err := wait.Sleep(ctx, delay); err != nil {
			return 0, err
		}
		err = l.Apply(ctx, parents)
	}

	if ctx.Err() == nil && l.cfg.Report != nil {
		l.cfg.Report(ctx, err)
	}

	pause := l.cfg.Pause
	switch {
	case ctx.Err() != nil:
		return 0, ctx.Err()
	case err != nil:
		l.Notify(pinset.Changes{Rescan: true})
		pause = backoff
	default:
		again = l.controller.Recheck(ctx)
	}

	work := time.Since(began) - delay
	return again, wait.Sleep(ctx, max(pause, l.cfg.PauseFactor*work))
}

// Apply reconciles parents at once. Calls wait for each other, so the iterator and Reconcile can
// share data without a lock.
func (l *Loop) Apply(ctx context.Context, parents Parents) (err error) {
	l.applying.Lock()
	defer l.applying.Unlock()
	defer func() {
		if err != nil && ctx.Err() == nil {
			l.failed.Store(new(err))
		} else {
			l.failed.Store(nil)
		}
	}()

	var set, remove []pinset.Pin
	read := 0
	for parent, err := range parents {
		if err != nil {
			return err
		}
		s, r, err := l.controller.Reconcile(ctx, parent)
		if err != nil {
			return err
		}
		set = append(set, s...)
		remove = append(remove, r...)
		read++

		// A batch also ends after many parents without changes, so that its decisions stay fresh.
		if max(read, len(set)+len(remove)) >= maxOps {
			if err := l.Commit(ctx, set, remove); err != nil {
				return err
			}
			set = nil
			remove = nil
			read = 0
		}
	}
	return l.Commit(ctx, set, remove)
}

// Err returns the error of the latest Apply, which can be that of a round.
func (l *Loop) Err() error {
	if err := l.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// Commit writes and then removes derived pins. It does nothing if this peer may not write.
func (l *Loop) Commit(ctx context.Context, set, remove []pinset.Pin) error {
	if len(set)+len(remove) == 0 || l.members.CheckWriter() != nil {
		return nil
	}
	if l.cfg.Write != nil {
		if err := l.cfg.Write(ctx, set); err != nil {
			return err
		}
		set = nil
	}

	var ops []pinset.Op
	for _, p := range set {
		value, err := p.Encode()
		if err != nil {
			return err
		}
		ops = append(ops, pinset.Op{Key: p.Key(), Value: value})
	}
	for _, p := range remove {
		ops = append(ops, pinset.Op{Key: p.Key()})
	}

	size := maxOps
	if len(set) > 0 {
		size = maxWrites
	}
	for group := range slices.Chunk(ops, size) {
		if _, err := l.cfg.State.Commit(ctx, group...); err != nil {
			return err
		}
	}
	return nil
}

// backlog joins the changes that arrive between two rounds.
type backlog struct {
	mu    sync.Mutex
	flags pinset.Changes
	cids  map[cid.Cid]bool // the value is false if only the size has changed
}

func (b *backlog) add(c pinset.Changes) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flags.Rescan = b.flags.Rescan || c.Rescan
	b.flags.Authority = b.flags.Authority || c.Authority
	b.flags.Records = b.flags.Records || c.Records

	if b.cids == nil {
		b.cids = map[cid.Cid]bool{}
	}
	for _, k := range c.CIDs {
		b.cids[k] = true
	}
	for _, k := range c.Sized {
		if !b.cids[k] {
			b.cids[k] = false
		}
	}
}

func (b *backlog) take() pinset.Changes {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.flags
	for k, pinsChanged := range b.cids {
		if pinsChanged {
			c.CIDs = append(c.CIDs, k)
		} else {
			c.Sized = append(c.Sized, k)
		}
	}
	b.flags = pinset.Changes{}
	b.cids = nil
	return c
}
