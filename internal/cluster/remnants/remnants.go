// Package remnants keeps the pins of remnants in step with their parents; see pinset.PurposeRemnant.
//
// The tracker pins a remnant on the IPFS node when an attempt ends with holes. For each item with
// remnants, every peer then follows the same rules:
//
//   - If nobody has the whole item, this peer joins all that it has into one remnant, and pins that if
//     it is new. A peer that may not write asks a writer to do so.
//   - If a remnant has its copies and contains every block of another one, the other one goes.
//   - If the item has its copies, or its parts have all that exists, its remnants go.
//   - If a parent is gone, its remnants go. Otherwise they get its options.
//
// Remnants only grow, so no leader is needed. The copies of guests justify no removal. A remnant whose
// pin was removed by mistake is in the trash, and the first rule pins it again.
package remnants

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/derived"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Controller uses.
type Config struct {
	Self peer.ID
	Log  *slog.Logger

	State   State
	Feed    derived.Feed
	Tracker Tracker
	Node    Node
	// Copies counts the copies of a CID from the status reports; see package status.
	Copies func(ctx context.Context, k cid.Cid) (pinset.Summary, error)
	// Replaces reports whether the parts of an item have all that some remnants have; see package status.
	Replaces func(ctx context.Context, item cid.Cid, remnants []cid.Cid) bool
	// GapsInParts returns what the parts of a split pin lack; see package split.
	GapsInParts func(ctx context.Context, item cid.Cid) ([]remnant.Gap, error)
	// Block reads a block from this peer's IPFS node or from a member; see package fetch.
	Block func(ctx context.Context, root, k cid.Cid) ([]byte, error)
}

