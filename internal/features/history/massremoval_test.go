package history

import (
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

// A member that restores old pins has not just added them, so it cannot remove them silently.
func TestRemovingRestoredPinsIsAMassRemoval(t *testing.T) {
	remove, restore := removalRecord{Author: []byte("\x00\x03ann"), At: time.Now().Unix()}, pinset.LogEntry{Author: "\x00\x03ann"}
	for n := range massFewest {
		op := crdtstatetest.PinOp(crdtstatetest.Pin(n))
		remove.Pins = append(remove.Pins, pinset.RemovedKey{Key: op.Key, Value: op.Value})
		restore.Added, restore.Set = append(restore.Added, op.Key), append(restore.Set, op.Key)
	}

	for _, restart := range []bool{false, true} {
		store, now := ds.NewMapDatastore(), time.Now()
		m, err := openMassRemovals(t.Context(), store)
		if err != nil {
			t.Fatal(err)
		}

		m.noteRemoved(remove, 0)
		if err = m.save(t.Context(), now, 0, 0); err == nil && restart {
			m, err = openMassRemovals(t.Context(), store)
		}
		if err != nil {
			t.Fatal(err)
		}

		m.noteAdded(restore, now)
		m.noteRemoved(remove, 0)
		if len(m.runs) != 1 || !m.runs[0].isMass(50) {
			t.Errorf("restart %v: no warning", restart)
		}
	}
}

func TestVersionsOfOneItemAreNoMassRemoval(t *testing.T) {
	remove := removalRecord{Author: []byte("\x00\x03ann"), At: time.Now().Unix()}
	for n := range 2 * massFewest {
		op := crdtstatetest.PinOp(crdtstatetest.Pin(n).AsNewItem(1))
		remove.Pins = append(remove.Pins, pinset.RemovedKey{Key: op.Key, Value: op.Value})
	}

	m, err := openMassRemovals(t.Context(), ds.NewMapDatastore())
	if err != nil {
		t.Fatal(err)
	}

	m.noteRemoved(remove, 0)
	if len(m.runs) != 1 || m.runs[0].isMass(50) {
		t.Errorf("runs: %+v", m.runs)
	}
}
