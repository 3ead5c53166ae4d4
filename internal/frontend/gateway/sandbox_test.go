package gateway

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func TestOnlyOwnWebsitesGetAnOrigin(t *testing.T) {
	s := newSite(t)
	website := s.folder(map[string]cid.Cid{"index.html": s.file("<p>Welcome")})
	s.pins[website] = pinset.Pin{CID: website, Mode: pinset.Recursive}
	const gateway, chrome, safari = "http://127.0.0.1:8081", "Chrome/140.0 Safari/537.36", "Version/18.0 Safari/605.1.15"
	own := func(c cid.Cid) string { return "http://" + c.String() + ".localhost:8081" }
	for _, row := range []struct {
		name             string
		who              reader
		browser, address string
		status           int
		location, policy string
	}{
		{"website", member, chrome, gateway + at(website, "/?q=1"), 302, own(website) + at(website, "/?q=1"), pageSandbox},
		{"website in Safari", member, safari, gateway + at(website, "/"), 200, "", pageSandbox},
		{"website at its name", member, chrome, own(website) + at(website, "/"), 200, "", websiteSandbox},
		{"link from the top", member, chrome, own(website) + "/style.css", 302, at(website, "/style.css"), pageSandbox},
		{"another pin", member, chrome, own(website) + at(s.holiday, "/"), 302, "http://localhost:8081" + at(s.holiday, "/"), pageSandbox},
		{"way up", member, chrome, own(website) + at(website, "/../"+s.diary.String()), 302, "http://localhost:8081" + at(website, "/../"+s.diary.String()), pageSandbox},
		{"folder", member, chrome, gateway + at(s.holiday, "/"), 200, "", pageSandbox},
		{"folder at its name", member, chrome, own(s.holiday) + at(s.holiday, "/diary.txt"), 200, "", pageSandbox},
		{"no pin", member, chrome, own(s.private) + at(s.private, ""), 404, "", pageSandbox},
		{"stranger", stranger, chrome, own(website) + at(website, "/"), 404, "", pageSandbox},
		{"film", member, chrome, gateway + at(s.holiday, "/beach.txt?filename=a.webm"), 200, "", mediaSandbox},
	} {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, row.address, nil)
		rules := httpserver.Rules{Socket: true}
		r.Header.Set("User-Agent", row.browser)
		r.Header.Set("Sec-Fetch-Dest", "document")
		row.who(r, &rules)
		s.newHandler(rules).ServeHTTP(w, r)
		h := w.Header()
		if w.Code != row.status || h.Get("Location") != row.location || h.Get("Content-Security-Policy") != row.policy {
			t.Errorf("%s: status %d, headers %v; want %d, location %q, policy %q", row.name, w.Code, h, row.status, row.location, row.policy)
		}
		if w.Code == http.StatusOK && h.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s: other websites can read it", row.name)
		}
	}
}
