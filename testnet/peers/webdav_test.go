//go:build secondtier

package peers_test

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/frontend/dav"
)

func TestWebDAVTokenOpensWebDAVAndNothingElse(t *testing.T) {
	t.Parallel()
	p := daemontest.NewOverTCP(t, 1, map[string]string{"api.listen": "127.0.0.1:0"}).Peers[0]
	ctx := t.Context()
	daemontest.NoError(t, p.Do(ctx, api.SetPhoneAccess, api.Switch{On: true}))
	access := dav.AccessOf(daemontest.Must(p.AddToken(ctx, dav.Token("laptop"), "")), daemontest.Must(p.Get(ctx, api.GetPhoneAccess)))
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	for _, url := range []string{access.URL, access.NetworkURL} {
		for _, tc := range []struct {
			method, path, header string
			status               int
		}{
			{"PROPFIND", "/dav", "Depth: 1", 207},
			{"PROPFIND", "/dav/.versions/", "Depth: 0", 207},
			{"OPTIONS", "/dav/", "User-Agent: Mozilla/5.0 (X11; Linux) KIO/5", 200},
			{"OPTIONS", "/dav/", "Origin: https://example.org", 403},
			{"OPTIONS", "/dav/", "Sec-Fetch-Site: cross-site", 403},
			{"PUT", "/dav/new", "", 405},
			{"GET", "/dav/../tokens", "", 404},
			{"GET", "/pins", "", 403},
			{"GET", "/psa/pins", "", 403},
			{"POST", "/add", "", 403},
			{"POST", "/login-links", "", 403},
		} {
			r := daemontest.Must(http.NewRequestWithContext(ctx, tc.method, strings.TrimSuffix(url, "/dav/")+tc.path, nil))
			r.SetBasicAuth(access.User, access.Password)
			if name, value, ok := strings.Cut(tc.header, ": "); ok {
				r.Header.Set(name, value)
			}
			resp := daemontest.Must(transport.RoundTrip(r))
			body := daemontest.Must(io.ReadAll(resp.Body))
			if resp.StatusCode != tc.status {
				t.Errorf("%s %s %s: %d %s, want %d", tc.method, r.URL, tc.header, resp.StatusCode, body, tc.status)
			}
			resp.Body.Close()
		}
	}
}
