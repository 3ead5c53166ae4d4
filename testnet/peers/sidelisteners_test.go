//go:build secondtier

package peers_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestMetricsAndPinningServiceHaveTheirOwnPorts(t *testing.T) {
	t.Parallel()
	o := computerOptions(t, "ann")
	metrics := "127.0.0.1:" + testnettest.FreePort(t)
	pinning := "127.0.0.1:" + testnettest.FreePort(t)
	o.Flags["metrics.listen"] = metrics
	o.Flags["pinning.listen"] = pinning
	o.Flags["api.anonymous"] = "read,pin"
	runComputer(t, o, "archive")
	moved := daemontest.PinNumber(1)
	moved.Metadata = map[string]string{"year": "2019"}
	if _, err := clienttest.Pin(t.Context(), restclient.New(o.Dir.Socket(), ""), moved, ""); err != nil {
		t.Fatal(err)
	}

	byCID := pinning + "/pins/" + moved.CID.String()

	for _, step := range []struct {
		method, url, body string
		header            map[string]string
		status            int
		answer            string
	}{
		{"GET", metrics + "/metrics", "", map[string]string{"Host": "nas.example.org"}, 200, "pinfold_pins"},
		{"GET", metrics + "/metrics", "", map[string]string{"Host": "evil.example.org", "Sec-Fetch-Site": "same-origin"}, 403, ""},
		{"GET", metrics + "/id", "", nil, 404, ""},
		{"GET", pinning + "/id", "", nil, 404, ""},
		{"GET", byCID, "", nil, 200, `"year":"2019"`},
		{"GET", byCID, "", map[string]string{"Authorization": "Bearer anything"}, 200, ""},
		{"GET", byCID, "", map[string]string{"Authorization": "Bearer pinfold-token-revoked"}, 401, ""},
		{"DELETE", byCID, "", map[string]string{"Origin": "https://example.org"}, 403, ""},
		{"DELETE", byCID, "", map[string]string{"X-Forwarded-For": "192.0.2.1"}, 401, ""},
		{"POST", pinning + "/pins", `{"cid":"` + moved.CID.String() + `"}`, nil, 202, ""},
		{"DELETE", byCID, "", nil, 202, ""},
		{"GET", byCID, "", nil, 404, ""},
	} {
		r := daemontest.Must(http.NewRequest(step.method, "http://"+step.url, strings.NewReader(step.body)))
		r.Close = true
		r.Host = step.header["Host"]
		for name, value := range step.header {
			r.Header.Set(name, value)
		}
		resp := daemontest.Must(http.DefaultClient.Do(r))
		body := string(daemontest.Must(io.ReadAll(resp.Body)))
		resp.Body.Close()
		if resp.StatusCode != step.status || !strings.Contains(body, step.answer) {
			t.Errorf("%s %s with %v: %d %.300s, want %d %s", step.method, step.url, step.header, resp.StatusCode, body, step.status, step.answer)
		}
	}
}
