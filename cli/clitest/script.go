package clitest

import (
	"os"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pinfold/pinfold/cli"
)

// Main runs the tests, and lets scripts run the test binary as the program pinfold. Call it
// from TestMain.
func Main(m *testing.M) {
	testscript.Main(m, map[string]func(){"pinfold": func() { os.Exit(cli.Main()) }})
}

// Keep stores the output of the last command in a variable.
func Keep(ts *testscript.TestScript, _ bool, args []string) {
	ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile("stdout")))
}
