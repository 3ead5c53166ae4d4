package history

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	ListRemoved = api.Stream[Query, Removed]{Method: "GET", Path: "/removed", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List removed items that can be restored, the latest removal first."}
	Restore = api.Stream[RestoreQuery, Restored]{Method: "POST", Path: "/removed/restore", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Pin removed items again, and undo changes that have left an item only one holder."}
	EmptyTrash = api.Endpoint[EmptyQuery, Emptied]{Method: "POST", Path: "/trash/empty", Scope: pinset.ScopeAdmin,
		Doc: "Ask the members that are online to delete the data of removed items. Each does so when its owner accepts, or when its tracker.keep is over. " +
			"Through the unix socket, this computer deletes its data at once. This cannot be undone. This computer must be an admin."}
	AcceptEmptying = api.Endpoint[api.None, Accepted]{Method: "POST", Path: "/trash/accept", Scope: pinset.ScopeAdmin,
		Doc: "Delete the data in this computer's trash that an admin has asked to delete. This works only through the unix socket."}
	GetTrashSize = api.Endpoint[api.None, pinset.TrashSize]{Method: "GET", Path: "/trash/size", Scope: pinset.ScopeRead,
		Doc: "Return how many bytes this computer frees if its whole trash is emptied. This can take a few seconds."}
	ListMassRemovals = api.Endpoint[api.None, []MassRemoval]{Method: "GET", Path: "/removed/mass", Scope: pinset.ScopeRead,
		Doc: "List the removals of a large part of the items that nobody has undone, the oldest first."}
	ListMerges = api.Endpoint[api.None, []Merge]{Method: "GET", Path: "/merges", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List merges of concurrent changes, the latest first."}
)

// Query selects removed pins. The zero value selects all that the client may see.
type Query struct {
	CIDs  []cid.Cid `query:"cids" json:"cids,omitempty"`   // only these CIDs, separated by commas
	Keys  []string  `query:"keys" json:"keys,omitempty"`   // like cids, but with the keys of single pins, because several items can have the same CID
	Name  string    `query:"name" json:"name,omitempty"`   // name of the pins, or its beginning followed by an asterisk
	Since time.Time `query:"since" json:"since,omitzero"`  // only pins that were removed since this time, such as 2027-01-31T12:00:00Z, or 2h for the last two hours
	By    peer.ID   `query:"by" json:"by,omitempty"`       // only pins that the member with this peer ID has removed
	Owner *string   `query:"owner" json:"owner,omitempty"` // owner of the pins; empty for the default owner
}

// RestoreQuery contains the parameters of Restore.
type RestoreQuery struct {
	All bool `query:"all" json:"all,omitempty"` // restore all removed pins; required if no other parameter selects pins
	Query
}

// EmptyQuery contains the parameters of EmptyTrash.
type EmptyQuery struct {
	All bool `query:"all" json:"all,omitempty"` // empty the whole trash; required if no other parameter selects pins
	Ask bool `query:"ask"`                      // only ask this peer, like the others; for a request with a token, this is always so
	Query
}

func (q Query) selects() bool {
	return len(q.CIDs)+len(q.Keys) > 0 || q.Name != "" || !q.Since.IsZero() || q.By != ""
}

// service contains the methods of History that the endpoints use.
type service interface {
	Removed(ctx context.Context, f RemovedFilter) iter.Seq2[Removed, error]
	Restore(ctx context.Context, f RemovedFilter) iter.Seq2[Restored, error]
	Merges(ctx context.Context) ([]Merge, error)
	WithData(ctx context.Context, list iter.Seq2[Removed, error]) iter.Seq2[Removed, error]
	EmptyTrash(ctx context.Context, f *RemovedFilter, byOwner bool) (Emptied, error)
	AcceptEmptying(ctx context.Context) (Accepted, error)
	TrashSize(ctx context.Context) (pinset.TrashSize, error)
	MassRemovals(ctx context.Context) ([]MassRemoval, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	h := handlers{s}
	return []api.Route{
		api.HandleStream(ListRemoved, h.removed), api.HandleStream(Restore, h.restore), api.Answer(ListMerges, h.merges),
		api.Handle(EmptyTrash, h.empty), api.Answer(AcceptEmptying, h.accept), api.Answer(ListMassRemovals, s.MassRemovals),
		api.Answer(GetTrashSize, s.TrashSize),
	}
}

type handlers struct{ service }

func (q Query) filter(c api.Caller) (f RemovedFilter, err error) {
	f.CIDs = q.CIDs
	f.Name = q.Name
	f.Prefix = c.NamePrefix
	f.Since = q.Since
	f.By = q.By
	f.Keys = q.Keys
	f.Owner, f.Owned, err = c.Listed(q.Owner)
	return f, err
}

func (h handlers) removed(ctx context.Context, q Query) iter.Seq2[Removed, error] {
	f, err := q.filter(api.CallerOf(ctx))
	if err != nil {
		return api.Failed[Removed](err)
	}

	return h.WithData(ctx, h.Removed(ctx, f))
}

func (h handlers) empty(ctx context.Context, q EmptyQuery) (Emptied, error) {
	f, err := q.filter(api.CallerOf(ctx))
	byOwner := api.CallerOf(ctx).Local && !q.Ask
	switch everything := !q.selects() && !f.Owned && f.Prefix == ""; {
	case err != nil:
		return Emptied{}, err
	case !q.selects() && f.Owner == "" && !q.All: // an empty owner alone would mean nearly everything
		return Emptied{}, pinset.Invalid("the request does not say which data to delete").WithHint("select items with the parameter cids, name, since, by or owner, or all of them with all=true")
	case everything:
		return h.EmptyTrash(ctx, nil, byOwner)
	}
	return h.EmptyTrash(ctx, &f, byOwner)
}

func (h handlers) accept(ctx context.Context) (Accepted, error) {
	if !api.CallerOf(ctx).Local {
		return Accepted{}, pinset.Forbidden("a token may not delete the trash").WithHint("on the computer where pinfold runs, type: %s", pinset.DoTrashAccept)
	}
	return h.AcceptEmptying(ctx)
}

func (h handlers) restore(ctx context.Context, q RestoreQuery) iter.Seq2[Restored, error] {
	f, err := q.Filter(api.CallerOf(ctx))
	if err != nil {
		return api.Failed[Restored](err)
	}
	return h.Restore(ctx, f)
}

// Filter returns what a caller may restore of the selected pins. The request needs a selector or all=true, so that
// nobody restores all of them by accident.
func (q RestoreQuery) Filter(c api.Caller) (RemovedFilter, error) {
	f, err := q.filter(c)
	if err == nil && !q.All && !q.selects() {
		err = pinset.Invalid("the request does not say which items to restore").WithHint("select them with the parameter cids, name or since, or all of them with all=true")
	}
	if err == nil {
		_, err = c.Changed(q.Owner) // fails if the client may not change pins of this owner
	}
	if !f.Owned && !c.Admin { // the token may see all pins, but it may restore only those of its own owner
		f.User = &c.Owner
	}
	return f, err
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