// State is the replicated state.
type State interface {
	Pin(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Tracker pins remnants on this peer's IPFS node; see package tracker.
type Tracker interface {
	Remnants(item cid.Cid) []tracker.Remnant
	ItemsWithRemnants(ctx context.Context) ([]cid.Cid, error)
	MakeRemnant(ctx context.Context, item cid.Cid) (remnant.Found, error)
	Subscribe(changed func(cid.Cid))
}

// Controller applies the rules of this package. It is safe for concurrent use.
type Controller struct {
	members *members.Members
	cfg     Config
	loop    *derived.Loop

	prepared cache.LRU[cid.Cid, offer] // the latest results of Prepare, by item

	mu   sync.Mutex       // guards held
	held map[cid.Cid]bool // CIDs whose status on this peer has changed

	// Only the loop uses the following fields.
	children map[cid.Cid][]child // the remnants in the pinset, by the CID of their parent
	parentOf map[cid.Cid]cid.Cid // for each remnant in the pinset
	watched  map[cid.Cid]*watch  // items that have remnants, in the pinset or on this peer
}

// child names the pin of a remnant.
type child struct {
	cid   cid.Cid
	owner string
}

// watch is what the loop remembers about an item with remnants.
type watch struct {
	due   time.Time     // when to look at the item again, because copies come and go without an event
	pause time.Duration // length of the pause that ends at due

	joined []cid.Cid           // this peer's remnants when it last joined them
	own    offer               // the result; zero if unknown
	apart  map[[2]cid.Cid]bool // pairs of remnants of which the first does not contain the second
}

// New returns a Controller. Call Run to apply the rules.
func New(ms *members.Members, cfg Config) *Controller {
	ct := &Controller{
		members: ms, cfg: cfg, held: map[cid.Cid]bool{},
		children: map[cid.Cid][]child{}, parentOf: map[cid.Cid]cid.Cid{}, watched: map[cid.Cid]*watch{},
	}
	ct.prepared, _ = lru.New[cid.Cid, offer](maxPrepared) // fails only if the size is not positive
	ct.loop = derived.NewLoop(ms, ct, derived.Config{
		State: cfg.State, Feed: cfg.Feed, Stagger: stagger, Pause: stagger, PauseFactor: 1,
		Report: logs.Retrying(cfg.Log, "update the pins of incomplete data"),
	})

	ms.Mux().Handle(offerRequest, ct.answerOffer)
	cfg.Tracker.Subscribe(func(c cid.Cid) {
		ct.mu.Lock()
		defer ct.mu.Unlock()
		ct.held[pinset.V1(c)] = true
		ct.loop.Wake()
	})
	return ct
}

const (
	stagger    = 200 * time.Millisecond // average time between the turns of two writers
	firstPause = 2 * time.Second        // the pauses between two looks at an item double from this to maxPause
	maxPause   = 5 * time.Minute

	maxPrepared = 1024 // more than the number of fetches that run at the same time
)

// Run applies the rules until ctx ends or the feed fails.
func (ct *Controller) Run(ctx context.Context) error { return ct.loop.Run(ctx) }

// Affected implements derived.Controller.
func (ct *Controller) Affected(ctx context.Context, changes pinset.Changes) (derived.Parents, error) {
	changed, err := ct.readChanges(ctx, changes)
	if err != nil || len(changed) == 0 {
		return nil, err
	}
	return func(yield func(cid.Cid, error) bool) {
		for parent := range changed {
			if !yield(parent, nil) {
				return
			}
		}
	}, nil
}

// Reconcile implements derived.Controller. It removes the remnants whose parents are gone,
// and gives the others the options of their parents.
func (ct *Controller) Reconcile(ctx context.Context, parent cid.Cid) (set, remove []pinset.Pin, err error) {
	children, err := ct.childrenOf(ctx, parent)
	if err != nil {
		return nil, nil, err
	}
	pins, err := ct.cfg.State.PinsOf(ctx, parent)
	if err != nil {
		return nil, nil, err
	}

	// The parent can be a part of a split pin, which gets another owner when its options change. Its remnants then
	// look like orphans, but must not be lost. So each orphan is pinned again for the parent's present owners.
	set, remove = follow(pins, children)
	heirs := family{item: pinset.Summary{Pins: pins}, pins: children}
	for _, orphan := range remove {
		if orphan.IsRemnant() {
			set = heirs.appendMissing(set, offerOf(parent, orphan))
		}
	}
	return set, remove, nil
}

// Recheck implements derived.Controller. It settles the items that are due. That can read many
// blocks, so each item commits its own changes while its count of copies is fresh.
func (ct *Controller) Recheck(ctx context.Context) time.Duration {
	next := maxPause
	for item, w := range ct.watched {
		if time.Until(w.due) < w.pause/4 { // items that are nearly due share a round
			if err := ct.settle(ctx, item, w); err != nil && ctx.Err() == nil {
				ct.cfg.Log.Debug("cannot update the remnants of incomplete data, will retry", "cid", item, "err", err)
			}
			w.pause = wait.Backoff{First: firstPause, Max: maxPause}.Following(w.pause)
			w.due = time.Now().Add(w.pause)
		}
		next = min(next, time.Until(w.due))
	}
	return max(next, stagger)
}

// readChanges updates the indexes. It returns the parents whose pins or whose children's pins have changed.
func (ct *Controller) readChanges(ctx context.Context, changes pinset.Changes) (changed map[cid.Cid]bool, err error) {
	ct.mu.Lock()
	held := ct.held
	ct.held = map[cid.Cid]bool{}
	ct.mu.Unlock()

	changed = map[cid.Cid]bool{}
	if changes.Rescan {
		return changed, ct.readAll(ctx, changed)
	}

	hasRemnants := pinset.HasAny(ctx, ct.cfg.State, pinset.RemnantPins)
	for _, c := range changes.CIDs {
		var pins []pinset.Pin
		if hasRemnants {
			if pins, err = ct.cfg.State.PinsOf(ctx, c); err != nil {
				return nil, err
			}
		}
		for _, p := range pins {
			if p.IsRemnant() && ct.index(p) {
				changed[p.ParentCID()] = true
			}
		}

		if len(ct.children[c]) > 0 {
			changed[c] = true
		}
		if parent, isRemnant := ct.parentOf[c]; isRemnant {
			changed[parent] = true
		}
		held[c] = true
	}

	for c := range held {
		if parent, isRemnant := ct.parentOf[c]; isRemnant {
			ct.watch(parent)
		}
		if ct.watched[c] != nil || len(ct.cfg.Tracker.Remnants(c)) > 0 {
			ct.watch(c)
		}
	}
	return changed, nil
}

// readAll indexes all remnants, and marks all parents as changed.
func (ct *Controller) readAll(ctx context.Context, changed map[cid.Cid]bool) error {
	items, err := ct.cfg.Tracker.ItemsWithRemnants(ctx)
	if err != nil {
		return err
	}
	for _, item := range items {
		isNew := ct.watched[item] == nil
		if w, held := ct.watch(item), ct.cfg.Tracker.Remnants(item); isNew && len(held) == 1 {
			w.joined = cidsOf(held) // there is nothing to join, so a start need not read its blocks
		}
	}

	for p, err := range ct.cfg.State.QueryPins(ctx, pinset.PinQuery{Kind: pinset.RemnantPins}) {
		if err != nil {
			return err
		}
		ct.index(p)
	}
	for parent := range ct.children {
		changed[parent] = true
	}
	return nil
}

// index notes the pin of a remnant, and reports whether it is new.
func (ct *Controller) index(p pinset.Pin) bool {
	parent := p.ParentCID()
	c := child{pinset.V1(p.CID), p.Owner}
	if !parent.Defined() || slices.Contains(ct.children[parent], c) {
		return false
	}
	ct.children[parent] = append(ct.children[parent], c)
	if p.IsRemnant() {
		ct.parentOf[c.cid] = parent
		ct.watch(parent)
	}
	return true
}

// watch has the loop look at an item's remnants in this round.
func (ct *Controller) watch(item cid.Cid) *watch {
	w := ct.watched[item]
	if w == nil {
		w = &watch{apart: map[[2]cid.Cid]bool{}}
		ct.watched[item] = w
	}
	w.due = time.Time{}
	w.pause = 0
	return w
}

// childrenOf returns the pins of an item's remnants, and forgets those that are gone.
func (ct *Controller) childrenOf(ctx context.Context, item cid.Cid) (pins []pinset.Pin, err error) {
	var left []child
	for _, c := range ct.children[item] {
		p, err := ct.cfg.State.Pin(ctx, c.cid, c.owner)
		if err == nil {
			pins = append(pins, p)
			left = append(left, c)
		} else if pinset.KindOf(err) != pinset.KindNotFound {
			return nil, err
		}
	}

	for _, c := range ct.children[item] {
		if !slices.ContainsFunc(left, func(o child) bool { return o.cid == c.cid }) {
			delete(ct.parentOf, c.cid)
		}
	}
	ct.children[item] = left
	if len(left) == 0 {
		delete(ct.children, item)
	}
	return pins, nil
}
