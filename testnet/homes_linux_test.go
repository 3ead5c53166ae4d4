//go:build secondtier

package testnet_test

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var homesRuns = flag.Int("homes.runs", 1, "how often each scenario in homes runs; with -v, it prints how long the runs took")

// homesTimeout is the timeout of the script commands connected and until.
const homesTimeout = testnettest.Timeout

// TestHomes runs peers behind routers, in a small Internet with public IPFS nodes. The peers
// have their default settings. Each script in the folder testdata/homes is a scenario, and can
// use these commands besides those of testscript:
//
//	home NAME PLACE      adds a home; PLACE is one of testnet.Places
//	fresh NAME PLACE     like home, but pinfold gets no directory, name or disk space
//	started NAME         waits until the peer in a fresh home answers, without running pinfold
//	NAME ARG...          runs pinfold in this home; must follow exec or until
//	kubo NAME            starts Kubo in a home
//	move NAME...         gives homes new public addresses
//	in NAME PROGRAM ARG  runs another program in a home
//	connected NAME PEER  waits until the pinfold in this home is connected to another member,
//	                     but not if this is only possible through a public relay
//	until TEXT NAME ARG  runs pinfold repeatedly until its output matches a regular expression
//	sameSecret NAME NAME waits until two peers use the same secret; after !, checks that they do not
//	timer                starts a timer
//	stopTimer            notes the time since then, for -homes.runs
//	keep VARIABLE        stores the output of the last command in a variable
//	otherSecret VARIABLE changes the key and the secret in an invite
//
// The scripts run in parallel with each other, but not with other tests, because they need Kubo on the PATH.
func TestHomes(t *testing.T) {
	tiertest.Root(t, "for network namespaces")
	t.Setenv("PATH", filepath.Dir(kubotest.Binary(t))+string(os.PathListSeparator)+os.Getenv("PATH"))
	internet, err := testnet.NewInternet(t.Context(), fmt.Sprintf("pinfold-test-%d", os.Getpid()))
	if err != nil {
		t.Skip("cannot build homes and routers: ", err)
	}

	dir, err := os.MkdirTemp("", "pf")
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := errors.Join(internet.Close(), os.RemoveAll(dir)); err != nil {
			t.Error(err)
		}
	})

	public, err := internet.StartIPFS(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}

	times := newHomesTimes(t)

	// Each script has its own homes. The name of a host contains the name of the script.
	hosts := func(ts *testscript.TestScript, args []string, run func(host string) error) {
		for _, name := range args {
			ts.Check(run(ts.Name() + "-" + name))
		}
	}

	addHome := func(setUp string) func(*testscript.TestScript, bool, []string) { // setUp is a line for the shell
		return func(ts *testscript.TestScript, _ bool, args []string) {
			hosts(ts, args[:1], func(host string) error {
				data := filepath.Join(ts.Getenv("P"), args[0]+".home")
				program := internet.Command(host, "pinfold", `"$@"`)
				script := fmt.Sprintf("#!/bin/sh\nexport HOME=%s NAME=%s\n%s\nexec %s\n", data, args[0], setUp, strings.Join(program.Args, " "))
				_, err := internet.AddHost(t.Context(), host, args[1])
				if err := errors.Join(err, os.MkdirAll(data, 0o700)); err != nil {
					return err
				}
				syscall.ForkLock.RLock() // a program that starts now would keep the script open, so that nobody could run it
				defer syscall.ForkLock.RUnlock()
				return os.WriteFile(filepath.Join(ts.Getenv("P"), args[0]), []byte(script), 0o700)
			})
		}
	}

	testscript.Run(t, testscript.Params{
		Dir: homesScripts(t),
		Setup: func(e *testscript.Env) error {
			peers, err := os.MkdirTemp(dir, "")
			e.Setenv("P", peers)
			e.Setenv("PATH", peers+string(os.PathListSeparator)+e.Getenv("PATH"))
			e.Setenv("PINFOLD_NETWORK_BOOTSTRAP", strings.Join(public, ","))
			e.Setenv("PINFOLD_NETWORK_DELEGATED", "")
			e.Setenv("PINFOLD_GIVE", "1GB")
			return err
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"home":  addHome(`export PINFOLD_NAME=$NAME; set -- --dir $HOME/pinfold "$@"`),
			"fresh": addHome("unset PINFOLD_GIVE"),
			"started": func(ts *testscript.TestScript, _ bool, args []string) {
				kubotest.Eventually(t, homesTimeout, args[0]+" has started", func() error {
					_, err := os.Stat(filepath.Join(ts.Getenv("P"), args[0]+".home", ".pinfold", "api.sock"))
					return err
				})
			},
			"kubo": func(ts *testscript.TestScript, _ bool, args []string) {
				hosts(ts, args, func(host string) error {
					return internet.StartKubo(t.Context(), host, filepath.Join(ts.Getenv("P"), args[0]+".home", ".ipfs"), public)
				})
			},
			"move": func(ts *testscript.TestScript, _ bool, args []string) {
				hosts(ts, args, func(host string) error { return internet.Move(t.Context(), host) })
			},
			"in": func(ts *testscript.TestScript, _ bool, args []string) {
				hosts(ts, args[:1], func(host string) error { return internet.Command(host, args[1:]...).Run() })
			},
			"connected": func(ts *testscript.TestScript, _ bool, args []string) {
				until(ts, fmt.Sprintf(`"peername":"%s","connected":true`, args[1]), args[0], "--json", "peers")
			},
			"until":      func(ts *testscript.TestScript, _ bool, args []string) { until(ts, args[0], args[1:]...) },
			"keep":       testnettest.Keep,
			"sameSecret": sameSecret,
			"timer": func(ts *testscript.TestScript, _ bool, _ []string) {
				ts.Setenv("TIMER", time.Now().Format(time.RFC3339Nano))
			},
			"stopTimer": func(ts *testscript.TestScript, _ bool, _ []string) { times.note(ts) },
			"otherSecret": func(ts *testscript.TestScript, _ bool, args []string) {
				invite, err := identity.ParseInvite(ts.Getenv(args[0]))
				ts.Check(err)
				invite.RendezvousKey, err = identity.NewRendezvousKey()
				ts.Check(err)
				invite.Key, err = identity.NewKey()
				ts.Check(err)
				ts.Setenv(args[0], invite.String())
			},
		},
	})
}

