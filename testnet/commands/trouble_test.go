//go:build secondtier

package commands

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func answers(status int, body string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})
}

// TestHealthSaysWhyKuboCannotBeUsed checks that the commands for finding problems explain
// what is wrong with Kubo, and what the user can do.
func TestHealthSaysWhyKuboCannotBeUsed(t *testing.T) {
	t.Parallel()

	for _, tc := range []struct {
		name    string
		handler http.Handler // if nil, nothing listens at the address of Kubo
		auth    string
		why, do string
	}{
		{"nobody", nil, "", "cannot connect to this address", "ipfs daemon"},
		{"an old Kubo", answers(200, `{"Version":"0.30.0"}`), "", "version 0.30.0, want 0.40 or later", "update Kubo to 0.40 or later"},
		{"a web server", answers(200, "<html>It works!</html>"), "", "does not offer Kubo's RPC API", "pinfold config set ipfs.api "},
		{"no secret", answers(403, "403 - Forbidden"), "", "access denied: version: 403 - Forbidden (no secret is set)", "pinfold config set ipfs.auth "},
		{"a wrong secret", answers(403, "403 - Forbidden"), "bearer:wrong", "access denied", "pinfold config set ipfs.auth "},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			srv := httptest.NewServer(tc.handler)
			defer srv.Close()
			if tc.handler == nil {
				srv.Close()
			}

			p := testnettest.StartPeerWith(t, map[string]string{"ipfs.node": "kubo", "ipfs.api": srv.URL, "ipfs.auth": tc.auth})
			awaitProblem(t, p, "ipfs-offline")

			p.Expect(
				testnettest.Command{Args: "health", Code: 0, Text: []string{"pending: ", tc.why, tc.do}},
				testnettest.Command{Args: "add trouble_test.go", Code: 7, Text: []string{tc.why, tc.do}},
				testnettest.Command{Args: "pin add " + testnettest.MissingCID, Code: 0, Text: []string{"accepted"}},
			)

			kubotest.Eventually(t, testnettest.Timeout, "this peer has heard of the pin", func() error {
				if _, out, _ := p.Run("queue"); !strings.Contains(out, "1 waiting") {
					return fmt.Errorf("want 1 waiting in:\n%s", out)
				}
				return nil
			})

			p.Expect(
				testnettest.Command{Args: "status", Code: 0, Text: []string{"pending: the IPFS node does not work", tc.why, "1 item"}},
				testnettest.Command{Args: "status " + testnettest.MissingCID, Code: 0, Text: []string{": 0 of", tc.why}},
				testnettest.Command{Args: "queue", Code: 0, Text: []string{"pending: the IPFS node does not work", "1 waiting"}},
			)
		})
	}
}

// greeted collects the output of `pinfold up`. It stops the command after the line of the start.
type greeted struct {
	strings.Builder
	end func()
}

func (g *greeted) Write(b []byte) (int, error) {
	defer func() {
		if strings.Contains(g.String(), "event=started") {
			g.end()
		}
	}()
	return g.Builder.Write(b)
}

func TestStartSaysWhyKuboCannotBeUsed(t *testing.T) {
	srv := httptest.NewServer(answers(403, "403 - Forbidden"))
	defer srv.Close()

	repo := t.TempDir()
	if err := os.WriteFile(filepath.Join(repo, "api"), []byte(srv.URL), 0o600); err != nil {
		t.Fatal(err)
	}

	t.Setenv("IPFS_PATH", repo)
	disktest.TempHome(t)
	for _, tc := range []struct{ node, want string }{
		{"kubo", "what to do: Kubo's API needs a secret"},
		{"auto", "Kubo is running, but pinfold cannot use it"},
	} {
		t.Run(tc.node, func(t *testing.T) {
			ctx, end := context.WithCancel(t.Context())
			defer end()
			out := &greeted{end: end}
			testnettest.PeerIn(t, testnettest.NewDir(t)).RunInto(ctx, out, out, "up", "--set", "ipfs.node="+tc.node, "--set", "network.listen=/ip4/127.0.0.1/tcp/0",
				"--set", "ipfs.listen=/ip4/127.0.0.1/tcp/0", "--set", "api.listen=", "--set", "gateway.listen=", "--set", "proxy.listen=", "--set", "network.mdns=false", "--set", "network.bootstrap=", "--set", "network.port_map=false")
			if text := testnettest.Unwrap(out.String()); !strings.Contains(text, tc.want) || !strings.Contains(text, "no secret is set") {
				t.Errorf("it does not say %q:\n%s", tc.want, text)
			}
		})
	}
}

// TestPinningContinuesWhenKuboWorksAgain uses a Kubo node that denies access at first.
// When the node allows access, pinfold must continue without a restart.
func TestPinningContinuesWhenKuboWorksAgain(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t, kubotest.Syncing)
	api, err := multiaddr.NewMultiaddr(kubo.API)
	if err != nil {
		t.Fatal(err)
	}

	to, err := manet.ToNetAddr(api)
	if err != nil {
		t.Fatal(err)
	}

	pass := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: to.(*net.TCPAddr).String()})
	var open atomic.Bool
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !open.Load() {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		pass.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close) // after the peer, which can have a request open

	p := testnettest.StartPeerWith(t, map[string]string{"ipfs.node": "kubo", "ipfs.api": srv.URL})
	awaitProblem(t, p, "ipfs-offline")
	p.Expect(testnettest.Command{Args: "pin add bafkqabtimvwgy3yk", Code: 0, Text: []string{"accepted"}}) // the CID itself contains the data

	open.Store(true)
	kubotest.Eventually(t, testnettest.Timeout, "it is pinned", func() error {
		if _, out, _ := p.Run("status", "bafkqabtimvwgy3yk"); !strings.Contains(out, "  pinned  ") {
			return fmt.Errorf("want a pinned copy in:\n%s", out)
		}
		return nil
	})

	// The status of a CID asks the holders. The health counts by their reports, which come a moment later.
	awaitProblem(t, p, "only-member")
	p.Expect(testnettest.Command{Args: "health", Code: 7, Text: []string{"warning: you are the only member", "no other member has a copy"}}) // and no other problem
}

// awaitProblem waits until `pinfold health` shows the problem with a code.
func awaitProblem(t *testing.T, p testnettest.Peer, code string) {
	t.Helper()
	kubotest.Eventually(t, testnettest.Timeout, "health", func() error {
		if _, out, _ := p.Run("health"); !strings.Contains(out, code) {
			return fmt.Errorf("want %s in:\n%s", code, out)
		}
		return nil
	})
}

func TestJoinWithoutOnlineMembers(t *testing.T) {
	t.Setenv("PINFOLD_NETWORK_BOOTSTRAP", "") // with the public IPFS network, join tries for 90 s
	var invite string
	t.Run("before", func(t *testing.T) { invite = testnettest.StartPeer(t, "alice", "").Invite() })
	testnettest.PeerIn(t, testnettest.NewDir(t)).Expect(testnettest.Command{Args: "join --no-wait " + invite, Code: 7, Text: []string{"join cluster", "ask for a new invite"}})
}

func TestJoinTheOwnClusterAgain(t *testing.T) {
	t.Parallel()
	p := testnettest.StartPeer(t, "alice", "")
	p.Expect(testnettest.Command{Args: "join --name bob --give 5GB " + p.Invite(), Code: 0, Text: []string{"this computer is already in cluster \"alice's cluster\"",
		"the options were ignored", "pinfold --dir DIR join"}})
}
