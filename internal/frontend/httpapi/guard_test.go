package httpapi

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// example returns a path that matches a route.
func example(r route) string {
	path := strings.NewReplacer("{cid}", testCID("x").String(), "{id}", testPeer("bob").String(), "{name}", "ping").Replace(r.path)
	return strings.ReplaceAll(path, "{path...}", testCID("x").String())
}

// ask sends a request without a body. The headers have the form "Name: value" and can
// include Host.
func ask(t *testing.T, client *http.Client, method, address string, header ...string) (int, http.Header, api.Problem) {
	t.Helper()
	r, err := http.NewRequest(method, address, nil)
	if err != nil {
		t.Fatal(err)
	}

	for _, h := range header {
		name, value, _ := strings.Cut(h, ": ")
		if name == "Host" {
			r.Host = value
			continue
		}
		r.Header.Add(name, value)
	}

	resp, err := client.Do(r)
	if err != nil {
		t.Fatalf("send %s %s: %v", method, address, err)
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s %s: read the body: %v", method, address, err)
	}

	var p api.Problem
	if resp.StatusCode >= 400 && method != http.MethodHead {
		switch err := json.Unmarshal(body, &p); {
		case err != nil:
			t.Errorf("%s %s: %d with body %s: no problem JSON (%v)", method, address, resp.StatusCode, body, err)
		case p.Code != resp.StatusCode:
			t.Errorf("%s %s: Code = %v, want %v", method, address, p.Code, resp.StatusCode)
		case p.Status != resp.StatusCode:
			t.Errorf("%s %s: Status = %v, want %v", method, address, p.Status, resp.StatusCode)
		case p.Message == "":
			t.Errorf("%s %s: Message is empty", method, address)
		case p.Type == "":
			t.Errorf("%s %s: Type is empty", method, address)
		}
	}
	return resp.StatusCode, resp.Header, p
}

const browser = "User-Agent: Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/140.0"

// TestCSRFMatrix combines methods, origins, referers, user agents and endpoints. The
// server must refuse every request that a hostile web page can make a browser send, and
// such a request must not change anything.
func TestCSRFMatrix(t *testing.T) {
	s := serve(t, Config{})
	host := strings.TrimPrefix(s.tcp, "http://")
	_, port, _ := net.SplitHostPort(host)
	type mark struct {
		header string
		good   bool // whether the header comes from a page that may call the API
	}
	origins := []mark{{"", true}, {"Origin: http://" + host, true}, {"Origin: http://localhost:" + port, true}, {"Origin: http://[::1]:" + port, true},
		{"Origin: https://evil.example", false}, {"Origin: null", false}, {"Origin: http://localhost:1", false}, {"Origin: http://127.0.0.1.evil.example:" + port, false},
		{"Origin: file://", false}, {"Origin: chrome-extension://abc", false}, {"Origin: http://" + host + ".evil.example", false}, {"Origin: https://dashboard.example", false}}
	referers := []mark{{"", true}, {"Referer: http://" + host + "/x", true}, {"Referer: https://evil.example/" + host, false}, {"Referer: garbage", false}}
	agents := []mark{{"User-Agent: curl/8", true}, {browser, false}}
	client := &http.Client{}
	defer client.CloseIdleConnections()

	combinations := 0
	for _, r := range allRoutes() {
		for _, method := range []string{"GET", "POST", "DELETE", "PUT", "OPTIONS"} {
			for _, o := range origins {
				for _, ref := range referers {
					for _, ua := range agents {
						onlyAgent := o.header == "" && ref.header == ""
						isProbe := method == "GET" && r.path == "/health" // gets only the status code
						badAgent := onlyAgent && !ua.good && !isProbe
						refused := !o.good || !ref.good || badAgent
						if !refused {
							continue // other tests cover requests that are allowed
						}

						// In the first tier, the test covers every route and every combination of headers, but not
						// every combination of both.
						combinations++
						if !tiertest.All(t) && combinations%13 != 0 {
							continue
						}

						var header []string
						token := "Authorization: Bearer admin"
						if o.good && ref.good { // a valid token lifts the check of the user agent
							token = "Authorization: Bearer wrong"
						}
						for _, h := range []string{o.header, ref.header, ua.header, token} {
							if h != "" {
								header = append(header, h)
							}
						}

						before := s.count()
						code, h, p := ask(t, client, method, s.tcp+example(r), header...)
						if code != http.StatusForbidden || p.Type != "forbidden" {
							t.Fatalf("%s %s with %q: %d %s", method, r.path, header, code, p.Message)
						}
						if s.count() != before {
							t.Fatalf("%s %s with %q changed something", method, r.path, header)
						}
						if share := h.Get("Access-Control-Allow-Origin"); share != "" {
							t.Fatalf("%s %s with %q: shared with %q", method, r.path, header, share)
						}
					}
				}
			}
		}
	}
}

