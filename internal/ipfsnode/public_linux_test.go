//go:build secondtier

package ipfsnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/routing"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// publicKubo is a Kubo that serves the public DHT.
type publicKubo struct {
	*ipfsclient.Client
	api  string
	addr ma.Multiaddr
}

func startPublicKubo(t *testing.T, ip string, bootstrap ...string) publicKubo {
	t.Helper()
	d := kubotest.Start(t, kubotest.Set("Addresses.Swarm", []string{"/ip4/" + ip + "/tcp/4001"}), kubotest.Set("Swarm.AddrFilters", nil),
		kubotest.Set("Provide.DHT.SweepEnabled", false), // so that routing/provide announces at once
		kubotest.Set("Routing.Type", "dhtserver"), kubotest.Set("Provide.Enabled", true), kubotest.Set("Bootstrap", bootstrap))
	client, err := ipfsclient.New(ipfsclient.Config{API: d.API})
	if err != nil {
		t.Fatal(err)
	}
	_, api, err := manet.DialArgs(ma.StringCast(d.API))
	if err != nil {
		t.Fatal(err)
	}
	return publicKubo{client, api, ma.StringCast("/ip4/" + ip + "/tcp/4001/p2p/" + d.ID)}
}

// finds returns an error if the DHT does not say that a node has a block.
func (k publicKubo) finds(c cid.Cid, id peer.ID) error {
	resp, err := (&http.Client{Timeout: 5 * time.Second}).Post("http://"+k.api+"/api/v0/routing/findprovs?num-providers=1&arg="+c.String(), "", nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	// The response also names the nodes that Kubo asks. Without a provider, it searches until the timeout.
	for events := json.NewDecoder(resp.Body); ; {
		var e routing.QueryEvent
		if err := events.Decode(&e); err != nil {
			return fmt.Errorf("%s is not among the providers of %s: %w", id, c, err)
		}
		if e.Type == routing.Provider && slices.ContainsFunc(e.Responses, func(p *peer.AddrInfo) bool { return p.ID == id }) {
			return nil
		}
	}
}

func TestPublicNetwork(t *testing.T) {
	if !kubotest.InOwnNetwork(t) {
		return
	}
	first := startPublicKubo(t, "11.1.0.1")
	second := startPublicKubo(t, "11.2.0.1", first.addr.String())
	bootstrap, err := peer.AddrInfosFromP2pAddrs(first.addr)
	if err != nil {
		t.Fatal(err)
	}

	var public atomic.Bool
	n := testNode(t, func(c *Config) {
		c.Listen = []ma.Multiaddr{ma.StringCast("/ip4/11.3.0.1/tcp/4001")}
		c.Allowed = func(peer.ID) bool { return false }
		c.Nodes = publicnodes.New(bootstrap...)
		c.Records = dssync.MutexWrap(ds.NewMapDatastore())
		c.Public = public.Load
	})
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- n.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	}()

	theirs := add(t, second, file(noise(1, 1_000_000)), pinset.AddOptions{}, "theirs")
	kubotest.Eventually(t, tiertest.Hang, "Kubo has announced its file", func() error {
		resp, err := http.Post("http://"+second.api+"/api/v0/routing/provide?arg="+theirs.String(), "", nil)
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		_, _ = io.Copy(io.Discard, resp.Body) // the search shows whether it has worked

		_, id := peer.SplitAddr(second.addr)
		return first.finds(theirs, id)
	})

	fetch, stop := context.WithTimeout(ctx, 2*time.Minute)
	defer stop()
	if err := n.Pin(fetch, theirs, pinset.PinOptions{}); err != nil {
		t.Fatalf("fetch data of a public Kubo: %v", err)
	}

	for _, areMembers := range []bool{false, true} {
		isMember := func(peer.ID) bool { return areMembers }
		if n.LacksNetwork(ctx, isMember) != areMembers || second.LacksNetwork(ctx, isMember) != areMembers {
			t.Errorf("the other nodes are members: %t; only strangers must count as the public network", areMembers)
		}
	}

	resp, err := http.Post("http://"+second.api+"/api/v0/name/publish?arg=/ipfs/"+theirs.String(), "", nil)
	if err != nil {
		t.Fatal(err)
	}

	resp.Body.Close()
	key, _ := second.addr.ValueForProtocol(ma.P_P2P)
	if got, err := n.ResolveName(fetch, "/ipns/"+key, 0); err != nil || got != "/ipfs/"+theirs.String() {
		t.Errorf("resolve the IPNS name of a public Kubo: %q, %v", got, err)
	}

	ours := add(t, n, file(noise(2, 1_000_000)), pinset.AddOptions{}, "ours")
	connect(t, first, n)
	refused, stop := context.WithTimeout(ctx, 5*time.Second)
	defer stop()

	if err := first.Pin(refused, ours, pinset.PinOptions{}); err == nil {
		t.Error("a stranger has fetched data that is for members only")
	}

	public.Store(true)
	kubotest.Eventually(t, tiertest.Hang, "the file is announced", func() error { return second.finds(ours, n.swarm.host.ID()) })
	if err := second.Pin(fetch, ours, pinset.PinOptions{}); err != nil {
		t.Errorf("a public Kubo fetches data of this node: %v", err)
	}
}

