package gateway

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	ListShares = api.Endpoint[api.None, Shares]{Method: "GET", Path: "/shares", Scope: pinset.ScopeRead,
		Doc: "List the share links, and say who can open them."}
	ListShowing = api.Endpoint[RemovedData, Shares]{Method: "GET", Path: "/shares/{cid}", Scope: pinset.ScopeRead,
		Doc: "List the share links that still show a removed version, or a file or folder that was removed from it."}
	AddShare = api.Endpoint[api.Body[ShareRequest], Shares]{Method: "POST", Path: "/shares", Scope: pinset.ScopeAdmin,
		Doc: "Share an item, or a file or folder in it. If that has a link already, you get the same one. The answer lists this share, and then those of other members with the same link."}
	RemoveShare = api.Endpoint[api.ByCID, api.None]{Method: "DELETE", Path: "/shares/{cid}", Scope: pinset.ScopeAdmin,
		Doc: "End the share link with this key, or else those to the data with this CID, whoever has made them."}
	OpenSharePort = api.Endpoint[api.None, Reach]{Method: "POST", Path: "/shares/open", Scope: pinset.ScopeAdmin,
		Doc: "Let other computers reach the share links, and ask the router to forward the port. Only through the unix socket."}
	CloseSharePort = api.Endpoint[api.None, Reach]{Method: "POST", Path: "/shares/close", Scope: pinset.ScopeAdmin,
		Doc: "Close the port of the share links, also for this computer. Only through the unix socket."}
)

// RemovedData contains the parameters of ListShowing.
type RemovedData struct {
	CID  cid.Cid `path:"cid"`   // a version of an item
	Path string  `query:"path"` // a file or folder in it, or none for the whole version
}

// ShareRequest says what to share.
type ShareRequest struct {
	Path            string  `json:"path"`                                // CID of a pin, or CID/PATH
	ExpireIn        *uint32 `json:"expire_in_seconds,omitempty"`         // time after which the link ends; 0 means never. Without it, a link that exists keeps its end
	DefaultExpireIn uint32  `json:"default_expire_in_seconds,omitempty"` // the same for a new link, if expire_in_seconds is absent

	Latest bool    `json:"latest,omitempty"` // lead to the same path in the newest version of the pin's item
	Owner  *string `json:"owner,omitempty"`  // owner of that pin. If several items have the CID, latest needs it, and another link has no name without it
	Reuse  string  `json:"reuse,omitempty"`  // with latest, a link to the same item and path that has ended, and is to work again

	Hidden bool `json:"hidden,omitempty"` // also give hidden files and folders, such as .git
}

// Shares contains share links, and says who can open them.
type Shares struct {
	Shares []Share `json:"shares"`
	Reach  Reach   `json:"reach"`

	TooOld []string `json:"too_old,omitempty"` // members whose gateways are too old for some of these links
	Before *Share   `json:"before,omitempty"`  // after sharing something that had a link already, that link with its earlier end
}

// NamesOfLatest returns the names of the links that also show future versions, each name once.
func (list Shares) NamesOfLatest() (names []string) {
	for _, s := range list.Shares {
		if s.Latest && !slices.Contains(names, s.Name) {
			names = append(names, s.Name)
		}
	}
	return names
}