// Other people in the local network can connect to the address of the web page.
func TestMetricsNeedTokenAtWebAddress(t *testing.T) {
	s, err := New(Config{}, Deps{Daemon: newFake(), Authorise: grants, Metrics: http.NotFoundHandler()})
	if err != nil {
		t.Fatal(err)
	}
	site := httptest.NewTLSServer(handler{s, httpserver.Rules{Remote: true}})
	defer site.Close()
	if code, _, _ := ask(t, site.Client(), "GET", site.URL+"/metrics"); code != http.StatusUnauthorized {
		t.Errorf("metrics without a token: %d", code)
	}
	if code, _, _ := ask(t, site.Client(), "GET", site.URL+"/version", "Authorization: Bearer reader"); code != http.StatusOK {
		t.Errorf("version with a token: %d", code)
	}
}

func TestSecFetchSite(t *testing.T) {
	s := serve(t, Config{})
	for _, row := range []struct {
		name, method, site string
		code               int
	}{
		{"typed in", "GET", "none", 200},
		{"own page", "GET", "same-origin", 200},
		{"foreign page", "GET", "cross-site", 403},
		{"another port", "GET", "same-site", 403},
		{"typed in, but a change", "POST", "none", 403},
	} {
		if code, _, _ := ask(t, http.DefaultClient, row.method, s.tcp+"/version", browser, "Sec-Fetch-Site: "+row.site); code != row.code {
			t.Errorf("%s: %d, want %d", row.name, code, row.code)
		}
	}
}

func TestHost(t *testing.T) {
	s := serve(t, Config{})
	for host, code := range map[string]int{
		"127.0.0.1": 200, "localhost:1234": 200, "[::1]:9094": 200, "127.3.2.1:80": 200,
		"evil.example": 403, "evil.example:9094": 403, "localhost.evil.example": 403, "192.0.2.1:9094": 403, "127.0.0.1.evil.example": 403, "localhost.": 403,
	} {
		got, _, p := ask(t, http.DefaultClient, "GET", s.tcp+"/version", "Host: "+host)
		if got != code || code == 403 && !strings.Contains(p.Message, host) {
			t.Errorf("host %s: %d %q, want %d", host, got, p.Message, code)
		}
	}
}

// TestRights calls every endpoint with every token. Only tokens with the scope of the
// endpoint may have access. All other requests must get status 401 or 403, even for paths
// that do not exist.
func TestRights(t *testing.T) {
	s := serve(t, Config{})
	routes := append(allRoutes(), route{method: "GET", path: "/nothing", scope: "none"}, route{method: "POST", path: "/api/v0/id", scope: "none"})
	onlyForSocket := []string{api.EnableAutostart.Path, api.StopProgram.Path, history.AcceptEmptying.Path, gateway.OpenSharePort.Path, gateway.CloseSharePort.Path}
	scopes := map[string][]pinset.Scope{"": nil, "wrong": nil}
	for _, token := range []string{"admin", "reader", "pinner", "adder"} {
		g, _ := grants(context.Background(), token)
		scopes[token] = g.Scopes
	}

	for _, r := range routes {
		for token, has := range scopes {
			var header []string
			if token != "" {
				header = []string{"Authorization: Bearer " + token}
			}

			before := s.count()
			code, h, p := ask(t, http.DefaultClient, r.method, s.tcp+example(r), header...)
			granted := httpserver.Grant{Scopes: has}.Has(r.scope)
			switch {
			case r.scope == "" && token != "wrong":
				if code == 401 || code == 403 {
					t.Errorf("%s %s with token %q: %d", r.method, r.path, token, code)
				}
			case token == "" || token == "wrong":
				if code != 401 || len(h.Values("WWW-Authenticate")) != 2 {
					t.Errorf("%s %s with token %q: %d %v", r.method, r.path, token, code, h)
				}
			case r.scope == "none":
				if code != 404 {
					t.Errorf("%s %s with token %q: %d", r.method, r.path, token, code)
				}
			case granted && r.method == "POST" && slices.Contains(onlyForSocket, r.path):
				if code != 403 {
					t.Errorf("%s %s with token %q: %d", r.method, r.path, token, code)
				}
			case granted && (code == 401 || code == 403):
				t.Errorf("%s %s with token %q: %d %s, want access", r.method, r.path, token, code, p.Message)
			case !granted && code != 403:
				t.Errorf("%s %s with token %q: %d %s, want 403", r.method, r.path, token, code, p.Message)
			case !granted:
				for _, part := range []string{token, r.path, string(r.scope)} {
					if !strings.Contains(p.Message, part) {
						t.Errorf("%s %s with token %q: %q does not name %q", r.method, r.path, token, p.Message, part)
					}
				}
			}

			if (code == 401 || code == 403) && s.count() != before {
				t.Errorf("%s %s with token %q: refused, and changed something", r.method, r.path, token)
			}
		}
	}
}

