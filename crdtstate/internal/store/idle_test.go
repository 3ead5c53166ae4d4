package store

import (
	"bytes"
	"runtime/pprof"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/pinfold/pinfold/internal/storage/pebbledb"
)

func TestPebbleCompactsWithoutATimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := pebbledb.Options(vfs.NewMem())
		db, err := pebble.Open("db", o)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()

		for range 100 {
			if err := db.Set([]byte("key"), nil, pebble.NoSync); err != nil {
				t.Fatal(err)
			}
			if err := db.Flush(); err != nil {
				t.Fatal(err)
			}
		}

		synctest.Wait()
		if n := db.Metrics().Levels[0].TablesCount; n > int64(o.L0CompactionThreshold) {
			t.Errorf("%d tables wait for a compaction", n)
		}

		var stacks bytes.Buffer
		if err := pprof.Lookup("goroutine").WriteTo(&stacks, 1); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(stacks.Bytes(), []byte("periodicGranter")) {
			t.Error("pebble's scheduler runs a timer")
		}
	})
}
