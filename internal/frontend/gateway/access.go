package gateway

import (
	"context"
	"errors"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	boxo "github.com/ipfs/boxo/gateway"
	"github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// securityHeaders are part of every response. The sandbox gives each page an origin of its own.
// Without it, the page would be on the same site as pinfold's page, because cookies ignore ports.
// A link is a secret, so it must not reach other websites as the referrer.
var securityHeaders = http.Header{
	"Content-Security-Policy": {pageSandbox},
	"Referrer-Policy":         {"no-referrer"},
	"X-Robots-Tag":            {"noindex"},
}

const notServed = "This link has ended, or this gateway does not serve that address. If somebody has sent you the link, ask them for a new one."

// access says for whom a root is served.
type access int

const (
	refused     access = iota
	forMembers         // only for local requests
	forLink            // for everybody, until the share ends
	forEveryone        // the cluster is public
)

// link is a CID that a served block links to. Local readers and strangers have separate entries,
// because they can reach a block from different roots.
type link struct {
	cid   cid.Cid
	local bool
}

// isLocal reports whether a request comes from a program of the user who runs this peer. A foreign
// Host comes from DNS rebinding or from a reverse proxy. A proxy or a tunnel need not leave a trace
// in a request, so none is local if the settings show that there is one. The error says why the
// user is not known.
func (g *Gateway) isLocal(rules httpserver.Rules, r *http.Request) (bool, error) {
	if g.cfg.URL != "" || g.cfg.HasProxy {
		return false, nil
	}
	host := strings.ToLower((&url.URL{Host: r.Host}).Hostname())
	isOwnHost := audienceOf(host) == Computer || websiteOf(r.Host).Defined()
	if !rules.IsLocal(r) || !isOwnHost || !r.ProtoAtLeast(1, 1) {
		return false, nil
	}

	err := rules.CheckUser(r)
	if errors.Is(err, httpserver.ErrOtherUser) {
		return false, nil
	}
	return err == nil, err
}

func (g *Gateway) newHandler(rules httpserver.Rules) http.Handler {
	cors := boxo.NewHeaders(nil).WithDeprecatedXIpfsPath().ApplyCors()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		maps.Copy(w.Header(), securityHeaders)
		v := &visit{ResponseWriter: w, g: g, ctx: r.Context(), lacksPinset: g.cfg.State.CheckPinset()}
		v.local, v.unknownUser = g.isLocal(rules, r)
		if r.ContentLength != 0 { // nobody reads the body, so do not wait for it
			w.Header().Set("Connection", "close")
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(httpserver.HeaderTimeout))
		}
		if !v.local {
			if v.client = g.strangers.enter(rules.Client(r)); v.client == nil {
				w.Header().Set("Connection", "close") // this answer waits for no limit
				tooMany(w, r)
				return
			}
			defer v.client.leave()
		}

		next := g.route(v, r)
		if !v.local && v.readsFiles(r) {
			if v.hasTurn = v.client.awaitTurn(v.ctx); v.hasTurn {
				defer v.client.endTurn()
			} else {
				next = http.HandlerFunc(tooMany)
			}
		}
		if v.wait(headerSize+2*len(r.RequestURI)) != nil { // a response can repeat the path in its header
			return
		}

		// Websites that a member visits must not read the cluster's files, or tell them from missing ones.
		if v.access > forMembers || !v.local || g.public() {
			next = cors.Wrap(next)
		}
		v.tree.isOff = asksForRawBlock(r)
		defer v.tree.end()

		ctx := context.WithValue(r.Context(), visitKey{}, v)
		if strings.HasSuffix(r.URL.Path, "/") && r.URL.RawQuery == "" { // a folder's page, and no download
			ctx = browse.Mark(ctx, browse.Files)
		}
		next.ServeHTTP(v, r.WithContext(ctx))
		v.end()
		if v.Header().Get("X-Stream-Error") != "" { // boxo v0.43.0 sets this header after a CAR or tar file has failed, when it is too late to send it
			httpserver.BreakOff(w, r, nil)
		}
	})
}

