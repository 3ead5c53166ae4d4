package httpserver

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// PublicURL is the address under which a reverse proxy offers a server. The zero value means
// that there is none. It comes from a setting and never from a request's headers, which a
// client could choose.
type PublicURL struct {
	Origin string // such as "https://example.org", in lower case and without a default port
	Path   string // such as "/pinfold", or "" if the server has the whole host
}

// plainPath matches the paths that need no escaping in URLs, HTML and cookies.
var plainPath = regexp.MustCompile(`^(/[A-Za-z0-9._~-]+)*$`)

// ParsePublicURL parses a URL such as https://example.org/pinfold. An empty text gives the
// zero value. The error is of kind Invalid.
func ParsePublicURL(text string) (PublicURL, error) {
	if text == "" {
		return PublicURL{}, nil
	}
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || strings.ContainsAny(text, "?#@%") ||
		!plainPath.MatchString(u.Path) || u.Path != "" && path.Clean(u.Path) != u.Path {
		return PublicURL{}, pinset.Invalid("%q: want a URL such as https://pins.example.org or https://example.org/pinfold", text)
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return PublicURL{u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort), u.Path}, nil
}

// String returns the URL without a slash at the end, or "" for the zero value.
func (u PublicURL) String() string { return u.Origin + u.Path }

// hasHost reports whether name is the host name of the URL.
func (u PublicURL) hasHost(name string) bool {
	_, host, ok := strings.Cut(u.Origin, "://")
	own, _ := splitHost(host)
	return ok && name == own
}

type (
	publicKey   struct{}
	hasProxyKey struct{}
)

// PublicURLOf returns the address of the reverse proxy through which r has come, or the zero
// value. Links and redirects must begin with its Path.
func PublicURLOf(r *http.Request) PublicURL {
	u, _ := r.Context().Value(publicKey{}).(PublicURL)
	return u
}

// IsEncrypted reports whether the client uses TLS, to this server or to its reverse proxy.
func IsEncrypted(r *http.Request) bool {
	return r.TLS != nil || strings.HasPrefix(PublicURLOf(r).Origin, "https://")
}

// MayBeForwarded reports whether a reverse proxy has sent the request, or is known to send
// requests to its listener. Use it to decide what a client may do.
func MayBeForwarded(r *http.Request) bool {
	return IsForwarded(r) || r.Context().Value(hasProxyKey{}) != nil
}

// IsForwarded reports whether the request shows that a reverse proxy has sent it.
func IsForwarded(r *http.Request) bool {
	for name := range r.Header {
		if name == "Forwarded" || name == "Via" || name == "X-Real-Ip" || strings.HasPrefix(name, "X-Forwarded-") {
			return true
		}
	}
	// With nothing but proxy_pass, nginx adds no header. Before 1.29.7, it speaks HTTP/1.0, unlike browsers and IPFS clients.
	return r.Proto == "HTTP/1.0" || PublicURLOf(r).Origin != ""
}

// BehindProxy returns a handler that prepares the requests of a reverse proxy for next. It
// removes the path of g.Public from them, and sets what PublicURLOf and MayBeForwarded return.
// Listeners.Serve applies it to every handler.
func (g Rules) BehindProxy(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g.hasProxy() {
			r = r.WithContext(context.WithValue(r.Context(), hasProxyKey{}, true))
		}
		name, port := splitHost(r.Host)
		if !IsForwarded(r) && !(g.Public.hasHost(name) && port != g.Port) {
			next.ServeHTTP(w, r)
			return
		}

		base := g.Public.Path
		if base != "" && r.URL.Path == base {
			http.Redirect(w, r, base+"/", http.StatusTemporaryRedirect)
			return
		}

		r = r.WithContext(context.WithValue(r.Context(), publicKey{}, g.Public))
		if u := *r.URL; strings.HasPrefix(u.EscapedPath(), base+"/") {
			u.Path = strings.TrimPrefix(u.Path, base)
			u.RawPath = strings.TrimPrefix(u.RawPath, base)
			r.URL = &u
		}

		next.ServeHTTP(w, r)
	})
}
