// Package paths follows addresses with a path in the background. It replaces each lookup by the pin of
// its file, and pins the way of each pin that lacks one, for example after a restore.
//
// One writer searches for all paths below the same root together. What it does not find, it searches
// for ever, but rarely. Package remnants removes a way when its pin is gone.
package paths

import (
	"context"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the parts of the program that a Finder uses.
type Config struct {
	State State
	Feed  Feed
	Pins  Pins
	// Block searches for a block on the way of a pin; see package fetch.
	Block func(ctx context.Context, p pinset.Pin, k cid.Cid, timeout time.Duration, patient bool) ([]byte, error)
}

// State is the replicated state.
type State interface {
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	// Origin returns the member that has last written a key.
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
}

// Feed reports changes of the replicated state.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// Pins changes pins; see package cluster.
type Pins interface {
	KeepFound(ctx context.Context, found []cluster.Found) error
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
}

// A stage says how far the searches for a root are. Each stage has its own slots, so that dead roots
// do not hold up those that answer at once.
type stage int

const (
	quick stage = iota
	first
	repeated
)

var budgets = [...]struct {
	slots   int
	timeout time.Duration // for one block
}{quick: {64, 2 * time.Second}, first: {32, 30 * time.Second}, repeated: {2, 30 * time.Second}}

const (
	maxStarted = 2048 // number of searches of one stage that run or wait for a slot
	minPause   = time.Minute
	maxPause   = 7 * 24 * time.Hour
)

// source is what the pins of one search have in common.
type source struct {
	root    cid.Cid // in version 1
	gateway string
}

// plan says when a source is searched next.
type plan struct {
	stage   stage
	due     time.Time
	keys    map[string]bool // pins that waited for the source in the last round
	running bool
	woken   bool // whether the next search is a quick one, and due at once
}

// Finder follows the addresses for which this peer is responsible. It is safe for concurrent use.
type Finder struct {
	members *members.Members
	cfg     Config
	wake    chan struct{}
	slots   [len(budgets)]chan struct{}

	mu      sync.Mutex
	plans   map[source]*plan // nil before the first round
	started [len(budgets)]int
}

// New returns a Finder. Call Run to start it.
func New(ms *members.Members, cfg Config) *Finder {
	f := &Finder{members: ms, cfg: cfg, wake: make(chan struct{}, 1)}
	for i, b := range budgets {
		f.slots[i] = make(chan struct{}, b.slots)
	}
	return f
}

// Run searches until ctx ends.
func (f *Finder) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return f.followState(ctx) })
	loop := wait.Loop{Pause: 50 * time.Millisecond, PauseFactor: 10, Wake: f.wake, Failed: func(err error) {
		f.members.Log().Warn("cannot list the addresses that have a path, will retry", "err", err)
	}}
	g.Go(func() error {
		return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) { return f.round(ctx, g) })
	})
	return g.Wait()
}

// followState starts a round after each change. It wakes the searches below a root whose pins have
// changed, because somebody may have added its data.
func (f *Finder) followState(ctx context.Context) error {
	for {
		changes, err := f.cfg.Feed.Next(ctx)
		if err != nil {
			return pinset.Wrap(pinset.KindInternal, err, "read changes of the pinset")
		}
		changed := map[cid.Cid]bool{}
		for _, k := range slices.Concat(changes.CIDs, changes.Sized) {
			changed[k] = true
		}
		f.wakePlans(func(s source, _ *plan) bool { return changed[s.root] })
	}
}

// Recover searches at once for the addresses of a CID's pins, or for all if the CID is undefined.
func (f *Finder) Recover(k cid.Cid) {
	f.wakePlans(func(_ source, p *plan) bool {
		for key := range p.keys {
			if waiting, _, _ := pinset.ParseKey(key); !k.Defined() || waiting == pinset.V1(k) {
				return true
			}
		}
		return false
	})
}

func (f *Finder) wakePlans(match func(source, *plan) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for s, p := range f.plans {
		p.woken = p.woken || match(s, p)
	}
	wait.Signal(f.wake)
}

