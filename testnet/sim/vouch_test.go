//go:build secondtier

package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
)

// Two files move from a member to two newcomers. Its user vouches for the first of them.
func TestVouchingFreesOnlyTheCopiesOfThatNewcomer(t *testing.T) {
	group(t, 2, func(w *world) {
		admin, old := w.computers[0], w.computers[1]
		first, second := old.add(20_000, 2, 2), old.add(20_000, 2, 2)
		w.awaitCopies(w.computers)
		time.Sleep(time.Minute)

		known, unknown := w.join(50*mb), w.join(50*mb)
		for f, to := range map[*file]*computer{first: known, second: unknown} {
			w.must(old.pin(f, fmt.Sprintf("replication-min=2&replication-max=2&user-allocations=%s,%s", admin.id, to.id)))
		}
		old.awaitFinding("kept-for-newcomers")
		time.Sleep(5 * time.Minute)
		w.must(old.hasCopyOf(first))

		w.must(old.api.Do(w.t.Context(), rights.Vouch, api.BodyOf([]peer.ID{known.id})))
		w.await(func() error {
			if old.hasCopyOf(first) == nil {
				return fmt.Errorf("%s still has %s", old, first.name)
			}
			return nil
		})

		old.shutDown()
		old.start()
		time.Sleep(5 * time.Minute)
		w.must(old.hasCopyOf(second))
		if list, err := old.api.Get(w.t.Context(), rights.ListNewcomers); err != nil || len(list) != 1 || list[0].ID != unknown.id {
			w.t.Errorf("after a restart, the newcomers are %+v: %v", list, err)
		}
	})
}