// readsFiles is false for the answers that everybody gets without a valid link.
func (v *visit) readsFiles(r *http.Request) bool {
	return v.access != refused && r.Method != http.MethodOptions && v.root != boxo.EmptyIdentityCID
}

func tooMany(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Retry-After", "60")
	http.Error(w, "Too many downloads are running at the moment. Try again in a minute.", http.StatusTooManyRequests)
}

// route returns boxo's handler if the request may read its path, and otherwise one that refuses it.
func (g *Gateway) route(v *visit, r *http.Request) http.Handler {
	if redirect := v.routeHost(r); redirect != nil {
		return redirect
	}
	switch {
	case r.Method == http.MethodOptions: // the answer does not depend on the path
		v.access = forLink
		return g.handler
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		v.Header().Set("Allow", "GET, HEAD, OPTIONS")
		return refuse(http.StatusMethodNotAllowed, "This gateway is read-only.")
	case strings.HasPrefix(r.URL.Path, "/ipns/"):
		return g.routeName(v, r)
	case strings.HasPrefix(r.URL.Path, fixedPrefix):
		return g.routeKey(v, r, fixedPrefix)
	case strings.HasPrefix(r.URL.Path, latestPrefix):
		return g.routeKey(v, r, latestPrefix)
	case !strings.HasPrefix(r.URL.Path, "/ipfs/"):
		return refuse(http.StatusNotFound, "This is a pinfold gateway. Its links begin with /ipfs/, /share/ or /latest/.")
	}

	p, err := parsePath(r.URL.Path) // removes "..", as boxo does
	if err != nil {
		return refuse(http.StatusBadRequest, "This link is incomplete or has a typing error: want /ipfs/CID or /ipfs/CID/PATH.")
	}

	v.root = p.RootCid()
	err = g.authorise(v)
	if root, ok := g.reached.Get(link{pinset.V1(v.root), v.local}); ok && err == nil && v.access == refused {
		v.root = root
		err = g.authorise(v)
	}
	if err == nil && v.access == refused && (v.local || g.public()) {
		err = g.authoriseAddress(v, p)
	}
	if err == nil && v.access == refused && !v.local && g.isPublicLeaf(v.ctx, p.RootCid()) {
		v.root = p.RootCid()
		v.access = forEveryone
		v.onlyRoot = true
	}
	if err == nil && v.access == refused && (v.local || g.public()) {
		if root, ok := g.pinAround(v.ctx, p.RootCid()); ok {
			v.root = root
			err = g.authorise(v)
		}
	}

	switch {
	case err != nil:
		return g.refuseUnread(err)
	case v.access == refused && r.Header.Get("Cache-Control") == "only-if-cached":
		return v.refuseUnknown(http.StatusPreconditionFailed)
	case v.access == refused:
		return v.refuseUnknown(http.StatusNotFound)
	}

	if redirect := v.routeWebsite(r, p.RootCid()); redirect != nil {
		return redirect
	}
	if v.local && r.Method == http.MethodGet && v.root == p.RootCid() && readsFromStart(r) && !isEmbedded(r) {
		g.cfg.NoteRead(p.String())
	}
	return g.routeAlbum(v, r, p)
}

// refuseUnknown returns the handler for an address that no pin or share allows.
func (v *visit) refuseUnknown(status int) http.Handler {
	if v.lacksPinset != nil {
		return refuse(http.StatusServiceUnavailable, "Try again later: "+pinset.Message(v.lacksPinset)+".")
	}
	if v.unknownUser != nil {
		return refuse(status, notServed+" If these are your own files: "+v.unknownUser.Error()+". WebDAV reads them with a token.")
	}
	return refuse(status, notServed)
}

// refuseUnread returns the handler for an error of the state, or errUnsure.
func (g *Gateway) refuseUnread(err error) http.Handler {
	if errors.Is(err, errUnsure) {
		g.cfg.Log.Debug("the gateway cannot check a share link", "err", err)
		return refuse(http.StatusGatewayTimeout, errUnavailable.Error())
	}
	g.cfg.Log.Debug("the gateway cannot read the list of pins", "err", err)
	return refuse(http.StatusServiceUnavailable, "The gateway cannot read its list of files.")
}

