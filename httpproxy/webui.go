package httpproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// This file serves IPFS WebUI, and lets IPFS Desktop use the API.

// WebUIPath is the version of IPFS WebUI that belongs to kuboVersion. Pages on this port may
// use the API, so it must serve no other IPFS path. Only tests change the variable.
var WebUIPath = "/ipfs/bafybeiciqeyipumpmhxzlxnbqdbbv6u5uij4hy4wax64dmj7kvrhusiq6y"

// webUITimeout limits how long the IPFS node can take to fetch one file of IPFS WebUI.
const webUITimeout = 2 * time.Minute

func isWebUI(r *http.Request) bool {
	at := path.Clean("/" + r.URL.Path)
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && (at == "/webui" || strings.HasPrefix(at+"/", WebUIPath+"/"))
}

// serveWebUI redirects /webui to WebUIPath, and serves the files below that path.
func (c *call) serveWebUI(rules httpserver.Rules) error {
	if err := rules.Check(c.request, c.s.deps.Authorise); err != nil && !rules.IsNavigation(c.request) {
		return &textError{http.StatusForbidden, "403 - Forbidden: " + err.Error()}
	}
	c.cmd = &command{name: "webui", scope: pinset.ScopeRead}
	if err := c.authorise(rules); err != nil {
		return err
	}

	at := path.Clean("/" + c.request.URL.Path)
	isDir := strings.HasSuffix(c.request.URL.Path, "/")
	switch {
	case at == "/webui", at == WebUIPath && !isDir:
		// The address is relative, so that it also works below a path of a reverse proxy.
		up := strings.Repeat("../", max(strings.Count(c.request.URL.Path, "/")-1, 0))
		c.header().Set("Location", up+WebUIPath[1:]+"/")
		c.writeHeader(http.StatusFound)
		return nil
	case isDir:
		at += "/index.html"
	}
	return c.sendWebUIFile(at)
}

func (c *call) sendWebUIFile(at string) error {
	ctx, cancel := context.WithTimeout(c.ctx, webUITimeout)
	defer cancel()
	nd, err := c.s.deps.Cluster.Open(ctx, at)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) || err != nil && (pinset.KindOf(err) != pinset.KindNotFound || at == WebUIPath+"/index.html") {
		return &textError{http.StatusServiceUnavailable, fmt.Sprintf("The IPFS node cannot fetch IPFS WebUI: %v\n\n"+
			"Download the CAR file of %s from the releases of IPFS WebUI, and add it with: ipfs --api ADDRESS dag import FILE", err, path.Base(WebUIPath))}
	}
	if err != nil {
		return errNotFound
	}
	defer nd.Close()

	file := files.ToFile(nd)
	if file == nil {
		return errNotFound
	}

	h := c.header()
	if kind := mime.TypeByExtension(path.Ext(at)); kind != "" {
		h.Set("Content-Type", kind)
	}

	h.Set("Cache-Control", "private, max-age=29030400, immutable")
	h.Set("Content-Security-Policy", "frame-ancestors 'self'")
	c.writeHeader(http.StatusOK)
	if _, err := io.Copy(c.w, file); err != nil {
		panic(http.ErrAbortHandler) // otherwise the browser would keep the incomplete file
	}
	return nil
}

// withoutDesktopHeaders makes a request of IPFS Desktop look like that of any other program.
// The browser inside Desktop sends no header Origin, but can still send Sec-Fetch-Site. A web
// page cannot pass for Desktop, because browsers send Origin with each POST request.
func withoutDesktopHeaders(r *http.Request) *http.Request {
	if strings.HasPrefix(r.UserAgent(), "ipfs-desktop/") {
		r = r.Clone(r.Context())
		r.Header.Del("Sec-Fetch-Site")
	}
	return r
}
