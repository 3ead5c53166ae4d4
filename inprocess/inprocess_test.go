package inprocess_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/inprocess"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
)

func TestMain(m *testing.M) {
	disktest.UseMemory()
	m.Run()
}

const greeting = "bafkqabtimvwgy3yk"

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, kind error, says string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), says) {
		t.Errorf("error = %v; want %q that says %q", err, kind, says)
	}
}

// onText is a log that calls a function for each line with a text.
type onText struct {
	text string
	call func()
}

func (w onText) Write(line []byte) (int, error) {
	if strings.Contains(string(line), w.text) {
		w.call()
	}
	return len(line), nil
}

// wholeClients has the command line's client for each peer that start has returned.
var wholeClients sync.Map

func whole(p *inprocess.Peer) *restclient.Client {
	c, _ := wholeClients.Load(p)
	return c.(*restclient.Client)
}

func newConfig(t *testing.T, name string) inprocess.Config {
	return inprocess.Config{Dir: filepath.Join(t.TempDir(), name), Settings: settings(name)}
}

// start ends the context of Start at once, so each test shows that the peer outlives it.
func start(t *testing.T, cfg inprocess.Config) *inprocess.Peer {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p, err := inprocess.Start(ctx, cfg)
	noError(t, err)

	wholeClients.Store(p, restclient.New(datadir.Dir(cfg.Dir).Socket(), ""))
	t.Cleanup(func() {
		whole(p).Close()
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

func self(t *testing.T, p *inprocess.Peer) api.Peer {
	t.Helper()
	s, err := whole(p).Self(t.Context())
	noError(t, err)
	return s
}

func invite(t *testing.T, p *inprocess.Peer) string {
	t.Helper()
	made, err := p.Client().Invite(t.Context(), client.InviteOptions{})
	noError(t, err)
	return made.Text
}

func pin(t *testing.T, p *inprocess.Peer) {
	t.Helper()
	noError(t, p.Client().Pin(t.Context(), cid.MustParse(greeting), client.Options{}))
}

func settingsOf(t *testing.T, p *inprocess.Peer) map[string]string {
	t.Helper()
	all, err := whole(p).Config(t.Context())
	noError(t, err)

	values := map[string]string{}
	for _, s := range all {
		values[s.Key] = s.Value
	}
	return values
}

// eventually calls check until it returns nil.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	for poll, end := time.Tick(10*time.Millisecond), time.Now().Add(time.Minute); ; <-poll {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

func TestDirectoryKeepsThePeer(t *testing.T) {
	t.Parallel()
	cfg := newConfig(t, "alice")
	first := start(t, cfg)
	pin(t, first)
	before := self(t, first)

	_, err := inprocess.Start(t.Context(), cfg)
	wantError(t, err, client.ErrConflict, "already running in "+cfg.Dir)

	noError(t, first.Close())
	second := start(t, inprocess.Config{Dir: cfg.Dir})
	if after := self(t, second); after.ID != before.ID || after.Name != "alice" {
		t.Errorf("the peer is %s (%s), want %s (alice)", after.ID, after.Name, before.ID)
	}
	_, err = second.Client().Lookup(t.Context(), cid.MustParse(greeting))
	noError(t, err)

	_, err = first.Client().Members(t.Context())
	wantError(t, err, client.ErrUnavailable, "has stopped")
}

func TestMistakesAreErrors(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change func(*inprocess.Config)
		says   string
	}{
		"no directory":    {func(c *inprocess.Config) { c.Dir = "" }, "Config.Dir is empty"},
		"unknown setting": {func(c *inprocess.Config) { c.Settings["gve"] = "1GB" }, `unknown key "gve"`},
		"invalid value":   {func(c *inprocess.Config) { c.Settings["give"] = "plenty" }, "setting give"},
		"invalid invite":  {func(c *inprocess.Config) { c.Invite = "hello" }, "invite"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := newConfig(t, "alice")
			tc.change(&cfg)
			_, err := inprocess.Start(t.Context(), cfg)
			wantError(t, err, client.ErrInvalid, tc.says)
		})
	}
}

func TestInviteCanBePassedAtEachStart(t *testing.T) {
	t.Parallel()
	alice := start(t, newConfig(t, "alice"))
	cluster := self(t, alice).ClusterID

	cfg := newConfig(t, "bob")
	cfg.Invite = invite(t, alice)
	bob := start(t, cfg)
	pin(t, bob)

	noError(t, errors.Join(alice.Close(), bob.Close()))
	if got := self(t, start(t, cfg)).ClusterID; got != cluster {
		t.Errorf("bob is in cluster %s, want %s", got, cluster)
	}
}

func TestSharedSecretFormsOneCluster(t *testing.T) {
	t.Parallel()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	port := free.Addr().(*net.TCPAddr).Port
	noError(t, free.Close())

	first := newConfig(t, "alice")
	second := newConfig(t, "bob")
	shared := map[string]string{"secret": strings.Repeat("0123456789abcdef", 4), "peers": free.Addr().String()}
	maps.Copy(first.Settings, shared)
	maps.Copy(second.Settings, shared)
	first.Settings["network.listen"] = fmt.Sprint("/ip4/127.0.0.1/tcp/", port)

	// Bob waits for the first host until his context ends, and can start again afterwards.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	impatient := second
	impatient.Log = slog.New(slog.NewTextHandler(onText{"waiting for", cancel}, nil))
	if _, err := inprocess.Start(ctx, impatient); !errors.Is(err, context.Canceled) || client.Hint(err) == "" {
		t.Fatalf("without the first host: %v, want the end of the context, and a hint", err)
	}

	alice := start(t, first)
	bob := start(t, second)
	pin(t, bob)
	if got, want := self(t, bob).ClusterID, self(t, alice).ClusterID; got != want {
		t.Errorf("bob is in cluster %s, want %s", got, want)
	}
}

func TestClientOutlivesRestarts(t *testing.T) {
	t.Parallel()
	alice := start(t, newConfig(t, "alice"))
	bob := start(t, newConfig(t, "bob"))
	c := whole(bob)

	// A request can be under way when the peer stops, but a new connection must wait for the restart.
	awaitRestart := func(isOver func() (bool, error)) {
		t.Helper()
		eventually(t, func() error {
			_, err := bob.Client().Members(t.Context())
			if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
				t.Fatalf("the client has not waited: %v", err)
			}

			over, err := isOver()
			if !over {
				return errors.Join(errors.New("the peer has not restarted"), err)
			}
			return nil
		})
	}

	changed, err := c.Call(t.Context(), api.ChangeConfig, api.BodyOf(api.ConfigChange{Set: map[string]string{"tracker.concurrency": "3"}}))
	if err != nil || !changed.Restarts {
		t.Fatalf("change = %+v, %v; want a restart", changed, err)
	}
	awaitRestart(func() (bool, error) {
		last, err := c.Get(t.Context(), api.LastChange)
		return err == nil && !last.Restarts, err
	})
	if got := settingsOf(t, bob); got["tracker.concurrency"] != "3" || got["api.listen"] != "" {
		t.Errorf("tracker.concurrency = %q, api.listen = %q; want 3 and none", got["tracker.concurrency"], got["api.listen"])
	}

	joined, err := c.Join(t.Context(), invite(t, alice), nil)
	noError(t, err)
	awaitRestart(func() (bool, error) {
		s, err := c.Self(t.Context())
		return s.ClusterID == joined.Cluster, err
	})
}

