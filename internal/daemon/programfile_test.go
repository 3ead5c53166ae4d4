package daemon

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReplacedProgramNeedsARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pinfold")
	install := func(content string) {
		if err := os.WriteFile(path, []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	install("old")
	running := statProgram(path)
	if found := running.health(); len(found) != 0 {
		t.Errorf("before the upgrade: %+v", found)
	}

	install("newer")
	if found := running.health(); len(found) != 1 {
		t.Errorf("after the upgrade: %+v", found)
	}
}
