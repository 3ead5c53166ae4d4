//go:build secondtier

package peers_test

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestRuleAddsCopiesThatSkipTheTrash(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, map[string]string{"tracker.grace": "10s"})
		r.SetPolicy("replication", "1")
		a := r.Peers[0]
		b := r.Peers[1]
		rule := rules.ByID{ID: "news"}
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}

		expect := func(when string, copies int) {
			t.Helper()
			time.Sleep(3 * time.Minute)
			if r.NodePins() != copies {
				t.Fatalf("%s: %d copies, want %d", when, r.NodePins(), copies)
			}
		}

		add := rules.Change{ByID: rule, Rule: rules.Rule{Name: "news/*", Min: 3, Max: 3}}
		must(a.Call(t.Context(), rules.Set, add))
		for i, name := range []string{"news/today", "other"} {
			must(clienttest.Pin(t.Context(), b, pinset.Pin{CID: daemontest.SimulatedCID(i), Name: name}, "pinned"))
		}

		expect("with the rule", 4)
		r.AwaitPins(2)
		must(b.Call(t.Context(), rules.Remove, rule))
		expect("after its removal", 2)
		for removed, err := range a.Stream(t.Context(), history.ListRemoved, history.Query{}) {
			t.Errorf("removed: %+v, %v", removed, err)
		}

		must(a.Call(t.Context(), rules.Set, add))
		expect("with the rule again", 4)
		must(b.Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(0)}))
		expect("with the removed pin in the trash", 4)
	})
}
