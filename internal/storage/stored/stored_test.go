package stored_test

import (
	"errors"
	"syscall"
	"testing"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/failstore"

	"github.com/pinfold/pinfold/internal/storage/stored"
)

type counters struct{ Day, Month int }

func TestOnlyTheDatastoreCanMakeLoadFail(t *testing.T) {
	ctx := t.Context()
	store := ds.NewMapDatastore()
	key := ds.NewKey("/counters")
	value := stored.JSON[counters](store, key)
	expect := func(when string, err error, want counters) {
		t.Helper()
		got, loadErr := value.Load(ctx)
		if err != nil || loadErr != nil || got != want {
			t.Errorf("%s: got %v (%v, %v), want %v", when, got, err, loadErr, want)
		}
	}

	expect("at first", nil, counters{})
	expect("after saving", value.SaveAndSync(ctx, counters{1, 2}), counters{1, 2})
	expect("with half of it damaged", store.Put(ctx, key, []byte(`{"Day": 1, "Month": "x"}`)), counters{})

	failing := failstore.NewFailstore(store, func(string) error { return syscall.EIO })
	if _, err := stored.CBOR[counters](failing, key).Load(ctx); !errors.Is(err, syscall.EIO) {
		t.Errorf("a failing disk gives %v", err)
	}
}
