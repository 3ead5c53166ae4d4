//go:build secondtier

package sim_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
)

func TestEvictionSaysWhatItCosts(t *testing.T) {
	t.Parallel()
	group(t, 2, func(w *world) {
		admin, writer := w.computers[0], w.computers[1]
		guest := w.joinWith(writer, rights.DefaultInvite(), 50*mb)
		w.awaitRole(w.computers, guest, "writer guest")

		for answer, want := range map[string]int{"": 1, rights.KeepGuests: 1, rights.DropGuests: 2} {
			plan, err := admin.tries(rights.Change{Action: rights.Evict, Member: writer.id, Guests: answer, DryRun: true})
			w.must(err)
			if len(plan.Leaving) != want || len(plan.Costs) != 2 {
				w.t.Errorf("with the answer %q: %+v", answer, plan)
			}
		}

		plan, err := admin.tries(rights.Change{Action: rights.GiveRole, Member: writer.id, Role: "keeper", Guests: rights.KeepGuests, DryRun: true})
		w.must(err)
		if want := []string{"any folders followed by " + writer.name + " are no longer saved"}; len(plan.Leaving) > 0 || !slices.Equal(plan.Costs, want) {
			w.t.Errorf("a demotion: %+v", plan)
		}

		guest.add(20_000, 2, 2, writer.member, guest.member)
		q := overview.ItemQuery{Holder: writer.id, Only: true, With: []peer.ID{guest.id}, Limit: 3}
		w.await(func() error {
			page, err := admin.api.Call(w.t.Context(), overview.ListItems, q)
			if err == nil && page.Total != 1 {
				err = fmt.Errorf("%d items are only on the writer and its guest", page.Total)
			}
			return err
		})
	})
}
