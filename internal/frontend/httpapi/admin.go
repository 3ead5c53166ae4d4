package httpapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// Admin manages the peer itself. Package daemon implements and documents the methods.
type Admin interface {
	StateInfo() (pinset.StateInfo, error)
	Compact() error
	Join(ctx context.Context, in api.Join) (api.Joined, error)
	JoinAgain(ctx context.Context, invite string) (api.Joined, error)
	Leave(ctx context.Context, q api.LeaveQuery) (pinset.LeaveResult, error)
	Queue(ctx context.Context, most int) (pinset.Queue, error)
	Pause(ctx context.Context, d time.Duration) error
	Work() *progress.Board
	Resume(ctx context.Context) error
	Config(ctx context.Context) ([]api.Setting, error)
	Set(ctx context.Context, settings map[string]string) (warnings []string, err error)
	ChangeConfig(ctx context.Context, change api.ConfigChange) (api.ConfigChanged, error)
	LastChange(ctx context.Context) (api.ConfigChanged, error)
	Tokens(ctx context.Context) ([]api.Token, error)
	AddToken(ctx context.Context, t api.Token, secret string) (text string, made api.Token, err error)
	RevokeToken(ctx context.Context, id string) error
}

// AdminRoutes returns the endpoints that manage the peer itself, with their handlers. web is
// nil if the peer has no web page.
func AdminRoutes(a Admin, web Web) []api.Route {
	h := adminHandlers{a, web}
	return []api.Route{
		api.Answer(api.GetState, func(context.Context) (pinset.StateInfo, error) { return a.StateInfo() }),
		api.Act(api.Compact, func(context.Context, api.None) error { return a.Compact() }),
		api.Handle(api.JoinCluster, func(ctx context.Context, in api.Body[api.Join]) (api.Joined, error) {
			if in.Value.Again && in.Value.Key != "" {
				return api.Joined{}, pinset.Invalid("a member that joins again keeps its key")
			}
			if in.Value.Again {
				return a.JoinAgain(ctx, in.Value.Invite)
			}
			return a.Join(ctx, in.Value)
		}),
		api.Handle(api.LeaveCluster, a.Leave),
		api.Answer(api.GetWork, func(context.Context) ([]pinset.Work, error) { return a.Work().All(), nil }),
		api.Handle(api.GetQueue, h.queue),
		api.Act(api.Pause, func(ctx context.Context, q api.PauseQuery) error { return a.Pause(ctx, q.For) }),
		api.Act(api.Resume, func(ctx context.Context, _ api.None) error { return a.Resume(ctx) }),
		api.Answer(api.GetConfig, a.Config),
		api.Handle(api.SetConfig, h.setConfig),
		api.Handle(api.ChangeConfig, func(ctx context.Context, in api.Body[api.ConfigChange]) (api.ConfigChanged, error) {
			return a.ChangeConfig(ctx, in.Value)
		}),
		api.Answer(api.LastChange, a.LastChange),
		api.Answer(api.LoginLinks, h.loginLinks),
		api.Answer(api.ListTokens, h.tokens),
		api.Handle(api.AddToken, h.addToken),
		api.Act(api.RevokeToken, func(ctx context.Context, in api.ByToken) error { return a.RevokeToken(ctx, in.ID) }),
	}
}

type adminHandlers struct {
	Admin
	web Web
}

func (h adminHandlers) queue(ctx context.Context, in api.QueueQuery) (pinset.Queue, error) {
	q, err := h.Queue(ctx, in.Limit)
	if owner, only := api.CallerOf(ctx).Bound(); only {
		for _, items := range []*[]pinset.QueueItem{&q.Running, &q.Ready, &q.Later} {
			*items = slices.DeleteFunc(slices.Clone(*items), func(i pinset.QueueItem) bool { return i.Owner != owner })
		}
	}
	return q, err
}

func (h adminHandlers) setConfig(ctx context.Context, in api.Body[map[string]string]) (api.SettingsChanged, error) {
	warnings, err := h.Set(ctx, in.Value)
	return api.SettingsChanged{Warnings: warnings}, err
}

func (h adminHandlers) loginLinks(ctx context.Context) ([]string, error) {
	if h.web == nil {
		return nil, pinset.NotFound("this computer has no web page")
	}
	return h.web.LoginLinks(ctx), nil
}

func (h adminHandlers) tokens(ctx context.Context) ([]api.Token, error) {
	all, err := h.Tokens(ctx)
	for i := range all {
		all[i].Expired = !all[i].Expires.IsZero() && !time.Now().Before(all[i].Expires)
	}
	return all, err
}

func (h adminHandlers) addToken(ctx context.Context, in api.Body[api.NewToken]) (api.MadeToken, error) {
	if err := checkToken(in.Value.Token); err != nil {
		return api.MadeToken{}, err
	}
	text, made, err := h.AddToken(ctx, in.Value.Token, in.Value.Secret)
	return api.MadeToken{Token: made, Text: text}, err
}

func checkToken(t api.Token) error {
	switch {
	case len(t.Scopes) == 0:
		return pinset.Invalid("the request contains no scope").WithHint("for example: {\"note\": \"cron\", \"scopes\": [\"read\", \"pin\"]}")
	case slices.Contains(t.Scopes, string(pinset.ScopePSA)) && t.Owner == "":
		return pinset.Invalid("owner: a token with the scope psa needs one").WithHint("%s", pinset.DoTokenAdd.With("--psa", "NAME"))
	case !t.Expires.IsZero() && !t.Expires.After(time.Now()):
		return pinset.Invalid("expires %s: want a time in the future", t.Expires.Format(time.RFC3339))
	}

	for _, name := range t.Scopes {
		if _, err := pinset.ParseScope(name); err != nil {
			return err
		}
	}

	return cmp.Or(t.CheckLimits(), pinset.ValidateUserOwner(t.Owner))
}
