package testnet_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// The version of ipfs-cluster that pinfold is compared with.
const (
	rivalModule = "github.com/ipfs-cluster/ipfs-cluster"
	rivalOf     = "v1.1.6"
	rivalSum    = "h1:00hKZtLwl8Ufy28QdXVuFdlZBmIlcYyxFpRBnEb6WbA="
)

var (
	chaosRival   = flag.Bool("chaos.rival", false, "run TestIPFSClusterSpeed, which builds ipfs-cluster")
	rivalFetches = flag.Int("chaos.fetches", 10, "setting concurrent_pins of ipfs-cluster; its default is 10")
)

// rival is an ipfs-cluster peer with a Kubo.
type rival struct {
	dir, exe, secret string
	swarm, rest      string // TCP ports
	proxy            string // TCP port of the IPFS proxy; "" if it is off
	id               string
	log              string
}

// TestIPFSClusterSpeed measures ipfs-cluster in the same way as
// TestPinWhileKillingPeersAndKubos -chaos.calm measures pinfold. ipfs-cluster has some
// advantages: it acknowledges a pin before it is on disk, its Kubos are connected already, and
// the test does not wait for its status.
func TestIPFSClusterSpeed(t *testing.T) {
	if testing.Short() || !*chaosRival {
		t.Skip("needs -chaos.rival and a Go module proxy")
	}
	exe, err := buildRival()
	if err != nil {
		t.Fatal(err)
	}
	c := newChaos(t)
	var rivals []*rival
	for n, k := range c.kubos {
		kubotest.Connect(t, k, c.kubos[(n+1)%len(c.kubos)])
		r := &rival{dir: t.TempDir(), exe: exe, secret: strings.Repeat("5e", 32), swarm: freePort(t), rest: freePort(t)}
		r.configure(t, k.API)
		r.start(t, rivals)
		rivals = append(rivals, r)
	}
	for _, r := range rivals {
		r.awaitMembers(t, len(rivals))
	}
	httpClient := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	t.Cleanup(httpClient.CloseIdleConnections)
	c.pinAt = func(ctx context.Context, n int, k cid.Cid) error { return rivals[n].pin(ctx, httpClient, k) }
	*chaosCalm = true // this test only measures the speed
	c.measure("ipfs-cluster "+rivalOf, func() {})
}

// buildRival returns the path of ipfs-cluster-service. If the program is not in the cache
// directory yet, buildRival builds it with the dependencies of its release.
func buildRival() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	exe := filepath.Join(cache, "pinfold-test", "ipfs-cluster-service-"+rivalOf+"-"+strings.Fields(runtime.Version())[0])
	if _, err := os.Stat(exe); err == nil {
		return exe, nil
	}
	out, err := exec.Command("go", "mod", "download", "-json", rivalModule+"@"+rivalOf).Output()
	var module struct{ Dir, Sum, Error string }
	if json.Unmarshal(out, &module) != nil || err != nil || module.Sum != rivalSum {
		return "", fmt.Errorf("download %s: %w, sum %q, want %q: %s", rivalModule, err, module.Sum, rivalSum, module.Error)
	}
	build := exec.Command("go", "build", "-C", module.Dir, "-trimpath", "-o", exe, "./cmd/ipfs-cluster-service")
	build.Env = append(os.Environ(), "GOWORK=off", "GOFLAGS=-mod=readonly")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", rivalModule, err, out)
	}
	return exe, nil
}

// freePort returns a TCP port that is free at the moment.
func freePort(t testing.TB) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}

