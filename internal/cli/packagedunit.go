package cli

import (
	"context"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// packagedUnit returns the name of the unit pinfold@USER, which comes with the .deb and .rpm
// packages, if it runs or is enabled for the peer in dir. Otherwise it returns "".
func packagedUnit(ctx context.Context, dir datadir.Dir) string {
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

// unlessPackaged refuses an action if the packaged unit runs this peer. Two services would
// compete for one directory.
func unlessPackaged(act cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if dir, err := givenDirectory(c); err == nil {
			if unit := packagedUnit(c.Context, dir.Home()); unit != "" {
				return pinset.Errorf(pinset.KindConflict, "the system already runs pinfold as the service %s", unit).
					WithHint("to stop that: sudo systemctl disable --now %s", unit)
			}
		}
		return act(c)
	}
}
