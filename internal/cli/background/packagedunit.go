package background

import (
	"context"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

// PackagedUnit returns the name of the unit pinfold@USER, which comes with the .deb and .rpm
// packages, if it runs or is enabled for the peer in dir. Otherwise it returns "".
func PackagedUnit(ctx context.Context, dir datadir.Dir) string {
	me, err := user.Current()
	home, _ := os.UserHomeDir() // without one, no directory matches
	if err != nil || string(dir) != filepath.Join(home, ".pinfold") {
		return ""
	}
	unit := "pinfold@" + me.Username
	for _, question := range []string{"is-enabled", "is-active"} {
		if exec.CommandContext(ctx, "systemctl", "--quiet", question, unit+".service").Run() == nil {
			return unit
		}
	}
	return ""
}
