package web

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

const (
	sessionTime = 30 * 24 * time.Hour
	linkTime    = 24 * time.Hour
	qrTime      = 10 * time.Minute // short, because others can see or photograph the screen
	maxLinks    = 100
	sessionNote = "web page" // a browser that logs in gets an API token, whose note begins with this text
)

// scopeFolders marks the token of a login that may list and follow the folders of this computer. The
// REST API does not know this scope, so it neither makes such a token nor allows it anything more.
const scopeFolders pinset.Scope = "folders"

// logins contains the links with which a browser can log in. Each link works only once.
type logins struct {
	mu     sync.Mutex
	links  []loginLink // links that have not been used, the oldest first
	onPage string      // code of the link that the page shows as a QR code
}

type loginLink struct {
	code       string
	expires    time.Time
	fromSocket bool // whether the user who runs the peer has asked for it, through the unix socket
}

// LoginLinks returns a new link for each address of this peer. Each link
// lets one browser log in. That browser may read the folders of this computer only if
// api.CallerOf(ctx) is local.
func (s *Server) LoginLinks(ctx context.Context) []string {
	var out []string
	for _, addr := range s.Addrs() {
		out = append(out, addr+"/web/login?code="+s.logins.create(api.CallerOf(ctx).Local))
	}
	return out
}

// shared returns the code of the login link that the page shows as a QR code. The page
// updates itself while somebody scans it, so the code stays the same until a phone has
// used it, or half of its time is over.
func (l *logins) shared() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.ContainsFunc(l.links, func(k loginLink) bool { return k.code == l.onPage && time.Until(k.expires) > qrTime/2 }) {
		l.onPage = l.add(loginLink{expires: time.Now().Add(qrTime)})
	}
	return l.onPage
}

// forget makes all links invalid.
func (l *logins) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.links = nil
}

func (l *logins) create(fromSocket bool) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.add(loginLink{expires: time.Now().Add(linkTime), fromSocket: fromSocket})
}

// add stores a new login link and returns its secret code. l.mu must be held.
func (l *logins) add(link loginLink) string {
	link.code = rand.Text()
	l.links = append(l.links[max(0, len(l.links)-maxLinks+1):], link)
	return link.code
}

// use returns the login link with the given code, if it is valid. It also removes the
// link, so that nobody can use it again.
func (l *logins) use(code string) (link loginLink, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.links, func(k loginLink) bool { return k.code == code && time.Now().Before(k.expires) })
	if i < 0 {
		return loginLink{}, false
	}
	link = l.links[i]
	l.links = slices.Delete(l.links, i, i+1)
	return link, true
}

func (s *Server) cookieName() string { return "pinfold-" + s.ID }

// Session returns the API token in the browser's cookie, or "" if the browser is not
// logged in.
func (s *Server) Session(r *http.Request) string {
	_, token := s.cookie(r)
	return token
}

// cookie returns the ID and the text of the API token in the browser's cookie. A cookie
// counts only under the prefix of its session.
func (s *Server) cookie(r *http.Request) (id, token string) {
	for _, c := range r.CookiesNamed(s.cookieName()) { // servers on other ports can set cookies with this name too
		if id, token, _ = strings.Cut(c.Value, "."); prefixFor(token) == sessionPrefixOf(r) {
			return id, token
		}
	}
	return "", ""
}

// login answers a browser that has opened a login link. It creates an API token for the
// browser and stores it in a cookie.
func (s *Server) login(w http.ResponseWriter, r *http.Request) {
	link, ok := s.logins.use(r.URL.Query().Get("code"))
	if !ok {
		if s.loggedIn(r) {
			redirect(w, r, "/")
			return
		}
		s.render(w, r, http.StatusUnauthorized, "login", &view{Title: "Log in", Data: "used"})
		return
	}

	s.removeExpired(r)
	browser := browserName(r.UserAgent())
	if r.TLS != nil {
		browser += phoneNote
	} else if httpserver.IsForwarded(r) {
		browser += " through your reverse proxy"
	}

	token := api.Token{Note: sessionNote + " in " + browser, Scopes: []string{string(pinset.ScopeAdmin)},
		Expires: time.Now().Add(sessionTime).UTC().Truncate(time.Second)}
	if link.fromSocket && !isRemote(r) {
		token.Scopes = append(token.Scopes, string(scopeFolders))
	}
	text, made, err := s.AddToken(r.Context(), token, "")
	if err != nil {
		s.fail(w, r, err)
		return
	}

	prefix := httpserver.PublicURLOf(r).Path + prefixFor(text)
	s.setCookie(w, r, prefix, made.ID+"."+text, int(sessionTime/time.Second))
	http.Redirect(w, r, prefix+"/", http.StatusSeeOther)
}

// mayReadFolders reports whether a browser may list and follow the folders of this computer. Its login
// link must have come through the unix socket, and it must run on this computer.
func (s *Server) mayReadFolders(r *http.Request) bool {
	grant, err := s.Authorise(r.Context(), s.Session(r))
	return err == nil && slices.Contains(grant.Scopes, scopeFolders) && !isRemote(r) // grant.Has is true for every admin
}

func (s *Server) setCookie(w http.ResponseWriter, r *http.Request, prefix, value string, maxAge int) {
	http.SetCookie(w, &http.Cookie{
		Name: s.cookieName(), Value: value, Path: prefix + "/", MaxAge: maxAge, HttpOnly: true, Secure: httpserver.IsEncrypted(r), SameSite: http.SameSiteLaxMode,
	})
}

func isSession(t api.Token) bool { return strings.HasPrefix(t.Note, sessionNote) }

func (s *Server) removeExpired(r *http.Request) {
	tokens, err := s.API.Tokens(r.Context())
	if err != nil {
		s.Log.Warn("cannot list the sessions of the web page", "err", err)
	}
	for _, t := range tokens {
		if t.Expired && isSession(t) {
			_ = s.API.RevokeToken(r.Context(), t.ID) // an expired token does no harm, and the next login tries again
		}
	}
}

func (s *Server) logout(w http.ResponseWriter, r *http.Request) {
	id, _ := s.cookie(r)
	if s.loggedIn(r) {
		if err := s.API.RevokeToken(r.Context(), id); err != nil {
			s.fail(w, r, err)
			return
		}
	}
	s.setCookie(w, r, prefixOf(r), "", -1)
	redirect(w, r, "/")
}

// browserName describes a browser, for the list of sessions in `pinfold token ls`.
func browserName(agent string) string {
	name := "a browser"
	for _, b := range []string{"Safari", "Chrome", "Edg", "Firefox"} {
		if strings.Contains(agent, b+"/") {
			name = strings.Replace(b, "Edg", "Edge", 1)
		}
	}

	place := ""
	for _, system := range []string{"Windows", "Macintosh", "Linux", "iPhone", "iPad", "Android"} {
		if strings.Contains(agent, system) {
			place = " on " + strings.Replace(system, "Macintosh", "macOS", 1)
		}
	}
	return name + place
}
