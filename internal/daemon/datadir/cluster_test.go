package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A peer that joins another cluster leaves the old one at the same instant.
func TestReplacedClusterIsSetAside(t *testing.T) {
	d := Dir(t.TempDir())
	replace := func(id, old string) {
		dir := d.Path("clusters", id)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "replaces"), []byte(old+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if have, err := d.CurrentClusters(); err != nil || len(have) != 1 || string(have[0].ID) != id {
			t.Errorf("after joining %s: %v, %v", id, have, err)
		}
	}

	first := "bafyreib" + strings.Repeat("a", 51)
	second := "bafyreic" + strings.Repeat("a", 51)
	replace(first, "")
	replace(second, first)
	replace(first, second)
}
