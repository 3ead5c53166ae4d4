package ipfsnode

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/network/trustless"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestFetchOverWebSocket(t *testing.T) {
	provider := testNode(t, func(c *Config) { c.Listen = []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0/ws")} })
	root := add(t, provider, file(noise(1, 1000)), pinset.AddOptions{CIDVersion: 1}, "")
	n := testNode(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	if err := n.Connect(ctx, provider.swarm.host.Addrs()[0].String()+"/p2p/"+provider.swarm.host.ID().String()); err != nil {
		t.Fatal(err)
	}
	if err := n.Pin(ctx, root, pinset.PinOptions{}); err != nil {
		t.Error(err)
	}
}

func TestHTTPSProviders(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	source := testNode(t)
	member := testNode(t).swarm.host
	root := add(t, source, file(noise(1, 1000)), pinset.AddOptions{CIDVersion: 1}, "")
	var requests atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		data, _ := source.LocalBlock(r.Context(), cid.MustParse(path.Base(r.URL.Path))) // the probe asks for an empty block
		_, _ = w.Write(data)                                                            // the node may hang up
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()

	_, port, _ := net.SplitHostPort(server.Listener.Addr().String()) // a listener's address is valid
	provider := peer.AddrInfo{ID: source.swarm.host.ID(), Addrs: []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/" + port + "/https")}}
	router := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		record := map[string]any{"Schema": "peer", "ID": provider.ID, "Addrs": provider.Addrs, "Protocols": []string{"transport-ipfs-gateway-http"}}
		_ = json.NewEncoder(w).Encode(record) // the node may hang up
	}))
	defer router.Close()

	n := testNode(t, func(c *Config) {
		c.Nodes = publicnodes.New(peer.AddrInfo{ID: member.ID(), Addrs: member.Addrs()})
		c.Records = dssync.MutexWrap(ds.NewMapDatastore())
		c.Delegated = []string{router.URL}
		c.Allowed = func(id peer.ID) bool { return id == member.ID() }
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	overHTTP := n.swarm.http
	byName := peer.AddrInfo{ID: provider.ID, Addrs: []ma.Multiaddr{ma.StringCast("/dns/localhost/tcp/" + port + "/https")}}
	if err := overHTTP.Connect(ctx, byName); err == nil || !strings.Contains(err.Error(), trustless.ErrPrivate.Error()) {
		t.Errorf("a name that leads to this computer: %v", err)
	}

	// From here on, the server counts as public.
	overHTTP.transport.DialContext = new(net.Dialer).DialContext
	overHTTP.transport.TLSClientConfig.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	if err := overHTTP.Connect(ctx, peer.AddrInfo{ID: member.ID(), Addrs: provider.Addrs}); err == nil || requests.Load() > 0 {
		t.Errorf("the ID of a member: %d requests, %v", requests.Load(), err)
	}
	if err := n.Pin(ctx, root, pinset.PinOptions{}); err != nil {
		t.Error(err)
	}
}
