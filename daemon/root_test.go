package daemon_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/daemon/program"
	"github.com/pinfold/pinfold/pinset"
)

func TestRootDoesNotStartInAUsersDirectory(t *testing.T) {
	home := t.TempDir()
	if os.Geteuid() != 0 || os.Chown(home, 12345, 12345) != nil {
		t.Skip("needs root")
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
