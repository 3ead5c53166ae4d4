package httpserver

import (
	"cmp"
	"context"
	"encoding/base64"
	"iter"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Rules contains the access rules of a listener. Hosts and origins are in lower case.
type Rules struct {
	Socket  bool // whether the listener is a unix socket
	Peers   bool // whether the clients are peers of linked clusters; the field RemoteAddr of a request then contains the client's peer ID
	Remote  bool // whether other machines can connect to the listener
	Port    string
	Hosts   []string  // additional host names under which clients reach the API
	Origins []string  // origins of web pages that may use the API
	Public  PublicURL // address of the reverse proxy in front of the listener

	MaxConnections int // number of connections that can be open at the same time; 0 means no limit
}

// Check refuses requests from web pages that are not allowed to use the API.
//
// A valid token lifts the checks of Host and User-Agent. That of the origin stays, because a
// browser adds a remembered password to another site's form.
func (g Rules) Check(r *http.Request, authorise Authorise) error {
	if err := g.CheckHost(r, authorise); err != nil {
		return err
	}
	return g.checkOrigin(r, isBrowser(r) && (mayBeRemembered(r) || !authorise.accepts(r)))
}

// mayBeRemembered reports whether a real browser may have added the password by itself. Without TLS, it names
// no origin when another site opens a window, and that site can tell an empty answer from a full one. Unlike
// scripts that call themselves Mozilla, browsers always name a language.
func mayBeRemembered(r *http.Request) bool {
	_, _, isBasic := r.BasicAuth()
	return isBasic && len(r.Header["Accept-Language"]) > 0
}

// CheckHost is the part of Check that prevents DNS rebinding.
func (g Rules) CheckHost(r *http.Request, authorise Authorise) error {
	if g.Socket || g.isOwnHost(r.Host) || authorise.accepts(r) {
		return nil
	}
	return pinset.Forbidden("unknown host name %q", r.Host).
		WithHint("send a valid token or password, or use the IP address of the computer, or localhost")
}

// IsProbe reports whether a request asks for /health, and names no foreign page. It may learn the
// HTTP status even if Check refuses it, because a monitor can use any host name, and call itself a browser.
func (g Rules) IsProbe(r *http.Request) bool {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	return isRead && r.URL.Path == "/health" && !g.Socket && g.checkOrigin(r, false) == nil
}

// checkOrigin refuses requests from foreign pages. With mustName, the request must also say where it is from.
func (g Rules) checkOrigin(r *http.Request, mustName bool) error {
	allowed := false
	for _, origin := range r.Header["Origin"] {
		if !g.isOwnOrigin(r, origin) {
			return foreignOrigin(r, origin)
		}
		allowed = true
	}

	for _, referer := range r.Header["Referer"] {
		if origin := originOf(referer); !g.isOwnOrigin(r, origin) {
			return foreignOrigin(r, origin)
		}
		allowed = true
	}

	if allowed {
		return nil
	}
	site := strings.ToLower(r.Header.Get("Sec-Fetch-Site"))
	switch {
	case g.Socket && (site != "" || mustName):
		return pinset.Forbidden("browsers may not use the API's socket")
	case site == "same-origin", site == "none" && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		return nil
	case site != "", mustName:
		return pinset.Forbidden("the browser does not say which web page has sent this request").
			WithHint("update the browser, or turn off extensions that change request headers")
	}
	return nil
}

func foreignOrigin(r *http.Request, origin string) error {
	err := pinset.Forbidden("web pages from %q may not use this API", origin)
	if IsForwarded(r) && PublicURLOf(r).Origin == "" {
		return err.WithHint("if that is your own reverse proxy, type: %s", pinset.DoConfigSet.With("api.url", "URL"))
	}
	return err
}

// IsNavigation reports whether the user has opened a page of this server in a browser, by
// typing its address or following a link. The link may be on another website: opening a
// page changes nothing in the cluster, and the other website cannot read the response.
func (g Rules) IsNavigation(r *http.Request) bool {
	if r.Method != http.MethodGet || !g.Socket && !g.isOwnHost(r.Host) {
		return false
	}
	mode := r.Header.Get("Sec-Fetch-Mode")
	return mode == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document" || mode == "" && r.Header.Get("Origin") == "" // also accept old browsers, which do not send Sec-Fetch-Mode
}

// IsLocal reports whether a request counts as one from this machine. It returns false if a
// reverse proxy has forwarded the request, because the client can then be anywhere. A proxy need
// not leave a trace, so no request is local on a listener that is known to have one.
func (g Rules) IsLocal(r *http.Request) bool { return !g.isExposed() && !IsForwarded(r) }

// IsLocalProgram is like IsLocal, and also returns false for every request of a browser, even one
// from the server's own web page.
func (g Rules) IsLocalProgram(r *http.Request) bool { return g.IsLocal(r) && !FromBrowser(r) }

// FromBrowser reports whether a request has any of the headers that browsers send.
func FromBrowser(r *http.Request) bool {
	for _, name := range []string{"Origin", "Referer", "Sec-Fetch-Site"} {
		if len(r.Header[name]) > 0 {
			return true
		}
	}
	return isBrowser(r)
}

// isExposed reports whether other machines reach the listener, directly or through a reverse proxy.
func (g Rules) isExposed() bool { return g.Remote || g.hasProxy() }

func (g Rules) hasProxy() bool { return g.Public.Origin != "" }

// AfterUpload delays the results until a forwarded upload is complete, because nginx
// stops an upload when the response begins. It drops progress reports.
func AfterUpload(r *http.Request, results iter.Seq2[pinset.Added, error]) iter.Seq2[pinset.Added, error] {
	if !IsForwarded(r) {
		return results
	}
	return func(yield func(pinset.Added, error) bool) {
		var all []pinset.Added
		for v, err := range results {
			if err != nil {
				yield(v, err)
				return
			}
			if v.CID.Defined() { // leave out progress reports, which have no CID
				all = append(all, v)
			}
		}

		for _, v := range all {
			if !yield(v, nil) {
				return
			}
		}
	}
}

func isBrowser(r *http.Request) bool {
	return strings.Contains(strings.ToLower(r.UserAgent()), "mozilla")
}

func (g Rules) isOwnHost(host string) bool {
	name, _ := splitHost(host)
	if g.Public.hasHost(name) {
		return true
	}
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip.Unmap().IsLoopback() || g.Remote
	}
	return name == "localhost" || slices.Contains(g.Hosts, name)
}

