package ipfsnode

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func TestCollectsADayAfterAnUnpin(t *testing.T) {
	n := testNode(t)
	ctx := t.Context()
	stored := func(seed uint64, pin string) cid.Cid {
		return add(t, n, file(noise(seed, 1000)), pinset.AddOptions{}, pin)
	}
	c := collector{node: n}
	expect := func(after time.Duration, want map[cid.Cid]bool) {
		t.Helper()
		check(t, c.collectIfDue(ctx, time.Now().Add(after)))
		for k, want := range want {
			if has, _ := n.store.Has(ctx, k); has != want {
				t.Errorf("after %v: has %s: %t", after, k, has)
			}
		}
	}

	removed, young, fetched := stored(1, "removed"), stored(2, ""), stored(3, "")
	expect(100*time.Hour, map[cid.Cid]bool{young: true}) // nothing was unpinned

	check(t, n.Unpin(ctx, removed, pinset.Recursive))
	n.cfg.Tracker = fakeTracker{beforeGC: func(context.Context) error { return errors.New("cannot pin") }}
	if c.collectIfDue(ctx, time.Now().Add(25*time.Hour)) == nil {
		t.Error("collected although BeforeGC has failed")
	}

	n.cfg.Tracker = fakeTracker{beforeGC: func(ctx context.Context) error { return n.Pin(ctx, fetched, pinset.PinOptions{}) }}
	check(t, n.store.Touch(young.Hash(), time.Now().Add(20*time.Hour)))
	expect(23*time.Hour, map[cid.Cid]bool{removed: true})
	expect(25*time.Hour, map[cid.Cid]bool{removed: false, young: true, fetched: true})
	expect(48*time.Hour, map[cid.Cid]bool{young: true})
	expect(50*time.Hour, map[cid.Cid]bool{young: false})
	expect(100*time.Hour, map[cid.Cid]bool{stored(4, ""): true})
}

func TestBlockThatIsStoredAgainIsYoung(t *testing.T) {
	n := testNode(t)
	k := add(t, n, file(noise(1, 1000)), pinset.AddOptions{}, "")
	check(t, n.store.Touch(k.Hash(), time.Now().Add(-2*garbageTime)))
	add(t, n, file(noise(1, 1000)), pinset.AddOptions{}, "")

	check(t, n.collectOld(t.Context(), time.Now()))
	_, err := n.LocalBlock(t.Context(), k)
	check(t, err)
}

func TestCollectsAtOnceWithoutRoom(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"less is lent":     func(c *Config) { c.StorageMax = func() uint64 { return 1 } },
		"the disk is full": func(c *Config) { c.KeepFree = math.MaxInt64 },
		"a copy does not fit the disk": func(c *Config) {
			c.StorageMax = func() uint64 { return math.MaxInt64 }
			c.Tracker = fakeTracker{lacksRoom: true}
		},
		"garbage fills the lent space": func(c *Config) {
			c.StorageMax = func() uint64 { return 1 << 20 }
			c.Tracker = fakeTracker{lacksRoom: true, countsGarbage: true}
		},
	} {
		n := testNode(t)
		k := add(t, n, file(noise(1, 1000)), pinset.AddOptions{}, "x")
		check(t, n.Unpin(t.Context(), k, pinset.Recursive))
		change(&n.cfg)

		c := collector{node: n}
		check(t, c.collectIfDue(t.Context(), time.Now()))
		if has, _ := n.store.Has(t.Context(), k); has {
			t.Errorf("%s: the garbage is still there", name)
		}
	}
}

// fakeTracker does nothing where it has no function.
type fakeTracker struct {
	lacksRoom     bool
	countsGarbage bool
	makeRoom      func()
	beforeGC      func(context.Context) error
}

func (t fakeTracker) LacksRoom() bool     { return t.lacksRoom }
func (t fakeTracker) CountsGarbage() bool { return t.countsGarbage }
func (t fakeTracker) PinsLost()           {}

func (t fakeTracker) MakeRoom(context.Context) {
	if t.makeRoom != nil {
		t.makeRoom()
	}
}

func (t fakeTracker) BeforeGC(ctx context.Context) error {
	if t.beforeGC == nil {
		return nil
	}
	return t.beforeGC(ctx)
}