// round starts the searches that are due.
func (f *Finder) round(ctx context.Context, searches *errgroup.Group) (idle time.Duration, err error) {
	open, err := f.openPins(ctx)
	if err != nil {
		return minPause, err
	}

	own, written := map[source][]pinset.Pin{}, map[string]bool{}
	choose := f.responsibleMember()
	for _, p := range open {
		author, _, _ := f.cfg.State.Origin(ctx, p.Key()) // after an error, the ranking decides
		if choose(author) == f.members.ID() {
			s := source{pinset.V1(p.At().Root), p.Gateway}
			own[s] = append(own[s], p)
			written[p.Key()] = author == f.members.ID()
		}
	}

	idle = time.Hour
	if len(open) > 0 { // the responsible member can go offline
		idle = 10 * minPause
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.updatePlans(own, written)
	for s, pins := range own {
		p := f.plans[s]
		if p.woken && !p.running {
			p.stage, p.due, p.woken = quick, time.Time{}, false
		}

		if left := time.Until(p.due); left > 0 {
			idle = min(idle, left)
		} else if !p.running && f.started[p.stage] < maxStarted {
			f.start(ctx, searches, p, pins)
		}
	}
	return idle, nil
}

// openPins returns the lookups, and the pins that lack their way. It returns none unless this peer may write.
func (f *Finder) openPins(ctx context.Context) (open []pinset.Pin, err error) {
	if f.members.CheckWriter() != nil {
		return nil, nil
	}
	type wayKey struct {
		owner string
		at    pinset.Address
	}

	ways := map[wayKey]bool{}
	for p, err := range f.cfg.State.QueryPins(ctx, pinset.PinQuery{Kind: pinset.RemnantPins}) {
		if err != nil {
			return nil, err
		}
		ways[wayKey{p.Owner, p.At().V1()}] = true
	}

	for p, err := range f.cfg.State.QueryPins(ctx, pinset.PinQuery{Kind: pinset.AddressPins}) {
		if err != nil {
			return nil, err
		}
		lacksWay := p.NeedsWay() && !ways[wayKey{p.OwnerOfWays(), p.At().V1()}]
		if (p.IsLookup() || lacksWay) && !p.Expired(f.members.Now()) {
			open = append(open, p)
		}
	}
	return open, nil
}

// responsibleMember returns a function that chooses the writer who searches for a pin. That is its
// author, or else one that is online. It prefers those that lend space, because a way needs some.
func (f *Finder) responsibleMember() func(author peer.ID) peer.ID {
	a, offline, all := f.members.Authority(), f.members.Offline(), f.members.IDs()
	lenders := f.members.Reports().View().Ranked(allocation.Item{Place: 1}) // the same order for all pins
	return func(author peer.ID) peer.ID {
		ranked := slices.Concat(lenders, []peer.ID{author}, all)
		if slices.Contains(lenders, author) {
			ranked = slices.Insert(ranked, 0, author)
		}
		for _, id := range ranked {
			if a.IsMember(id) && a.CanWrite(id) && !slices.Contains(offline, id) {
				return id
			}
		}
		return ""
	}
}

// updatePlans makes a plan for each source, and wakes those that have new pins. A pin that was searched
// in vain is new only if a user has just changed it here. So restarts and absences cause no flood of
// searches. f.mu must be held.
func (f *Finder) updatePlans(own map[source][]pinset.Pin, written map[string]bool) {
	next := make(map[source]*plan, len(own))
	for s, p := range f.plans {
		if p.running {
			next[s] = p
		}
	}

	for s, pins := range own {
		p := f.plans[s]
		if p == nil {
			p = &plan{stage: repeated, due: time.Now().Add(rand.N(f.pause(pins)))}
		}

		keys := make(map[string]bool, len(pins))
		for _, pin := range pins {
			key := pin.Key()
			keys[key] = true
			isFresh := pin.WhyNotFound() == "" || f.plans != nil && written[key]
			p.woken = p.woken || isFresh && !p.keys[key]
		}
		p.keys, next[s] = keys, p
	}
	f.plans = next
}

// pause returns the time between two searches. It grows fourfold with the age of the youngest pin.
func (f *Finder) pause(pins []pinset.Pin) time.Duration {
	youngest := slices.MaxFunc(pins, func(a, b pinset.Pin) int { return a.Created.Compare(b.Created) })
	age := min(f.members.Now().Sub(youngest.Created), maxPause)
	return min(max(3*age, minPause), maxPause)
}

// start runs the search of a plan as soon as a slot is free. f.mu must be held.
func (f *Finder) start(ctx context.Context, searches *errgroup.Group, p *plan, pins []pinset.Pin) {
	at := p.stage
	p.running = true
	f.started[at]++
	searches.Go(func() error {
		select {
		case f.slots[at] <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		if err := f.search(ctx, pins, at); err != nil && ctx.Err() == nil {
			f.members.Log().Warn("cannot keep an address that has a path, will retry", "root", pins[0].At().Root, "err", err)
		}
		<-f.slots[at]

		f.mu.Lock()
		defer f.mu.Unlock()
		f.started[at]--
		p.running = false
		p.stage = min(at+1, repeated)
		if p.stage == repeated {
			p.due = time.Now().Add(f.pause(pins))
		}
		wait.Signal(f.wake)
		return nil
	})
}
