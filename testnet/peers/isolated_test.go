package peers_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func foundIsolated(r *daemontest.Rig, set map[string]string) *daemontest.Peer {
	r.T.Helper()
	p := r.Prepare(set)
	o := p.Options()
	o.Isolated = true
	if _, err := daemon.Init(r.T.Context(), o, "medical"); err != nil {
		r.T.Fatal(err)
	}
	return r.Add(p, "")
}

// addFolder adds a folder with one file, and returns its CID.
func addFolder(t *testing.T, p *daemontest.Peer, data []byte) cid.Cid {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "file"), data, 0o600); err != nil {
		t.Fatal(err)
	}
	return p.Follow(t, follow.SourceRequest{Source: dir, Once: true}).Versions[0].CID
}

func TestIsolatedClusterRefusesWhatWouldLeak(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		ctx := t.Context()
		p := foundIsolated(daemontest.New(t, 0, nil), nil)
		errOf := func(_ any, err error) error { return err }
		policy := func(key, value string) error {
			return errOf(p.Call(ctx, rights.SetPolicy, api.BodyOf(map[string]string{key: value})))
		}
		source := func(text string) error {
			return errOf(p.Call(ctx, follow.Add, api.BodyOf(follow.SourceRequest{Source: text})))
		}
		for name, err := range map[string]error{
			"public=true": policy("public", "true"), "isolated=false": policy("isolated", "false"),
			"publish": errOf(p.Get(ctx, publish.Start)), "link": errOf(p.Call(ctx, link.Invite, api.BodyOf(link.LinkRequest{Name: "south"}))),
			"name": source("/ipns/example.org"), "list": source("list:/ipns/example.org"), "node": source("node:/ip4/192.0.2.7/tcp/5001"),
		} {
			if pinset.KindOf(err) != pinset.KindConflict || !strings.Contains(err.Error(), "isolated") {
				t.Errorf("%s: error = %v, want KindConflict because the cluster is isolated", name, err)
			}
		}

		if err := policy("replication", "1"); err != nil {
			t.Errorf("another key of the policy: %v", err)
		}
	})
}

func TestEverybodyLearnsWhoServesStrangers(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, map[string]string{"ipfs.node": "embedded"})
		r.Join(map[string]string{"ipfs.node": "kubo"})
		await := func(want ...string) {
			t.Helper()
			kubotest.Eventually(t, daemontest.Timeout, "health and peers name the members", func() error {
				var listed, warned []string
				for p, err := range r.Peers[0].Peers(t.Context()) {
					if err == nil && p.ServesStrangers {
						listed = append(listed, p.Name)
					}
				}

				_, findings, err := r.Peers[0].Health(t.Context())
				if i := slices.IndexFunc(findings, func(f health.Finding) bool { return f.Code == "serves-strangers" }); i >= 0 {
					_, names, _ := strings.Cut(findings[i].Title, " from ")
					warned = []string{names}
				}
				if err == nil && (!slices.Equal(listed, want) || !slices.Equal(warned, want)) {
					err = fmt.Errorf("peers: %v, health: %v", listed, warned)
				}
				return err
			})
		}

		await("p2")
		r.SetPolicy("public", "true")
		await()
	})
}

func TestJoiningAnIsolatedClusterEndsAnonymousAccess(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		foundIsolated(r, nil)
		p := r.Join(map[string]string{"proxy.anonymous": "read"})
		if got := daemontest.Must(p.Dir.LoadConfig(nil)).Proxy.Anonymous; len(got) > 0 {
			t.Errorf("proxy.anonymous is %q", got)
		}
	})
}
