package rights

import (
	"context"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	Drain = api.Endpoint[ByID, api.None]{Method: "POST", Path: "/peers/{id}/drain", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Make a member hand over its copies to other members and take no new ones."}
	Undrain = api.Endpoint[ByID, api.None]{Method: "POST", Path: "/peers/{id}/undrain", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Give a draining member its share of the items again."}
	SetRole = api.Endpoint[RoleChange, api.None]{Method: "POST", Path: "/peers/{id}/role", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Change the role of a member. This computer must be an admin."}
	RotateSecret = api.Endpoint[api.None, Rotated]{Method: "POST", Path: "/cluster/secret/rotate", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Give the cluster a new rendezvous key, and close the invites without limits. If this computer's shared secret is new, open it. This computer must be an admin."}
	GetPolicy = api.Endpoint[api.None, []pinset.Rule]{Method: "GET", Path: "/policy", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Return the cluster's policy."}
	SetPolicy = api.Endpoint[api.Body[map[string]string], []pinset.Rule]{Method: "POST", Path: "/policy", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Change keys of the cluster's policy. If one of the values is invalid, nothing changes."}
	Invite = api.Endpoint[InviteOptions, pinset.Invite]{Method: "POST", Path: "/cluster/invite", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Create an invite. Its text is secret."}
	ListInvites = api.Endpoint[api.None, InviteList]{Method: "GET", Path: "/invites", Scope: pinset.ScopeRead, BeforePinset: true,
		Doc: "List all invites with their limits, and who has joined with them."}
	CloseInvite = api.Endpoint[ByInvite, api.None]{Method: "DELETE", Path: "/invites/{id}", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Close an invite. This computer must be its maker or an admin."}
)

// ByID is the parameter of an endpoint that is about one member.
type ByID struct {
	ID peer.ID `path:"id"` // peer ID of a member
}

// InviteOptions contains the parameters of Invite. The zero value means no limits.
type InviteOptions struct {
	Uses     int           `query:"uses" default:"1" max:"1000000"`       // how many peers can join with the invite, or 0 for any number
	ExpireIn time.Duration `query:"expire-in" default:"168h" zero:"true"` // how long the invite works, such as 720h, or 0s for ever
	Role     string        `query:"role"`                                 // writer, keeper or observer; by default, the policy decides
	Note     string        `query:"note"`                                 // what the invite is for; all members can read this
	Kubo     bool          `query:"kubo"`                                 // let those who join use Kubo or a link, although only members can read so far; only for an admin
}

// ByInvite is the parameter of CloseInvite.
type ByInvite struct {
	ID string `path:"id"` // ID of an invite
}

// DefaultInvite returns the options of an invite for one friend.
func DefaultInvite() InviteOptions { return InviteOptions{Uses: 1, ExpireIn: 7 * 24 * time.Hour} }

// RoleChange contains the parameters of SetRole.
type RoleChange struct {
	ID   peer.ID `path:"id"`                    // peer ID of a member
	Role string  `query:"role" required:"true"` // admin, writer, keeper, observer or default
}

// Handlers has the methods of each job that its endpoints use.
type Handlers struct {
	Roles interface {
		Change(ctx context.Context, c Change) (Outcome, error)
		SetRole(ctx context.Context, id peer.ID, role string) error
		Policy(ctx context.Context) ([]pinset.Rule, error)
		SetPolicy(ctx context.Context, rules map[string]string) error
	}
	Stewardship interface {
		Steward(ctx context.Context) (Steward, error)
	}
	Inviter interface {
		Invite(ctx context.Context, o InviteOptions) (pinset.Invite, error)
		Invites(ctx context.Context) (InviteList, error)
		CloseInvite(ctx context.Context, id string) error
	}
	Secret interface {
		RotateSecret(ctx context.Context) (Rotated, error)
	}
	Drainer interface {
		Drain(ctx context.Context, id peer.ID) error
		Undrain(ctx context.Context, id peer.ID) error
	}
	Newcomers interface {
		ListNewcomers(ctx context.Context) ([]NewMember, error)
		Vouch(ctx context.Context, ids []peer.ID) error
	}
}

// Routes returns the endpoints of this package with their handlers, except for those of ReplacerRoutes.
func (h Handlers) Routes() []api.Route {
	return []api.Route{
		api.Act(Drain, func(ctx context.Context, in ByID) error { return h.Drainer.Drain(ctx, in.ID) }),
		api.Act(Undrain, func(ctx context.Context, in ByID) error { return h.Drainer.Undrain(ctx, in.ID) }),
		api.Act(SetRole, func(ctx context.Context, in RoleChange) error { return h.Roles.SetRole(ctx, in.ID, in.Role) }),
		api.Handle(ChangeRights, func(ctx context.Context, in api.Body[Change]) (Outcome, error) { return h.Roles.Change(ctx, in.Value) }),
		api.Answer(GetSteward, h.Stewardship.Steward),
		api.Answer(ListNewcomers, h.Newcomers.ListNewcomers),
		api.Act(Vouch, func(ctx context.Context, in api.Body[[]peer.ID]) error {
			if !api.CallerOf(ctx).Local {
				return pinset.Forbidden("a token may not vouch for new members").WithHint("on the computer where pinfold runs, run: %s", pinset.DoPeersVouchAll.Elsewhere())
			}
			return h.Newcomers.Vouch(ctx, in.Value)
		}),
		api.Answer(RotateSecret, h.Secret.RotateSecret),
		api.Answer(GetPolicy, h.Roles.Policy),
		api.Handle(SetPolicy, func(ctx context.Context, in api.Body[map[string]string]) ([]pinset.Rule, error) {
			if err := h.Roles.SetPolicy(ctx, in.Value); err != nil {
				return nil, err
			}
			return h.Roles.Policy(ctx)
		}),
		api.Handle(Invite, h.Inviter.Invite),
		api.Answer(ListInvites, h.Inviter.Invites),
		api.Act(CloseInvite, func(ctx context.Context, in ByInvite) error { return h.Inviter.CloseInvite(ctx, in.ID) }),
	}
}
