package rules

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/derived"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that Rules uses.
type Config struct {
	Clock wait.Clock

	State State
	Feed  derived.Feed
	Pins  Pins
}

// State is the replicated state.
type State interface {
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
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
	loop    *derived.Loop

	active   atomic.Bool // whether there is a rule, so that changed pins matter
	onDemand atomic.Bool // whether a rule counts reads

	// plan compares the pins of one CID with the rules. withRules sets it for each derived.Loop.Apply.
	plan func(pins []pinset.Pin) (set, remove []pinset.Pin)

	// Only the loop's rounds use the following fields.
	needsScan bool // whether any pin can be out of step with the rules
	nextScan  time.Time
}

// New returns the rules of a cluster. Call Run to apply them to new pins.
func New(ms *members.Members, cfg Config) *Rules {
	rs := &Rules{cfg: cfg, members: ms, demand: newDemand(), nextScan: time.Now().Add(scanInterval)}
	rs.loop = derived.NewLoop(ms, rs, derived.Config{
		State: cfg.State, Feed: cfg.Feed, Write: rs.write, Stagger: 2 * time.Second, Pause: time.Second, PauseFactor: 20,
	})
	return rs
}

// Run applies the rules when something has changed, and once an hour, until ctx ends.
func (rs *Rules) Run(ctx context.Context) error { return rs.loop.Run(ctx) }

// read returns the valid rules by their names.
func (rs *Rules) read(ctx context.Context) (map[string]Rule, error) {
	entries, err := rs.cfg.State.Records(ctx, Records.Prefix())
	if err != nil {
		return nil, err
	}
	rules := Records.Decode(entries)
	maps.DeleteFunc(rules, func(id string, r Rule) bool { return r.validate(id) != nil })
	rs.active.Store(len(rules) > 0)
	rs.onDemand.Store(slices.ContainsFunc(slices.Collect(maps.Values(rules)), func(r Rule) bool { return r.Reads > 0 }))
	return rules, nil
}

// NoteRead counts that a user of this peer reads a path below root.
func (rs *Rules) NoteRead(root cid.Cid, path string) {
	if rs.demand.note(root, path, rs.cfg.Clock.Monotonic()) && rs.onDemand.Load() {
		rs.loop.Notify(pinset.Changes{CIDs: []cid.Cid{pinset.V1(root)}})
	}
}

// SetRule adds a rule, or changes what r names in one. It applies the rule at once.
func (rs *Rules) SetRule(ctx context.Context, id string, r Rule) (Listed, error) {
	entries, err := rs.cfg.State.Records(ctx, Records.Prefix())
	old := Records.Decode(entries)[id]
	r = r.over(old)
	if err := cmp.Or(err, r.validate(id)); err != nil {
		return Listed{}, err
	}

	op, err := Records.Set(id, r)
	if err == nil {
		err = rs.change(ctx, op)
	}
	if err != nil {
		return Listed{}, err
	}

	set := Listed{ID: id, Rule: r}
	all, err := rs.ListRules(ctx)
	if i := slices.IndexFunc(all, func(l Listed) bool { return l.ID == id }); i >= 0 {
		set, err = all[i], nil
	}
	set.Was = old
	return set, err
}

// RemoveRule removes a rule and its pins. The extra copies go after the grace time. The error
// is KindNotFound if there is no such rule.
func (rs *Rules) RemoveRule(ctx context.Context, id string) error {
	entries, err := rs.cfg.State.Records(ctx, Records.Prefix())
	if err != nil {
		return err
	}
	if entries[Records.Key(id)] == nil {
		return pinset.NotFound("there is no rule %q", id).WithHint("%s", pinset.DoRuleLs)
	}
	return rs.change(ctx, Records.Remove(id))
}

func (rs *Rules) change(ctx context.Context, op pinset.Op) error {
	if err := rs.members.CheckWriter(); err != nil {
		return err
	}
	if _, err := rs.cfg.State.Commit(ctx, op); err != nil {
		return err
	}
	return rs.loop.Apply(ctx, rs.withRules(ctx, rs.scan(ctx)))
}

// ListRules returns the rules, sorted by name, with the pins that they give more copies.
func (rs *Rules) ListRules(ctx context.Context) ([]Listed, error) {
	rules, err := rs.read(ctx)
	out := []Listed{}
	if len(rules) == 0 {
		return out, err
	}

	now := rs.cfg.Clock.Monotonic()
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
	err := rs.loop.Err()
	if err == nil {
		return nil
	}
	return []health.Finding{kindRulesFailed.Found(nil).Because(err.Error())}
}
