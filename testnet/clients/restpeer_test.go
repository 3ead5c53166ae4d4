//go:build secondtier

package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestMain(m *testing.M) { testnettest.MainAsProgram(m, disktest.UseMemory) }

// restPeer is a running daemon, which a test knows only by its addresses and its token.
type restPeer struct {
	rest  string // URL of the REST API
	proxy string // multiaddress of the IPFS proxy
	token string // token with scope admin
}

// onBothNodes runs a test with a new peer that uses Kubo, and with one that uses the
// embedded node.
func onBothNodes(t *testing.T, test func(t *testing.T, p *restPeer, embedded bool)) {
	t.Run("Kubo", func(t *testing.T) {
		t.Parallel()
		test(t, startRESTPeer(t, "", "ipfs.node=kubo", "ipfs.api="+kubotest.Start(t).API), false)
	})
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		test(t, startRESTPeer(t, ""), true)
	})
}

// startRESTPeer starts a daemon with the given settings. If the invite is "", the daemon
// creates a cluster.
func startRESTPeer(t *testing.T, invite string, settings ...string) *restPeer {
	t.Helper()
	usual := []string{"name=p1", "give=8GB", "api.listen=127.0.0.1:0", "proxy.listen=127.0.0.1:0"}
	started := testnettest.StartPeerIn(t, testnettest.NewDir(t), invite, testnettest.Settings(append(usual, settings...)...))
	token, err := os.ReadFile(datadir.Dir(started.Dir).Token())
	check(t, err)
	p := &restPeer{rest: "http://127.0.0.1:" + portOf(started.REST), proxy: "/ip4/127.0.0.1/tcp/" + portOf(started.Proxy), token: strings.TrimSpace(string(token))}
	p.await(t, "/peers", `"state":"active"`, 1)
	return p
}

func portOf(url string) string { return url[strings.LastIndexByte(url, ':')+1:] }

// call sends a request such as "GET /id" to the REST API, and returns the status and the
// body of the response. If file is not "", the request uploads a file with this content.
func (p *restPeer) call(t *testing.T, request, file string) (status int, body string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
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
func (p *restPeer) await(t *testing.T, path, text string, n int) {
	t.Helper()
	kubotest.Eventually(t, testTimeout, fmt.Sprintf("%s contains %s %d times", path, text, n), func() error {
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
