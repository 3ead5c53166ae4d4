//go:build secondtier

package sim_test

import (
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// Three times, each of three members is replaced. The steward dies in the first and third round.
func TestGroupOutlivesItsMembers(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	group(t, 3, func(w *world) {
		alive := slices.Clone(w.computers)
		steward := w.computers[0]
		steward.does(policy("absent", "1m"))
		for step := range 9 {
			if alive[step%3].add(20_000, 2, 3) == nil {
				w.t.Fatal("a file was refused")
			}
			old := alive[0]
			newcomer := w.joinWith(steward, rights.DefaultInvite(), 50*mb)
			w.awaitCopies(alive)
			alive = append(alive[1:], newcomer)
			switch dies := step%2 == 0; {
			case dies:
				old.discard()
				if old == steward {
					steward = newcomer
					steward.does(takeover())
					alive[0].accepts(steward)
					alive[1].accepts(steward)
				}
			default:
				if old == steward {
					steward = newcomer
					old.does(handover(steward))
				}
				old.leaves()
			}

			w.awaitAdmins(alive, steward)
			w.awaitMembers(alive)
		}

		w.awaitCopies(alive)
		w.awaitPins(alive)
		steward.does(role(alive[2], "admin"))
		w.awaitAdmins(alive, steward, alive[2])
	})
}