// configure changes the default configuration: it sets addresses, makes the peer fast, and
// lets members find each other within seconds.
func (r *rival) configure(t testing.TB, node string) {
	t.Helper()
	init := exec.Command(r.exe, "--config", r.dir, "init")
	init.Env = append(os.Environ(), "CLUSTER_SECRET="+r.secret)
	if out, err := init.CombinedOutput(); err != nil {
		t.Fatalf("%s init: %v\n%s", r.exe, err, out)
	}
	var identity struct{ ID string }
	var config map[string]any
	for name, into := range map[string]any{"identity.json": &identity, "service.json": &config} {
		raw, err := os.ReadFile(filepath.Join(r.dir, name))
		if err == nil {
			err = json.Unmarshal(raw, into)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r.id = identity.ID
	if r.proxy == "" {
		delete(config["api"].(map[string]any), "ipfsproxy")
	} else {
		kubotest.Set("api.ipfsproxy.listen_multiaddress", "/ip4/127.0.0.1/tcp/"+r.proxy)(config)
		kubotest.Set("api.ipfsproxy.node_multiaddress", node)(config)
	}
	delete(config["api"].(map[string]any), "pinsvcapi")
	for name, value := range map[string]any{
		"cluster.peername":                                 "peer" + r.swarm,
		"cluster.listen_multiaddress":                      []string{"/ip4/127.0.0.1/tcp/" + r.swarm},
		"cluster.mdns_interval":                            "0s",
		"cluster.monitor_ping_interval":                    "2s",
		"cluster.pubsub.heartbeat_interval":                "1s",
		"consensus.crdt.batching.max_batch_size":           500,
		"consensus.crdt.batching.max_batch_age":            "200ms",
		"api.restapi.http_listen_multiaddress":             "/ip4/127.0.0.1/tcp/" + r.rest,
		"ipfs_connector.ipfshttp.node_multiaddress":        node,
		"ipfs_connector.ipfshttp.connect_swarms_delay":     "1s",
		"pin_tracker.stateless.concurrent_pins":            *rivalFetches,
		"informer.disk.metric_ttl":                         "10s",
		"informer.tags.metric_ttl":                         "10s",
		"observations.metrics.enable_stats":                false,
		"datastore.pebble.pebble_options.cache_size_bytes": 256 << 20,
	} {
		kubotest.Set(name, value)(config)
	}
	raw, err := json.MarshalIndent(config, "", " ")
	if err == nil {
		err = os.WriteFile(filepath.Join(r.dir, "service.json"), raw, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// start runs the peer until the test or this process ends.
func (r *rival) start(t testing.TB, others []*rival) {
	t.Helper()
	args := []string{"--config", r.dir, "daemon"}
	if len(others) > 0 {
		args = append(args, "--bootstrap", "/ip4/127.0.0.1/tcp/"+others[0].swarm+"/p2p/"+others[0].id)
	}
	r.log = filepath.Join(r.dir, "log")
	runInBackground(t, exec.Command(r.exe, args...), r.log)
}

// runInBackground runs a command until the test or this process ends.
func runInBackground(t testing.TB, cmd *exec.Cmd, logFile string) {
	t.Helper()
	log, err := os.Create(logFile)
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started, over := make(chan error), make(chan struct{})
	go func() {
		runtime.LockOSThread() // the kernel kills the child when this thread ends
		defer close(over)
		defer log.Close()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // killed
		}
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails if it has stopped already
		<-over
	})
}

// awaitMembers waits until the peer has received the metrics of all members.
func (r *rival) awaitMembers(t testing.TB, want int) {
	t.Helper()
	kubotest.Eventually(t, patience, "ipfs-cluster's peers know each other", func() error {
		for _, metric := range []string{"ping", "freespace", "tag:group"} {
			body, err := r.ask(t.Context(), http.DefaultClient, http.MethodGet, "/monitor/metrics/"+metric, "", nil)
			if err != nil {
				log, _ := os.ReadFile(r.log)
				return fmt.Errorf("%w\n%s", err, log[max(0, len(log)-2000):])
			}
			if n := bytes.Count(body, []byte(`"peer"`)); n < want {
				return fmt.Errorf("%s of %d, want of %d", metric, n, want)
			}
		}
		return nil
	})
}

func (r *rival) pin(ctx context.Context, by *http.Client, k cid.Cid) error {
	how := url.Values{"name": {"chaos"}, "replication-min": {"3"}, "replication-max": {"3"}}
	_, err := r.ask(ctx, by, http.MethodPost, "/pins/"+k.String()+"?"+how.Encode(), "", nil)
	return err
}

func (r *rival) ask(ctx context.Context, by *http.Client, method, path, contentType string, upload io.Reader) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://127.0.0.1:"+r.rest+path, upload)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", contentType)
	resp, err := by.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, body)
	}
	return body, err
}
