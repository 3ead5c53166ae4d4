//go:build secondtier

package ipfsnode

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestDelegatedRouterFindsProvider(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	provider, bootstrap := testNode(t), testNode(t)
	root := add(t, provider, file(noise(1, 1000)), pinset.AddOptions{CIDVersion: 1}, "")
	router := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/routing/v1/providers/"+root.String() {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/x-ndjson")
		fmt.Fprintln(w, `{"Schema":"peer"}`) // must not crash the node
		err := json.NewEncoder(w).Encode(map[string]any{
			"Schema": "peer", "ID": provider.swarm.host.ID(), "Addrs": provider.swarm.host.Addrs(), "Protocols": []string{"transport-bitswap"},
		})
		if err != nil {
			t.Error(err)
		}
	}))
	defer router.Close()

	broken := httptest.NewServer(http.NotFoundHandler())
	defer broken.Close()

	n := testNode(t, func(c *Config) {
		c.Nodes = publicnodes.New(peer.AddrInfo{ID: bootstrap.swarm.host.ID(), Addrs: bootstrap.swarm.host.Addrs()})
		c.Records = dssync.MutexWrap(ds.NewMapDatastore())
		c.Delegated = []string{broken.URL, router.URL}
	})
	ctx, cancel := context.WithTimeout(t.Context(), tiertest.Hang)
	defer cancel()

	if !n.LacksNetwork(ctx, n.cfg.Allowed) || provider.LacksNetwork(ctx, n.cfg.Allowed) {
		t.Error("at first, only the node that is set to use the public network must lack it")
	}
	if err := n.Pin(ctx, root, pinset.PinOptions{}); err != nil {
		t.Error(err)
	}
	if n.LacksNetwork(ctx, n.cfg.Allowed) {
		t.Error("the router's answer does not count as the public network")
	}
}

func TestRouterHearsOfNoPrivateBlock(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	provider := testNode(t)
	private := add(t, provider, file(noise(1, 1000)), pinset.AddOptions{CIDVersion: 1}, "")
	public := add(t, provider, file(noise(2, 1000)), pinset.AddOptions{CIDVersion: 1}, "")
	asked := make(chan string, 100)
	router := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.URL.Path
		http.NotFound(w, r)
	}))
	defer router.Close()

	bootstrap := testNode(t)
	n := testNode(t, func(c *Config) {
		c.Nodes = publicnodes.New(peer.AddrInfo{ID: bootstrap.swarm.host.ID(), Addrs: bootstrap.swarm.host.Addrs()})
		c.Records = dssync.MutexWrap(ds.NewMapDatastore())
		c.Delegated = []string{router.URL}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // a search begins after one second
	defer cancel()
	if err := n.Pin(pinset.MembersOnly(ctx), private, pinset.PinOptions{}); err == nil {
		t.Fatal("the node has found the private block")
	}

	ctx, cancel = context.WithCancel(t.Context())
	var pinning sync.WaitGroup
	pinning.Go(func() { _ = n.Pin(ctx, public, pinset.PinOptions{}) })
	if got, want := <-asked, "/routing/v1/providers/"+public.String(); got != want {
		t.Errorf("the first request is %s, want %s", got, want)
	}
	cancel()
	pinning.Wait()
}

func TestRouterCanAnswerWithJSONOrAskForAPause(t *testing.T) {
	provider := identitytest.Key(t, 1).ID()
	var asked atomic.Int32
	router := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) > 1 {
			w.Header().Set("Retry-After", "600")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		w.Header().Set("Content-Type", "application/json; charset=utf-8")
		fmt.Fprintf(w, `{"Providers":[{"Schema":"peer","ID":"%s"}]}`, provider)
	}))
	defer router.Close()

	client := &delegatedClient{url: router.URL}
	k := cid.MustParse("bafkqaaa")
	if records, err := client.FindProviders(t.Context(), k); err != nil || !records.Next() {
		t.Errorf("found no provider: %v", err)
	}
	for range 10 {
		_, _ = client.FindProviders(t.Context(), k)
	}
	if n := asked.Load(); n != 2 {
		t.Errorf("%d requests, want none after the first 429", n)
	}
}
