//go:build secondtier

package clients

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/httpproxy"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// added adds files and returns the last CID.
func added(t *testing.T, p *peer, query string, files ...file) string {
	t.Helper()
	r := ask(t, p.api, request{path: "add?" + query, files: files})
	lines := strings.Split(strings.TrimSpace(r.body), "\n")
	var m struct{ Hash string }
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &m); err != nil || m.Hash == "" {
		t.Fatalf("add: %d %s %s", r.status, r.body, r.trailer)
	}
	return m.Hash
}

func TestBlockRmKeepsNeededBlocks(t *testing.T) {
	p := startPeer(t, nil)
	added(t, p, "", tree()...)
	inFiles := added(t, p, "pin=false&to-files=/kept", file{"f", "only in the MFS", false})
	asRaw := func(k string) string { return cid.NewCidV1(cid.Raw, cid.MustParse(k).Hash()).String() }
	for k, says := range map[string]string{rootOfD: "pinned: recursive", childOfD: "pinned via " + rootOfD, asRaw(childOfD): "pinned via", asRaw(rootOfD): "needed by", inFiles: "needed by"} {
		if r := ask(t, p.api, request{path: "block/rm?force=true&arg=" + k}); !strings.Contains(r.body, `"Error":"`+says) {
			t.Errorf("%s: %d %s, want %s", k, r.status, r.body, says)
		}
		if r := ask(t, p.api, request{path: "block/stat?offline=true&arg=" + k}); r.status != 200 {
			t.Errorf("%s is gone: %s", k, r.body)
		}
	}
}

func TestWebUI(t *testing.T) {
	over := func(t *testing.T, kubo *kubotest.Daemon) {
		p := startPeer(t, kubo)
		if kubo != nil && os.Getenv(kubotest.BinaryVariable) == "" {
			q := request{method: "GET", path: "/webui/"}
			if want, got := ask(t, p.kubo, q).header.Get("Location"), ask(t, p.api, q).header.Get("Location"); got != ".."+want+"/" {
				t.Errorf("redirects to %s, but Kubo to %s", got, want)
			}
		}

		ui := "/ipfs/" + added(t, p, "wrap-with-directory=true", file{"index.html", "<p>start", false}, file{"main.js", "run()", false})
		other := added(t, p, "", file{"f", "<p>another page", false})
		usual := httpproxy.WebUIPath
		httpproxy.WebUIPath = ui
		t.Cleanup(func() { httpproxy.WebUIPath = usual })

		type header = map[string]string
		link := header{"Referer": "https://site.example/", "Sec-Fetch-Mode": "navigate", "Sec-Fetch-Dest": "document"}
		for _, tc := range []struct {
			path   string
			header header
			status int
			says   string // in Location, Content-Type and the body
		}{
			{"/webui", link, 302, ui[1:] + "/"},
			{"/webui/", nil, 302, ".." + ui + "/"},
			{ui, nil, 302, ".." + ui + "/"},
			{ui + "/", link, 200, "text/html; charset=utf-8 <p>start"},
			{ui + "/main.js", header{"Referer": p.api + ui + "/"}, 200, "javascript; charset=utf-8 run()"},
			{ui + "/nothing.js", nil, 404, ""},
			{ui + "/main.js", header{"Referer": "https://site.example/", "Sec-Fetch-Mode": "no-cors"}, 403, ""},
			{ui + "/", header{"Host": "rebound.example"}, 403, ""},
			{ui + "/", header{"X-Forwarded-For": "192.0.2.1"}, 401, ""},
			{"/ipfs/" + other, nil, 405, ""},
			{ui + "/../" + other, nil, 405, ""},
		} {
			r := ask(t, p.api, request{method: "GET", path: tc.path, header: tc.header})
			if got := r.header.Get("Location") + " " + r.header.Get("Content-Type") + " " + r.body; r.status != tc.status || !strings.Contains(got, tc.says) {
				t.Errorf("%s %v: %d %s, want %d %s", tc.path, tc.header, r.status, got, tc.status, tc.says)
			}
		}

		desktop := header{"User-Agent": "ipfs-desktop/0.47.0 (Electron 38.0.0)", "Sec-Fetch-Site": "cross-site"}
		if r := ask(t, p.api, request{path: "id", header: desktop}); r.status != 200 {
			t.Errorf("IPFS Desktop: %d %s", r.status, r.body)
		}

		desktop["Origin"] = "https://site.example"
		if r := ask(t, p.api, request{path: "id", header: desktop}); r.status != 403 {
			t.Errorf("a page that claims to be IPFS Desktop: %d %s", r.status, r.body)
		}
	}

	t.Run("embedded", func(t *testing.T) { over(t, nil) })
	t.Run("kubo", func(t *testing.T) { over(t, kubotest.Start(t)) })
}
