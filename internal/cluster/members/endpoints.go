package members

import (
	"context"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	GetAgreement = api.Endpoint[api.None, pinset.Agreement]{Method: "GET", Path: "/agreement", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Show whether the members have the same items."}
	AddMirror = api.Endpoint[Mirrored, api.None]{Method: "POST", Path: "/mirrors/{of...}", Scope: pinset.ScopeAdmin,
		Doc: "Make this computer hold copies of all items of another member."}
	RemoveMirror = api.Endpoint[Mirrored, api.None]{Method: "DELETE", Path: "/mirrors/{of...}", Scope: pinset.ScopeAdmin,
		Doc: "Stop mirroring a member."}
)

// Mirrored is the parameter of AddMirror and RemoveMirror.
type Mirrored struct {
	Of string `path:"of"` // name or peer ID of the mirrored member, or * for all pins in the cluster
}

// service contains the methods of Members that the endpoints use.
type service interface {
	Agreement(ctx context.Context) (pinset.Agreement, error)
	AddMirror(ctx context.Context, of string) error
	RemoveMirror(ctx context.Context, of string) error
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(GetAgreement, s.Agreement),
		api.Act(AddMirror, func(ctx context.Context, in Mirrored) error { return s.AddMirror(ctx, in.Of) }),
		api.Act(RemoveMirror, func(ctx context.Context, in Mirrored) error { return s.RemoveMirror(ctx, in.Of) }),
	}
}