func TestConnectedNodeIsAskedWhileTheDHTIsEmpty(t *testing.T) {
	if !kubotest.InOwnNetwork(t) {
		return
	}
	stranger := testNode(t, func(c *Config) { c.Listen = []ma.Multiaddr{ma.StringCast("/ip4/11.1.0.1/tcp/4001")} })
	n := testNode(t, func(c *Config) {
		c.Listen = []ma.Multiaddr{ma.StringCast("/ip4/11.3.0.1/tcp/4001")}
		c.Allowed = func(peer.ID) bool { return false }
		c.Nodes = publicnodes.New(peer.AddrInfo{ID: "gone", Addrs: []ma.Multiaddr{ma.StringCast("/ip4/11.2.0.1/tcp/9")}})
		c.Records = dssync.MutexWrap(ds.NewMapDatastore())
	})
	connect(t, stranger, n)
	root := add(t, stranger, file(noise(1, 1_000_000)), pinset.AddOptions{}, "theirs")

	ctx, cancel := context.WithTimeout(t.Context(), tiertest.Hang)
	defer cancel()
	if err := n.Pin(ctx, root, pinset.PinOptions{}); err != nil {
		t.Error(err)
	}
}

// Kubo asks only some of its connected nodes for a block. After Connect, Kubo also asks the
// new node, but only in new requests.
func TestKuboReadsFromNodePeeredDuringRequest(t *testing.T) {
	if !kubotest.InOwnNetwork(t) {
		return
	}
	d := kubotest.Start(t, kubotest.Set("Addresses.Swarm", []string{"/ip4/11.1.0.1/tcp/4001"}), kubotest.Set("Swarm.AddrFilters", nil))
	reader, err := ipfsclient.New(ipfsclient.Config{API: d.API})
	if err != nil {
		t.Fatal(err)
	}

	holder := testNode(t, func(c *Config) { c.Listen = []ma.Multiaddr{ma.StringCast("/ip4/11.2.0.1/tcp/4001")} })
	k := add(t, holder, file([]byte("Dear Alice")), pinset.AddOptions{}, "letter")
	connect(t, holder, reader)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	opened := make(chan error, 1)
	go func() {
		_, err := reader.Open(ctx, "/ipfs/"+k.String())
		opened <- err
	}()
	kubotest.Eventually(t, tiertest.Hang, "Kubo waits for the block", func() error {
		if d.Run("bitswap", "wantlist") == "" && len(opened) == 0 {
			return errors.New("its wantlist is empty")
		}
		return nil
	})

	connect(t, reader, holder)
	if err := <-opened; err != nil {
		t.Fatal(err)
	}
}
