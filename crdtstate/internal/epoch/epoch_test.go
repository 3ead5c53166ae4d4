package epoch_test

import (
	"testing"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
)

// readCounter counts how many entries are scanned.
type readCounter struct {
	store.DB
	entries int
}

func (c *readCounter) Scan(from, to []byte, f func(key, value []byte) error) error {
	return c.DB.Scan(from, to, func(key, value []byte) error {
		c.entries++
		return f(key, value)
	})
}

// After a crash, Open only reads all pins if there were commits after the last SaveHash.
func TestOpenAfterCrash(t *testing.T) {
	const pins = 100
	db := &readCounter{DB: storetest.NewMemory()}
	b := newBench(t, db)
	for n := range pins {
		b.admit(b.sign(pinned(n, "")))
	}

	for _, saved := range []bool{false, true} {
		if saved {
			if err := b.old.SaveHash(); err != nil {
				t.Fatal(err)
			}
		}

		db.entries = 0
		again := b.open(db)
		if again.Digest() != b.old.Digest() || again.Pins() != pins {
			t.Errorf("saved %t: %d pins, or another digest", saved, again.Pins())
		}
		if fast := db.entries < pins; fast != saved {
			t.Errorf("saved %t: read %d entries", saved, db.entries)
		}
	}
}