func TestWatchEndsWithItsPeer(t *testing.T) {
	t.Parallel()
	p := start(t, newConfig(t, "alice"))
	var last error
	for change, err := range p.Client().Watch(t.Context()) {
		last = err
		if change.Synced {
			noError(t, p.Close())
		}
	}
	wantError(t, last, client.ErrUnavailable, "closed")
}

func TestPeerInUseJoinsNoOtherCluster(t *testing.T) {
	t.Parallel()
	other := invite(t, start(t, newConfig(t, "alice")))
	cfg := newConfig(t, "bob")
	bob := start(t, cfg)
	pin(t, bob)

	_, err := whole(bob).Join(t.Context(), other, nil)
	wantError(t, restclient.Public(err), client.ErrConflict, "runs only that peer")
	_, err = whole(bob).Call(t.Context(), api.CreateCluster, api.BodyOf(api.NewCluster{Name: "second"}))
	wantError(t, restclient.Public(err), client.ErrConflict, "runs only that peer")

	// The command line creates further peers in its own process.
	_, err = daemon.JoinFurther(t.Context(), daemon.Options{Dir: datadir.Dir(cfg.Dir)}, other)
	wantError(t, restclient.Public(err), client.ErrConflict, "runs only that peer")

	// This is what `pinfold down` does.
	noError(t, whole(bob).Do(t.Context(), api.StopProgram, api.None{}))
	<-bob.Done()

	cfg.Invite = other
	_, err = inprocess.Start(t.Context(), cfg)
	wantError(t, err, client.ErrConflict, "runs only that peer")
}

