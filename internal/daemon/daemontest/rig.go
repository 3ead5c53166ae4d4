// Package daemontest runs whole peers in the process of a test, in virtual time or over TCP on
// loopback. For peers that are processes of their own, see package testnettest.
package daemontest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/httpproxy"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/sim"
)

// Main runs the tests with their temporary files in memory. Call it from TestMain.
func Main(m *testing.M) {
	// Tests in real time mostly wait, and would leave the processors idle.
	_ = flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))) // the flag exists; the command line is read next, and wins
	flag.Parse()
	if !tiertest.RunsBenchmarks() {
		tiertest.CollectRarely()
	}

	disktest.UseMemory()
	_, _ = net.LookupHost("localhost") // the first lookup makes a channel, which must not belong to the virtual time of one test
	os.Exit(m.Run())
}

// Rig is a cluster of complete daemons in this process. They use the private network on
// loopback, and fake IPFS nodes that find every CID.
type Rig struct {
	T     testing.TB
	World *ipfsclienttest.World // nil means an embedded IPFS node for each peer
	Peers []*Peer
	Net   *Memory // nil means TCP on loopback
	Name  string  // name of a cluster that other clusters can use as their IPFS node; "" means that they cannot
}

// Memory connects peers in the memory of this process, so that they can run in virtual
// time.
type Memory struct {
	*sim.MemoryNetwork
	Hosts int
}

// Simulated runs a test in virtual time.
func Simulated(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // some goroutines of libp2p end later
		test(t)
	})
}

// Elsewhere returns a rig for peers that found another cluster.
func (r *Rig) Elsewhere() *Rig { return &Rig{T: r.T, World: r.World, Net: r.Net} }

// Peer is a peer of a Rig, and a client of its REST API.
type Peer struct {
	*restclient.Client
	api     localAPI
	proxy   localAPI
	gateway localAPI
	Host    *sim.HostConfig // nil means TCP on loopback
	Dir     datadir.Dir
	Node    ipfsclient.Node
	Daemon  *daemon.Daemon
	Cancel  context.CancelFunc
	Done    chan error

	Log        *slog.Logger // can be nil
	Version    string       // version of pinfold that the peer claims to have
	HasProxy   bool         // whether the peer opens the IPFS proxy for Proxy; its Node must be an EmbeddedNode
	HasGateway bool         // whether the peer opens its gateway for Gateway, in place of the port in gateway.listen
}

// EmbeddedNode is a simulated node for which the IPFS proxy works, except for the commands
// that need the methods of httpproxy.Embedded.
type EmbeddedNode struct {
	ipfsclient.Node
	httpproxy.Embedded
}

func (n EmbeddedNode) Reader(ctx context.Context) ipld.DAGService { return n.Node.Reader(ctx) }

func (EmbeddedNode) Offline(ctx context.Context) context.Context { return ctx }

// Timeout is how long tests wait for peers.
const Timeout = 5 * time.Minute

// New starts a cluster. In a test it must run in virtual time.
func New(t testing.TB, peers int, set map[string]string) *Rig {
	t.Helper()
	r := NewOverTCP(t, 0, nil)
	if _, ok := t.(*testing.T); ok {
		r.Net = &Memory{MemoryNetwork: sim.NewMemoryNetwork(time.Millisecond)}
	}
	for range peers {
		r.Join(set)
	}
	return r
}

// NewOverTCP is like New, but its peers use real sockets and run in real time.
func NewOverTCP(t testing.TB, peers int, set map[string]string) *Rig {
	t.Helper()
	r := &Rig{T: t, World: &ipfsclienttest.World{Open: true, SimulatedDAG: ipfsclienttest.Everything}}
	for range peers {
		r.Join(set)
	}
	return r
}

// Join adds a peer, and returns when all members know it. The first peer founds the
// cluster.
func (r *Rig) Join(set map[string]string) *Peer {
	r.T.Helper()
	return r.Add(r.Prepare(set), "")
}

