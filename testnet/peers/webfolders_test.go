//go:build secondtier

package peers_test

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// webLogin is a browser that has opened a login link.
type webLogin struct {
	t      *testing.T
	origin string
	prefix string
	header http.Header // is sent with each request
}

func openLoginLink(t *testing.T, link string, header http.Header) webLogin {
	t.Helper()
	origin, code, _ := strings.Cut(link, "/web/login")
	resp, _ := webLogin{t: t, origin: origin, header: header}.send("/web/login"+code, nil)
	if resp.StatusCode != http.StatusSeeOther {
		t.Fatalf("log in: %s", resp.Status)
	}

	cookie := resp.Cookies()[0]
	return webLogin{t, origin, strings.TrimSuffix(cookie.Path, "/"), http.Header{"Cookie": {cookie.Name + "=" + cookie.Value}}}
}

// send gets a page, or posts a form if there is one. It does not follow redirects.
func (l webLogin) send(path string, form url.Values) (*http.Response, string) {
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r := daemontest.Must(http.NewRequestWithContext(l.t.Context(), method, l.origin+l.prefix+path, strings.NewReader(form.Encode())))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for name, values := range l.header {
		r.Header[name] = values
	}

	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // the peer has made the certificate itself
	resp := daemontest.Must(transport.RoundTrip(r))
	defer resp.Body.Close()
	return resp, string(daemontest.Must(io.ReadAll(resp.Body)))
}

// token returns the API token in the cookie.
func (l webLogin) token() string {
	_, token, _ := strings.Cut(l.header.Get("Cookie"), ".")
	return token
}

// switchTo returns the login that the page makes for a cluster of its computer.
func (l webLogin) switchTo(cluster string) webLogin {
	resp, _ := l.send("/web/clusters/open?cluster="+cluster, nil)
	return openLoginLink(l.t, resp.Header.Get("Location"), nil)
}

func (l webLogin) expectListing(who, dir string) {
	l.t.Helper()
	if resp, page := l.send("/web/follow?folder="+url.QueryEscape(dir), nil); !strings.Contains(page, "Wedding") {
		l.t.Errorf("%s cannot list a folder: %s", who, resp.Status)
	}
}

func (l webLogin) expectRefusal(who, dir string) {
	l.t.Helper()
	if resp, _ := l.send("/web/items", nil); resp.StatusCode != http.StatusOK {
		l.t.Errorf("%s is not logged in: %s", who, resp.Status)
	}

	query := "?folder=" + url.QueryEscape(dir)
	form := url.Values{"folder": {dir}}
	for path, form := range map[string]url.Values{"/web/follow" + query: nil, "/web/%66ollow" + query: nil, "/web/follow": form, "/web/follow/cancel": form} {
		if resp, page := l.send(path, form); resp.StatusCode != http.StatusForbidden || strings.Contains(page, "Wedding") {
			l.t.Errorf("%s at %s: %s", who, path, resp.Status)
		}
	}
}

func photoFolder(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "Photos")
	daemontest.NoError(t, os.MkdirAll(filepath.Join(dir, "Wedding"), 0o700))
	daemontest.NoError(t, os.WriteFile(filepath.Join(dir, "Wedding", "cake.txt"), []byte("three tiers"), 0o600))
	return dir
}

func TestOnlyALoginThroughTheSocketReadsFolders(t *testing.T) {
	t.Parallel()
	o := computerOptions(t, "ann")
	ctx := t.Context()
	dir := photoFolder(t)
	o.Flags["api.anonymous"] = "admin"
	o.Flags["web.listen"] = "127.0.0.1:0"
	up := runComputer(t, o, "archive")["archive"]
	socket := restclient.New(o.Dir.Socket(), "")
	logIn := func(c *restclient.Client) webLogin {
		return openLoginLink(t, daemontest.Must(c.LoginLinks(ctx))[0], nil)
	}

	owner := logIn(socket)
	admin := restclient.New(owner.origin, daemontest.Must(socket.AddToken(ctx, api.Token{Scopes: []string{"admin"}}, "")).Text)
	ownersToken := restclient.New(owner.origin, owner.token())
	forwarded := owner
	forwarded.header = owner.header.Clone()
	forwarded.header.Set("X-Forwarded-For", "203.0.113.7")
	clusterLinks := daemontest.Must(admin.Call(ctx, api.ClusterLogin, api.ByCluster{Cluster: "archive"}))

	for who, l := range map[string]webLogin{
		"a login made with a token":              logIn(admin),
		"a login made without a token":           logIn(restclient.New(owner.origin, "")),
		"a login made with the owner's cookie":   logIn(ownersToken),
		"a token's login to a cluster":           openLoginLink(t, clusterLinks[0], nil),
		"a token's login after a switch":         logIn(admin).switchTo("archive"),
		"the link that the peer prints":          openLoginLink(t, up.Web, nil),
		"the owner's link on a phone":            openLoginLink(t, daemontest.Must(socket.LoginLinks(ctx))[1], nil),
		"the owner's link through a proxy":       openLoginLink(t, daemontest.Must(socket.LoginLinks(ctx))[0], http.Header{"Via": {"1.1 nginx"}}),
		"the owner's own cookie through a proxy": forwarded,
	} {
		l.expectRefusal(who, dir)
	}

	for who, c := range map[string]*restclient.Client{"a token": admin, "the token in the owner's cookie": ownersToken} {
		if _, err := c.Call(ctx, follow.Add, api.BodyOf(follow.SourceRequest{Source: dir})); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("%s follows a folder: %v", who, err)
		}
		if _, err := c.AddToken(ctx, api.Token{Scopes: []string{"admin", "folders"}}, ""); pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("%s makes a token for folders: %v", who, err)
		}
	}
	if all := daemontest.Must(socket.Get(ctx, follow.List)); len(all) > 0 {
		t.Fatalf("the peer follows %+v", all)
	}

	owner.expectListing("the owner", dir)
	owner.switchTo("archive").expectListing("the owner after a switch", dir)
	owner.send("/web/follow", url.Values{"folder": {dir}})
	kubotest.Eventually(t, daemontest.Timeout, "the folder is followed", func() error {
		if all := daemontest.Must(socket.Get(ctx, follow.List)); len(all) != 1 || all[0].Path != dir || all[0].Pins != 1 {
			return pinset.NotFound("the sources are %+v", all)
		}
		return nil
	})
	if _, page := logIn(admin).send("/web/sources", nil); strings.Contains(page, dir) {
		t.Error("a login made with a token sees the path")
	}
}

func TestRestartChangesNoRightToFolders(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 1, map[string]string{"api.listen": "127.0.0.1:0"})
	ctx := t.Context()
	dir := photoFolder(t)
	p := r.Peers[0]
	owner := openLoginLink(t, daemontest.Must(p.LoginLinks(ctx))[0], nil)
	other := openLoginLink(t, daemontest.Must(restclient.New(owner.origin, owner.token()).LoginLinks(ctx))[0], nil)

	r.End(p)
	r.Peers = nil
	r.Start(p)
	owner.origin, _, _ = strings.Cut(daemontest.Must(p.LoginLinks(ctx))[0], "/web/")
	other.origin = owner.origin
	owner.expectListing("the owner", dir)
	other.expectRefusal("a login made with a token", dir)
}
