package overview

import (
	"context"
	"iter"
	"reflect"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	Follow = api.Stream[Query, Overview]{Method: "GET", Path: "/overview", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Give the verdict: whether everything is all right, and what is missing if it is not."}
	ListItems = api.Endpoint[ItemQuery, ItemPage]{Method: "GET", Path: "/items", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return one page of the list of items. A list of addresses is one item. Its rows appear only in a search, and in a query about a member."}
	GetItem = api.Endpoint[OneItem, Item]{Method: "GET", Path: "/items/{cid}", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return the state of an item."}
	ListDeficit = api.Stream[api.None, api.Status]{Method: "GET", Path: "/deficit", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the CIDs that have too few copies, according to the latest status reports of the members."}
	Mute = api.Endpoint[MuteRequest, health.Finding]{Method: "POST", Path: "/health/mutes/{code}", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Accept a problem on this computer, until it ends or gets worse. This deletes nothing."}
	Unmute = api.Endpoint[MuteRequest, health.Finding]{Method: "DELETE", Path: "/health/mutes/{code}", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Make a muted problem an alarm again."}
)

// Get is Follow for a client that wants only the current overview.
var Get = api.Endpoint[api.None, Overview](Follow)

// OneItem contains the parameters of GetItem.
type OneItem struct {
	CID   cid.Cid `path:"cid"`    // a CID of version 0 or 1
	Owner string  `query:"owner"` // owner of the pin, if several items have this CID
}

// Query contains the parameters of Follow.
type Query struct {
	Follow bool `query:"follow"` // keep the response open, and send a line of JSON whenever the answer, an item or a member has changed
}

// service contains the methods of Aggregator that the endpoints use.
type service interface {
	Overview(ctx context.Context) (Overview, error)
	OverviewOf(ctx context.Context, owner string) (Overview, error)
	Items(ctx context.Context, q ItemQuery) (ItemPage, error)
	Item(ctx context.Context, c cid.Cid) (Item, error)
	ItemOf(ctx context.Context, c cid.Cid, owner string) (Item, error)
	Deficit(ctx context.Context) iter.Seq2[pinset.Summary, error]
	FetchReports(ctx context.Context)
	Revision(ctx context.Context) string
	Mute(ctx context.Context, r MuteRequest) (health.Finding, error)
	Unmute(ctx context.Context, r MuteRequest) (health.Finding, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	h := handlers{s}
	return []api.Route{
		api.HandleStream(Follow, h.follow), api.Handle(ListItems, h.items), api.Handle(GetItem, h.item),
		api.HandleStream(ListDeficit, h.deficit), api.Handle(Mute, s.Mute), api.Handle(Unmute, s.Unmute),
	}
}

type handlers struct{ service }

func (h handlers) overview(ctx context.Context, q Query) (Overview, error) {
	h.FetchReports(ctx)
	if owner, only := api.CallerOf(ctx).Bound(); only {
		return h.OverviewOf(ctx, owner)
	}
	o, err := h.Overview(ctx)
	if q.Follow {
		o.Revision = h.Revision(ctx)
	}
	return o, err
}

const overviewInterval = time.Second

// follow tells whether all items have their copies. With follow=true, the server sends a
// further line after each change.
func (h handlers) follow(ctx context.Context, q Query) iter.Seq2[Overview, error] {
	return func(yield func(Overview, error) bool) {
		last, err := h.overview(ctx, q)
		for more := yield(last, err); more && err == nil && q.Follow && wait.Sleep(ctx, overviewInterval) == nil; {
			var o Overview
			o, err = h.overview(ctx, q)
			last.At = o.At
			last.Findings = o.Findings // the counts and the revision change with the findings
			if err != nil || !reflect.DeepEqual(o, last) {
				last = o
				more = yield(o, err)
			}
		}
	}
}

func (h handlers) items(ctx context.Context, q ItemQuery) (ItemPage, error) {
	q.Owner, q.Owned = api.CallerOf(ctx).Bound()
	return h.Items(ctx, q)
}

func (h handlers) item(ctx context.Context, in OneItem) (Item, error) {
	if owner, only := api.CallerOf(ctx).Bound(); only {
		return h.ItemOf(ctx, in.CID, owner)
	}
	if in.Owner != "" {
		return h.ItemOf(ctx, in.CID, in.Owner)
	}
	return h.Item(ctx, in.CID)
}

func (h handlers) deficit(ctx context.Context, _ api.None) iter.Seq2[api.Status, error] {
	return func(yield func(api.Status, error) bool) {
		for s, err := range h.Deficit(ctx) {
			s.Pins = api.CallerOf(ctx).VisiblePins(s.Pins)
			if (err != nil || len(s.Pins) > 0) && !yield(api.NewStatus(s), err) {
				return
			}
		}
	}
}