func TestHowTokensAreSent(t *testing.T) {
	s := serve(t, Config{})
	basic := func(up string) string { return base64.StdEncoding.EncodeToString([]byte(up)) }
	for _, row := range []struct {
		name  string
		lines []string
		code  int
	}{
		{"bearer", []string{"Bearer reader"}, 200},
		{"lower case", []string{"bearer reader"}, 200},
		{"upper case, spaces", []string{"BEARER   reader "}, 200},
		{"basic", []string{"Basic " + basic("me:reader")}, 200},
		{"basic without a user", []string{"basic " + basic(":reader")}, 200},
		{"basic, token as user", []string{"Basic " + basic("reader:")}, 401},
		{"basic, no colon", []string{"Basic " + basic("reader")}, 401},
		{"basic, not base64", []string{"Basic !!"}, 401},
		{"empty", []string{"Bearer "}, 401},
		{"other scheme", []string{"Digest reader"}, 401},
		{"wrong token", []string{"Bearer readers"}, 401},
		{"two", []string{"Bearer wrong", "Bearer reader"}, 401},
	} {
		var header []string
		for _, l := range row.lines {
			header = append(header, "Authorization: "+l)
		}
		if code, _, p := ask(t, http.DefaultClient, "GET", s.tcp+"/agreement", header...); code != row.code {
			t.Errorf("%s: %d %s, want %d", row.name, code, p.Message, row.code)
		}
	}
}

// TestTokensOfOneOwner checks that a token bound to an owner or to a prefix gives no
// access to other pins.
func TestTokensOfOneOwner(t *testing.T) {
	s := serve(t, Config{})
	ctx := context.Background()
	id := testCID("x")
	admin := restclient.New(s.tcp, "admin")
	alice := restclient.New(s.tcp, "alice")
	news := restclient.New(s.tcp, "news")
	pinner := restclient.New(s.tcp, "pinner")
	s.put(pinset.Pin{CID: id, Name: "default's"}, pinset.Pin{CID: id, Owner: "bob"}, pinset.Pin{CID: id, Owner: "alice"}, pinset.Pin{CID: testCID("y"), Name: "news/1"})

	p, err := clienttest.Pin(ctx, alice, pinset.Pin{CID: id}, "")
	if err != nil || p.Owner != "alice" {
		t.Errorf("alice's pin is %q's, %v", p.Owner, err)
	}
	if got := all(t, alice.Pins(ctx)); len(got) != 1 || got[0].Owner != "alice" {
		t.Errorf("alice sees %v", got)
	}
	if st, err := alice.Status(ctx, id, false); err != nil || len(st.Pins) != 1 {
		t.Errorf("alice sees the pins %v of %s, %v", st.Pins, id, err)
	}
	if got := all(t, alice.StatusAll(ctx, nil, nil)); len(got) != 1 {
		t.Errorf("alice sees %d statuses", len(got))
	}
	if got := all(t, admin.Pins(ctx)); len(got) != 4 {
		t.Errorf("the admin sees %d pins, want 4", len(got))
	}

	refused := func(what string, err error) {
		t.Helper()
		if pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("%s: %v, want it forbidden", what, err)
		}
	}

	_, err = alice.Unpin(ctx, pinset.Removal{CID: id, Owner: "bob"})
	refused("alice unpins bob's", err)
	_, err = clienttest.Pin(ctx, alice, pinset.Pin{CID: id, Owner: "bob"}, "")
	refused("alice pins for bob", err)
	_, _, err = alice.PinOf(ctx, id, "bob")
	refused("alice reads bob's", err)
	_, err = clienttest.Pin(ctx, pinner, pinset.Pin{CID: id, Owner: "bob"}, "")
	refused("a token without an owner pins for bob", err)

	// The pinner checks the names, so it must get the prefix.
	if _, err = clienttest.Pin(ctx, news, pinset.Pin{CID: id}, ""); err != nil || s.pinner.request.By.NamePrefix != "news/" {
		t.Errorf("news pins as %+v, %v", s.pinner.request.By, err)
	}
	if _, err = news.Unpin(ctx, pinset.Removal{CID: id}); err != nil || s.pinner.remover.NamePrefix != "news/" {
		t.Errorf("news unpins as %+v, %v", s.pinner.remover, err)
	}
	if removed, err := alice.Unpin(ctx, pinset.Removal{CID: id}); err != nil || removed.Owner != "alice" {
		t.Errorf("alice unpins her own: %q, %v", removed.Owner, err)
	}
}