// processState is what all parts of a process share.
type processState struct {
	GCPercent, MemoryLimit uint64
	Metrics                []string
	Loggers                string
}

func readProcessState(t *testing.T) processState {
	collector := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(collector)
	s := processState{GCPercent: collector[0].Value.Uint64(), MemoryLimit: collector[1].Value.Uint64()}
	s.Loggers = fmt.Sprintf("%p %p", slog.Default(), log.Writer())

	families, err := prometheus.DefaultGatherer.Gather()
	noError(t, err)
	for _, f := range families {
		s.Metrics = append(s.Metrics, f.GetName())
	}
	return s
}

// ownGoroutines returns the stacks of the goroutines that run pinfold's code, or that it has started.
func ownGoroutines() []string {
	buf := make([]byte, 8<<20)
	all := strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n")
	return slices.DeleteFunc(all, func(stack string) bool {
		return !strings.Contains(stack, "github.com/pinfold/pinfold/") || strings.Contains(stack, "inprocess_test.")
	})
}

func TestPeerLeavesTheProcessAlone(t *testing.T) {
	kubo := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the peer has asked the Kubo for %s", r.URL)
	}))
	defer kubo.Close()
	repo := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(repo, "api"), fmt.Append(nil, "/ip4/127.0.0.1/tcp/", kubo.Listener.Addr().(*net.TCPAddr).Port), 0o600))
	noError(t, os.WriteFile(filepath.Join(repo, "config"), []byte("{}"), 0o600))

	home := disktest.TempHome(t)
	t.Setenv("IPFS_PATH", repo)
	t.Setenv("PINFOLD_REGION", "mars")
	t.Setenv("PINFOLD_API_LISTEN", "127.0.0.1:0")
	t.Setenv("PINFOLD_API_PASSWORD", "too short")
	t.Setenv("PINFOLD_INVITE", "no invite")
	before := readProcessState(t)

	cfg := newConfig(t, "alice")
	delete(cfg.Settings, "network.listen")
	delete(cfg.Settings, "ipfs.listen")
	p := start(t, cfg)
	pin(t, p)

	got := settingsOf(t, p)
	if got["ipfs.node"] != "embedded" || got["region"] != "" {
		t.Errorf("ipfs.node = %q, region = %q; want embedded and none", got["ipfs.node"], got["region"])
	}
	for _, s := range config.Settings() {
		isLibp2p := strings.HasPrefix(got[s.Key], "/")
		if config.IsListenSetting(s) && got[s.Key] != "" && (!isLibp2p || len(config.PortsIn(got[s.Key])) > 0) {
			t.Errorf("%s = %s, want no HTTP listener and no fixed port", s.Key, got[s.Key])
		}
	}
	if diff := cmp.Diff(before, readProcessState(t)); diff != "" {
		t.Errorf("the process has changed (-before +after):\n%s", diff)
	}

	noError(t, p.Close())
	eventually(t, func() error { // a goroutine needs a moment to end after it has said that it is done
		if left := ownGoroutines(); len(left) > 0 {
			return fmt.Errorf("goroutines are left after Close:\n%s", strings.Join(left, "\n\n"))
		}
		return nil
	})
	if written, _ := os.ReadDir(home); len(written) > 0 {
		t.Errorf("the peer has written %v into the home directory", written)
	}
}

// The guide names what libraries register.
func TestDefaultMuxShowsNoProfiles(t *testing.T) {
	for path, want := range map[string]bool{"/debug/pprof/": false, "/debug/pprof/goroutine": false, "/metrics": false, "/debug/vars": true, "/debug/requests": true, "/debug/events": true} {
		if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest("GET", path, nil)); (pattern != "") != want {
			t.Errorf("%s has the pattern %q; want one: %t", path, pattern, want)
		}
	}
}
