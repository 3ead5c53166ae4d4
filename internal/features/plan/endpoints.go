package plan

import (
	"context"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	Get = api.Endpoint[Query, Plan]{Method: "GET", Path: "/plan", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Predict the effect of changes to the members or the policy. Nothing changes."}
	GetBalance = api.Endpoint[api.None, Balance]{Method: "GET", Path: "/balance", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Show how evenly the members are filled."}
	Explain = api.Endpoint[api.ByCID, Explanation]{Method: "GET", Path: "/allocations/{cid}/explain", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Explain why certain members hold a CID."}
)

// Query contains the parameters of Get.
type Query struct {
	If []string `query:"if"` // changes, separated by commas: join:SIZE[@SITE], leave:NAME, drain:NAME, give:NAME=SIZE, mirror:NAME=OTHER, replication=N
}

// service contains the methods of Planner that the endpoints use.
type service interface {
	Outlook(ctx context.Context, changes []string) (Plan, error)
	Balance(ctx context.Context) (Balance, error)
	Explain(ctx context.Context, c cid.Cid) (Explanation, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	h := handlers{s}
	return []api.Route{api.Handle(Get, h.plan), api.Answer(GetBalance, s.Balance), api.Handle(Explain, h.explain)}
}

type handlers struct{ service }

func (h handlers) plan(ctx context.Context, q Query) (Plan, error) {
	for i, text := range q.If {
		q.If[i] = strings.TrimSpace(text)
	}
	o, err := h.Outlook(ctx, q.If)
	if _, only := api.CallerOf(ctx).Bound(); only {
		o.Below = nil // remove this list, because it can contain pins of other owners
	}
	return o, err
}

func (h handlers) explain(ctx context.Context, in api.ByCID) (Explanation, error) {
	e, err := h.Explain(ctx, in.CID)
	if owner, only := api.CallerOf(ctx).Bound(); only && err == nil {
		e.Pins = slices.DeleteFunc(e.Pins, func(p ExplainedPin) bool { return p.Owner != owner })
		if len(e.Pins) == 0 {
			return e, pinset.NotFound("explain %s: owner %q has not pinned this CID", in.CID, owner)
		}
	}
	return e, err
}
