package gateway

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// These are the values of Content-Security-Policy. No script ever runs in the origin of the
// gateway, where it could read all pins, and would be on the same site as pinfold's page.
const (
	// pageSandbox gives a page an origin that matches no other.
	pageSandbox = "sandbox allow-scripts allow-downloads allow-forms allow-modals allow-popups allow-popups-to-escape-sandbox"

	// mediaSandbox is for films and songs. Chromium's player loads the file again, and needs an origin for that.
	mediaSandbox = "sandbox allow-same-origin allow-downloads"

	// websiteSandbox is for a website at its own host name. Fonts, script modules and fetch need an origin.
	websiteSandbox = pageSandbox + " allow-same-origin"
)

const (
	websiteSuffix = ".localhost" // follows the CID in the host name of a website
	maxLabel      = 63           // length of the longest part of a host name
)

// setSandbox replaces pageSandbox in the header of a response that needs another policy.
func (v *visit) setSandbox(status int) {
	h := v.Header()
	kind, _, _ := strings.Cut(h.Get("Content-Type"), "/")
	switch {
	case status == http.StatusNotModified: // the type is unknown here, and the browser keeps the policy that it has
		h.Del("Content-Security-Policy")
	case v.isWebsite:
		h.Set("Content-Security-Policy", websiteSandbox)
	case kind == "audio" || kind == "video" || h.Get("Content-Type") == "application/ogg":
		h.Set("Content-Security-Policy", mediaSandbox)
		h.Set("X-Content-Type-Options", "nosniff")
	}
}

// websiteOf returns the CID in a Host header of the form CID.localhost:PORT, or cid.Undef.
func websiteOf(host string) cid.Cid {
	label, found := strings.CutSuffix(strings.ToLower((&url.URL{Host: host}).Hostname()), websiteSuffix)
	c, err := cid.Decode(label)
	if !found || err != nil {
		return cid.Undef
	}
	return c
}

// routeHost keeps all other files out of the origin of a website. It returns nil if the request
// may be answered at its host name.
func (v *visit) routeHost(r *http.Request) http.Handler {
	own := websiteOf(r.Host)
	if !v.local || !own.Defined() {
		return nil
	}

	p, err := parsePath(r.URL.Path)
	switch {
	case err == nil && pinset.V1(p.RootCid()) == own:
		return nil
	case strings.HasPrefix(r.URL.Path, "/ipfs/") || strings.HasPrefix(r.URL.Path, "/ipns/"):
		return redirectToHost("localhost", r)
	}

	// The website was made for a server of its own, and has a link such as /style.css.
	return http.RedirectHandler("/ipfs/"+own.String()+r.URL.RequestURI(), http.StatusFound)
}

// routeWebsite leads the owner's browser to the host name of a website that is not shared. Shared
// ones work through CORS, which would let all websites read a private pin. It returns nil if the
// request is to be answered here. The request must be allowed to read root.
func (v *visit) routeWebsite(r *http.Request, root cid.Cid) http.Handler {
	if !v.local || v.onlyRoot || v.byAddress {
		return nil
	}
	if websiteOf(r.Host).Defined() {
		v.isWebsite = v.g.hasIndexPage(v.ctx, root)
		return nil
	}

	label := pinset.V1(root).String()
	wantsOrigin := v.access == forMembers && r.Header.Get("Sec-Fetch-Dest") == "document"
	if wantsOrigin && len(label) <= maxLabel && findsWebsites(r) && v.g.hasIndexPage(v.ctx, root) {
		return redirectToHost(label+websiteSuffix, r)
	}
	return nil
}

// findsWebsites reports whether CID.localhost leads the browser to this gateway. In Safari it need not.
func findsWebsites(r *http.Request) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	resolves := strings.Contains(r.UserAgent(), "Chrome/") || strings.Contains(r.UserAgent(), "Firefox/")
	return resolves && (host == "localhost" || host == "127.0.0.1" || host == "::1")
}

// hasIndexPage reports whether a folder is a website. Other folders get no origin, because a page
// that was saved among private files could then read them.
func (g *Gateway) hasIndexPage(ctx context.Context, folder cid.Cid) bool {
	_, err := unixfs.Stat(ctx, unixfs.NewReader(1, func(ctx context.Context, c cid.Cid) ([]byte, error) {
		b, err := g.block(ctx, c, false)
		if err != nil {
			return nil, err
		}
		return b.RawData(), nil
	}), "/ipfs/"+folder.String()+"/index.html")
	return err == nil
}

// redirectToHost repeats a request at another name of this computer.
func redirectToHost(name string, r *http.Request) http.Handler {
	if port := (&url.URL{Host: r.Host}).Port(); port != "" {
		name = net.JoinHostPort(name, port)
	}
	return http.RedirectHandler("http://"+name+r.URL.RequestURI(), http.StatusFound)
}
