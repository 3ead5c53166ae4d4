package repair_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/pinset"
)

func TestConditionOutlastsRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		ctx := t.Context()
		began := time.Now()
		verify := func() {
			for range r.open().Verify(ctx) {
			}
			time.Sleep(time.Hour)
		}

		condition := func() repair.Condition {
			c, err := r.open().Condition(ctx, r.root)
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		if c := condition(); !c.Held || !c.LastRead.IsZero() {
			t.Errorf("a copy that was never read: %+v", c)
		}

		verify()
		if c := condition(); !c.LastRead.Equal(began) || len(c.Incidents) != 0 {
			t.Errorf("after a check: %+v", c)
		}

		r.fake.Lose(r.leaf)
		verify()
		verify()
		if c := condition(); c.Held || len(c.Incidents) != 1 || !c.Incidents[0].Repaired.IsZero() {
			t.Errorf("after a loss: %+v", c)
		}

		r.add()
		if err := r.open().Pin(ctx, r.root, pinset.PinOptions{Name: "ours"}); err != nil {
			t.Fatal(err)
		}

		c := condition()
		if !c.Held || len(c.Incidents) != 1 || c.Incidents[0].Repaired.Sub(c.Incidents[0].Found) != 2*time.Hour {
			t.Errorf("after the repair: %+v", c)
		}
		if count, latest, at := r.open().Repairs(); count != 1 || latest != r.root || !at.Equal(c.Incidents[0].Repaired) {
			t.Errorf("%d repairs, the latest of %s", count, latest)
		}
	})
}

// A member that did not look at its blocks would sign an audit report for deleted ones.
func TestConditionFindsThatTheBlocksAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		n := r.open()
		r.fake.Lose(r.root)
		c, err := n.Condition(t.Context(), r.root)
		if err != nil || c.Held || len(c.Incidents) != 1 {
			t.Errorf("Condition = %+v, %v; want not held, with one incident", c, err)
		}
	})
}
