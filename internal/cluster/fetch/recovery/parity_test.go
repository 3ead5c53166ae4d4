package recovery

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/pinset"
)

func TestStrangersCannotHaveBlocksRebuiltWithoutLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := newParityLimits()
		rebuild := func(w uplink.Wanted, blocks int, size uint32) time.Duration {
			began := time.Now()
			for range blocks {
				release, err := limits.take(t.Context(), w, size, pinset.UsualRaid)
				if err != nil {
					t.Fatal(err)
				}
				release()
			}
			return time.Since(began)
		}
		if took := rebuild(uplink.Wanted{Kind: uplink.SharedBlockRequest}, 100, 1<<20); took < 10*time.Second {
			t.Errorf("100 MiB for a share link took %s", took)
		}
		if took := rebuild(uplink.Wanted{Kind: uplink.PublicBlockRequest}, 10_000, 1); took < 10*time.Second {
			t.Errorf("10,000 tiny blocks for the cluster's node took %s", took)
		}
		if took := rebuild(uplink.Wanted{Kind: uplink.BlockRequest}, 100, 1<<20); took > 0 {
			t.Errorf("a member has waited %s", took)
		}
	})
}
