package daemon

import (
	"slices"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/frontend/dav"
	"github.com/pinfold/pinfold/pinset"
)

// newDAV creates the WebDAV server, which the listeners of the REST API serve.
func (d *Daemon) newDAV() *dav.Server {
	return dav.New(dav.Config{State: d.state, Store: d.store, Reader: d.fetcher.Reader, Copies: d.reporter.ReportedCopies, NoteRead: d.cluster.NoteRead, Authorise: d.authorise, Log: d.log})
}

// davEndpoint returns the URL of WebDAV for a token with the scope dav. It returns "" for other
// tokens, and if the REST API does not listen on TCP.
func (d *Daemon) davEndpoint(t api.Token) string {
	if addrs := d.webAddrs(); len(addrs) > 0 && slices.Contains(t.Scopes, string(pinset.ScopeDAV)) {
		return addrs[0] + dav.Path
	}
	return ""
}
