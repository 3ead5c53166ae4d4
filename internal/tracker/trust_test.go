package tracker

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// A DAG is imported while an older pin of it is being removed. The copy stays until the
// new pin is in the pinset, however long that takes. It is unpinned if the new pin never
// arrives.
func TestImportSurvivesRemovalOfAnOlderPin(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	for name, before := range map[string]bool{"before": true, "after": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t).start()
				defer r.stop()
				c := testCID(1)
				p := pinAt(c, "file")
				r.sets.pin(p)
				settle(time.Second)
				if before {
					r.sets.unpin(c, "")
				}

				settled, err := r.Protect(context.Background(), pinset.ImportedDAG{CID: c, Name: r.PinName("file"), Size: 1024})
				if err != nil {
					t.Fatal(err)
				}

				r.sets.pin(pinAt(c, "file again")) // a pin by another member
				settle(time.Hour)
				r.sets.unpin(c, "")
				settle(48 * time.Hour) // the import still has no pin in the pinset
				if n := r.node.Calls("unpin"); n != 0 {
					t.Errorf("%d pins were taken off before the new one was there", n)
				}

				r.sets.pin(p)
				settled()
				settle(48 * time.Hour)
				r.wantStatus(c, pinset.StatusPinned)

				settled, err = r.Protect(context.Background(), pinset.ImportedDAG{CID: c, Name: r.PinName("file"), Size: 1024})
				if err != nil {
					t.Fatal(err)
				}

				r.sets.unpin(c, "")
				settled()
				settle(time.Hour)
				r.wantPinned(c, "")
			})
		})
	}
}

// If an item is pinned again while its ledger entry is being deleted, the report lists it
// as missing until it is fetched.
func TestItemPinnedAgainDuringCleanupIsMissing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		p := pinAt(testCID(1), "x")
		r.sets.pin(p)
		settle(time.Second)
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(5*time.Second), ipfsclienttest.OpPinOf)})
		r.sets.unpin(p.CID, "")
		settle(7 * time.Second) // the item is unpinned, and is being inspected again
		r.world.SimulatedDAG = nil
		r.sets.pin(p)
		for range 10 {
			settle(time.Second)
			if got := r.exceptions(); !slices.Equal(got, []cid.Cid{p.CID}) {
				t.Errorf("it is %s here, and the report excepts %v", r.status(p.CID).Status, got)
			}
		}
	})
}
