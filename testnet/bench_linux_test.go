//go:build secondtier

package testnet_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/ipfsclustertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// The benchmarks in this file run up to five peers as separate processes. Each peer has
// a simulated Kubo that answers at once.
const benchPeers = 5

var compareWith = flag.String("compare", "", "also run the benchmarks with these `programs`: absolute paths of pinfold or ipfs-cluster-service, separated by commas")

var pinFor = flag.Duration("pinfor", 10*time.Second, "duration for which BenchmarkAccept and BenchmarkWait add pins")

var handoverPins = flag.Int("handover.pins", 100_000, "number of pins in BenchmarkStartAndHandover")

var startOnly = flag.Bool("handover.skip", false, "measure only the start in BenchmarkStartAndHandover")

// BenchmarkAccept measures how many pins per second a peer accepts over the REST API.
func BenchmarkAccept(b *testing.B) {
	for _, clients := range []int{1, 16} {
		forEachProgram(b, fmt.Sprint("clients=", clients), func(b *testing.B, c *benchCluster) {
			c.grow(b, benchPeers)
			c.measure(b, clients, c.restURL+"/pins/%s?name=benchmark")
		})
	}
}

// BenchmarkCopy measures how many pins per second arrive at the Kubos of all five peers.
func BenchmarkCopy(b *testing.B) {
	const pins = 3000
	forEachProgram(b, fmt.Sprint("pins=", pins), func(b *testing.B, c *benchCluster) {
		c.grow(b, benchPeers)
		awaitIdle(b)

		began := time.Now()
		c.pin(b, 16, pins, c.restURL+"/pins/%s?name=benchmark&replication-min=-1&replication-max=-1")
		for peer := range benchPeers {
			c.awaitPinned(b, peer)
		}
		b.ReportMetric(pins/time.Since(began).Seconds(), "pins/s")
	})
}

// BenchmarkWait measures `ipfs pin add` through the IPFS proxy, which answers when the pin
// has its minimum number of copies.
func BenchmarkWait(b *testing.B) {
	for _, clients := range []int{1, 16} {
		forEachProgram(b, fmt.Sprint("clients=", clients), func(b *testing.B, c *benchCluster) {
			if isIPFSCluster(c.exe) {
				b.Skip("ipfs-cluster does not wait for copies")
			}
			c.grow(b, benchPeers)
			c.transport.DisableKeepAlives = true // like the ipfs command
			c.measure(b, clients, c.proxyURL+"/api/v0/pin/add?arg=%s")
		})
	}
}

// BenchmarkStartAndHandover restarts a peer with many pins. It then measures how long a new member takes from
// the invite until its Kubo has pinned all. With -benchtime 4x, four members join, one after the other.
func BenchmarkStartAndHandover(b *testing.B) {
	forEachProgram(b, fmt.Sprint("pins=", *handoverPins), func(b *testing.B, c *benchCluster) {
		c.foundWith(b, *handoverPins)
		if *startOnly {
			c.measureStart(b)
			return
		}

		for b.Loop() {
			if c.peers == 1 { // b.Loop forgets what was reported before it
				c.measureStart(b)
			}
			if c.peers == benchPeers {
				b.Fatalf("at most %d members can join", benchPeers-1)
			}
			awaitIdle(b)
			began := time.Now()
			_, cpu := processorTime()
			c.grow(b, c.peers+1)
			c.awaitPinned(b, c.peers-1)
			_, cpuNow := processorTime()
			b.ReportMetric((cpuNow - cpu).Seconds(), fmt.Sprint("cpu-s/member-", c.peers))
			b.ReportMetric(time.Since(began).Seconds(), fmt.Sprint("s/member-", c.peers))
		}
	})
}

// measureStart restarts the first peer. It reports the processor time, the resident memory and
// its anonymous part after 20 and after 90 seconds.
func (c *benchCluster) measureStart(b *testing.B) {
	awaitIdle(b)
	pid := c.restartFounder(b)

	began := time.Now()
	for _, seconds := range []int{20, 90} {
		<-time.After(time.Duration(seconds)*time.Second - time.Since(began))
		_, cpu := processorTime()
		b.ReportMetric(cpu.Seconds(), fmt.Sprintf("cpu-s/start-%ds", seconds))
		b.ReportMetric(megabytes(pid, "VmRSS"), fmt.Sprintf("MB/start-%ds", seconds))
		b.ReportMetric(megabytes(pid, "RssAnon"), fmt.Sprintf("anon-MB/start-%ds", seconds))
	}
}

