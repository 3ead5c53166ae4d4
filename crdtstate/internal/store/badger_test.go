package store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// storeWithTable returns the directory of a closed badger store, and the file of its only table.
func storeWithTable(t *testing.T) (dir, table string) {
	t.Helper()
	dir = t.TempDir()
	db, err := Open(Badger, dir)
	if err != nil {
		t.Fatal(err)
	}

	var b Batch
	b.Put([]byte("key"), []byte("value"))
	if err := db.Apply(&b, true); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}

	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	if len(tables) != 1 {
		t.Fatalf("the tables are %q, want one", tables)
	}
	return dir, tables[0]
}

func TestDamagedTableIsRefusedEachTime(t *testing.T) {
	dir, table := storeWithTable(t)
	if err := os.WriteFile(table, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}

	for range 2 {
		db, err := Open(Badger, dir)
		if err == nil {
			db.Close()
			t.Fatal("the store has opened")
		}
		if !strings.Contains(err.Error(), filepath.Base(table)) {
			t.Errorf("the error does not name the table: %v", err)
		}
	}
}

func TestCompactedTableIsNotDamaged(t *testing.T) {
	dir, _ := storeWithTable(t)
	listed, err := listedTables(dir)
	if err != nil {
		t.Fatal(err)
	}
	db, err := Open(Badger, dir)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	opened := db.(*badgerDB).db
	if err := opened.DropAll(); err != nil { // removes tables as a compaction does
		t.Fatal(err)
	}
	if err := checkTables(opened, dir, listed); err != nil {
		t.Error(err)
	}
}
