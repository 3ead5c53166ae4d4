//go:build secondtier

package clients

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// startCluster starts a cluster of n peers with embedded nodes.
func startCluster(t *testing.T, n int) []*peer {
	t.Helper()
	return startClusterWith(t, make([][]string, n))
}

// startClusterWith starts a cluster with one peer for each list of settings.
func startClusterWith(t *testing.T, set [][]string) []*peer {
	t.Helper()
	n := len(set)
	peers := []*peer{startPeer(t, nil, set[0]...)}
	for i := 1; i < n; i++ {
		inv, err := restclient.New(peers[0].dir.Socket(), "").Call(t.Context(), rights.Invite, rights.InviteOptions{Uses: 1, Kubo: true})
		if err != nil {
			t.Fatal(err)
		}
		peers = append(peers, joinPeer(t, inv.Text, append([]string{fmt.Sprint("name=p", i+1)}, set[i]...)...))
	}

	for _, p := range peers {
		kubotest.Eventually(t, testTimeout, "all are members", func() error {
			if r := ask(t, p.api, request{path: "id"}); !strings.Contains(r.body, fmt.Sprintf(`"Peers":%d`, n)) {
				return errors.New(r.body)
			}
			return nil
		})
	}
	return peers
}

// Then pin/ls shows the pin on every peer.
func TestPinAddWaitsForMinimumCopies(t *testing.T) {
	t.Parallel()
	peers := startCluster(t, 3)
	added := ask(t, peers[0].api, request{path: "add?pinfold-wait=min", files: []file{{"big", strings.Repeat("truth", 200000), false}}})
	_, rest, _ := strings.Cut(added.body, `"Hash":"`)
	k, _, ok := strings.Cut(rest, `"`)
	if !ok || added.trailer != "" {
		t.Fatalf("add answers %d %s %s, want a hash and no error", added.status, added.body, added.trailer)
	}
	if r := ask(t, peers[0].api, request{path: "pin/ls?arg=" + k}); r.status != 200 {
		t.Errorf("after add: %s", r.body)
	}

	for _, p := range peers[1:] { // the pin itself is on its way to them
		kubotest.Eventually(t, testTimeout, "the others list it", func() error {
			if r := ask(t, p.api, request{path: "pin/ls?arg=" + k}); r.status != 200 {
				return errors.New(r.body)
			}
			return nil
		})
	}

	held := 0
	for _, p := range peers {
		if r := ask(t, p.api, request{path: "repo/gc"}); r.status != 200 {
			t.Fatalf("repo/gc answers %d %s, want 200", r.status, r.body)
		}
		s, err := restclient.New(p.dir.Socket(), "").Self(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if s.Used >= 1000000 {
			held++
		}
	}

	if held < 2 {
		t.Errorf("%d members hold it, want the minimum of 2", held)
	}
	const why = "context deadline exceeded"
	r := ask(t, peers[1].api, request{path: "pin/add?progress=true&timeout=1500ms&arg=" + world})
	if !strings.Contains(r.body+r.trailer, why) || strings.Contains(r.body, world) {
		t.Errorf("data that nobody has: %d %q %q", r.status, r.body, r.trailer)
	}

	for _, p := range peers {
		for _, path := range []string{"pin/ls?arg=" + world, "pin/ls?type=recursive"} {
			if r := ask(t, p.api, request{path: path}); r.status == 200 && strings.Contains(r.body, world) {
				t.Errorf("%s answers %s, want it not to list %s", path, r.body, world)
			}
		}
	}

	if r := ask(t, peers[2].api, request{path: "pin/add?pinfold-wait=accepted&arg=" + world}); r.status != 200 {
		t.Errorf("accepted: %d %s", r.status, r.body)
	}
	if r := ask(t, peers[2].api, request{path: "pin/rm?arg=" + world}); r.status != 200 {
		t.Errorf("rm: %s", r.body)
	}
}
