package testnettest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// MainAsProgram runs the tests, and lets them run the test binary as the program pinfold. Call
// it from TestMain. The functions in prepare run before the tests, and not in the program.
// Four tests run in parallel, unless -parallel says otherwise, because they often wait for peers.
func MainAsProgram(m *testing.M, prepare ...func()) {
	testscript.Main(withExe{m, prepare}, map[string]func(){"pinfold": func() { os.Exit(cli.Main()) }})
}

// withExe sets Exe before it runs the tests.
type withExe struct {
	*testing.M
	prepare []func()
}

func (m withExe) Run() int {
	_ = flag.Set("test.parallel", "4") // the flag exists; the command line is read later, and wins
	for _, prepare := range m.prepare {
		prepare()
	}

	flag.Parse()
	if tiertest.RunsBenchmarks() { // benchmarks measure the real program
		return buildAndRun(m.M)
	}

	var err error
	if Exe, err = exec.LookPath("pinfold"); err != nil { // testscript has put it first on the PATH
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.M.Run()
}

// Keep stores the output of the last command in a variable. With a regular expression after the
// variable's name, it stores only the first match.
func Keep(ts *testscript.TestScript, _ bool, args []string) {
	out := strings.TrimSpace(ts.ReadFile("stdout"))
	if len(args) > 1 {
		out = regexp.MustCompile(args[1]).FindString(out)
		if out == "" {
			ts.Fatalf("the output has no match for %s", args[1])
		}
	}

	ts.Setenv(args[0], out)
}
