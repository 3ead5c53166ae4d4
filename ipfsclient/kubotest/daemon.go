package kubotest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// Daemon is an ipfs daemon that runs until its test ends.
type Daemon struct {
	Env   []string // further environment variables of the daemon and of commands, as NAME=VALUE
	Flags []string // further flags of the daemon
	API   string   // multiaddress of the daemon's RPC API
	Repo  string   // path of the daemon's repository ($IPFS_PATH)
	ID    string

	t      testing.TB
	bin    string
	log    *logBuffer
	cmd    *exec.Cmd
	exited chan struct{} // closed when the daemon's process has ended
}

// Config is a function that changes Kubo's configuration before the daemon starts. The
// configuration is a JSON object.
type Config func(map[string]any)

// Set returns a Config that sets one value. The name of the value has a form like
// "API.Authorizations".
func Set(name string, value any) Config {
	return func(c map[string]any) {
		parts := strings.Split(name, ".")
		for _, p := range parts[:len(parts)-1] {
			below, ok := c[p].(map[string]any)
			if !ok {
				below = map[string]any{}
				c[p] = below
			}
			c = below
		}
		c[parts[len(parts)-1]] = value
	}
}

// Syncing is the Config of a Kubo that writes each block to its disk at once.
func Syncing(c map[string]any) {
	for key, value := range c {
		switch value := value.(type) {
		case map[string]any:
			Syncing(value)
		case []any:
			for _, element := range value {
				if below, ok := element.(map[string]any); ok {
					Syncing(below)
				}
			}
		case bool:
			c[key] = value || key == "sync"
		}
	}
}

// Unix returns a Config that makes the RPC listen on a unix socket instead of TCP.
func Unix(t testing.TB) Config {
	dir, err := os.MkdirTemp("", "kubo") // t.TempDir is not used, because its path can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return Set("Addresses.API", "/unix"+filepath.Join(dir, "rpc.sock"))
}

// Start creates a repository and runs a daemon there until the test ends.
func Start(t testing.TB, change ...Config) *Daemon {
	t.Helper()
	d := Init(t, change...)
	d.Start()
	return d
}

// Init creates a repository without starting a daemon.
func Init(t testing.TB, change ...Config) *Daemon {
	t.Helper()
	return initWith(t, Binary(t), change...)
}

// StartModel is like Start, but always runs Kubo in Version. The embedded node answers like this
// version, and other versions differ from it in details.
func StartModel(t testing.TB) *Daemon {
	t.Helper()
	d := initWith(t, model(t))
	d.Start()
	return d
}

