package gateway

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// mask keeps CIDs from the reader of a link with a key. A CID outlasts the link: it opens the data
// on a member's Kubo, and on the gateway if the cluster becomes public.
type mask struct {
	cid   string // the file or folder that the request reads
	alias string // takes its place in an Etag
}

func newMask(key, c cid.Cid) *mask {
	sum := sha256.Sum256(append(key.Bytes(), c.Bytes()...))
	return &mask{cid: c.String(), alias: hex.EncodeToString(sum[:keyHashSize])}
}

// hide changes the header of a response.
func (m *mask) hide(h http.Header) {
	for name := range h {
		if strings.Contains(name, "Ipfs-") || name == "Content-Location" {
			h.Del(name)
		}
	}

	etag := h.Get("Etag")
	h.Del("Etag")
	if strings.Contains(etag, m.cid) {
		h.Set("Etag", strings.ReplaceAll(etag, m.cid, m.alias))
	}
}

// reveal changes the conditions in the header of a request, so that boxo knows its Etags.
func (m *mask) reveal(h http.Header) {
	for _, name := range []string{"If-Match", "If-None-Match", "If-Range"} {
		if value := h.Get(name); value != "" {
			h.Set(name, strings.ReplaceAll(value, m.alias, m.cid))
		}
	}
}

// formatsWithCIDs are the values of the parameter "format" for which boxo v0.43.0 sends CIDs. The top
// folder of its tar files is named after one.
var formatsWithCIDs = []string{"raw", "car", "tar", "dag-json", "dag-cbor", "ipns-record"}

// plainHandler serves a file, a website or a listing below a link, without boxo's pages.
func (a *album) plainHandler(found pinset.Link) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		wantsCIDs := slices.Contains(formatsWithCIDs, query.Get("format")) || strings.Contains(r.Header.Get("Accept"), "application/vnd.ip")
		isFiles := found.CID.Type() == cid.DagProtobuf || found.CID.Type() == cid.Raw // other data can be read only with its CIDs
		if wantsCIDs && isFiles {
			refuse(http.StatusNotAcceptable, "A share link does not offer this format. For a whole folder, ask for ?album=zip.").ServeHTTP(w, r)
			return
		}

		if found.Dir && strings.HasSuffix(r.URL.Path, "/") {
			switch err := a.serveListing(r.Context(), found.CID); {
			case err == nil:
				return
			case !errors.Is(err, errNoAlbum):
				refuse(explain(err)).ServeHTTP(w, r)
				return
			}
		}

		if !wantsCIDs {
			r.Header.Del("Accept") // it can choose a tar file, or a page about a block
		}
		query.Del("go-get") // with it, boxo v0.43.0 lists a folder instead of adding the slash
		r.URL.RawQuery = query.Encode()
		a.v.hidesErrors = true
		a.v.g.handler.ServeHTTP(w, r)
	})
}

// serveListing sends the names in a folder as links, for programs such as wget. It returns errNoAlbum for a website.
func (a *album) serveListing(ctx context.Context, folder cid.Cid) error {
	ctx, cancel := context.WithTimeout(ctx, albumTime)
	defer cancel()
	if err := a.checkNoWebsite(ctx, folder.String()); err != nil {
		return err
	}

	dag := a.newReader(errAway, maxPageLinks)
	node, err := dag.Get(ctx, folder)
	if err != nil {
		return err
	}
	entries, err := unixfs.EntriesOf(ctx, dag, node)
	if err != nil {
		return err
	}

	a.setType("text/html; charset=utf-8")
	_, _ = fmt.Fprintf(a.v, "<!doctype html>\n<meta charset=\"utf-8\">\n<title>%s</title>\n", html.EscapeString(a.name()))
	for _, e := range entries {
		if a.share.hides(e.Name) {
			continue
		}
		a.opensCID(e.Cid)
		_, _ = fmt.Fprintf(a.v, "<a href=\"./%s\">%s</a><br>\n", html.EscapeString(url.PathEscape(e.Name)), html.EscapeString(e.Name))
	}
	return nil
}
