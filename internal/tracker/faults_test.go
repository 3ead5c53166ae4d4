package tracker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// effects are the ways in which a tracker changes the outside world.
var effects = []string{"ledger", "pin", "unpin"}

// injectedFault causes an error before or after the n-th effect of a kind. If it kills, all later
// effects fail too, until it is defused.
type injectedFault struct {
	kind, when string
	n          int64
	kills      bool
	count      atomic.Int64
	struck     atomic.Bool
	dead       atomic.Bool
}

func (b *injectedFault) at(kind, when string) error {
	if b.dead.Load() {
		return errors.New("dead")
	}
	if kind != b.kind || when != b.when || b.count.Add(1) != b.n {
		return nil
	}
	b.struck.Store(true)
	b.dead.Store(b.kills)
	return pinset.Errorf(pinset.KindUnavailable, "%s fails %s it happens", kind, when)
}

func (b *injectedFault) arm(r *rig) {
	r.store.(*disk).strike = func(when string) error { return b.at("ledger", when) }
	fault := func(when string) ipfsclienttest.Fault {
		return func(_ context.Context, c ipfsclienttest.Call) error {
			if c.Op != ipfsclienttest.OpPin && c.Op != ipfsclienttest.OpUnpin {
				if b.dead.Load() {
					return errors.New("dead")
				}
				return nil
			}
			return b.at(string(c.Op), when)
		}
	}
	r.node.Break(ipfsclienttest.Faults{Before: fault("before"), After: fault("after")})
}

// script plays a sequence that contains every kind of event. It calls pause after each
// step.
func script(r *rig, pause func()) {
	mine, root := testCID(101), testCID(102)
	r.ownerPins(mine, pinset.Recursive, "mine")
	r.ownerPins(root, pinset.Direct, "root")
	pause()
	r.sets.pin(pinAt(testCID(1), "stays", self), pinAt(testCID(2), "goes", self), pinAt(testCID(3), "moves", self),
		pinAt(mine, "borrowed", self), pinAt(root, "beside", self))
	pause()
	for range 20 { // retry as a user would
		if r.bringIn(context.Background(), testCID(4), r.PinName("added"), 1024) == nil {
			break
		}
		pause()
	}

	r.sets.pin(pinAt(testCID(4), "added", other))
	pause()
	r.sets.unpin(testCID(2), "")
	r.sets.pin(pinAt(testCID(3), "moves", other))
	pause()
	r.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
	pause()
	r.sets.unpin(mine, "")
	pause()
}

// audit checks what must be true after the script, whatever has failed.
func audit(r *rig, t *testing.T) {
	t.Helper()
	want := map[string]string{
		"stays": "recursive " + r.PinName("stays"), "mine": "recursive mine", "root": "direct root",
		"goes": "", "moves": "", "added": "",
	}
	cids := map[string]uint64{"stays": 1, "goes": 2, "moves": 3, "added": 4, "mine": 101, "root": 102}
	for _, name := range slices.Sorted(maps.Keys(cids)) {
		if got := r.pinned(testCID(cids[name])); got != want[name] {
			t.Errorf("%s: pinned as %q, want %q", name, got, want[name])
		}
	}

	consistent(r, t)
	if rep := r.Report(); !rep.Ready || len(rep.Missing) != 0 || rep.Items != 2 {
		t.Errorf("report %+v, want 2 items held", rep)
	}
}