// Unclean paths do not exist either, because not all programs interpret them in the same way.
func TestUnknownPathsAndMethods(t *testing.T) {
	s := serve(t, Config{})
	for _, row := range [][2]string{{"GET", "/nothing"}, {"GET", "/id//"}, {"GET", "/pins/../id"}, {"GET", "/version/../config"}} {
		if code, _, p := ask(t, http.DefaultClient, row[0], s.tcp+row[1], "Authorization: Bearer admin"); code != 404 {
			t.Errorf("%s: status = %d (%s), want 404", row, code, p.Message)
		}
	}

	for _, row := range [][3]string{{"PUT", "/pins/x", "DELETE, GET, POST"}, {"POST", "/version", "GET"}} {
		if code, h, p := ask(t, http.DefaultClient, row[0], s.tcp+row[1], "Authorization: Bearer admin"); code != 405 || h.Get("Allow") != row[2] {
			t.Errorf("%s: %d %s, Allow: %s", row, code, p.Message, h.Get("Allow"))
		}
	}

	if s.count() != 0 {
		t.Errorf("%d changes", s.count())
	}
}

func TestForwardedRequestsToTheSocketNeedAToken(t *testing.T) {
	s := serve(t, Config{})
	socket := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", s.socket) }}}
	defer socket.CloseIdleConnections()
	for header, code := range map[string]int{"Accept: */*": 200, "X-Forwarded-For: 192.0.2.1": 401} {
		if got, _, p := ask(t, socket, "GET", "http://pinfold/agreement", header); got != code {
			t.Errorf("%s: %d %s, want %d", header, got, p.Message, code)
		}
	}
}

func TestSocketIsPrivate(t *testing.T) {
	s := serve(t, Config{})
	info, err := os.Stat(s.socket)
	if err != nil || !disktest.IsPrivate(info) {
		t.Fatalf("socket %v, %v", info.Mode(), err)
	}

	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", s.socket)
	}}}
	for _, row := range []struct {
		header string
		code   int
	}{{"X: y", 200}, {browser, 403}, {"Origin: http://any", 403}, {"Referer: http://any/", 403}, {"Sec-Fetch-Site: none", 403}, {"Host: evil.example", 200}} {
		if code, _, _ := ask(t, client, "GET", "http://any/agreement", row.header); code != row.code {
			t.Errorf("%s: %d, want %d", row.header, code, row.code)
		}
	}

	if _, err := New(Config{Socket: s.socket}, Deps{}); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("a second daemon on the socket: %v", err)
	}
	s.stop()
	if _, err := os.Stat(s.socket); !os.IsNotExist(err) {
		t.Errorf("the socket is left behind: %v", err)
	}
}

func TestAddresses(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()

	for _, row := range []struct {
		name string
		cfg  Config
		kind pinset.Kind
		says string
	}{
		{"beyond loopback", Config{Listen: []string{"0.0.0.0:0"}}, pinset.KindRefused, "without TLS"},
		{"any address", Config{Listen: []string{":0"}}, pinset.KindRefused, "without TLS"},
		{"taken", Config{Listen: []string{taken.Addr().String()}}, pinset.KindConflict, taken.Addr().String()},
		{"no port", Config{Listen: []string{"127.0.0.1"}}, pinset.KindInvalid, "host:port"},
		{"long name", Config{Socket: filepath.Join(t.TempDir(), strings.Repeat("x", 120))}, pinset.KindInvalid, "the limit is"},
	} {
		s, err := New(row.cfg, Deps{})
		if pinset.KindOf(err) != row.kind || !strings.Contains(err.Error(), row.says) {
			t.Errorf("%s: error = %v (%s), want %q (%s)", row.name, err, pinset.KindOf(err).Info().Name, row.says, row.kind.Info().Name)
		}
		if row.kind != pinset.KindInvalid && pinset.HintOf(err) == "" {
			t.Errorf("%s: no hint", row.name)
		}
		if err == nil {
			_ = s.Close()
		}
	}

	s, err := New(Config{Listen: []string{"0.0.0.0:0"}, AllowRemote: true}, Deps{Daemon: newFake()})
	if err != nil {
		t.Fatalf("allowed beyond loopback: %v", err)
	}
	if u, err := url.Parse(s.Addrs()[0]); err != nil || u.Port() == "0" {
		t.Errorf("address %v", s.Addrs())
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestOnlyTheScopeAddCanUploadIntoAFolder(t *testing.T) {
	s := serve(t, Config{})
	for token, refused := range map[string]bool{"pinner": true, "adder": false} {
		code, _, _ := ask(t, http.DefaultClient, "POST", s.tcp+"/folders/"+testCID("x").String(), "Authorization: Bearer "+token)
		if (code == http.StatusForbidden) != refused {
			t.Errorf("with the token %q: %d", token, code)
		}
	}
}
