package web

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/netip"
	"regexp"
	"strings"

	"github.com/pinfold/pinfold/internal/network/httpserver"
)

// Browsers send a cookie to every port of its host, and so to other people's servers on
// 127.0.0.1. Each session therefore has a secret path prefix, and its cookies are limited to
// that path. Handlers and templates use paths without the prefix: StripPrefix removes it
// from requests, and render and redirect add it to responses. Behind a reverse proxy,
// they also add the path under which it offers the page.

// prefixPattern matches the prefix at the beginning of a path. static/app.js has the same pattern.
var prefixPattern = regexp.MustCompile(`^/session/[0-9a-f]{32}`)

// prefixFor returns the path prefix of the session with the given API token.
func prefixFor(token string) string {
	sum := sha256.Sum256([]byte("pinfold web prefix\x00" + token))
	return "/session/" + hex.EncodeToString(sum[:16])
}

type prefixKey struct{}

// StripPrefix returns r without the session's prefix in its path. Requests must pass it
// before they reach ServeHTTP or Session.
func (s *Server) StripPrefix(r *http.Request) *http.Request {
	prefix := prefixPattern.FindString(r.URL.Path)
	if prefix == "" || !strings.HasPrefix(r.URL.EscapedPath(), prefix+"/") {
		return r
	}
	r = r.Clone(context.WithValue(r.Context(), prefixKey{}, prefix))
	r.URL.Path = strings.TrimPrefix(r.URL.Path, prefix)
	r.URL.RawPath = strings.TrimPrefix(r.URL.RawPath, prefix)
	return r
}

// prefixOf returns what the browser has put before the path of r: the path of the reverse proxy,
// and the session's prefix. Both can be empty.
func prefixOf(r *http.Request) string { return httpserver.PublicURLOf(r).Path + sessionPrefixOf(r) }

// isRemote reports whether the browser may run on another device than this peer.
func isRemote(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr) // a unix socket has no such address
	return r.TLS != nil || httpserver.MayBeForwarded(r) || err == nil && !from.Addr().Unmap().IsLoopback()
}

// sessionPrefixOf returns the prefix that StripPrefix has removed from r, or "".
func sessionPrefixOf(r *http.Request) string {
	prefix, _ := r.Context().Value(prefixKey{}).(string)
	return prefix
}

// pathAttribute matches an HTML attribute that contains a path of this server, up to the
// path. It never matches the text of users, because html/template escapes their quotes.
var pathAttribute = regexp.MustCompile(`(\s(?:href|src|action|formaction|data-close)=")/`)

// withPrefix returns the page with the session's prefix in all its links and forms.
func withPrefix(r *http.Request, page []byte) []byte {
	return pathAttribute.ReplaceAll(page, []byte("${1}"+prefixOf(r)+"/"))
}

// redirect sends the browser to a path in its session.
func redirect(w http.ResponseWriter, r *http.Request, path string) {
	http.Redirect(w, r, prefixOf(r)+path, http.StatusSeeOther)
}
