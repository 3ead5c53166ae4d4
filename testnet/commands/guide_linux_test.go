//go:build secondtier

package commands

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

const testTimeout = testnettest.Timeout

// TestGuides gives each document a network of its own, so that the usual ports are free and
// the Internet is out of reach. With -v, it prints all commands and their output.
func TestGuides(t *testing.T) {
	t.Parallel()
	for _, file := range documents(t) {
		name := strings.TrimSuffix(filepath.Base(file), ".md")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			commands := commandsIn(read(t, file))
			needPrograms(t, commands)
			if !kubotest.InOwnNetwork(t) {
				return
			}

			r := newReader(t, commands)
			if scene, ok := scenes[name]; ok {
				scene(r)
			} else {
				r.alice.up()
			}

			for len(r.left) > 0 {
				r.next()
			}
		})
	}
}

// needPrograms skips the test if a command needs a program that a computer may lack.
func needPrograms(t *testing.T, commands []string) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}

	for _, command := range commands {
		name, _, _ := strings.Cut(command, " ")
		if slices.Contains([]string{"curl", "openssl", "rclone", "restic"}, name) {
			tiertest.Program(t, name)
		}
	}
}

// reader types the commands of a document.
type reader struct {
	t          *testing.T
	left       []string // the commands that have not run yet
	replace    []string // pairs of a placeholder and its value, the latest first
	invite     string   // the latest one that a command has printed
	alice, bob *computer
	at         *computer // where the next command runs
}

func newReader(t *testing.T, commands []string) *reader {
	dir, err := os.MkdirTemp("", "pfg") // use a short path, because the path of a Unix socket has a maximum length
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	check(t, errors.Join(os.Symlink(testnettest.Exe, dir+"/pinfold"), os.Symlink(kubotest.Binary(t), dir+"/ipfs")))
	r := &reader{t: t, left: commands}
	r.alice, r.bob = r.newComputer(dir, "alice"), r.newComputer(dir, "bob")
	r.bob.env = append(r.bob.env, "PINFOLD_NETWORK_LISTEN=/ip4/127.0.0.1/tcp/0", "PINFOLD_IPFS_LISTEN=/ip4/127.0.0.1/tcp/0",
		"PINFOLD_API_LISTEN=127.0.0.1:0", "PINFOLD_PROXY_LISTEN=127.0.0.1:0", "PINFOLD_GATEWAY_LISTEN=127.0.0.1:0") // Alice has the usual ports
	r.at = r.alice
	r.let("go run .", "pinfold") // this binary does the same as main.go, and needs no build
	return r
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// let gives a placeholder such as CID a value, for the following commands of the document.
func (r *reader) let(placeholder, value string) {
	r.replace = append([]string{placeholder, value}, r.replace...)
}

// before runs the commands of the document, and stops before the one that begins with text.
func (r *reader) before(text string) {
	r.t.Helper()
	n := slices.IndexFunc(r.left, func(command string) bool { return strings.HasPrefix(command, text) })
	if n < 0 {
		r.t.Fatalf("the document no longer has a command %q here: change its scene", text)
	}
	for range n {
		r.next()
	}
}

// through is like before, but also runs that command, and returns its output.
func (r *reader) through(text string) string {
	r.t.Helper()
	r.before(text)
	return r.next()
}

func (r *reader) next() string {
	r.t.Helper()
	command := r.left[0]
	r.left = r.left[1:]
	if beginning := exception(command); beginning != "" {
		r.t.Logf("not run, because %s: %s", notRun[beginning], command)
		return ""
	}
	command = largeOffer.ReplaceAllString(command, "give ${1}MB")
	command = strings.Replace(command, "set public=true", "set --yes public=true", 1) // there is no terminal for the question
	command = asksFirst.ReplaceAllString(command, "$0 --yes")
	return r.at.run(strings.NewReplacer(r.replace...).Replace(command))
}

// asksFirst matches the commands that want an answer on a terminal.
var asksFirst = regexp.MustCompile(`peers (evict|replace)|steward (claim|accept)|invite --replace \w+|join --again`)

// largeOffer matches disk space that the computer of the test may not have.
var largeOffer = regexp.MustCompile(`give (\d+)GB`)

// computer is the home directory of a person, with sample files.
type computer struct {
	r        *reader
	home     string
	env      []string
	stopPeer func() // ends `pinfold up`
}

var sampleFiles = []string{"film.mkv", "letters.tar.age", "holiday/beach.jpg", "holiday/readme.txt", "Photos/cat.jpg",
	"films/summer.mkv", "scans/1.png", "beach.jpg", "church.jpg", "letters/1.txt"}

func (r *reader) newComputer(dir, name string) *computer {
	home := filepath.Join(dir, name)
	for _, file := range sampleFiles {
		path := filepath.Join(home, file)
		check(r.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(name+"'s "+file+"\n"), 0o600)))
	}
	return &computer{r: r, home: home, stopPeer: func() {}, env: []string{
		"HOME=" + home, "TMPDIR=" + dir, "PATH=" + dir + ":" + os.Getenv("PATH"), "IPFS_TELEMETRY=off",
		"PINFOLD_NAME=" + name, "PINFOLD_TRACKER_RESERVE=0B",
		"PINFOLD_NETWORK_BOOTSTRAP=", "PINFOLD_NETWORK_MDNS=false", "PINFOLD_NETWORK_PORT_MAP=false",
	}}
}

