package web

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// itemRef names an item in addresses and forms. Several items can have the same CID, so the text is
// CID~OWNER for all but the first one; see pinset.IsFurtherOwner.
type itemRef struct {
	CID   cid.Cid
	Owner string // a further owner, or ""
}

func refOf(p *pinset.Pin) string { return refText(p.CID.String(), p.Owner) }

func refText(id, owner string) string {
	if pinset.IsFurtherOwner(owner) {
		return id + "~" + owner
	}
	return id
}

func (ref itemRef) String() string { return refText(ref.CID.String(), ref.Owner) }

func parseRef(text string) (ref itemRef, err error) {
	id, owner, _ := strings.Cut(text, "~")
	if ref.CID, err = cid.Decode(id); err != nil || pinset.UserOf(owner) != "" {
		return ref, pinset.Invalid("%q is not a valid CID", text)
	}
	ref.Owner = owner
	return ref, nil
}

// shownItem returns the item in the path of a request.
func (s *Server) shownItem(r *http.Request) (overview.Item, error) {
	ref, err := parseRef(r.PathValue("cid"))
	if err != nil {
		return overview.Item{}, pinset.Invalid("the address of this page contains no valid CID")
	}
	return s.API.Call(r.Context(), overview.GetItem, overview.OneItem{CID: ref.CID, Owner: ref.Owner})
}

// removedRef names a removed pin in a form. Unlike refOf, it contains any owner.
func removedRef(p *pinset.Pin) string {
	if p.Owner == "" {
		return p.CID.String()
	}
	return p.CID.String() + "~" + url.QueryEscape(p.Owner) // spaces separate the pins
}

// removedKey returns the key of the pin that a result of removedRef names.
func removedKey(text string) (string, error) {
	id, escaped, _ := strings.Cut(text, "~")
	k, err := cid.Decode(id)
	owner, ownerErr := url.QueryUnescape(escaped)
	if err != nil || ownerErr != nil {
		return "", pinset.Invalid("%q is not a CID", text)
	}
	return pinset.Key(k, owner), nil
}
