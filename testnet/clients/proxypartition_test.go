//go:build secondtier

package clients

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// rpc sends a request that must succeed, and returns the body of the response.
func (p *peer) rpc(path string) string {
	p.t.Helper()
	r := ask(p.t, p.api, request{path: path})
	if r.status != 200 || r.trailer != "" {
		p.t.Fatalf("%s: %d %s %s", path, r.status, r.body, r.trailer)
	}
	return r.body
}

// rpcFails sends a request whose error must contain a text.
func (p *peer) rpcFails(path, want string) {
	p.t.Helper()
	if r := ask(p.t, p.api, request{path: path}); r.status == 200 || !strings.Contains(r.body, want) {
		p.t.Errorf("%s: %d %s, want an error with %q", path, r.status, r.body, want)
	}
}

// succeeds runs a command that must succeed, and returns its output.
func (p *peer) succeeds(args ...string) string {
	p.t.Helper()
	out, code := p.pinfold(args...)
	if code != 0 {
		p.t.Fatalf("%q: exit code %d: %s", args, code, out)
	}
	return out
}

func (p *peer) lists(k string) bool { return strings.Contains(p.rpc("pin/ls?type=recursive"), k) }

func (p *peer) awaitListed(k string) {
	p.t.Helper()
	kubotest.Eventually(p.t, testTimeout, "the CID is listed", func() error {
		if !p.lists(k) {
			return errors.New(p.rpc("pin/ls?type=recursive"))
		}
		return nil
	})
}

func (p *peer) followProxy(other *peer) {
	p.t.Helper()
	port := other.api[strings.LastIndexByte(other.api, ':')+1:]
	p.succeeds("follow", "add", "node:/ip4/127.0.0.1/tcp/"+port, "--name", "other")
}

func TestProxyListsFollowedPinsWithoutEchoingThem(t *testing.T) {
	t.Parallel()
	ring := []*peer{startPeer(t, nil), startPeer(t, nil), startPeer(t, nil)}
	own := make([]string, len(ring))
	for i, p := range ring {
		for _, other := range ring { // private clusters give each other no blocks
			own[i] = bring(t, other, fmt.Sprint("pinned in cluster ", i))
		}
		p.rpc("pin/add?arg=" + own[i])
	}
	a, b, c := ring[0], ring[1], ring[2]

	b.followProxy(a)
	b.awaitListed(own[0])
	c.followProxy(b)
	c.awaitListed(own[0])
	a.followProxy(c)
	a.awaitListed(own[1])

	b.rpcFails("pin/ls?arg="+own[0], `is not pinned by you; the cluster keeps it for \"follow:other\"`)
	b.rpcFails("pin/rm?arg="+own[0], `"Message":"not pinned or pinned indirectly"`)
	b.rpcFails("pin/rm?arg="+own[0]+"&arg="+own[1], "follow:other")
	if !b.lists(own[0]) || b.lists(own[1]) {
		t.Errorf("pin/rm must remove only the caller's pin %s: %s", own[1], b.rpc("pin/ls"))
	}

	a.rpc("pin/rm?arg=" + own[0])
	a.succeeds("follow", "sync", "other")
	if pins := statusOf(t, a, own[0]).Pins; len(pins) > 0 {
		t.Errorf("the removed pin has come back: %+v", pins)
	}
}

func TestProxyWhileTheOnlyHolderIsOffline(t *testing.T) {
	t.Parallel()
	peers := startClusterWith(t, [][]string{{"give=0"}, nil})
	p, holder := peers[0], peers[1]
	kept, removed := bring(t, holder, "kept"), bring(t, holder, "removed")
	p.rpc("pin/add?arg=" + kept + "&arg=" + removed)
	created := time.Now().Unix() // pins have whole seconds
	kubotest.Eventually(t, testTimeout, "the sizes are published", func() error {
		if out := p.succeeds("pin", "ls"); !strings.Contains(out, "4 B") || !strings.Contains(out, "7 B") || time.Now().Unix() == created {
			return errors.New(out)
		}
		return nil
	})
	p.rpc("pin/rm?arg=" + removed)
	p.succeeds("pin", "add", world, "--wait=seen:2") // the holder is heard once more
	holder.stop()

	p.rpcFails("pin/add?arg="+hello, "no member that is online can take the data (p2: offline)")
	p.rpcFails("pin/add?pinfold-wait=min&timeout=1s&arg="+removed, "p2: offline")
	p.rpc("pin/add?name=again&arg=" + kept) // the holder's report no longer counts after this
	for k, want := range map[string]bool{kept: true, removed: false, hello: false} {
		if got := p.lists(k); got != want {
			t.Errorf("%s is listed: %t", k, got)
		}
	}
}

func TestUpdateKeepsTheOldPinWhileAHolderIsOffline(t *testing.T) {
	t.Parallel()
	peers := startCluster(t, 2)
	p := peers[0]
	first, second, third := bring(t, p, "first"), bring(t, p, "second"), bring(t, p, "third")
	p.rpc("pin/add?arg=" + first)
	peers[1].stop()

	p.rpc("pin/update?arg=" + first + "&arg=" + second)
	p.succeeds("pin", "update", second, third, "--wait-timeout", "1m")
	for _, k := range []string{first, second, third} {
		if got := p.lists(k); got != (k == third) {
			t.Errorf("%s is listed: %t", k, got)
		}
		if len(statusOf(t, p, k).Pins) == 0 {
			t.Errorf("%s is gone, although the new pin has one copy", k)
		}
	}

	ask(t, p.api, request{path: "block/put?pin=true", files: []file{{"f", "first", false}}})
	if !p.lists(first) {
		t.Error("data that was added again is still about to be replaced")
	}
}