var (
	upCommand = regexp.MustCompile(`^pinfold (--cluster \S+ )?up\b`)
	invite    = regexp.MustCompile(`pinfold1\S{50,}`)

	// endless has the other commands that run until Ctrl-C, and what they print when they work.
	endless = map[string]string{"pinfold testnet": "The members run on", "pinfold events --follow": "\n"}
)

// run types a command, and returns what it prints. It fails the test unless the command
// succeeds. The command can read the latest invite from its standard input.
func (c *computer) run(command string) string {
	t := c.r.t
	t.Helper()
	if variable, ok := strings.CutPrefix(command, "export "); ok {
		c.env = append(c.env, variable)
		return ""
	}
	if upCommand.MatchString(command) {
		c.stopPeer()
		c.stopPeer = c.start(command, "the peer is online")
		return ""
	}
	if ready, ok := endless[command]; ok {
		c.start(command, ready)
		return ""
	}

	out, err := c.shell(command).CombinedOutput()
	t.Logf("$ %s\n%s", command, out)
	check(t, err)
	if found := invite.Find(out); found != nil {
		c.r.invite = string(found)
	}
	return strings.TrimSpace(string(out))
}

func (c *computer) shell(command string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", command)
	cmd.Dir = c.home
	cmd.Env = c.env
	cmd.Stdin = strings.NewReader(c.r.invite)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// start runs a command in another terminal, and returns when it has printed the text ready.
// The command gets Ctrl-C from stop, or at the end of the test.
func (c *computer) start(command, ready string) (stop func()) {
	t := c.r.t
	t.Helper()
	log, err := os.CreateTemp(filepath.Dir(c.home), "log")
	check(t, err)
	defer log.Close()

	cmd := c.shell("exec " + command)
	ended := make(chan struct{})
	cmd.Stdout, cmd.Stderr = log, log
	check(t, cmd.Start())
	go func() { _ = cmd.Wait(); close(ended) }()
	stop = func() {
		_ = cmd.Process.Signal(os.Interrupt) // fails if the command has ended
		<-ended
	}
	t.Cleanup(stop)
	kubotest.Eventually(t, testTimeout, command, func() error {
		out, _ := os.ReadFile(log.Name())
		select {
		case <-ended:
			out, _ = os.ReadFile(log.Name())
			t.Fatalf("$ %s\n%s\nit has ended with %v", command, out, cmd.ProcessState)
		default:
		}
		if !strings.Contains(string(out), ready) {
			return fmt.Errorf("it prints %q", out)
		}
		t.Logf("$ %s\n%s", command, out)
		return nil
	})
	return stop
}

// await repeats a command until it succeeds.
func (c *computer) await(command string) {
	c.r.t.Helper()
	testnettest.Poll(c.r.t, testTimeout, command, func() error {
		if out, err := c.shell(command).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

func (c *computer) up() { c.run("pinfold up") }

// add adds a sample file or folder, and returns its CID.
func (c *computer) add(path string) string { return c.run("pinfold add -Qr " + path + " 2>/dev/null") }

// startKubo starts a Kubo for the computer's ipfs command. A peer that starts later finds it.
func (c *computer) startKubo(change ...kubotest.Config) *kubotest.Daemon {
	kubo := kubotest.Start(c.r.t, change...)
	c.env = append(c.env, "IPFS_PATH="+kubo.Repo)
	return kubo
}

// bobJoins makes Bob a member of Alice's cluster.
func (r *reader) bobJoins() {
	r.alice.run("pinfold invite")
	r.bob.run("pinfold join")
	r.bob.up()
	r.alice.await("pinfold peers | grep 'bob  *online'")
}

// find returns the first part of text that matches a regular expression.
func (r *reader) find(pattern, text string) string {
	r.t.Helper()
	found := regexp.MustCompile(pattern).FindString(text)
	if found == "" {
		r.t.Fatalf("no %s in:\n%s", pattern, text)
	}
	return found
}