// megabytes returns a field of the status of a process.
func megabytes(pid int, field string) float64 {
	return float64(procNumber(fmt.Sprintf("/proc/%d/status", pid), field)) * 1024 / 1e6
}

// benchCluster is a cluster of pinfold or ipfs-cluster peers.
type benchCluster struct {
	exe           string
	kubos         []string                  // multiaddress of each peer's Kubo; empty for embedded nodes
	pinned        [benchPeers]atomic.Uint64 // number of CIDs in the pin/add requests that each Kubo has answered
	peers         int                       // number of running peers
	pids          []int                     // process ID with which each peer first started
	dirs          []datadir.Dir             // of each pinfold peer
	rivals        []*ipfsclustertest.Peer
	rivalSettings map[string]any
	transport     http.Transport
	sent          uint64   // number of pins that clients have requested
	numbers       sync.Map // maps the text of each requested CID to its argument of ipfsclienttest.CID

	// These belong to the first peer.
	restURL, proxyURL, token string
	founder                  *exec.Cmd
}

func newBenchCluster(b *testing.B, exe string) *benchCluster {
	c := &benchCluster{exe: exe, transport: http.Transport{MaxIdleConnsPerHost: 64}}
	b.Cleanup(c.transport.CloseIdleConnections)
	return c
}

// programs returns this version of pinfold, and then the programs in the flag -compare.
func programs() []string {
	return strings.FieldsFunc(testnettest.Exe+","+*compareWith, func(r rune) bool { return r == ',' })
}

// forEachProgram runs a benchmark with each program, on simulated Kubos.
func forEachProgram(b *testing.B, name string, run func(*testing.B, *benchCluster)) {
	for _, exe := range programs() {
		b.Run(name+"/"+filepath.Base(exe), func(b *testing.B) {
			c := newBenchCluster(b, exe)
			c.simulateKubos(b)
			run(b, c)
			b.ReportMetric(0, "ns/op") // hide ns/op, which includes the time to start the peers
		})
	}
}

// simulateKubos starts a simulated Kubo for each possible peer, and returns the nodes behind them.
func (c *benchCluster) simulateKubos(b *testing.B) (nodes []*ipfsclienttest.Fake) {
	world := &ipfsclienttest.World{Open: true, SimulatedDAG: ipfsclienttest.Everything}
	for peer := range benchPeers {
		nodes = append(nodes, world.Node())
		api := ipfsclienttest.KuboAPI(nodes[peer])
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/block/get") {
				c.serveBlock(w, r)
				return
			}
			api.ServeHTTP(w, r)
			if strings.HasSuffix(r.URL.Path, "/pin/add") {
				c.pinned[peer].Add(uint64(len(r.URL.Query()["arg"])))
			}
		}))

		b.Cleanup(server.Close)
		c.kubos = append(c.kubos, "/ip4/127.0.0.1/tcp/"+strings.TrimPrefix(server.URL, "http://127.0.0.1:"))
	}
	return nodes
}

