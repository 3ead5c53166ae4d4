//go:build secondtier

package peers_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// The garbage collection of each node would delete the data of the other cluster.
func TestClustersCannotShareTheFolderOfTheirBlocks(t *testing.T) {
	o := computerOptions(t, "alice")
	disk := t.TempDir()
	alias := filepath.Join(t.TempDir(), "alias")
	if err := os.Symlink(disk, alias); err != nil {
		t.Skip(err)
	}

	create := func(name, path string) error {
		o := o
		o.Flags = map[string]string{"ipfs.node": "embedded", "ipfs.path": path, "give": "20MB"}
		_, err := daemon.NewCluster(t.Context(), o, name)
		return err
	}
	if err := create("first", disk); err != nil {
		t.Fatal(err)
	}

	for name, path := range map[string]string{"same": disk, "linked": alias} {
		if err := create(name, path); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("a second cluster in %s: %v", path, err)
		}
	}

	if err := create("third", t.TempDir()); err != nil {
		t.Errorf("with a folder of its own: %v", err)
	}
}

func TestKeyIsNotSavedInTheDirectoryOfAnotherCluster(t *testing.T) {
	o := computerOptions(t, "alice")
	o.Flags = map[string]string{"ipfs.node": "embedded", "give": "20MB"}
	if _, err := daemon.NewCluster(t.Context(), o, "first"); err != nil {
		t.Fatal(err)
	}
	second, err := daemon.NewCluster(t.Context(), o, "second")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := datadir.Dir(second.Directory).SaveKey(filepath.Join(string(o.Dir), "copy.key")); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("got %v, although this copy would be lost with the key", err)
	}
}
