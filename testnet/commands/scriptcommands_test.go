package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// scriptCommand is the type of the commands in testscript.Params.
type scriptCommand = func(ts *testscript.TestScript, negated bool, args []string)

// Cleanup runs end when the script ends, so that its Kubo does not wait for the other scripts.
func (f scriptFailer) Cleanup(end func()) { f.script.Defer(end) }

func kuboCommand(t *testing.T) scriptCommand {
	return func(ts *testscript.TestScript, _ bool, args []string) {
		var config []kubotest.Config
		if len(args) > 1 {
			login := map[string]any{"AuthSecret": args[1], "AllowedPaths": []string{"/api/v0"}}
			config = append(config, kubotest.Set("API.Authorizations", map[string]any{"script": login}))
		}

		script := scriptFailer{t, ts}
		kubo := kubotest.Start(script, config...)
		ts.Setenv(args[0], kubo.API)
		ts.Setenv(args[0]+"_PATH", kubo.Repo)

		// The program can have any name, but testnet looks for ipfs.
		dir := t.TempDir()
		ts.Check(os.Symlink(kubotest.Binary(script), filepath.Join(dir, "ipfs")))
		ts.Setenv("PATH", dir+string(os.PathListSeparator)+ts.Getenv("PATH"))
	}
}

func awaitCommand(t *testing.T) scriptCommand {
	return func(ts *testscript.TestScript, _ bool, args []string) {
		want, err := regexp.Compile("(?m)" + args[0])
		ts.Check(err)

		testnettest.Poll(scriptFailer{t, ts}, scriptTimeout, args[1]+" has "+args[0], func() error {
			text, err := os.ReadFile(ts.MkAbs(args[1]))
			if err == nil && !want.Match(text) {
				return fmt.Errorf("it has %q", text)
			}
			return err
		})
	}
}
