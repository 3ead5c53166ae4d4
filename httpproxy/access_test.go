package httpproxy

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// This tries all combinations of method, origin, referer and user agent on every command.
func TestWebPagesAreRefused(t *testing.T) {
	s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopeAdmin}}, log: discard()}
	s.commands = s.commandTable()
	origins := append(companionOrigins, "https://good.example")
	h := handler{s, httpserver.Rules{Port: "9095", Origins: origins}}
	const browser = "Mozilla/5.0 (X11; Linux x86_64)"
	own := map[string]bool{"http://127.0.0.1:9095": true, "http://localhost:9095": true, "https://good.example": true, companionOrigins[0]: true}
	pages := []string{"", "http://127.0.0.1:9095", "http://localhost:9095", "https://good.example", companionOrigins[0], "https://evil.example", "null", "http://127.0.0.1:8080"}
	methods := tiertest.Pick(t, []string{"GET", "POST"}, []string{"GET", "HEAD", "POST", "PUT", "DELETE", "PATCH"})
	asked := 0
	for _, path := range slices.Concat(slices.Sorted(maps.Keys(s.commands)), []string{"shutdown", "nothing/there", "../pin/rm", "pin/../pin/rm"}) {
		for _, method := range methods {
			for _, origin := range pages {
				for _, referer := range pages {
					for _, agent := range []string{browser, "curl/8", ""} {
						hidesPage := agent == browser && origin == "" && referer == ""
						want := http.StatusForbidden
						switch ok := func(page string) bool { return page == "" || own[page] }; {
						case method != "POST":
							want = http.StatusMethodNotAllowed
						case ok(origin) && ok(referer) && !hidesPage:
							continue // it may, which other tests look at
						}

						r := httptest.NewRequest(method, "http://127.0.0.1:9095/api/v0/"+path+"?arg=x", nil)
						for name, v := range map[string]string{"Origin": origin, "Referer": referer, "User-Agent": agent} {
							if v != "" {
								r.Header.Set(name, strings.TrimSuffix(v, "/")+map[string]string{"Referer": "/page"}[name])
							}
						}

						w := httptest.NewRecorder()
						h.ServeHTTP(w, r)
						asked++
						if w.Code != want {
							t.Fatalf("%s %s origin %q referer %q agent %q: %d, want %d", method, path, origin, referer, agent, w.Code, want)
						}
					}
				}
			}
		}
	}

	if asked < 20000 {
		t.Errorf("only %d requests", asked)
	}
}

func TestEachScopeAllowsOnlyItsCommands(t *testing.T) {
	for _, scope := range []pinset.Scope{"", pinset.ScopeRead, pinset.ScopePin, pinset.ScopeAdd, pinset.ScopeFiles, pinset.ScopeGC} {
		s := &Server{cfg: Config{Anonymous: []pinset.Scope{scope}}, log: discard()}
		s.commands = s.commandTable()
		h := handler{s, httpserver.Rules{Port: "9095"}}
		for _, name := range slices.Concat(slices.Sorted(maps.Keys(s.commands)), []string{"shutdown", "config", "key/gen", "p2p/listen", "id/../config/show", "/config/show"}) {
			if c := s.commands[name]; c != nil && c.scope == scope {
				continue
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("POST", "http://127.0.0.1:9095/api/v0/"+name, nil))
			if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), `"Message"`) {
				t.Errorf("%q with scope %q: %d %s", name, scope, w.Code, w.Body)
			}
		}
	}
}

// TestForwardedRequestsNeedAToken checks requests that a reverse proxy on this machine has
// forwarded. They may come from anywhere.
func TestForwardedRequestsNeedAToken(t *testing.T) {
	s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopeAdmin}}, log: discard()}
	s.commands = s.commandTable()
	for _, header := range []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Proto", "X-Real-IP"} {
		for _, rules := range []httpserver.Rules{{Port: "9095"}, {Socket: true}, {Peers: true, Remote: true}} {
			r := httptest.NewRequest("POST", "http://127.0.0.1:9095/api/v0/pin/rm?arg=x", nil)
			r.Header.Set(header, "192.0.2.1")
			w := httptest.NewRecorder()
			handler{s, rules}.ServeHTTP(w, r)
			if w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), "needs a token") {
				t.Errorf("%s, %+v: answer = %d %s, want 401 because it needs a token", header, rules, w.Code, w.Body)
			}
		}
	}
}

func TestRemoteRequestsNeedAToken(t *testing.T) {
	s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopeAdmin}}, log: discard()}
	s.commands = s.commandTable()
	w := httptest.NewRecorder()
	handler{s, httpserver.Rules{Port: "9095", Remote: true}}.ServeHTTP(w, httptest.NewRequest("POST", "http://192.0.2.1:9095/api/v0/version", nil))
	if w.Code != http.StatusUnauthorized || w.Header().Get("WWW-Authenticate") == "" {
		t.Errorf("answer = %d %v, want 401 with WWW-Authenticate", w.Code, w.Header())
	}
}

func TestForwardingLoopIsRefused(t *testing.T) {
	s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopeRead}, Cluster: "bafy-own"}, log: discard()}
	s.commands = s.commandTable()
	for path, want := range map[string]int{"bafy-own": 508, "bafy-a, bafy-own": 508, "a,b,c,d": 508, "a,b,c": 200} {
		r := httptest.NewRequest("POST", "http://127.0.0.1:9095/api/v0/version", nil)
		r.Header.Set(kuborpc.PathHeader, path)
		w := httptest.NewRecorder()
		handler{s, httpserver.Rules{Port: "9095"}}.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("through %s: %d, want %d", path, w.Code, want)
		}
	}
}

func TestRequestOfAnUnknownUserNeedsAToken(t *testing.T) {
	s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopeAdmin}, SameUser: true}, log: discard()}
	s.commands = s.commandTable()
	w := httptest.NewRecorder()
	handler{s, httpserver.Rules{Port: "9095"}}.ServeHTTP(w, httptest.NewRequest("POST", "http://127.0.0.1:9095/api/v0/pin/ls", nil))
	if want := "need a token, because pinfold cannot tell which user"; w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), want) {
		t.Errorf("answer = %d %s, want 401 and %q", w.Code, w.Body, want)
	}
}
