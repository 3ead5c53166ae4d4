package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpproxy"
	"github.com/pinfold/pinfold/internal/disk/disktest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/sim"
)

func TestMain(m *testing.M) {
	disktest.UseMemory()
	os.Exit(m.Run())
}

// rig is a cluster of complete daemons in this process. They use the private network on
// loopback, and fake IPFS nodes that find every CID.
type rig struct {
	t     testing.TB
	world *ipfsclienttest.World // nil means an embedded IPFS node for each peer
	peers []*rigPeer
	net   *memory // nil means TCP on loopback
	name  string  // name of a cluster that other clusters can use as their IPFS node; "" means that they cannot
}

// memory connects peers in the memory of this process, so that they can run in virtual
// time.
type memory struct {
	*sim.MemoryNetwork
	hosts int
}

// simulated runs a test in virtual time.
func simulated(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // some goroutines of libp2p end later
		test(t)
	})
}

// elsewhere returns a rig for peers that found another cluster.
func (r *rig) elsewhere() *rig { return &rig{t: r.t, world: r.world, net: r.net} }

type rigPeer struct {
	*client.Client
	api  localAPI
	host *sim.HostConfig // nil means TCP on loopback
	dir  datadir.Dir
	node ipfsclient.Node
	d    *daemon.Daemon
	stop context.CancelFunc
	done chan error

	version string // version of pinfold that the peer claims to have
}

// embeddedNode is a simulated node for which the IPFS proxy works, except for the commands
// that need the methods of httpproxy.Embedded.
type embeddedNode struct {
	ipfsclient.Node
	httpproxy.Embedded
}

func (n embeddedNode) Reader(ctx context.Context) ipld.DAGService { return n.Node.Reader(ctx) }

func (embeddedNode) Offline(ctx context.Context) context.Context { return ctx }

const rigPatience = 5 * time.Minute

// newRig starts a cluster. In a test it must run in virtual time.
func newRig(t testing.TB, peers int, set map[string]string) *rig {
	t.Helper()
	r := newRigOverTCP(t, 0, nil)
	if _, ok := t.(*testing.T); ok {
		r.net = &memory{MemoryNetwork: sim.NewMemoryNetwork(time.Millisecond)}
	}
	for range peers {
		r.join(set)
	}
	return r
}

func newRigOverTCP(t testing.TB, peers int, set map[string]string) *rig {
	t.Helper()
	r := &rig{t: t, world: &ipfsclienttest.World{Open: true, SimulatedDAG: ipfsclienttest.Everything}}
	for range peers {
		r.join(set)
	}
	return r
}

// join adds a peer, and returns when all members know it. The first peer founds the
// cluster.
func (r *rig) join(set map[string]string) *rigPeer {
	r.t.Helper()
	return r.add(r.prepare(set), "")
}

// add adds a prepared peer. If link is not empty, it is the invite of a link with the
// cluster that the peer uses as its IPFS node.
func (r *rig) add(p *rigPeer, link string) *rigPeer {
	r.t.Helper()
	switch {
	case len(r.peers) > 0:
		inv, err := client.Call(r.t.Context(), r.peers[0], members.Invite, members.DefaultInvite())
		if err != nil {
			r.t.Fatal(err)
		}
		if _, err := daemon.Join(r.t.Context(), p.options(), inv.Text); err != nil {
			r.t.Fatal(err)
		}
	case r.name != "":
		if _, err := daemon.Init(r.t.Context(), p.options(), r.name); err != nil {
			r.t.Fatal(err)
		}
	}
	if link != "" {
		if _, err := p.useCluster(link); err != nil {
			r.t.Fatal(err)
		}
	}
	r.start(p)
	r.peers = append(r.peers, p)
	for _, q := range r.peers {
		awaitMembers(r.t, q, len(r.peers))
	}
	return p
}

