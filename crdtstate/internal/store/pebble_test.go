package store

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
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

func TestDamagedPebbleTableGivesAnError(t *testing.T) {
	dir := t.TempDir()
	db, err := Open(Pebble, dir)
	if err != nil {
		t.Fatal(err)
	}

	var b Batch
	for i := range 5000 {
		sum := sha256.Sum256(binary.BigEndian.AppendUint32(nil, uint32(i)))
		b.Put(sum[:], sum[:])
	}
	if err := errors.Join(db.Apply(&b, true), db.(*pebbleDB).db.Flush(), db.Close()); err != nil {
		t.Fatal(err)
	}

	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	table, err := os.ReadFile(tables[0])
	if err != nil {
		t.Fatal(err)
	}
	table[len(table)/2] ^= 1
	if err := os.WriteFile(tables[0], table, 0o600); err != nil {
		t.Fatal(err)
	}

	if db, err = Open(Pebble, dir); err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.Scan(nil, nil, func(_, _ []byte) error { return nil }); err == nil {
		t.Error("the scan of a damaged table has returned no error")
	}
}
