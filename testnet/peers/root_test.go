//go:build secondtier

package peers_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/daemon/program"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestRootDoesNotStartInAUsersDirectory(t *testing.T) {
	tiertest.Root(t, "to give a folder to another user")
	home := t.TempDir()
	if err := os.Chown(home, 12345, 12345); err != nil {
		t.Skip(err) // root of a user namespace may know no other user
	}

	for _, dir := range []string{home, filepath.Join(home, ".pinfold")} {
		o := daemon.Options{Dir: datadir.Dir(dir)}
		_, initErr := daemon.Init(t.Context(), o, "")
		if initErr == nil {
			t.Fatalf("root has created a peer in %s", dir)
		}
		for _, err := range []error{initErr, program.Up(t.Context(), o, nil)} {
			if !strings.Contains(pinset.HintOf(err), "sudo -u") || o.Dir.IsUp() {
				t.Errorf("start in %s: %v", dir, err)
			}
		}
	}

	if written, _ := os.ReadDir(home); len(written) > 0 {
		t.Errorf("root has written %v", written)
	}
}
