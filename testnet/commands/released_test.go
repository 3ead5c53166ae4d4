//go:build secondtier

package commands

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pinfold/pinfold/testnet/testnettest"
)

// TestBesideTheReleasedProgram runs clusters whose members upgrade one by one. .ci/run fails if it is skipped.
// Its scripts have the commands of TestScripts, and this one:
//
//	as NAME released|current    the next commands use the directory $P/NAME, and that program
//
// $RELEASED is the commit that the released program prints.
func TestBesideTheReleasedProgram(t *testing.T) {
	t.Parallel()
	programs := map[string]string{"released": testnettest.Released(t), "current": testnettest.Exe}

	params := scriptParams(t, "testdata/released")
	setUp := params.Setup
	params.Setup = func(e *testscript.Env) error {
		e.Setenv("RELEASED", testnettest.ReleasedCommit[:8])
		return setUp(e)
	}
	params.Cmds["as"] = func(ts *testscript.TestScript, _ bool, args []string) {
		if len(args) != 2 || programs[args[1]] == "" {
			ts.Fatalf("usage: as NAME released|current")
		}
		ts.Setenv("PINFOLD_PATH", filepath.Join(ts.Getenv("P"), args[0]))
		ts.Setenv("PATH", filepath.Dir(programs[args[1]])+string(os.PathListSeparator)+os.Getenv("PATH"))
	}
	testscript.Run(t, params)
}
