package store

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	dstest "github.com/ipfs/go-datastore/test"
	dsbadger "github.com/ipfs/go-ds-badger"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// The stores on disk only run some of the tests, because all combinations of queries
// would take minutes.
func TestDatastore(t *testing.T) {
	t.Run("memory", func(t *testing.T) {
		tiertest.Second(t, "tries thousands of combinations of queries")
		dstest.SubtestAll(t, NewDatastore(inMemory(t)))
	})

	for _, kind := range []string{Badger, Pebble} {
		for name, test := range map[string]func(*testing.T, ds.Datastore){
			"put": dstest.SubtestBasicPutGet, "absent": dstest.SubtestNotFounds, "prefix": dstest.SubtestPrefix,
			"query": dstest.SubtestManyKeysAndQuery, "sync": dstest.SubtestBasicSync,
			"batch": func(t *testing.T, d ds.Datastore) { dstest.RunBatchTest(t, d.(ds.Batching)) },
		} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				db, err := Open(kind, t.TempDir())
				if err != nil {
					t.Fatal(err)
				}
				d := NewDatastore(db)
				defer d.Close()
				test(t, d)
			})
		}
	}
}

func inMemory(t *testing.T) DB {
	db, err := OpenPebble("", vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// Datastore can read the files that go-ds-badger has written.
func TestDatastoreReadsFilesOfLibrary(t *testing.T) {
	dir := t.TempDir()
	old, err := dsbadger.NewDatastore(dir, badgerOptions())
	if err != nil {
		t.Fatal(err)
	}
	if err := old.Put(t.Context(), ds.NewKey("/a/b"), []byte("c")); err != nil {
		t.Fatal(err)
	}
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}

	db, err := Open(Badger, dir)
	if err != nil {
		t.Fatal(err)
	}

	d := NewDatastore(db)
	defer d.Close()
	if v, err := d.Get(t.Context(), ds.NewKey("/a/b")); err != nil || string(v) != "c" {
		t.Errorf("Get = %q, %v; want c", v, err)
	}
}

func TestQueryAfterClose(t *testing.T) {
	d := NewDatastore(inMemory(t))
	for i := range 2000 {
		if err := d.Put(t.Context(), ds.NewKey(fmt.Sprintf("/x/%04d", i)), []byte{1}); err != nil {
			t.Fatal(err)
		}
	}

	ask := func() query.Results {
		ctx, cancel := context.WithCancel(t.Context())
		res, err := d.Query(ctx, query.Query{Prefix: "/x"})
		if err != nil {
			t.Fatal(err)
		}
		cancel() // the results must stay readable
		if r, ok := res.NextSync(); !ok || r.Key != "/x/0000" {
			t.Fatalf("first is %v", r)
		}
		return res
	}
	if err := ask().Close(); err != nil {
		t.Fatal(err)
	}

	open := ask()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}

	var last query.Result
	for r, ok := open.NextSync(); ok; r, ok = open.NextSync() {
		last = r
	}

	if !errors.Is(last.Error, errClosed) {
		t.Errorf("a query after Close: %v", last.Error)
	}
	if _, err := d.Get(t.Context(), ds.NewKey("/x/0000")); !errors.Is(err, errClosed) {
		t.Errorf("read after the end: %v", err)
	}
	if err := d.Close(); err != nil {
		t.Errorf("closed again: %v", err)
	}
}