// TestTestnetBehindRouters runs the commands with which a user builds homes.
func TestTestnetBehindRouters(t *testing.T) {
	tiertest.Root(t, "for network namespaces")
	tiertest.Program(t, "nft")
	t.Setenv("PATH", filepath.Dir(kubotest.Binary(t))+string(os.PathListSeparator)+os.Getenv("PATH"))
	run := func(args ...string) string {
		t.Helper()
		out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
		if err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
		return string(out)
	}

	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "pinfold", "testnet", "--homes", "2", "--nat", "public,symmetric", "--keep", dir)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it reports the end of the context

	for lines := bufio.NewScanner(out); !strings.Contains(lines.Text(), "The members run on"); {
		if !lines.Scan() {
			t.Fatal("the testnet has ended")
		}
	}

	// The namespaces have the names that internet.sh describes.
	internet := fmt.Sprintf("pinfold-%08x", crc32.ChecksumIEEE([]byte(dir)))
	if all := run("ip", "netns", "list"); strings.Contains(all, internet+"-p1-router") {
		t.Errorf("the public member has a router:\n%s", all)
	}
	router := func() string { return run("ip", "-n", internet+"-p2-router", "-4", "-brief", "addr", "show", "wan") }
	before := router()
	run("pinfold", "testnet", "move", "--in", dir, "p2")
	if after := router(); after == before {
		t.Errorf("the router still has its address: %s", after)
	}
}

// homesScripts returns the directory of the scripts. If each scenario runs several times,
// the directory contains a copy of the script for each run.
func homesScripts(t *testing.T) string {
	const scripts = "testdata/homes"
	if *homesRuns == 1 {
		return scripts
	}

	dir := t.TempDir()
	files, err := filepath.Glob(filepath.Join(scripts, "*.txtar"))
	if err != nil {
		t.Fatal(err)
	}

	for _, file := range files {
		script, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for i := range *homesRuns {
			name := fmt.Sprintf("%s-%d.txtar", strings.TrimSuffix(filepath.Base(file), ".txtar"), i+1)
			if err := os.WriteFile(filepath.Join(dir, name), script, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dir
}

// homesTimes contains the durations that the script command stopTimer has measured, in
// seconds and by scenario.
type homesTimes struct {
	mu      sync.Mutex
	seconds map[string][]float64
}

func newHomesTimes(t *testing.T) *homesTimes {
	times := &homesTimes{seconds: map[string][]float64{}}
	t.Cleanup(func() {
		for scenario, s := range times.seconds {
			slices.Sort(s)
			t.Logf("%s: %d of %d runs passed, median %.1f s, longest %.1f s, all %.1f", scenario, len(s), *homesRuns, s[len(s)/2], s[len(s)-1], s)
		}
	})
	return times
}

func (h *homesTimes) note(ts *testscript.TestScript) {
	start, err := time.Parse(time.RFC3339Nano, ts.Getenv("TIMER"))
	ts.Check(err)
	took := time.Since(start)

	h.mu.Lock()
	defer h.mu.Unlock()
	scenario, _, _ := strings.Cut(ts.Name(), "-")
	h.seconds[scenario] = append(h.seconds[scenario], took.Seconds())
}

// until runs a program repeatedly until its output matches a regular expression.
func until(ts *testscript.TestScript, text string, command ...string) {
	want := regexp.MustCompile(text)
	start := time.Now()
	for {
		began := time.Now()
		cmd := exec.Command(filepath.Join(ts.Getenv("P"), command[0]), command[1:]...)
		cmd.Env = append(os.Environ(), "PATH="+ts.Getenv("PATH"))
		if out, err := cmd.Output(); want.Match(out) {
			break
		} else if time.Since(start) > homesTimeout {
			ts.Fatalf("%q prints %q (%v), want %s", command, out, err, text)
		}
		testnettest.Pause(time.Since(began))
	}

	ts.Logf("after %.1f s", time.Since(start).Seconds())
	ts.Check(ts.Exec(command[0], command[1:]...)) // for the script commands stdout and keep
}

func sameSecret(ts *testscript.TestScript, differ bool, homes []string) {
	newest := func(home string) identity.RendezvousKey {
		found, _ := filepath.Glob(filepath.Join(ts.Getenv("P"), home+".home", "pinfold", "clusters", "*", "rendezvous"))
		if len(found) != 1 {
			ts.Fatalf("%s has the files %v, want one with secrets", home, found)
		}
		rendezvousKeys, err := identity.LoadRendezvousKeys(found[0])
		ts.Check(err)
		return rendezvousKeys.Newest()
	}

	start := time.Now()
	for range time.Tick(100 * time.Millisecond) {
		same := newest(homes[0]) == newest(homes[1])
		if same != differ {
			return
		}
		if differ || time.Since(start) > homesTimeout {
			ts.Fatalf("%v have the same secret: %t", homes, same)
		}
	}
}
