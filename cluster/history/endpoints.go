package history

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	ListRemoved = api.Stream[Query, Removed]{Method: "GET", Path: "/removed", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List removed pins that can be restored, the latest removal first."}
	Restore = api.Stream[RestoreQuery, api.Pin]{Method: "POST", Path: "/removed/restore", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Pin removed pins again."}
	ListMerges = api.Endpoint[api.None, []Merge]{Method: "GET", Path: "/merges", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List merges of concurrent changes, the latest first."}
)

// Query selects removed pins. The zero value selects all that the client may see.
type Query struct {
	CIDs  []cid.Cid `query:"cids"`  // only these CIDs, separated by commas
	Name  string    `query:"name"`  // name of the pins, or its beginning followed by an asterisk
	Since time.Time `query:"since"` // only pins that were removed since this time, such as 2027-01-31T12:00:00Z, or 2h for the last two hours
	Owner *string   `query:"owner"` // owner of the pins; empty for the default owner
}

// RestoreQuery contains the parameters of Restore.
type RestoreQuery struct {
	All bool `query:"all"` // restore all removed pins; required if no other parameter selects pins
	Query
}

// service contains the methods of History that the endpoints use.
type service interface {
	Removed(ctx context.Context, f RemovedFilter) iter.Seq2[Removed, error]
	Restore(ctx context.Context, f RemovedFilter) iter.Seq2[pinset.Pin, error]
	Merges(ctx context.Context) ([]Merge, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	h := handlers{s}
	return []api.Route{api.HandleStream(ListRemoved, h.removed), api.HandleStream(Restore, h.restore), api.Answer(ListMerges, h.merges)}
}

type handlers struct{ service }

func (q Query) filter(c api.Caller) (f RemovedFilter, err error) {
	f.CIDs, f.Name, f.Prefix, f.Since = q.CIDs, q.Name, c.NamePrefix, q.Since
	f.Owner, f.Owned, err = c.Listed(q.Owner)
	return f, err
}

func (h handlers) removed(ctx context.Context, q Query) iter.Seq2[Removed, error] {
	f, err := q.filter(api.CallerOf(ctx))
	if err != nil {
		return api.Failed[Removed](err)
	}
	return h.Removed(ctx, f)
}

// restore restores removed pins. The request needs a filter or all=true, so that nobody
// restores all of them by accident.
func (h handlers) restore(ctx context.Context, q RestoreQuery) iter.Seq2[api.Pin, error] {
	c := api.CallerOf(ctx)
	f, err := q.filter(c)
	if err == nil && !q.All && len(f.CIDs) == 0 && f.Name == "" && f.Since.IsZero() {
		err = pinset.Invalid("the request does not say which pins to restore").WithHint("select them with the parameter cids, name or since, or all of them with all=true")
	}
	if err == nil {
		_, err = c.Changed(q.Owner) // fails if the client may not change pins of this owner
	}
	if err != nil {
		return api.Failed[api.Pin](err)
	}
	if !f.Owned && !c.Admin { // the token may see all pins, but it may restore only those of its own owner
		f.Owner, f.Owned = c.Owner, true
	}
	return func(yield func(api.Pin, error) bool) {
		h.Restore(ctx, f)(func(p pinset.Pin, err error) bool { return yield(api.Pin{Pin: p}, err) })
	}
}

func (h handlers) merges(ctx context.Context) ([]Merge, error) {
	merges, err := h.Merges(ctx)
	if owner, only := api.CallerOf(ctx).Bound(); only {
		merges = slices.Clone(merges)
		for i, m := range merges {
			merges[i].Contested = slices.DeleteFunc(slices.Clone(m.Contested), func(o ContestedPin) bool { return o.Owner != owner })
		}
	}
	return merges, err
}