func initWith(t testing.TB, bin string, change ...Config) *Daemon {
	t.Helper()
	d := &Daemon{t: t, bin: bin, Repo: t.TempDir(), log: &logBuffer{}}
	if out, err := d.command("init", "--empty-repo", "--profile=test").CombinedOutput(); err != nil {
		t.Fatalf("ipfs init: %v\n%s", err, out)
	}

	file := filepath.Join(d.Repo, "config")
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	var cfg map[string]any
	if err := json.Unmarshal(raw, &cfg); err != nil {
		t.Fatalf("read %s: %v", file, err)
	}

	for _, c := range append(isolated(), change...) {
		c(cfg)
	}
	d.ID, _ = cfg["Identity"].(map[string]any)["PeerID"].(string)
	if raw, err = json.MarshalIndent(cfg, "", " "); err == nil {
		err = os.WriteFile(file, raw, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// isolated returns settings that stop a daemon from contacting nodes outside the test.
// Kubo's profile "test" contains the other necessary settings.
func isolated() []Config {
	return []Config{
		Set("Bootstrap", []string{}),
		Set("Routing.Type", "none"),
		Set("AutoConf.Enabled", false),
		Set("AutoTLS.Enabled", false),
		Set("Discovery.MDNS.Enabled", false),
		Set("DNS.Resolvers", map[string]any{}),
		Set("Ipns.DelegatedPublishers", []string{}),
		Set("HTTPRetrieval.Enabled", false),
		Set("Provide.Enabled", false),
		Set("Version.SwarmCheckEnabled", false),
		Set("Swarm.RelayClient.Enabled", false),
		Set("Swarm.RelayService.Enabled", false),
		Set("Swarm.EnableHolePunching", false),
		Set("Swarm.DisableNatPortMap", true),
		Set("Addresses.Swarm", []string{"/ip4/127.0.0.1/tcp/0"}),
		Set("Addresses.Gateway", nil),
		Set("Addresses.API", "/ip4/127.0.0.1/tcp/0"),
		Set("Plugins.Plugins.telemetry.Disabled", true),
	}
}

func (d *Daemon) command(args ...string) *exec.Cmd {
	cmd := exec.Command(d.bin, args...)
	cmd.Env = append(os.Environ(), "IPFS_PATH="+d.Repo, "IPFS_TELEMETRY=off", "GOLOG_LOG_LEVEL=error")
	cmd.Env = append(cmd.Env, d.Env...)
	return cmd
}

// Start starts the daemon and waits until it is ready.
func (d *Daemon) Start() {
	d.t.Helper()
	os.Remove(filepath.Join(d.Repo, "api"))
	if socket, ok := strings.CutPrefix(d.API, "/unix"); ok {
		_ = os.Remove(socket) // a daemon that was killed has left it
	}

	d.cmd = d.command(append([]string{"daemon"}, d.Flags...)...)
	d.cmd.Stdout, d.cmd.Stderr = d.log, d.log
	killWithParent(d.cmd)
	started := make(chan error)
	exited := make(chan struct{})
	d.exited = exited
	cmd := d.cmd
	go func() {
		runtime.LockOSThread()         // killWithParent kills the daemon when this thread ends
		defer runtime.UnlockOSThread() // otherwise it would end, and with it the children that it has started for others
		defer close(exited)
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // ignore the error, because it only says that the process was killed
		}
	}()
	if err := <-started; err != nil {
		d.t.Fatalf("start ipfs daemon: %v", err)
	}

	d.t.Cleanup(d.Kill)
	Eventually(d.t, 3*time.Minute, "ipfs daemon is ready", d.checkReady)
}

func (d *Daemon) checkReady() error {
	select {
	case <-d.exited:
		d.t.Fatalf("ipfs daemon exited:\n%s", d.log)
	default:
	}

	api, err := os.ReadFile(filepath.Join(d.Repo, "api"))
	if err != nil {
		return err
	}
	if !strings.Contains(d.log.String(), "Daemon is ready") {
		return fmt.Errorf("not ready:\n%s", d.log)
	}

	d.API = strings.TrimSpace(string(api))
	return nil
}

// Kill ends the daemon at once, without a clean shutdown. The repository stays on disk.
func (d *Daemon) Kill() {
	if d.cmd == nil || d.cmd.Process == nil {
		return
	}
	_ = d.cmd.Process.Kill()
	<-d.exited
}

// Run runs an ipfs command with the daemon's repository and returns the output.
func (d *Daemon) Run(args ...string) string {
	d.t.Helper()
	cmd := d.command(args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		d.t.Fatalf("ipfs %s: %v\n%s\n%s", strings.Join(args, " "), err, stderr.Bytes(), d.log)
	}
	return string(out)
}

// PinOf returns the CID of a pin that holds an item, which can be that of a wrapper, and its mode. The CID is "" if there is none.
func (d *Daemon) PinOf(item cid.Cid) (pinned string, mode pinset.Mode) {
	for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
		for _, k := range strings.Fields(d.Run("pin", "ls", "--quiet", "--type="+mode.String())) {
			if w, _ := wrapper.Parse(cid.MustParse(k)); w.Item == item {
				return k, max(mode, w.Mode)
			}
		}
	}
	return "", pinset.Recursive
}

// PID returns the process ID of a daemon that has been started.
func (d *Daemon) PID() int { return d.cmd.Process.Pid }

// Log returns what the daemon has printed so far.
func (d *Daemon) Log() string { return d.log.String() }

// Addresses returns the multiaddresses at which other nodes can connect to the daemon.
// Each ends in /p2p/ and the daemon's peer ID.
func (d *Daemon) Addresses() []string {
	d.t.Helper()
	return strings.Fields(d.Run("id", "-f", "<addrs>"))
}

// Connect connects two daemons, so that they can exchange blocks.
func Connect(t testing.TB, a, b *Daemon) {
	t.Helper()
	a.Run(append([]string{"swarm", "connect"}, b.Addresses()...)...)
}

// logBuffer collects the output of a daemon.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Eventually calls check until it returns nil. The test fails if that takes longer than
// the timeout.
func Eventually(t testing.TB, timeout time.Duration, what string, check func() error) {
	t.Helper()
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	for pause := 2 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-time.After(pause):
		case <-deadline.C:
			t.Fatalf("%s: not done within %v: %v", what, timeout, err)
		}
	}
}

// StartCollecting is like Start, for a Kubo that collects garbage by itself again and again.
func StartCollecting(t testing.TB, period time.Duration) *Daemon {
	d := Init(t, Set("Datastore.StorageMax", "1kB"), Set("Datastore.GCPeriod", period.String()))
	d.Flags = []string{"--enable-gc"}
	d.Start()
	return d
}
