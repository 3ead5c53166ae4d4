//go:build secondtier

package peers_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// unequal starts peers that lend 1, 1, 2 and 4 TB, with pins of known size.
func unequal(t *testing.T, pins int) *daemontest.Rig {
	t.Helper()
	r := daemontest.New(t, 1, map[string]string{"tracker.grace": "1s"})
	for _, give := range []string{"1TB", "2TB", "4TB"} {
		r.Join(map[string]string{"give": give, "tracker.grace": "1s"})
	}

	daemontest.PinAll(t, r.Peers[0], 16, 0, pins)
	r.AwaitPins(pins)
	kubotest.Eventually(t, daemontest.Timeout, "all peers know all sizes", func() error {
		for _, p := range r.Peers {
			if o, err := p.Call(t.Context(), plan.Get, plan.Query{}); err != nil || o.Unsized > 0 {
				return fmt.Errorf("%s does not know the size of %d pins: %w", p.Dir, o.Unsized, err)
			}
		}
		return nil
	})
	return r
}

// TestPlanComesTrue compares the plan for a member that leaves with what happens when it
// leaves.
func TestPlanComesTrue(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := unequal(t, 60)
		o, err := r.Peers[0].Call(t.Context(), plan.Get, plan.Query{If: []string{"leave:p4"}})
		if err != nil {
			t.Fatal(err)
		}
		if o.Pins != 60 {
			t.Fatalf("Pins = %d, want 60", o.Pins)
		}
		if o.Moved.Copies == 0 || o.Moved.Bytes == 0 {
			t.Fatalf("Moved = %+v, want some copies and bytes", o.Moved)
		}
		if o.Short.After != 0 {
			t.Fatalf("Short.After = %d, want 0", o.Short.After)
		}

		if _, err := r.Peers[3].Call(t.Context(), api.LeaveCluster, api.LeaveQuery{}); err != nil {
			t.Fatal(err)
		}

		<-r.Peers[3].Done
		r.Peers[3].Cancel = nil
		r.Peers = r.Peers[:3]
		daemontest.AwaitMembers(t, r.Peers[0], 3)
		held := map[string]uint64{}
		kubotest.Eventually(t, daemontest.Timeout, "the others hold it", func() error {
			clear(held)
			for i := range 60 {
				s, err := r.Peers[0].Status(t.Context(), daemontest.SimulatedCID(i), false)
				if err != nil {
					return err
				}
				for _, h := range s.Holdings {
					if h.Assigned && h.Status != pinset.StatusPinned {
						return fmt.Errorf("pin %d is %s at %s", i, h.Status, h.Name)
					}
					if h.Assigned {
						held[h.Name]++
					}
				}
			}
			return nil
		})

		for _, m := range o.Members {
			if m.After.Copies != held[m.Name] {
				t.Errorf("%s: the plan says %d copies, it holds %d", m.Name, m.After.Copies, held[m.Name])
			}
		}
	})
}

func TestExplainAndBalance(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := unequal(t, 40)
		e, err := r.Peers[1].Call(t.Context(), plan.Explain, api.ByCID{CID: daemontest.SimulatedCID(7)})
		if err != nil || len(e.Pins) != 1 {
			t.Fatalf("Explain = %+v, %v; want one pin", e, err)
		}

		_, holders, err := r.Peers[0].PinOf(t.Context(), daemontest.SimulatedCID(7), "")
		if err != nil {
			t.Fatal(err)
		}

		for i, m := range e.Pins[0].Members {
			isHolder := slices.Contains(holders, m.Peer)
			if isHolder != (i < len(holders)) {
				t.Errorf("row %d is %+v, want the holders %v first", i, m, holders)
			}
			if isHolder && m.Role != "required" && m.Role != "extra" {
				t.Errorf("row %d: Role = %q, want required or extra for a holder", i, m.Role)
			}
		}

		b, err := r.Peers[1].Get(t.Context(), plan.GetBalance)
		if err != nil {
			t.Fatal(err)
		}
		if len(b.Members) != 4 {
			t.Errorf("Members = %+v, want 4", b.Members)
		}
		if b.Pins != 40 {
			t.Errorf("Pins = %d, want 40", b.Pins)
		}
		if b.Spread.Mean <= 0 || b.Spread.Most < b.Spread.Mean {
			t.Errorf("Spread = %+v, want 0 < Mean <= Most", b.Spread)
		}

		kubotest.Eventually(t, daemontest.Timeout, "the members use what is assigned to them", func() error {
			b, err := r.Peers[1].Get(t.Context(), plan.GetBalance)
			for _, m := range b.Members {
				if err == nil && m.Used != m.Assigned.Bytes {
					err = fmt.Errorf("%s uses %d bytes and is assigned %d", m.Name, m.Used, m.Assigned.Bytes)
				}
			}
			return err
		})

		_, err = r.Peers[0].Call(t.Context(), plan.Get, plan.Query{If: []string{"leave:p9"}})
		if pinset.KindOf(err) != pinset.KindNotFound {
			t.Errorf("plan for an unknown member: %v", err)
		}
	})
}