func (r *rig) prepare(set map[string]string) *rigPeer {
	r.t.Helper()
	dir, err := os.MkdirTemp("", "pfd") // paths of unix sockets must be short
	if err != nil {
		r.t.Fatal(err)
	}
	p := &rigPeer{dir: datadir.Dir(filepath.Join(dir, "p"))}
	if r.world != nil {
		p.node = r.world.Node()
		if set["proxy.listen"] != "" || r.name != "" {
			p.node = embeddedNode{Node: p.node}
		}
	}
	if r.net != nil {
		host := r.net.HostConfig(r.net.hosts)
		r.net.hosts++
		p.host = &host
	}
	p.Client = p.connect()
	if err := os.MkdirAll(string(p.dir), 0o700); err != nil {
		r.t.Fatal(err)
	}
	flags := map[string]string{
		"name": fmt.Sprintf("p%d", len(r.peers)+1), "give": "1TB", "network.listen": "/ip4/127.0.0.1/tcp/0",
		"network.mdns": "false", "network.bootstrap": "", "network.port_map": "false", "network.relay": "false", "network.heartbeat": "2s", "gateway.listen": "", "api.listen": "", "proxy.listen": "",
	}
	for k, v := range set {
		flags[k] = v
	}
	cfg, err := p.dir.LoadConfig(flags)
	if err != nil {
		r.t.Fatal(err)
	}
	if err := p.dir.SaveConfig(cfg); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		if p.stop != nil {
			r.end(p)
		}
		p.Close()
		os.RemoveAll(dir)
	})
	return p
}

// run starts a peer without waiting.
func (r *rig) run(p *rigPeer) {
	r.t.Helper()
	d, err := daemon.New(r.t.Context(), p.options())
	if err != nil {
		r.t.Fatal(err)
	}
	p.runs(d)
}

// connect returns another client for the peer's API.
func (p *rigPeer) connect() *client.Client {
	if p.host != nil {
		return client.NewWithDialer("http://pinfold", p.api.dial)
	}
	return client.New(p.dir.Socket(), "")
}

func (p *rigPeer) options() daemon.Options {
	o := daemon.Options{Dir: p.dir, Node: p.node, Version: p.version}
	if p.host != nil {
		o.API = p.api.listen()
		o.Network = func(c *gossip.Config) {
			c.Listen, c.NewHost = []ma.Multiaddr{p.host.Listen}, p.host.NewHost
		}
	}
	return o
}

func (p *rigPeer) runs(d *daemon.Daemon) {
	var ctx context.Context
	ctx, p.stop = context.WithCancel(context.Background())
	p.d, p.done = d, make(chan error, 1)
	go func() { p.done <- d.Run(ctx) }()
}

func (r *rig) start(p *rigPeer) {
	r.t.Helper()
	r.run(p)
	kubotest.Eventually(r.t, rigPatience, "the peer is a member", func() error {
		a, err := client.Get(r.t.Context(), p, members.GetAgreement)
		if err == nil && a.Members <= len(r.peers) {
			err = fmt.Errorf("it knows %d members", a.Members)
		}
		return err
	})
}

func (r *rig) end(p *rigPeer) {
	p.stop()
	p.stop = nil
	if err := <-p.done; err != nil && !errors.Is(err, context.Canceled) {
		r.t.Errorf("peer %s: %v", p.dir, err)
	}
}

// list waits until every peer lists that many pins.
func (r *rig) all(count int) {
	r.t.Helper()
	kubotest.Eventually(r.t, rigPatience, fmt.Sprintf("all peers know %d pins", count), func() error {
		for _, p := range r.peers {
			a, err := client.Get(r.t.Context(), p, members.GetAgreement)
			if err != nil {
				return err
			}
			if int(a.Count) != count {
				return fmt.Errorf("%s knows %d", p.dir, a.Count)
			}
		}
		return nil
	})
}

// setPolicy changes the policy at the first peer, and waits until every peer has the change.
func (r *rig) setPolicy(key, value string) {
	r.t.Helper()
	want, err := client.Call(r.t.Context(), r.peers[0], members.SetPolicy, api.BodyOf(map[string]string{key: value}))
	if err != nil {
		r.t.Fatal(err)
	}
	for _, p := range r.peers {
		kubotest.Eventually(r.t, rigPatience, "every peer has the new policy", func() error {
			got, err := client.Get(r.t.Context(), p, members.GetPolicy)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("%s has %v", p.dir, got)
			}
			return err
		})
	}
}

// simulatedCID returns the i-th CID of data that does not exist.
func simulatedCID(i int) cid.Cid {
	h, err := multihash.Sum(fmt.Appendf(nil, "imagined %d", i), multihash.SHA2_256, -1)
	if err != nil {
		panic(err) // sha2-256 is always available
	}
	return cid.NewCidV1(cid.Raw, h)
}

func pinNumber(i int) pinset.Pin {
	return pinset.Pin{CID: simulatedCID(i), Name: fmt.Sprintf("pin number %d", i)}
}
