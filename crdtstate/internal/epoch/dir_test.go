package epoch

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// The directories of an epoch are synced before the file CURRENT names the epoch.
// Otherwise, after a power failure, CURRENT could name an epoch that does not exist.
func TestEpochIsSyncedBeforeItIsCurrent(t *testing.T) {
	for _, store := range []string{"badger", "pebble"} {
		root := t.TempDir()
		var synced []string
		d := Dir{Root: root, Store: store, sync: func(dir string) error {
			if _, err := os.Stat(filepath.Join(root, "CURRENT")); err != nil {
				synced = append(synced, dir)
			}
			return disk.SyncDir(dir)
		}}

		db, err := d.Open(3)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()

		if err := d.SetCurrent(3); err != nil {
			t.Fatal(err)
		}
		if want := []string{filepath.Join(root, "epoch-3"), root}; !slices.Equal(synced, want) {
			t.Errorf("%s: %q were synced before, want %q", store, synced, want)
		}
	}
}