// serveBlock answers block/get. Peers read samples of their copies, and would take a disk that
// returns nothing for broken.
func (c *benchCluster) serveBlock(w http.ResponseWriter, r *http.Request) {
	n, found := c.numbers.Load(r.URL.Query().Get("arg"))
	if !found {
		http.Error(w, `{"Message": "block was not found locally (offline)", "Type": "error"}`, http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(ipfsclienttest.Data(n.(uint64)))
}

func isIPFSCluster(exe string) bool {
	return strings.HasPrefix(filepath.Base(exe), "ipfs-cluster")
}

// grow starts peers until the cluster has the given number of them.
func (c *benchCluster) grow(b *testing.B, peers int) {
	for ; c.peers < peers; c.peers++ {
		if isIPFSCluster(c.exe) {
			c.addIPFSCluster(b)
		} else {
			c.addPinfold(b)
		}
	}
}

// foundWith starts the first peer, and waits until it holds that many pins.
func (c *benchCluster) foundWith(b *testing.B, pins int) {
	c.grow(b, 1)
	part := min(pins, 10_000) // ipfs-cluster refuses pins if too many are queued
	for range pins / part {
		c.pin(b, 64, part, c.restURL+"/pins/%s?name=benchmark&replication-min=-1&replication-max=-1")
		c.awaitPinned(b, 0)
	}
}

// restartFounder stops the first peer as Ctrl-C does, starts it again, and returns its process ID.
func (c *benchCluster) restartFounder(b *testing.B) int {
	testnettest.Interrupt(b, c.founder)

	again := exec.Command(c.exe, c.founder.Args[1:]...)
	again.Env = c.founder.Env
	testnettest.RunInBackground(b, again, filepath.Join(b.TempDir(), "log"))
	c.founder = again
	return again.Process.Pid
}

func (c *benchCluster) addIPFSCluster(b *testing.B) {
	r := ipfsclustertest.NewPeer(b, c.exe)
	r.Fetches = *rivalFetches
	r.Configure(b, c.kubos[c.peers])
	for name, value := range c.rivalSettings {
		r.Set(b, name, value)
	}

	r.Start(b, c.rivals)
	c.pids = append(c.pids, r.Cmd.Process.Pid)
	c.rivals = append(c.rivals, r)
	r.AwaitMembers(b, len(c.rivals))
	c.restURL = "http://127.0.0.1:" + c.rivals[0].REST
	c.founder = c.rivals[0].Cmd
}

// defaultTransports are those on which users listen.
const defaultTransports = "/ip4/127.0.0.1/tcp/0,/ip4/127.0.0.1/udp/0/quic-v1"

var invitePattern = regexp.MustCompile(`\S{100,}`)

// addPinfold starts a peer. It does not use package testnet, which writes a configuration
// file that older versions of pinfold cannot read.
func (c *benchCluster) addPinfold(b *testing.B) {
	// Each listener gets its own IP address. On 127.0.0.1, another socket could take the port first.
	dir := b.TempDir()
	port := testnettest.FreePort(b)
	rest := fmt.Sprintf("127.0.1.%d:%s", c.peers+1, port)
	proxy := fmt.Sprintf("127.0.2.%d:%s", c.peers+1, port)
	pinfold := func(args ...string) *exec.Cmd {
		cmd := exec.Command(c.exe, append([]string{"--dir", dir}, args...)...)
		cmd.Env = append(os.Environ(), fmt.Sprint("PINFOLD_NAME=p", c.peers+1), "PINFOLD_GIVE=1TB",
			"PINFOLD_API_LISTEN="+rest, "PINFOLD_PROXY_LISTEN="+proxy,
			"PINFOLD_NETWORK_LISTEN="+defaultTransports, "PINFOLD_NETWORK_BOOTSTRAP=", "PINFOLD_NETWORK_MDNS=false",
			"PINFOLD_NETWORK_PORT_MAP=false", "PINFOLD_NETWORK_RELAY=false", "PINFOLD_NOTIFY_DESKTOP=false")
		if len(c.kubos) > 0 {
			cmd.Env = append(cmd.Env, "PINFOLD_IPFS_NODE=kubo", "PINFOLD_IPFS_API="+c.kubos[c.peers])
		} else {
			cmd.Env = append(cmd.Env, "PINFOLD_IPFS_NODE=embedded", "PINFOLD_IPFS_LISTEN="+defaultTransports)
		}
		return cmd
	}
	if c.peers > 0 {
		invite, err := exec.Command(c.exe, "--dir", string(c.dirs[0]), "invite", "--uses", "0").Output()
		if err != nil {
			b.Fatalf("invite: %v", err)
		}
		if out, err := pinfold("join", string(invitePattern.Find(invite))).CombinedOutput(); err != nil {
			b.Fatalf("join: %v: %s", err, out)
		}
	}

	up := pinfold("up")
	testnettest.RunInBackground(b, up, filepath.Join(dir, "log"))
	peer := restclient.New(datadir.Dir(dir).Socket(), "")
	b.Cleanup(peer.Close)
	c.dirs = append(c.dirs, datadir.Dir(dir))
	c.pids = append(c.pids, up.Process.Pid)

	kubotest.Eventually(b, testnettest.Timeout, "the peer knows all members", func() error {
		a, err := peer.Get(b.Context(), members.GetAgreement)
		if err == nil && a.Members <= c.peers {
			err = fmt.Errorf("it knows %d", a.Members)
		}
		return err
	})
	if c.peers == 0 {
		token, err := os.ReadFile(datadir.Dir(dir).Token())
		if err != nil {
			b.Fatal(err)
		}
		c.restURL = "http://" + rest
		c.proxyURL = "http://" + proxy
		c.token = strings.TrimSpace(string(token))
		c.founder = up
	}
}

// measure adds pins for the duration of -pinfor, and reports the rate. urlFormat has %s in
// place of the CID.
func (c *benchCluster) measure(b *testing.B, clients int, urlFormat string) {
	awaitIdle(b)
	began := time.Now()
	pins := 0
	_, cpu := processorTime()
	for time.Since(began) < *pinFor {
		c.pin(b, clients, 100*clients, urlFormat)
		pins += 100 * clients
	}
	b.ReportMetric(float64(pins)/time.Since(began).Seconds(), "pins/s")
	_, cpuNow := processorTime()
	b.ReportMetric(float64((cpuNow-cpu).Microseconds())/float64(pins), "cpu-us/pin")
}

// pin sends one request for each of the given number of new CIDs. The URL has %s in place
// of the CID.
func (c *benchCluster) pin(b *testing.B, clients, pins int, urlFormat string) {
	first := c.sent + 1
	c.sent += uint64(pins)
	inParallel(b, clients, pins, func(i int) error {
		number := first + uint64(i)
		k := ipfsclienttest.CID(number).String()
		c.numbers.Store(k, number)
		return c.post(fmt.Sprintf(urlFormat, k), nil)
	})
}

// inParallel calls send with each number below count.
func inParallel(b *testing.B, clients, count int, send func(i int) error) {
	var running errgroup.Group
	running.SetLimit(clients)
	for i := range count {
		running.Go(func() error { return send(i) })
	}
	must(b, running.Wait())
}

// post sends a request, and uploads file unless it is nil.
func (c *benchCluster) post(url string, file []byte) error {
	_, err := c.request(http.MethodPost, url, file)
	return err
}

// request is like post, but takes a method and returns the body of the response.
func (c *benchCluster) request(method, url string, file []byte) ([]byte, error) {
	var form io.Reader
	if file != nil {
		const head = "--boundary\r\nContent-Disposition: form-data; name=file; filename=f\r\n\r\n"
		form = io.MultiReader(strings.NewReader(head), bytes.NewReader(file), strings.NewReader("\r\n--boundary--\r\n"))
	}
	req, err := http.NewRequest(method, url, form)
	if err != nil {
		return nil, err
	}

	if file != nil {
		req.Header.Set("Content-Type", "multipart/form-data; boundary=boundary")
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if late := resp.Trailer.Get("X-Stream-Error"); err == nil && (resp.StatusCode != http.StatusOK || late != "") {
		err = fmt.Errorf("%s: %s: %s %s", url, resp.Status, body, late)
	}
	return body, err
}

// awaitPinned waits until the Kubo of a peer has all pins. The first peer has the number 0.
func (c *benchCluster) awaitPinned(b *testing.B, peer int) {
	kubotest.Eventually(b, time.Hour, "Kubo has all pins", func() error {
		if n := c.pinned[peer].Load(); n < c.sent {
			return fmt.Errorf("%d of %d", n, c.sent)
		}
		return nil
	})
}

// awaitIdle waits until all peers together use less than a tenth of a processor core.
func awaitIdle(b *testing.B) {
	const window = 2 * time.Second
	for began := time.Now(); time.Since(began) < 10*time.Minute; {
		_, before := processorTime()
		<-time.After(window)
		if _, after := processorTime(); after-before < window/10 {
			return
		}
	}
	b.Fatal("the peers do not become idle")
}
