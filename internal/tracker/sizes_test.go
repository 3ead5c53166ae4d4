package tracker

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/pinset"
)

func TestHolderCorrectsAFalseSize(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		p := pinAt(testCID(1), "x")
		r.sets.pin(p)
		settle(time.Minute)
		r.sets.set(func() { r.sets.published = 0 })
		p.Size = 1e15
		r.sets.pin(p)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusPinned)
		r.sets.set(func() {
			if r.sets.published == 0 || r.sets.published > gb {
				t.Errorf("published %d bytes", r.sets.published)
			}
		})
	})
}

func TestRefusalEndsWithTheFalseSize(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		p := pinAt(testCID(1), "x", self)
		p.Size = 1e15
		r.sets.pin(p)
		settle(time.Minute)
		r.wantStatus(p.CID, pinset.StatusRefused)
		p.Size = 0
		r.sets.pin(p)
		settle(time.Hour)
		r.wantStatus(p.CID, pinset.StatusPinned)
	})
}

// readCounter counts the reads of the keys that end with a text.
type readCounter struct {
	ds.Batching
	suffix string
	reads  atomic.Int64
}

func (c *readCounter) Get(ctx context.Context, key ds.Key) ([]byte, error) {
	if strings.HasSuffix(key.String(), c.suffix) {
		c.reads.Add(1)
	}
	return c.Batching.Get(ctx, key)
}

func TestChangedPinIsReadFromLedgerOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := pinAt(testCID(1), "x", "other")
		store := &readCounter{Batching: mapStore(), suffix: pinset.CIDText(pinset.V1(p.CID))}
		r := newRig(t, self, "other")
		r.store = store
		r.start()
		defer r.stop()
		settle(time.Second)

		r.sets.pin(p)
		settle(time.Second)
		if reads := store.reads.Load(); reads != 1 {
			t.Errorf("read the entry %d times", reads)
		}
	})
}