// Add adds a prepared peer. If link is not empty, it is the invite of a link with the
// cluster that the peer uses as its IPFS node.
func (r *Rig) Add(p *Peer, link string) *Peer {
	r.T.Helper()
	switch {
	case len(r.Peers) > 0:
		o := rights.DefaultInvite()
		cfg := Must(p.Options().Dir.LoadConfig(p.Options().Flags))
		policy := Must(r.Peers[0].Get(r.T.Context(), rights.GetPolicy))
		isOpen := link != "" || cfg.NodeKind().IgnoresPolicy || cfg.IPFS.API != ""
		o.Kubo = isOpen && !slices.ContainsFunc(policy, func(rule pinset.Rule) bool { return rule.Key == "isolated" })
		inv, err := r.Peers[0].Call(r.T.Context(), rights.Invite, o)
		if err != nil {
			r.T.Fatal(err)
		}
		if _, err := daemon.Join(r.T.Context(), p.Options(), inv.Text); err != nil {
			r.T.Fatal(err)
		}
	case r.Name != "":
		if _, err := daemon.Init(r.T.Context(), p.Options(), r.Name); err != nil {
			r.T.Fatal(err)
		}
	}

	if link != "" {
		if _, err := p.UseCluster(link); err != nil {
			r.T.Fatal(err)
		}
	}

	r.Start(p)
	r.Peers = append(r.Peers, p)
	for _, q := range r.Peers {
		AwaitMembers(r.T, q, len(r.Peers))
	}
	return p
}

// Prepare creates a peer's directory and settings, but does not start it. The peer is
// stopped and removed when the test ends.
func (r *Rig) Prepare(set map[string]string) *Peer {
	r.T.Helper()
	dir, err := os.MkdirTemp("", "pfd") // paths of unix sockets must be short
	if err != nil {
		r.T.Fatal(err)
	}

	p := &Peer{Dir: datadir.Dir(filepath.Join(dir, "p"))}
	if r.World != nil {
		p.Node = r.World.Node()
		if set["proxy.listen"] != "" || r.Name != "" {
			p.Node = EmbeddedNode{Node: p.Node}
		}
	}
	if r.Net != nil {
		host := r.Net.HostConfig(r.Net.Hosts)
		r.Net.Hosts++
		p.Host = &host
	}

	p.Client = p.connect()
	if err := os.MkdirAll(string(p.Dir), 0o700); err != nil {
		r.T.Fatal(err)
	}

	flags := map[string]string{
		"name": fmt.Sprintf("p%d", len(r.Peers)+1), "give": "1TB", "network.listen": "/ip4/127.0.0.1/tcp/0",
		"network.mdns": "false", "network.bootstrap": "", "network.port_map": "false", "network.relay": "false", "network.heartbeat": "2s", "gateway.listen": "", "api.listen": "", "proxy.listen": "",
	}
	for k, v := range set {
		flags[k] = v
	}

	cfg, err := p.Dir.LoadConfig(flags)
	if err != nil {
		r.T.Fatal(err)
	}
	if err := p.Dir.SaveConfig(cfg); err != nil {
		r.T.Fatal(err)
	}

	r.T.Cleanup(func() {
		if p.Cancel != nil {
			r.End(p)
		}
		p.Close()
		os.RemoveAll(dir)
	})
	return p
}

// Run starts a peer without waiting.
func (r *Rig) Run(p *Peer) {
	r.T.Helper()
	d, err := daemon.New(r.T.Context(), p.Options())
	if err != nil {
		r.T.Fatal(err)
	}
	p.Runs(d)
}

// connect returns another client for the peer's API.
func (p *Peer) connect() *restclient.Client {
	if p.Host != nil {
		return restclient.NewWithDialer("http://pinfold", p.api.dial)
	}
	return restclient.New(p.Dir.Socket(), "")
}

// Options returns the options with which to open the peer.
func (p *Peer) Options() daemon.Options {
	o := daemon.Options{Dir: p.Dir, Node: p.Node, Version: p.Version, Log: p.Log}
	if p.HasProxy {
		o.Proxy = p.proxy.listen()
	}
	if p.HasGateway {
		o.Gateway = p.gateway.listen()
	}
	if p.Host != nil {
		o.API = p.api.listen()
		o.Network = func(c *gossip.Config) {
			c.Listen = []ma.Multiaddr{p.Host.Listen}
			c.NewHost = p.Host.NewHost
		}
	}
	return o
}

// Runs runs a daemon that the test has opened with Options.
func (p *Peer) Runs(d *daemon.Daemon) {
	var ctx context.Context
	ctx, p.Cancel = context.WithCancel(context.Background())
	p.Daemon = d
	p.Done = make(chan error, 1)
	go func() { p.Done <- d.Run(ctx) }()
}

