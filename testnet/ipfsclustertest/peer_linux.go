package ipfsclustertest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// The version of ipfs-cluster that pinfold is compared with.
const (
	modulePath = "github.com/ipfs-cluster/ipfs-cluster"
	Version    = "v1.1.6"
	moduleSum  = "h1:00hKZtLwl8Ufy28QdXVuFdlZBmIlcYyxFpRBnEb6WbA="
)

// Peer is an ipfs-cluster peer with a Kubo.
type Peer struct {
	Dir, Exe string
	ID       string    // set by Configure
	REST     string    // TCP port of the REST API
	Proxy    string    // TCP port of the IPFS proxy; "" if it is off
	Pinning  string    // TCP port of the Pinning Service API; "" if it is off
	Fetches  int       // setting concurrent_pins
	Cmd      *exec.Cmd // set by Start

	secret string
	swarm  string // TCP port
	log    string
}

// NewPeer returns a peer that runs the program exe. Call Configure, and then Start.
func NewPeer(t testing.TB, exe string) *Peer {
	return &Peer{Dir: t.TempDir(), Exe: exe, secret: strings.Repeat("5e", 32), swarm: testnettest.FreePort(t), REST: testnettest.FreePort(t), Fetches: 10}
}

// Build returns the path of ipfs-cluster-service. If the program is not in the cache
// directory yet, Build builds it with the dependencies of its release.
func Build() (string, error) {
	return tiertest.BuildOnce("ipfs-cluster-"+Version, "ipfs-cluster-service", func(exe string) error {
		out, err := exec.Command("go", "mod", "download", "-json", modulePath+"@"+Version).Output()
		var module struct{ Dir, Sum, Error string }
		if json.Unmarshal(out, &module) != nil || err != nil || module.Sum != moduleSum {
			return fmt.Errorf("download %s: %w, sum %q, want %q: %s", modulePath, err, module.Sum, moduleSum, module.Error)
		}

		// Without the tag, its version of cockroachdb/swiss refuses Go 1.27. The next one allows it with the same code.
		return tiertest.GoBuild(module.Dir, "-tags", "untested_go_version", "-o", exe, "./cmd/ipfs-cluster-service")
	})
}

// Configure changes the default configuration: it sets addresses, makes the peer fast, and
// lets members find each other within seconds.
func (r *Peer) Configure(t testing.TB, node string) {
	t.Helper()
	init := exec.Command(r.Exe, "--config", r.Dir, "init")
	init.Env = append(os.Environ(), "CLUSTER_SECRET="+r.secret)
	if out, err := init.CombinedOutput(); err != nil {
		t.Fatalf("%s init: %v\n%s", r.Exe, err, out)
	}

	var identity struct{ ID string }
	var config map[string]any
	for name, into := range map[string]any{"identity.json": &identity, "service.json": &config} {
		raw, err := os.ReadFile(filepath.Join(r.Dir, name))
		if err == nil {
			err = json.Unmarshal(raw, into)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	r.ID = identity.ID
	if r.Proxy == "" {
		delete(config["api"].(map[string]any), "ipfsproxy")
	} else {
		kubotest.Set("api.ipfsproxy.listen_multiaddress", "/ip4/127.0.0.1/tcp/"+r.Proxy)(config)
		kubotest.Set("api.ipfsproxy.node_multiaddress", node)(config)
	}
	if r.Pinning == "" {
		delete(config["api"].(map[string]any), "pinsvcapi")
	} else {
		kubotest.Set("api.pinsvcapi.http_listen_multiaddress", "/ip4/127.0.0.1/tcp/"+r.Pinning)(config)
	}

	for name, value := range map[string]any{
		"cluster.peername":                                 "peer" + r.swarm,
		"cluster.listen_multiaddress":                      []string{"/ip4/127.0.0.1/tcp/" + r.swarm},
		"cluster.mdns_interval":                            "0s",
		"cluster.monitor_ping_interval":                    "2s",
		"cluster.pubsub.heartbeat_interval":                "1s",
		"consensus.crdt.batching.max_batch_size":           500,
		"consensus.crdt.batching.max_batch_age":            "200ms",
		"api.restapi.http_listen_multiaddress":             "/ip4/127.0.0.1/tcp/" + r.REST,
		"ipfs_connector.ipfshttp.node_multiaddress":        node,
		"ipfs_connector.ipfshttp.connect_swarms_delay":     "1s",
		"pin_tracker.stateless.concurrent_pins":            r.Fetches,
		"informer.disk.metric_ttl":                         "10s",
		"informer.tags.metric_ttl":                         "10s",
		"observations.metrics.enable_stats":                false,
		"datastore.pebble.pebble_options.cache_size_bytes": 256 << 20,
	} {
		kubotest.Set(name, value)(config)
	}

	raw, err := json.MarshalIndent(config, "", " ")
	if err == nil {
		err = os.WriteFile(filepath.Join(r.Dir, "service.json"), raw, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Start runs the peer until the test or this process ends.
func (r *Peer) Start(t testing.TB, others []*Peer) {
	t.Helper()
	args := []string{"--config", r.Dir, "daemon"}
	if len(others) > 0 {
		args = append(args, "--bootstrap", "/ip4/127.0.0.1/tcp/"+others[0].swarm+"/p2p/"+others[0].ID)
	}
	r.log = filepath.Join(r.Dir, "log")
	r.Cmd = exec.Command(r.Exe, args...)
	testnettest.RunInBackground(t, r.Cmd, r.log)
}

// Stop stops the peer as Ctrl-C does, and waits until it has ended.
func (r *Peer) Stop(t testing.TB) {
	t.Helper()
	testnettest.Interrupt(t, r.Cmd)
}

// Set changes a value in the configuration of a peer that does not run yet.
func (r *Peer) Set(t testing.TB, name string, value any) {
	t.Helper()
	file := filepath.Join(r.Dir, "service.json")
	var config map[string]any
	raw, err := os.ReadFile(file)
	if err = errors.Join(err, json.Unmarshal(raw, &config)); err != nil {
		t.Fatal(err)
	}

	kubotest.Set(name, value)(config)
	raw, err = json.Marshal(config)
	if err = errors.Join(err, os.WriteFile(file, raw, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// AwaitMembers waits until the peer has received the metrics of all members.
func (r *Peer) AwaitMembers(t testing.TB, want int) {
	t.Helper()
	kubotest.Eventually(t, testnettest.Timeout, "ipfs-cluster's peers know each other", func() error {
		for _, metric := range []string{"ping", "freespace", "tag:group"} {
			body, err := r.Ask(t.Context(), http.DefaultClient, http.MethodGet, "/monitor/metrics/"+metric, "", nil)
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

// Ask sends a request to the REST API, and returns the body of the response.
func (r *Peer) Ask(ctx context.Context, by *http.Client, method, path, contentType string, upload io.Reader) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://127.0.0.1:"+r.REST+path, upload)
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
