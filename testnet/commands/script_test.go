package commands

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestMain(m *testing.M) { testnettest.MainAsProgram(m, disktest.UseMemory) }

// scriptTimeout is how long the script command until waits.
const scriptTimeout = 5 * time.Minute

// TestScripts runs pinfold commands against real daemons with embedded IPFS nodes. It
// checks the text, the exit codes and the JSON that the commands print. The scripts can
// use these commands besides those of testscript:
//
//	exit CODE ARG...      runs pinfold and expects this exit code
//	until TEXT ARG...     runs pinfold repeatedly until it prints the text
//	keep NAME [REGEXP]    stores the output of the last command, or a part of it, in a variable
//	paste TEXT            runs the printed command that has the text in sh, up to the end of its line
//	interrupt DIR         stops the peer that runs in the background, as Ctrl-C does
//	await REGEXP FILE     waits until a file has a match
//	kubo NAME [SECRET]    starts a Kubo, with its API in $NAME and its repository in $NAME_PATH; puts ipfs on the PATH
//
// The variable $P contains a directory for peers. Its path is short, because the path of
// a Unix socket has a maximum length. $PORT1 and $PORT2 are free, and $SECRET1 and $SECRET2 are valid.
func TestScripts(t *testing.T) {
	tiertest.Second(t, "starts many real peers")
	runScripts(t, "testdata/scripts")
}

// TestProgram is the only test of the first tier that starts pinfold as a process. Keep it short.
func TestProgram(t *testing.T) { runScripts(t, "testdata/program") }

func runScripts(t *testing.T, dir string) {
	t.Parallel()
	testscript.Run(t, scriptParams(t, dir))
}

func scriptParams(t *testing.T, dir string) testscript.Params {
	return testscript.Params{
		Dir:           dir,
		UpdateScripts: os.Getenv("PINFOLD_UPDATE_SCRIPTS") != "",
		Setup:         func(e *testscript.Env) error { return setUpScript(t, e) },
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"await":     awaitCommand(t),
			"kubo":      kuboCommand(t),
			"exit":      exits,
			"interrupt": interrupt,
			"paste":     paste,
			"keep":      testnettest.Keep,
			"until": func(ts *testscript.TestScript, _ bool, args []string) {
				testnettest.Poll(scriptFailer{t, ts}, scriptTimeout, strings.Join(args, " "), func() error {
					err := ts.Exec("pinfold", args[1:]...)
					if out := ts.ReadFile("stdout"); !strings.Contains(out, args[0]) {
						return errors.Join(err, fmt.Errorf("it prints %q and %q", out, ts.ReadFile("stderr")))
					}
					return nil
				})
			},
		},
	}
}

// scriptFailer fails one script. Failing the test around it would hide the results of the others.
type scriptFailer struct {
	testing.TB
	script *testscript.TestScript
}

func (f scriptFailer) Fatalf(format string, args ...any) { f.script.Fatalf(format, args...) }

// setUpScript sets environment variables that make peers choose free ports and ignore
// Kubo. It removes the directory of the peers after all scripts and their daemons have
// ended.
func setUpScript(t *testing.T, e *testscript.Env) error {
	dir, err := os.MkdirTemp("", "pf")
	if err != nil {
		return err
	}

	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	for name, value := range map[string]string{
		"PORT1": testnettest.FreePort(t), "PORT2": testnettest.FreePort(t),
		"SECRET1": hex.EncodeToString(testnettest.Random(32)), "SECRET2": hex.EncodeToString(testnettest.Random(33)[1:]),
		"P": dir, "TMPDIR": dir, "IPFS_PATH": filepath.Join(dir, "none"),
		"PINFOLD_NETWORK_LISTEN": "/ip4/127.0.0.1/tcp/0", "PINFOLD_IPFS_LISTEN": "/ip4/127.0.0.1/tcp/0",
		"PINFOLD_IPFS_NODE": "embedded", "PINFOLD_API_LISTEN": "", "PINFOLD_GATEWAY_LISTEN": "", "PINFOLD_PROXY_LISTEN": "",
		"PINFOLD_NETWORK_MDNS": "false", "PINFOLD_NETWORK_BOOTSTRAP": "", "PINFOLD_NETWORK_PORT_MAP": "false", "PINFOLD_NETWORK_HEARTBEAT": "1s",
		"PINFOLD_TRACKER_RESERVE": "0B", "PINFOLD_GIVE": "1GB",
	} {
		e.Setenv(name, value)
	}
	for _, name := range disktest.HomeVariables {
		e.Setenv(name, dir)
	}
	return nil
}

// interrupt sends the signal of Ctrl-C to the peer in a directory. Windows cannot send that
// signal to one process, so pinfold down stops the peer there.
func interrupt(ts *testscript.TestScript, _ bool, args []string) {
	dir := args[0]
	if runtime.GOOS == "windows" {
		ts.Check(ts.Exec("pinfold", "--dir", dir, "down"))
		return
	}

	for _, cmd := range ts.BackgroundCmds() {
		if slices.Contains(cmd.Args, dir) || slices.Contains(cmd.Env, "PINFOLD_PATH="+dir) {
			ts.Check(cmd.Process.Signal(os.Interrupt))
			return
		}
	}
	ts.Fatalf("no peer runs in %s", dir)
}

func paste(ts *testscript.TestScript, _ bool, args []string) {
	printed := ts.ReadFile("stdout") + ts.ReadFile("stderr")
	command := regexp.MustCompile(`pinfold .*` + regexp.QuoteMeta(args[0]) + `.*`).FindString(printed)
	if command == "" {
		ts.Fatalf("no command with %q was printed", args[0])
	}
	ts.Check(ts.Exec("sh", "-c", command))
}

func exits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	code := 0
	err = ts.Exec("pinfold", args[1:]...)
	if ended, ok := errors.AsType[*exec.ExitError](err); ok {
		code = ended.ExitCode()
	} else if err != nil {
		ts.Fatalf("pinfold: %v", err)
	}
	if code != want {
		ts.Fatalf("pinfold %s: exit code %d, want %d", strings.Join(args[1:], " "), code, want)
	}
}
