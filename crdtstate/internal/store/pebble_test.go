package store

import (
	"encoding/binary"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble takes the memory of its memtables from the cache. There must be room left for
// blocks.
func TestPebbleCachesBlocksAfterManyWrites(t *testing.T) {
	db, err := OpenPebble("db", vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	key := func(i int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(i)) }
	const keys = 30_000
	for i := range keys {
		b := &Batch{}
		b.Put(key(i), make([]byte, 1000))
		if err := db.Apply(b, false); err != nil {
			t.Fatal(err)
		}
	}

	for i := range keys {
		if _, err := db.Get(key(i)); err != nil {
			t.Fatal(err)
		}
	}

	if got := db.(*pebbleDB).db.Metrics().BlockCache.Size; got < pebbleCache/2 {
		t.Errorf("the cache contains %d bytes, want about %d", got, pebbleCache)
	}
}