// consistent checks that ledger, node and usage figures agree.
func consistent(r *rig, t *testing.T) {
	t.Helper()
	var used uint64
	counts := map[pinset.Status]uint64{}
	for it, err := range r.account.All(context.Background()) {
		if err != nil {
			t.Fatal(err)
		}
		e := it.Entry
		counts[e.State]++
		used += e.UsedBytes()
		if e.Held() > ledger.Nothing {
			name := e.Name
			if e.Actual == ledger.Nothing {
				name = e.ExternalName
			}
			if got, err := r.PinOf(context.Background(), it.CID); err != nil || got.Mode != e.Held().Mode() || got.Name != name {
				t.Errorf("%s: the ledger has %+v, the node %+v, %v", it.CID, e, got, err)
			}
		}
	}

	if s := r.Stats(); s.Used != used || s.Reserved != 0 || !maps.Equal(s.Items, counts) {
		t.Errorf("account %+v; the ledger has %d bytes, items %v", s, used, counts)
	}
	for p, err := range r.node.Pins(context.Background()) {
		if err != nil {
			t.Fatal(err)
		}
		w, _ := wrapper.Parse(p.CID)
		if e, _ := r.account.Get(context.Background(), pinset.V1(w.Item)); ledger.PinPrefix(testMark).Matches(p.Name) && e.Name != p.Name {
			t.Errorf("%s: pinned as %q, and the ledger has %q", p.CID, p.Name, e.Name)
		}
	}
}

// lastNewEffect is the number of ledger writes after which nothing new happens.
const lastNewEffect = 150

// Every effect fails once before it happens, and once after it, with the answer lost. In
// both cases, the process either continues or crashes and restarts.
func TestEveryEffectFailsBeforeAndAfter(t *testing.T) {
	tiertest.Second(t, "repeats a tracker's life for each effect")
	for _, kind := range effects {
		for _, when := range []string{"before", "after"} {
			for _, kills := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s %s kills=%v", kind, when, kills), func(t *testing.T) {
					if when == "before" || !kills {
						tiertest.Release(t, "repeats a tracker's life for each effect")
					}
					t.Parallel()
					for n := int64(1); ; n++ {
						if n > tiertest.Pick[int64](t, 0, lastNewEffect) {
							n += n / 2 // 1, 3, 6, 10, 16 and so on
						}
						if struck := failAt(t, &injectedFault{kind: kind, when: when, n: n, kills: kills}); !struck || t.Failed() {
							if n < 3 || t.Failed() {
								t.Errorf("last at effect %d", n)
							}
							return
						}
					}
				})
			}
		}
	}
}

func failAt(t *testing.T, b *injectedFault) (struck bool) {
	synctest.Test(t, func(t *testing.T) {
		r := newOwnedRig(t, self, other)
		armed := false
		r.cfg.GracePeriod = anHour
		life := func(d time.Duration) {
			settle(d)
			if !armed { // the owner's pins exist already
				b.arm(r)
				armed = true
			}
			if b.kills && b.dead.Load() {
				r.kill()
				r.node.Break(ipfsclienttest.Faults{})
				b.dead.Store(false)
				r.start()
				settle(d)
			}
		}

		r.start()
		script(r, func() { life(10 * time.Second) })
		for range 30 { // in small steps, so that a crashed process restarts soon
			life(10 * time.Minute)
		}
		defer func() { r.stop() }()
		audit(r, t)
	})
	return b.struck.Load()
}

// A user undoes a removal while the tracker writes to its ledger that it will delete the copy.
func TestPinThatReturnsDuringALedgerWriteKeepsItsCopy(t *testing.T) {
	for n := range int64(4) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, self, other)
			p := pinAt(testCID(1), "back", self)
			r.node = r.world.Node()
			r.start()
			defer func() { r.stop() }()

			r.sets.pin(p)
			settle(time.Minute)
			var writes atomic.Int64
			r.store.(*disk).strike = func(when string) error {
				if when == "after" && writes.Add(1) == n+1 {
					r.sets.pin(p)
				}
				return nil
			}

			r.node.Break(ipfsclienttest.Faults{Before: func(_ context.Context, c ipfsclienttest.Call) error {
				if c.Op == ipfsclienttest.OpUnpin && writes.Load() > n {
					t.Errorf("the copy is deleted, although its pin has returned during write %d", n+1)
				}
				return nil
			}})

			r.sets.unpin(p.CID, "")
			settle(time.Hour)
			if isBack := writes.Load() > n; isBack != (r.pinned(p.CID) != "") {
				t.Errorf("write %d: the pin is back: %v; the node has %q", n+1, isBack, r.pinned(p.CID))
			}
			consistent(r, t)
		})
	}
}
