package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/internal/disk/disktest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// patience is the timeout for operations that should succeed.
const patience = time.Minute

func TestMain(m *testing.M) { testnettest.MainAsProgram(m, disktest.UseMemory) }

// peer is a running daemon.
type peer struct {
	rest  string // URL of the REST API
	proxy string // multiaddress of the IPFS proxy
	token string // token with scope admin
}

// onBothNodes runs a test with a new peer that uses Kubo, and with one that uses the
// embedded node.
func onBothNodes(t *testing.T, test func(t *testing.T, p *peer, embedded bool)) {
	t.Run("Kubo", func(t *testing.T) {
		t.Parallel()
		test(t, startPeer(t, "", "ipfs.node=kubo", "ipfs.api="+kubotest.Start(t).API), false)
	})
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		test(t, startPeer(t, ""), true)
	})
}

// startPeer starts a daemon with the given settings. If the invite is "", the daemon
// creates a cluster.
func startPeer(t *testing.T, invite string, settings ...string) *peer {
	t.Helper()
	temp, err := os.MkdirTemp("", "pfc") // t.TempDir is too long for a unix socket
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(temp) })
	opts := daemon.Options{Dir: datadir.Dir(filepath.Join(temp, "p")), Version: "test", Flags: map[string]string{
		"name": "p1", "give": "8GB", "gateway.listen": "", "api.listen": "127.0.0.1:0", "proxy.listen": "127.0.0.1:0", "ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0",
		"network.listen": "/ip4/127.0.0.1/tcp/0", "network.mdns": "false", "network.bootstrap": "", "network.port_map": "false", "network.relay": "false",
	}}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		opts.Flags[key] = value
	}
	if invite != "" {
		_, err := daemon.Join(t.Context(), opts, invite)
		check(t, err)
	}
	d, err := daemon.New(t.Context(), opts)
	check(t, err)
	info := d.StartInfo(t.Context())
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- d.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("daemon: %v", err)
		}
	})
	token, err := os.ReadFile(opts.Dir.Token())
	check(t, err)
	p := &peer{rest: "http://127.0.0.1:" + httpPort(info.API), proxy: "/ip4/127.0.0.1/tcp/" + httpPort(info.Proxy), token: strings.TrimSpace(string(token))}
	p.await(t, "/peers", `"state":"active"`, 1)
	return p
}

// httpPort returns the port of the first address that is not a unix socket.
func httpPort(addresses []string) string {
	for _, a := range addresses {
		if strings.HasPrefix(a, "http") {
			return a[strings.LastIndexByte(a, ':')+1:]
		}
	}
	return ""
}

// call sends a request such as "GET /id" to the REST API, and returns the status and the
// body of the response. If file is not "", the request uploads a file with this content.
func (p *peer) call(t *testing.T, request, file string) (status int, body string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if file != "" {
		file = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f.txt\"\r\n\r\n" + file + "\r\n--b--\r\n"
	}
	r, err := http.NewRequestWithContext(ctx, method, p.rest+path, strings.NewReader(file))
	check(t, err)
	if file != "" {
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
	}
	r.SetBasicAuth("any", p.token)
	resp, err := http.DefaultClient.Do(r)
	check(t, err)
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, string(raw)
}

// await waits until the response for a path of the REST API contains a text at least n times.
func (p *peer) await(t *testing.T, path, text string, n int) {
	t.Helper()
	kubotest.Eventually(t, patience, fmt.Sprintf("%s contains %s %d times", path, text, n), func() error {
		if _, body := p.call(t, "GET "+path, ""); strings.Count(body, text) < n {
			return errors.New(body)
		}
		return nil
	})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
