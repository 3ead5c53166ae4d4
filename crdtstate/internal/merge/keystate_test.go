package merge

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
)

// Several blocks can have live elements of the same key. This also works if the key states
// were written to the store between these blocks.
func TestBuilderContinuesKeyStates(t *testing.T) {
	db := storetest.NewMemory()
	b := NewBuilder(db)
	for pos := range uint64(3) {
		for i := range 500 {
			if i%3 == 0 || pos == 0 {
				if err := b.Add(fmt.Sprintf("/c/%d", i), fmt.Append(nil, "value ", (pos+1)%3), pos, 7); err != nil {
					t.Fatal(err)
				}
			}
		}
		var batch store.Batch
		b.Write(&batch)
		if err := db.Apply(&batch, false); err != nil || len(b.keys) != 0 {
			t.Fatalf("Apply: %v; %d keys are left, want none", err, len(b.keys))
		}
	}

	for i := range 500 {
		c, err := ReadKeyState(db, fmt.Sprintf("/c/%d", i))
		live := []uint64{0}
		value := "value 1"
		if i%3 == 0 {
			live = []uint64{0, 1, 2}
			value = "value 2" // if the blocks have the same height, the greatest value wins
		}
		if err != nil || !slices.Equal(c.Live, live) || string(c.Value) != value {
			t.Fatalf("key %d: %q live at %v, %v; want %q at %v", i, c.Value, c.Live, err, value, live)
		}
	}
}

func TestKeyStateThatIsCutOffIsRefused(t *testing.T) {
	raw := (&KeyState{Live: []uint64{1, 300}, removed: make([][32]byte, 1)}).encode()
	for n := range raw {
		if _, err := DecodeKeyState(raw[:n]); !errors.Is(err, errKeyState) {
			t.Errorf("%d of %d bytes: error = %v, want %v", n, len(raw), err, errKeyState)
		}
	}
}