// splitHost returns the parts of a Host header in lower case, without brackets around IPv6.
func splitHost(host string) (name, port string) {
	host = strings.ToLower(host)
	if name, port, err := net.SplitHostPort(host); err == nil {
		return name, port
	}
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"), ""
}

func originOf(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

func (g Rules) isOwnOrigin(r *http.Request, origin string) bool {
	origin = strings.ToLower(origin)
	if g.AllowsOrigin(origin) {
		return true
	}

	scheme, host, ok := strings.Cut(origin, "://")
	if g.Socket || !ok || scheme != "http" && scheme != "https" {
		return false
	}
	if public := PublicURLOf(r); public.Origin != "" {
		return origin == public.Origin
	}
	if host == strings.ToLower(r.Host) && g.isOwnHost(host) { // a page under another name can be a rebound one
		return true
	}

	name, port := splitHost(host)
	ip, err := netip.ParseAddr(name)
	return port == g.Port && (name == "localhost" || err == nil && ip.Unmap().IsLoopback())
}

// AllowsOrigin reports whether the configuration allows web pages from an origin.
func (g Rules) AllowsOrigin(origin string) bool {
	return slices.Contains(g.Origins, strings.ToLower(origin))
}

// Grant describes what a token allows.
type Grant struct {
	User       string // name of the user, for messages and logs
	Scopes     []pinset.Scope
	Owner      string // owner whose pins the token may change
	NamePrefix string // prefix of the names of the pins that the token may change
	Link       bool   // whether the client is a peer of another cluster that uses this one as its IPFS node
	Quota      uint64 // maximum size of the owner's pins in bytes, or 0 for no limit
}

// Has reports whether the grant includes a scope. ScopeAdmin includes all scopes.
func (g Grant) Has(s pinset.Scope) bool {
	return slices.Contains(g.Scopes, s) || slices.Contains(g.Scopes, pinset.ScopeAdmin)
}

// Name returns the name of the user, for error messages.
func (g Grant) Name() string { return cmp.Or(g.User, "this token") }

// Caller describes the client to the core.
func (g Grant) Caller() api.Caller {
	return api.Caller{Name: g.Name(), Admin: g.Has(pinset.ScopeAdmin), CannotRead: !g.Has(pinset.ScopeRead), Owner: g.Owner, NamePrefix: g.NamePrefix}
}

// ScopeList returns the scopes as text, such as "read, pin".
func (g Grant) ScopeList() string {
	if len(g.Scopes) == 0 {
		return "none"
	}
	var names []string
	for _, s := range g.Scopes {
		names = append(names, string(s))
	}
	return strings.Join(names, ", ")
}

type grantKey struct{}

// WithGrant returns the context for a request that may do something without a token.
func WithGrant(ctx context.Context, g Grant) context.Context {
	return context.WithValue(ctx, grantKey{}, g)
}

// GrantOf returns the grant that WithGrant has stored. ok is false if there is none.
func GrantOf(ctx context.Context) (g Grant, ok bool) {
	g, ok = ctx.Value(grantKey{}).(Grant)
	return g, ok
}

// Authorise returns what a token allows. It must take the same time for every invalid token,
// so that an attacker cannot guess a token by measuring the time.
type Authorise func(ctx context.Context, token string) (Grant, error)

// accepts reports whether a request has a valid token.
func (authorise Authorise) accepts(r *http.Request) bool {
	token, given, err := Token(r)
	if !given || err != nil {
		return false
	}
	_, err = authorise(r.Context(), token)
	return err == nil
}

// Token returns the Bearer token in a request, or the password of Basic authentication. ok is
// false without an Authorization header.
func Token(r *http.Request) (token string, ok bool, err error) {
	headers := r.Header["Authorization"]
	if len(headers) == 0 {
		return "", false, nil
	}

	scheme, value, _ := strings.Cut(headers[0], " ")
	value = strings.TrimSpace(value)
	if len(headers) == 1 && strings.EqualFold(scheme, "Bearer") && value != "" {
		return value, true, nil
	}
	if len(headers) == 1 && strings.EqualFold(scheme, "Basic") {
		raw, err := base64.StdEncoding.DecodeString(value)
		if _, password, ok := strings.Cut(string(raw), ":"); err == nil && ok {
			return password, true, nil
		}
	}
	return "", true, pinset.Errorf(pinset.KindUnauthorised, "invalid Authorization header: want Bearer TOKEN, or Basic with the token as password")
}

// StatusError is an error with its own HTTP status. The status of other errors depends on
// their pinset.Kind.
type StatusError struct {
	Status int
	Err    error
}

func (e *StatusError) Error() string { return e.Err.Error() }
func (e *StatusError) Unwrap() error { return e.Err }