// Start runs a peer, and waits until it is a member.
func (r *Rig) Start(p *Peer) {
	r.T.Helper()
	r.Run(p)
	kubotest.Eventually(r.T, Timeout, "the peer is a member", func() error {
		a, err := p.Get(r.T.Context(), members.GetAgreement)
		if err == nil && a.Members <= len(r.Peers) {
			err = fmt.Errorf("it knows %d members", a.Members)
		}
		return err
	})
}

// End stops a peer, and waits for it.
func (r *Rig) End(p *Peer) {
	p.Cancel()
	p.Cancel = nil
	if err := <-p.Done; err != nil && !errors.Is(err, context.Canceled) {
		r.T.Errorf("peer %s: %v", p.Dir, err)
	}
}

// AwaitPins waits until every peer lists that many pins.
func (r *Rig) AwaitPins(count int) {
	r.T.Helper()
	kubotest.Eventually(r.T, Timeout, fmt.Sprintf("all peers know %d pins", count), func() error {
		for _, p := range r.Peers {
			a, err := p.Get(r.T.Context(), members.GetAgreement)
			if err != nil {
				return err
			}
			if int(a.Count) != count {
				return fmt.Errorf("%s knows %d", p.Dir, a.Count)
			}
		}
		return nil
	})
}

// SetPolicy changes the policy at the first peer, and waits until every peer has the change.
func (r *Rig) SetPolicy(key, value string) {
	r.T.Helper()
	want, err := r.Peers[0].Call(r.T.Context(), rights.SetPolicy, api.BodyOf(map[string]string{key: value}))
	if err != nil {
		r.T.Fatal(err)
	}

	for _, p := range r.Peers {
		kubotest.Eventually(r.T, Timeout, "every peer has the new policy", func() error {
			got, err := p.Get(r.T.Context(), rights.GetPolicy)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("%s has %v", p.Dir, got)
			}
			return err
		})
	}
}

// SimulatedCID returns the i-th CID of data that does not exist.
func SimulatedCID(i int) cid.Cid {
	h, err := multihash.Sum(fmt.Appendf(nil, "imagined %d", i), multihash.SHA2_256, -1)
	if err != nil {
		panic(err) // sha2-256 is always available
	}
	return cid.NewCidV1(cid.Raw, h)
}

// PinNumber returns a named pin of SimulatedCID(i).
func PinNumber(i int) pinset.Pin {
	return pinset.Pin{CID: SimulatedCID(i), Name: fmt.Sprintf("pin number %d", i)}
}

// ID returns the peer's ID.
func (p *Peer) ID(t *testing.T) peer.ID {
	t.Helper()
	self, err := p.Self(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return self.ID
}

// Invite returns a new invite of the first peer.
func (r *Rig) Invite() string {
	r.T.Helper()
	inv, err := r.Peers[0].Call(r.T.Context(), rights.Invite, rights.DefaultInvite())
	if err != nil {
		r.T.Fatal(err)
	}
	return inv.Text
}

// AwaitMembers waits until a peer knows this number of members.
func AwaitMembers(t testing.TB, p *Peer, want int) {
	t.Helper()
	kubotest.Eventually(t, Timeout, fmt.Sprintf("%d members", want), func() error {
		a, err := p.Get(t.Context(), members.GetAgreement)
		if err == nil && a.Members != want {
			err = fmt.Errorf("%d members, want %d", a.Members, want)
		}
		return err
	})
}

// Must returns v, or panics if there is an error.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// NoError ends the test if there is an error.
func NoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// HTTP returns a client that sends all requests to the peer's API, whatever their host is.
func (p *Peer) HTTP() *http.Client {
	dial := p.api.dial
	if p.Host == nil {
		dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", p.Dir.Socket())
		}
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// Proxy is like HTTP for the peer's IPFS proxy; see HasProxy. It also works in real time.
func (p *Peer) Proxy() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: p.proxy.dial, DisableKeepAlives: true}}
}

// Gateway is like Proxy for the peer's gateway; see HasGateway.
func (p *Peer) Gateway() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: p.gateway.dial, DisableKeepAlives: true}}
}

// Public returns the client that other modules get, for the peer's socket. It is closed when the test ends.
func (p *Peer) Public(t testing.TB) *client.Client {
	c := client.New(p.Dir.Socket(), "")
	if p.Host != nil {
		c = client.NewWithDialer(p.Dial, "")
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Dial connects to the API of a peer that runs in virtual time.
func (p *Peer) Dial(ctx context.Context) (net.Conn, error) { return p.api.dial(ctx, "", "") }
