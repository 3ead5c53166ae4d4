package httpapi

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func TestLimitOnRemovalsIsNoFullDisk(t *testing.T) {
	err := pinset.Errorf(pinset.KindRefused, "unpin: %w", pinset.ErrMassRemoval).WithHint("wait")
	if p := api.NewProblem(err, 0); p.Status != http.StatusTooManyRequests || p.Type != "refused" {
		t.Errorf("got %+v, want the status 429 and the type refused", p)
	}
}

func TestNotesAreNoAlerts(t *testing.T) {
	s := serve(t, Config{})
	s.entries = []health.Finding{{Code: "paused", Severity: health.Info}}
	resp, err := http.Get(strings.Replace(s.tcp, "//", "//me:admin@", 1) + "/health/alerts")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); string(body) != "[]\n" {
		t.Errorf("got %s, want an empty list", body)
	}
}

func TestOnlyLocalProgramsNeedNoToken(t *testing.T) {
	read := []pinset.Scope{pinset.ScopeRead}
	open := serve(t, Config{Anonymous: read})
	proxied := serve(t, Config{Anonymous: read, Public: httpserver.PublicURL{Origin: "https://pins.example.org"}})
	for _, tc := range []struct {
		name, url string
		header    []string
		want      int
	}{
		{"a program", open.tcp + "/id", nil, 200},
		{"off by default", serve(t, Config{}).tcp + "/id", nil, 401},
		{"another scope", open.tcp + "/tokens", nil, 403},
		{"a wrong token", open.tcp + "/id", []string{"Authorization: Bearer wrong"}, 401},
		{"a foreign page", open.tcp + "/id", []string{browser, "Origin: https://example.org"}, 403},
		{"a page of this server", open.tcp + "/id", []string{browser, "Origin: " + open.tcp}, 401},
		{"the address bar", open.tcp + "/id", []string{"Sec-Fetch-Site: none"}, 401},
		{"a foreign host name", open.tcp + "/id", []string{"Host: example.org"}, 403},
		{"forwarded", open.tcp + "/id", []string{"X-Forwarded-For: 192.0.2.1"}, 401},
		{"behind a reverse proxy", proxied.tcp + "/id", nil, 401},
	} {
		if got, _, _ := ask(t, http.DefaultClient, "GET", tc.url, tc.header...); got != tc.want {
			t.Errorf("%s: status %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestOnlyAValidTokenLiftsTheChecksOfHostAndAgent(t *testing.T) {
	const valid, wrong, name = "Authorization: Bearer reader", "Authorization: Bearer wrong", "Host: cluster0:9094"
	basic := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("me:reader"))
	s := serve(t, Config{Anonymous: []pinset.Scope{pinset.ScopeRead}})
	for _, tc := range []struct {
		path   string
		header []string
		want   int
	}{
		{"/id", []string{name, valid}, 200},
		{"/id", []string{name, valid, browser}, 200},
		{"/id", []string{basic, browser}, 200},
		{"/id", []string{basic, browser, "Accept-Language: en"}, 403},
		{"/id", []string{name, wrong}, 403},
		{"/id", []string{browser, wrong}, 403},
		{"/id", []string{name}, 403},
		{"/version", []string{name}, 403},
		{"/id", []string{name, valid, "Origin: https://evil.example"}, 403},
		{"/id", []string{name, valid, "Origin: http://cluster0:9094"}, 403},
		{"/id", []string{valid, "Sec-Fetch-Site: cross-site"}, 403},
		{"/health", []string{name, wrong, "Accept: */*"}, 204},
		{"/health", []string{browser, "Accept: */*"}, 204},
		{"/health", []string{browser, "Sec-Fetch-Site: cross-site"}, 403},
		{"/health", []string{name, "Origin: https://evil.example"}, 403},
	} {
		got, header, _ := ask(t, http.DefaultClient, "GET", s.tcp+tc.path, tc.header...)
		if got != tc.want || header.Get("Www-Authenticate") != "" {
			t.Errorf("%s with %q: status %d with %v, want %d and no prompt", tc.path, tc.header, got, header, tc.want)
		}
	}
}

func TestWhatIPFSClusterIgnoresHasNoEffect(t *testing.T) {
	const refused = "refused"
	for _, tc := range []struct{ request, agent, want, named string }{
		{"POST /add?allocations=a&name=x&name=y", "curl", "name=x", `"allocations" in POST /add`},
		{"POST /add?split=true&pinfold-raid=2%2B1", "curl", "raid=2%2B1", "split"},
		{"POST /add?only-hash=true&owner=a&pin=false", "curl", "only-hash=true&owner=a&pin=false", ""},
		{"POST /add?dry-run=true", "curl", refused, ""},
		{"POST /add?pinfold-typo=1", "curl", refused, ""},
		{"POST /add?allocations=a", "pinfold", refused, ""},
		{"POST /add?split=true", "pinfold", "split=true", ""},
		{"POST /pins/x?wait=true", "curl", "", "wait"},
		{"POST /pins/x?wait=pinned", "curl", "wait=pinned", ""},
		{"POST /pins/x?replication=2&replication-min=1", "curl", "replication=2", ""},
		{"POST /pins/x?pin-update=y&name=n&mode=recursive&replication-min=0", "curl", "name=n&pin-update=y", ""},
		{"POST /pins/x?pin-update=y&unpin=true", "curl", "pin-update=y", "unpin"},
		{"DELETE /pins/x?force=true&all-versions=true", "curl", "all-versions=true&force=true", ""},
		{"GET /pins?name=a&_=17", "curl", "name=a", "_"},
		{"GET /state/export?_=17", "curl", refused, ""},
	} {
		s, err := New(Config{}, Deps{})
		if err != nil {
			t.Fatal(err)
		}
		method, target, _ := strings.Cut(tc.request, " ")
		c := &call{s: s, r: httptest.NewRequest(method, target, nil), grant: httpserver.Grant{Scopes: []pinset.Scope{pinset.ScopeRead}}}
		c.r.Header.Set("User-Agent", tc.agent)
		c.route, c.arg, _ = s.router.find(c.r)

		got := refused
		named := ""
		if c.readParams() == nil {
			got = c.params.Encode()
		}
		for _, f := range s.Health() {
			named = f.Detail
		}
		switch {
		case got != tc.want:
			t.Errorf("%s by %s: %q is left, want %q", tc.request, tc.agent, got, tc.want)
		case !strings.Contains(named, tc.named):
			t.Errorf("%s by %s: health names %q, want %q", tc.request, tc.agent, named, tc.named)
		case tc.named == "" && named != "":
			t.Errorf("%s by %s: health names %q, want nothing", tc.request, tc.agent, named)
		}
	}
}

func TestPathsOfIPFSClusterHaveRoutes(t *testing.T) {
	routes := newRouter((&Server{}).routes()).routes
	for path, plain := range clusterPaths {
		r, ok := routes[path]
		if !ok || slices.ContainsFunc(slices.Concat(plain[:]...), func(name string) bool { return !slices.Contains(r.query, name) }) {
			t.Errorf("%s has no route, or one that lacks some of %q", path, plain)
		}
	}
}

// unequalMembers is a cluster whose members differ in space and in state.
type unequalMembers struct {
	*fake
	holders []peer.ID
}

func (u unequalMembers) Status(context.Context, cid.Cid, bool) (s pinset.Summary, _ error) {
	s.Holdings = []pinset.Holding{{Peer: "vast", Local: pinset.Local{Status: pinset.StatusPinned}}} // it has uploaded the data
	for _, id := range u.holders {
		h := pinset.Holding{Peer: id, Assigned: true, Offline: id == "away", Local: pinset.Local{Status: pinset.StatusPinned}}
		if id == "small" {
			h.Status = pinset.StatusPinning
		}
		s.Holdings = append(s.Holdings, h)
	}
	return s, nil
}

func (unequalMembers) KnownPeers(context.Context) []pinset.Peer {
	return []pinset.Peer{
		{ID: "away", State: "active", Lent: 9},
		{ID: "draining", State: "draining", Lent: 9, Connected: true},
		{ID: "full", State: "active", Lent: 9, Used: 10, Connected: true},
		{ID: "small", State: "active", Lent: 1, Connected: true},
		{ID: "vast", State: "active", Lent: 5, Self: true},
	}
}

func TestMorePreferredMembersThanCopies(t *testing.T) {
	type ids = []peer.ID
	all := ids{"away", "draining", "full", "small", "vast"}
	c := &call{isForeign: true, s: &Server{now: time.Now}, r: httptest.NewRequest("POST", "/add", nil), params: params{query(t, "user-allocations=some")}}
	for _, tc := range []struct {
		name                 string
		copies               int
		named, holders, want ids
	}{
		{"free space decides", 1, all, nil, ids{"vast"}},
		{"a holder stays", 2, all, ids{"full"}, ids{"full", "vast"}},
		{"an offline holder gives way to one that fetches", 1, all, ids{"away", "small"}, ids{"small"}},
		{"the default number of copies", 0, all, nil, ids{"away", "small", "vast"}},
		{"everywhere", pinset.Everywhere, all, nil, all},
		{"an unknown member is an error", 1, ids{"typo", "vast"}, nil, nil},
	} {
		p := pinset.Pin{Include: tc.named, Replication: pinset.Replication{Min: tc.copies, Max: tc.copies}}
		c.daemon = unequalMembers{holders: tc.holders}
		got, err := c.preferred(p, pinset.Pin{CID: testCID("x"), Include: all})
		if !slices.Equal(got, tc.want) || (err != nil) != (tc.want == nil) {
			t.Errorf("%s: members = %#v (%v), want %#v", tc.name, got, err, tc.want)
		}
	}
}

func TestALimitThatIsTooLargeIsCut(t *testing.T) {
	s := serve(t, Config{})
	for _, limit := range []string{"1001", "99999999999999999999"} {
		code, _, _ := ask(t, http.DefaultClient, "GET", s.tcp+"/items?limit="+limit, "Authorization: Bearer admin")
		if code != 200 || s.itemQuery.Limit != 1000 {
			t.Errorf("limit=%s: status = %d and limit = %d, want 200 and 1000", limit, code, s.itemQuery.Limit)
		}
	}
}