// Share is a file or folder that everybody with the link may read.
type Share struct {
	CID      cid.Cid   `json:"cid"`                // the key of the link; the same as data if the link begins with /ipfs/
	Data     cid.Cid   `json:"data,omitzero"`      // the shared file or folder; absent with latest
	Root     cid.Cid   `json:"root"`               // the pin that contains it
	Name     string    `json:"name"`               // present name of the item, followed by the path below it
	Names    []string  `json:"names"`              // that name, and the same for other items with this data
	MadeAs   string    `json:"made_as"`            // the name when the link was made
	Path     string    `json:"path"`               // the link without a host; it works on the gateway of each member
	URL      string    `json:"url,omitempty"`      // the link on this peer's gateway; empty if that is off
	Expires  time.Time `json:"expires,omitzero"`   // absent if the link does not end
	Unpinned bool      `json:"unpinned,omitempty"` // whether the link does not work, because no version of its item contains the data any more
	Older    bool      `json:"older,omitempty"`    // whether the newest version of its item has other data at that path, or none
	Latest   bool      `json:"latest,omitempty"`   // whether the link always leads to the newest version
	Hidden   bool      `json:"hidden,omitempty"`   // whether the link also gives hidden files and folders
	Moved    bool      `json:"moved,omitempty"`    // with unpinned and latest: whether the item exists, but its newest version lacks the path

	Items []SharedItem `json:"items,omitempty"` // the items that it shows

	Maker     peer.ID `json:"maker,omitempty"` // the member who has made the link
	MakerName string  `json:"maker_name"`
}

// SharedItem names an item.
type SharedItem struct {
	Owner string `json:"owner,omitempty"`
	ID    string `json:"id"`
}

// Broken says why the link does not open, or returns "" if it does.
func (s Share) Broken() string {
	switch {
	case s.Moved:
		return "does not work any more, because the newest version has nothing at this path"
	case s.Unpinned && s.Latest:
		return "does not work any more, because the item was removed"
	case s.Unpinned:
		return "does not work any more, because no version has exactly this content"
	}
	return ""
}

// Reach says who can open links to this peer's gateway.
type Reach struct {
	Audience    Audience `json:"audience"`
	URL         string   `json:"url,omitempty"`     // address of the gateway, without a slash at the end
	Who         string   `json:"who"`               // the audience, for people
	Missing     string   `json:"missing,omitempty"` // why nobody on the Internet can open the links
	pinset.Todo          // how to change that
	Public      bool     `json:"public,omitempty"` // whether the gateway serves all pins to everybody, so that links do not end
	Open        bool     `json:"open,omitempty"`   // whether the user has opened the share port to other computers
	Note        string   `json:"note,omitempty"`   // what to know before sending a link
}

// Audience says in a word who can connect to a gateway.
type Audience string

const (
	Nobody   Audience = "nobody"   // the gateway does not run, or is hidden in a container
	Computer Audience = "computer" // only the computer on which it runs
	Network  Audience = "network"  // the local network
	Internet Audience = "internet" // everybody, as far as its address tells
)

// service contains the methods of Gateway that the endpoints use.
type service interface {
	ListShares(ctx context.Context) (Shares, error)
	ListShowing(ctx context.Context, q RemovedData) (Shares, error)
	AddShare(ctx context.Context, q ShareRequest) (Shares, error)
	RemoveShare(ctx context.Context, c cid.Cid) error
	OpenSharePort(ctx context.Context) (Reach, error)
	CloseSharePort(ctx context.Context) (Reach, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(ListShares, s.ListShares),
		api.Handle(ListShowing, s.ListShowing),
		api.Handle(AddShare, func(ctx context.Context, in api.Body[ShareRequest]) (Shares, error) { return s.AddShare(ctx, in.Value) }),
		api.Act(RemoveShare, func(ctx context.Context, in api.ByCID) error { return s.RemoveShare(ctx, in.CID) }),
		api.Answer(OpenSharePort, onlyLocal(s.OpenSharePort)),
		api.Answer(CloseSharePort, onlyLocal(s.CloseSharePort)),
	}
}

// onlyLocal refuses all callers but the user who runs the peer.
func onlyLocal(do func(context.Context) (Reach, error)) func(context.Context) (Reach, error) {
	return func(ctx context.Context) (Reach, error) {
		if !api.CallerOf(ctx).Local {
			return Reach{}, pinset.Forbidden("a token may not do this").WithHint("use the command or the web page on the computer where pinfold runs")
		}
		return do(ctx)
	}
}
