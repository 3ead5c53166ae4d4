//go:build secondtier

package peers_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// Four members make 256 searches a minute. So they need four minutes if no CID is searched for twice.
func TestHoldersShareTheFirstSearchesOfAMemberThatHasGone(t *testing.T) {
	tiertest.Second(t, "five peers make a thousand searches")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const dead = 1000
		r := newRig(t, nil)
		for range 3 {
			r.Join(map[string]string{"give": "100MB"})
		}
		r.End(r.Peers[4])

		var text strings.Builder
		for i := range dead {
			fmt.Fprintln(&text, daemontest.SimulatedCID(i))
		}
		p := r.Peers[0]
		began := time.Now()
		add(t, p, "3", text.String())

		for notFound := 0; notFound < dead && time.Since(began) < 15*time.Minute; {
			time.Sleep(15 * time.Second)
			notFound = daemontest.Must(p.Get(t.Context(), lists.All))[0].Counts[pinset.StateNotFound]
		}
		took := time.Since(began)
		t.Logf("the report is exact after %s", took)
		if took > 7*time.Minute {
			t.Error("the holders repeat each other's searches")
		}
	})
}
