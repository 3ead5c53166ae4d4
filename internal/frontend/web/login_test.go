package web_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/frontend/httpapi"
	"github.com/pinfold/pinfold/internal/frontend/web"
	"github.com/pinfold/pinfold/internal/restclient"
)

// visitor is a browser that sends the headers a test chooses.
type visitor struct {
	t       *testing.T
	base    string
	prefix  string // the beginning of all paths of the session
	cookies []*http.Cookie
}

// visit sends a request and returns the status and the body of the response. The headers
// have the form "Name: value".
func (v *visitor) visit(method, path string, headers ...string) (status int, body string, header http.Header) {
	v.t.Helper()
	r, err := http.NewRequest(method, v.base+v.prefix+path, nil)
	if err != nil {
		v.t.Fatal(err)
	}

	r.Header.Set("User-Agent", "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
		if name == "Host" {
			r.Host = value
		}
	}

	for _, c := range v.cookies {
		r.AddCookie(c)
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		v.t.Fatal(err)
	}
	defer resp.Body.Close()

	raw, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(raw), resp.Header
}

// login opens a link that `pinfold web` has printed.
func (v *visitor) login(link string) int {
	v.t.Helper()
	code, _, h := v.visit("GET", strings.TrimPrefix(link, v.base), typed...)
	if c, err := http.ParseSetCookie(h.Get("Set-Cookie")); err == nil {
		v.cookies = []*http.Cookie{c}
		v.prefix = strings.TrimSuffix(h.Get("Location"), "/")
	}
	return code
}

// typed lists the headers that a browser sends if the user has typed the address.
var typed = []string{"Sec-Fetch-Site: none", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"}

// newVisitor starts the REST API with the web page, as package daemon does.
func newVisitor(t *testing.T, a *archive) (*visitor, *web.Server) {
	t.Helper()
	rest := httptest.NewServer(a)
	t.Cleanup(rest.Close)
	var address string
	page := web.New(web.Config{API: restclient.New(rest.URL, ""), Authorise: a.authorise, AddToken: a.addToken, Addrs: func() []string { return []string{address} }, ID: "test", Log: slog.New(slog.DiscardHandler)})
	server, err := httpapi.New(httpapi.Config{Listen: []string{"127.0.0.1:0"}}, httpapi.Deps{Authorise: a.authorise, Web: page})
	if err != nil {
		t.Fatal(err)
	}

	address = server.Addrs()[0]
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx) }()
	t.Cleanup(func() { stop(); <-ended })
	return &visitor{t: t, base: address}, page
}

func TestLoginLinkWorksOnce(t *testing.T) {
	v, page := newVisitor(t, harbourStreet())
	if code, body, h := v.visit("GET", "/", typed...); code != 401 || !strings.Contains(body, "pinfold web") || h.Get("WWW-Authenticate") != "" {
		t.Errorf("without a session: %d %v\n%s", code, h, body)
	}

	link := page.LoginLinks(throughSocket(t))[0]
	if code := v.login(link); code != 303 {
		t.Fatalf("login: %d", code)
	}
	if code, body, _ := v.visit("GET", "/", typed...); code != 200 || !strings.Contains(body, "All 12 items are safe") {
		t.Errorf("with a session: %d\n%s", code, body)
	}

	other := &visitor{t: t, base: v.base}
	if code := other.login(link); code != 401 {
		t.Errorf("the link works twice: %d", code)
	}
	if code, _, _ := v.visit("POST", "/web/logout", "Origin: "+v.base); code != 303 {
		t.Errorf("log out: %d", code)
	}
	if code, _, _ := v.visit("GET", "/", typed...); code != 401 {
		t.Errorf("the cookie still works after the user has logged out: %d", code)
	}
}

// Another website can link to the page, but it can neither read nor change anything.
func TestOtherWebsites(t *testing.T) {
	v, page := newVisitor(t, harbourStreet())
	v.login(page.LoginLinks(throughSocket(t))[0])
	foreign := []string{"Origin: https://evil.example", "Referer: https://evil.example/", "Sec-Fetch-Site: cross-site"}
	for _, row := range []struct {
		name, method, path string
		headers            []string
		want               int
	}{
		{"follows a link", "GET", "/", []string{"Referer: https://friendly.example/", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"}, 200},
		{"follows a link in an old browser", "GET", "/", []string{"Referer: https://friendly.example/"}, 200},
		{"reads the page in an old browser", "GET", "/", foreign[:2], 403},
		{"shows the page in a frame", "GET", "/", []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: iframe"}, 403},
		{"reads the page", "GET", "/", append(foreign, "Sec-Fetch-Mode: cors"), 403},
		{"submits a form", "POST", "/web/logout", append(foreign, "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"), 403},
		{"uses the REST API", "POST", "/tokens", append(foreign, "Sec-Fetch-Mode: cors"), 403},
		{"uses a host name that points to this computer", "GET", "/", append([]string{"Host: evil.example"}, typed...), 403},
	} {
		if code, body, _ := v.visit(row.method, row.path, row.headers...); code != row.want {
			t.Errorf("another website %s: %d, want %d\n%s", row.name, code, row.want, body)
		}
	}
}

func TestCookieWorksOnlyUnderItsPrefix(t *testing.T) {
	v, page := newVisitor(t, harbourStreet())
	v.login(page.LoginLinks(throughSocket(t))[0])
	for _, v.prefix = range []string{"", "/session/" + strings.Repeat("0", 32)} {
		for _, path := range []string{"/", "/web/items", "/tokens"} {
			if code, _, _ := v.visit("GET", path, typed...); code != 401 {
				t.Errorf("%s%s: %d, want 401", v.prefix, path, code)
			}
		}
	}
}