// refusalPage lacks the styles of an album, because refusals have a small upload limit.
const refusalPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>%[1]s</title>
<link rel="icon" href="data:,">
<style>main { max-width: 560px; margin: 15vh auto; padding: 0 16px; font: 17px/1.5 system-ui, sans-serif; } h1 { font-size: 28px; line-height: 36px; }</style>
<main><h1>%[1]s</h1><p>%[2]s</p></main>
</html>
`

// refuse returns a handler that sends a text, for browsers as a page. The page depends only on the
// status and the text, so it does not tell whether a link has ever worked.
func refuse(status int, text string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Vary", "Accept")
		if !wantsPage(r) {
			http.Error(w, text, status)
			return
		}

		title := "This link does not work"
		if status >= http.StatusInternalServerError {
			title += " at the moment"
		}

		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, refusalPage, title, html.EscapeString(text))
	})
}

func wantsPage(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

// isEmbedded reports whether a web page has sent a request without showing it as a page of its own.
// Such reads do not count, or any website could make the members store more copies.
func isEmbedded(r *http.Request) bool {
	return r.Header.Get("Sec-Fetch-Site") == "cross-site" && r.Header.Get("Sec-Fetch-Dest") != "document"
}

// readsFromStart is false for the many requests with which a player moves through a film.
func readsFromStart(r *http.Request) bool {
	ranges := r.Header.Get("Range")
	return ranges == "" || strings.HasPrefix(ranges, "bytes=0-")
}

// authorise sets v.access and v.onlyRoot for v.root.
func (g *Gateway) authorise(v *visit) error {
	v.access = refused
	v.onlyRoot = false

	// Clients ask for the empty CID to find out whether this is a gateway. Other CIDs that contain
	// their data would let strangers show any text under this gateway's name.
	if p := v.root.Prefix(); v.root == boxo.EmptyIdentityCID || v.local && p.MhType == multihash.IDENTITY && p.Codec == cid.Raw {
		v.access = forEveryone
		return nil
	}

	pin, pinned, err := g.pinOf(v.ctx, v.root)
	if err != nil {
		return err
	}
	if pinned && pin.Mode == pinset.Recursive && g.public() {
		v.access = forEveryone
		return nil
	}

	_, sharedIn, err := g.workingShare(v.ctx, cidPrefix, v.root)
	if errors.Is(err, errUnsure) && (v.local || g.public()) { // these readers need no link
		err = nil
	}

	switch {
	case sharedIn.Defined() && v.local: // she gets the hidden files, which no website that knows the link may read
		v.access = forMembers
	case sharedIn.Defined():
		v.access = forLink
	case pinned && g.public():
		v.access = forEveryone
		v.onlyRoot = true
	case pinned && v.local:
		v.access = forMembers
		v.onlyRoot = pin.Mode != pinset.Recursive
	}
	return err
}

// authoriseAddress allows a path that begins with the address of a pin, as it would allow that pin.
func (g *Gateway) authoriseAddress(v *visit, p path.ImmutablePath) error {
	file, err := pinset.FindAddress(v.ctx, g.cfg.State, pinset.Address{Root: p.RootCid(), Path: strings.Join(p.Segments()[2:], "/")})
	if err != nil || !file.Defined() {
		return err
	}

	v.root = file
	err = g.authorise(v)
	if v.onlyRoot { // the visit could not read the folders
		v.access = refused
	}
	v.byAddress = v.access != refused
	return err
}

// routeName leads from a followed or published IPNS name to its newest version. It never resolves a name.
// A share is not enough, because the redirect would tell its CID to all who know the name.
func (g *Gateway) routeName(v *visit, r *http.Request) http.Handler {
	name, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/ipns/"), "/")
	if v.local || g.public() {
		if newest, err := g.cfg.Newest(v.ctx, "/ipns/"+name); err == nil && newest.Defined() {
			to := url.URL{Path: httpserver.PublicURLOf(r).Path + "/ipfs/" + newest.String() + "/" + rest, RawQuery: r.URL.RawQuery}
			return http.RedirectHandler(to.String(), http.StatusFound)
		}
	}
	return v.refuseUnknown(http.StatusNotFound)
}
