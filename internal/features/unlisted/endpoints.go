package unlisted

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	List = api.Endpoint[api.None, []Item]{Method: "GET", Path: "/unlisted", Scope: pinset.ScopeAdmin,
		Doc: "List the data on this computer that no item of the cluster lists, and that nobody has removed."}
	Pin = api.Endpoint[Selection, Result]{Method: "POST", Path: "/unlisted/pin", Scope: pinset.ScopeAdmin,
		Doc: "Pin unlisted data again. Without a selection, this leaves out fragments."}
	Delete = api.Endpoint[Selection, Result]{Method: "POST", Path: "/unlisted/delete", Scope: pinset.ScopeAdmin,
		Doc: "Delete unlisted data for good. Works only on the unix socket."}
)

// Item is a file, a folder or a split pin that this peer keeps without a pin.
type Item struct {
	CID      string `json:"cid"`
	Name     string `json:"name,omitempty"`
	Size     uint64 `json:"size,omitempty"`      // size on this peer in bytes, 0 if some of the data is missing
	Parts    int    `json:"parts,omitempty"`     // for a split pin, the number of its parts on this peer
	AllParts int    `json:"all_parts,omitempty"` // for a split pin, the number of its parts on all members together
	Fragment bool   `json:"fragment,omitempty"`  // whether it is a part of an unknown split pin, or incomplete data without a name
	Pinned   bool   `json:"pinned,omitempty"`    // whether the cluster has a pin again, but this data is incomplete or does not fit into the lent space

	pin   pinset.Pin // the pin that brings it back
	roots []root
}

// IsPartial reports whether the item is a split pin that has further parts on other members.
func (it Item) IsPartial() bool { return it.Parts < it.AllParts }

// root is a DAG on the IPFS node.
type root struct {
	cid    cid.Cid
	mode   pinset.Mode
	name   string
	source source
}

// source is the component of the peer that keeps a root.
type source uint8

const (
	inLedger source = iota // the tracker has a copy, but the state has lost its pin
	onNode                 // the node has a pin with this peer's name, which is not in the ledger
	onDisk                 // the embedded node has found the blocks
)

// Selection is the parameter of Pin and Delete.
type Selection struct {
	Items []string `body:"json"` // names or CIDs; none means all
}

// Result is the response of Pin and Delete.
type Result struct {
	Items   int `json:"items"`             // number of items that were pinned or deleted
	Left    int `json:"left"`              // number of items that stay unlisted
	Partial int `json:"partial,omitempty"` // number of split pins of which this peer has only some parts
}

// service contains the methods of Finder that the endpoints use.
type service interface {
	ListUnlisted(ctx context.Context) ([]Item, error)
	PinUnlisted(ctx context.Context, s Selection) (Result, error)
	DeleteUnlisted(ctx context.Context, s Selection) (Result, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(List, s.ListUnlisted), api.Handle(Pin, s.PinUnlisted),
		api.Handle(Delete, func(ctx context.Context, in Selection) (Result, error) {
			if !api.CallerOf(ctx).Local {
				return Result{}, pinset.Forbidden("a token may not delete unlisted data").WithHint("use the command or the web page on the computer where pinfold runs")
			}
			return s.DeleteUnlisted(ctx, in)
		}),
	}
}
