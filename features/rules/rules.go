package rules

import (
	"context"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/stream"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the parts of the program that Rules uses.
type Config struct {
	State State
	Feed  Feed
	Pins  Pins
}

// State is the replicated state.
type State interface {
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Feed reports changes of the replicated state.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// Pins writes pins; see package cluster.
type Pins interface {
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
}

// Rules applies the cluster's rules. It is safe for concurrent use.
type Rules struct {
	cfg     Config
	members *members.Members
	demand  *demand
	wake    chan struct{}

	applying sync.Mutex
	active   atomic.Bool           // whether there is a rule, so that changed pins matter
	onDemand atomic.Bool           // whether a rule counts reads
	failed   atomic.Pointer[error] // why the rules could not be applied last time, or nil
}

// New returns the rules of a cluster. Call Run to apply them to new pins.
func New(ms *members.Members, cfg Config) *Rules {
	return &Rules{cfg: cfg, members: ms, demand: newDemand(), wake: make(chan struct{}, 1)}
}

const (
	stagger     = 2 * time.Second // average time between the turns of two writers
	pauseFactor = 20              // applying the rules takes at most 1/20 of the time
	batchSize   = 500             // maximum number of pins in one commit
)

// Run applies the rules when something has changed, and once an hour, until ctx ends.
func (rs *Rules) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for {
			changes, err := rs.cfg.Feed.Next(ctx)
			if err != nil {
				return err
			}
			if changes.Records || rs.active.Load() {
				wait.Signal(rs.wake)
			}
		}
	})

	g.Go(func() error { return rs.keepApplying(ctx) })
	return g.Wait()
}

func (rs *Rules) keepApplying(ctx context.Context) error {
	if rules, err := rs.read(ctx); err != nil || len(rules) > 0 {
		wait.Signal(rs.wake)
	}

	const idle = time.Hour // a split can leave pins of a rule that no longer exists
	return wait.Loop{Delay: idle, Wake: rs.wake}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		// Each writer waits for a random time. Normally, the first one then writes the pins for all.
		if err := wait.Sleep(ctx, rand.N(time.Duration(max(1, min(rs.members.Count().Online, 10)))*stagger)); err != nil {
			return 0, err
		}
		if rs.members.CheckWriter() != nil {
			return idle, nil
		}

		began := time.Now() // the random time does not count as work
		pause := time.Second
		if err := rs.apply(ctx); err != nil {
			pause = time.Minute
			wait.Signal(rs.wake)
		}
		return idle, wait.Sleep(ctx, max(pause, pauseFactor*time.Since(began)))
	})
}

// read returns the valid rules by their names.
func (rs *Rules) read(ctx context.Context) (map[string]Rule, error) {
	entries, err := rs.cfg.State.Records(ctx, records.Prefix())
	if err != nil {
		return nil, err
	}
	rules := records.Decode(entries)
	maps.DeleteFunc(rules, func(id string, r Rule) bool { return r.validate(id) != nil })
	rs.active.Store(len(rules) > 0)
	rs.onDemand.Store(slices.ContainsFunc(slices.Collect(maps.Values(rules)), func(r Rule) bool { return r.Reads > 0 }))
	return rules, nil
}

// apply compares all pins with the rules, and commits the difference.
func (rs *Rules) apply(ctx context.Context) (err error) {
	rs.applying.Lock()
	defer rs.applying.Unlock()
	defer func() {
		rs.failed.Store(nil)
		if err != nil && ctx.Err() == nil {
			rs.failed.Store(&err)
		}
	}()

	rules, err := rs.read(ctx)
	if err != nil {
		return err
	}

	def, now := rs.members.Reports().View().Replication(), rs.members.CorrectedNow()
	var set, remove []pinset.Pin
	for pins, err := range stream.GroupByCID(rs.cfg.State.SizedPins(ctx, "")) {
		if err != nil {
			return err
		}
		s, r := plan(rules, item{pins, rs.members.IsMember, rs.demand.count(pins[0].CID, now)}, def, rs.members.Now(), now)
		if set, remove = append(set, s...), append(remove, r...); len(set)+len(remove) >= batchSize {
			if err := rs.commit(ctx, set, remove); err != nil {
				return err
			}
			set, remove = nil, nil
		}
	}
	return rs.commit(ctx, set, remove)
}

func (rs *Rules) commit(ctx context.Context, set, remove []pinset.Pin) error {
	err := rs.cfg.Pins.ChangePins(ctx, set, func(i int, _ pinset.Pin, _ bool) (pinset.Pin, bool) { return set[i], !set[i].Expired(rs.members.Now()) })
	for group := range slices.Chunk(remove, batchSize) {
		ops := make([]pinset.Op, len(group))
		for i, p := range group {
			ops[i].Key = p.Key()
		}
		if err == nil {
			_, err = rs.cfg.State.Commit(ctx, ops...)
		}
	}
	return err
}

// NoteRead counts that a user of this peer reads a path below root.
func (rs *Rules) NoteRead(root cid.Cid, path string) {
	if rs.demand.note(root, path, rs.members.Now()) && rs.onDemand.Load() {
		wait.Signal(rs.wake)
	}
}

// SetRule adds or replaces a rule, and applies it at once.
func (rs *Rules) SetRule(ctx context.Context, id string, r Rule) (Listed, error) {
	if err := r.validate(id); err != nil {
		return Listed{}, err
	}
	op, err := records.Set(id, r)
	if err == nil {
		err = rs.change(ctx, op)
	}
	if err != nil {
		return Listed{}, err
	}

	all, err := rs.ListRules(ctx)
	if i := slices.IndexFunc(all, func(l Listed) bool { return l.ID == id }); i >= 0 {
		return all[i], nil
	}
	return Listed{ID: id, Rule: r}, err
}

// RemoveRule removes a rule and its pins. The extra copies go after the grace time. The error
// is KindNotFound if there is no such rule.
func (rs *Rules) RemoveRule(ctx context.Context, id string) error {
	entries, err := rs.cfg.State.Records(ctx, records.Prefix())
	if err != nil {
		return err
	}
	if entries[records.Key(id)] == nil {
		return pinset.NotFound("there is no rule %q", id).WithHint("%s", pinset.DoRuleLs)
	}
	return rs.change(ctx, records.Remove(id))
}

func (rs *Rules) change(ctx context.Context, op pinset.Op) error {
	if err := rs.members.CheckWriter(); err != nil {
		return err
	}
	if _, err := rs.cfg.State.Commit(ctx, op); err != nil {
		return err
	}
	return rs.apply(ctx)
}

// ListRules returns the rules, sorted by name, with the pins that they give more copies.
func (rs *Rules) ListRules(ctx context.Context) ([]Listed, error) {
	rules, err := rs.read(ctx)
	out := []Listed{}
	if len(rules) == 0 {
		return out, err
	}

	now := rs.members.Now()
	for _, id := range slices.Sorted(maps.Keys(rules)) {
		var matched pinset.Amount
		for p, err := range rs.cfg.State.QueryPins(ctx, pinset.PinQuery{Owner: pinset.RuleOwner + id, Owned: true, Sized: true}) {
			if err != nil {
				return nil, err
			}
			if !p.Expired(now) {
				matched.Add(p.Size)
			}
		}
		out = append(out, Listed{ID: id, Rule: rules[id], Pins: matched.Copies, Bytes: matched.Bytes})
	}
	return out, nil
}

// Health reports that the rules cannot be applied.
func (rs *Rules) Health() []health.Finding {
	err := rs.failed.Load()
	if err == nil {
		return nil
	}
	return []health.Finding{{
		Code: "rules-failed", Severity: health.Warning, Title: "this peer cannot apply the rules for more copies", Detail: (*err).Error(),
		Todo: pinset.Advise("pinfold tries again every minute. To see the rules: %s", pinset.DoRuleLs),
	}}
}
