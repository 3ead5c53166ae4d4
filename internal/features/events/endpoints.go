package events

import (
	"context"
	"iter"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	List = api.Stream[Query, health.Event]{Method: "GET", Path: "/events", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "List what has happened, the oldest event first."}
	GetSamples = api.Endpoint[api.None, []Sample]{Method: "GET", Path: "/history", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Return the size and the safety of all items for each hour of the last weeks, the oldest first. The last element describes the present."}
	TestWebhook = api.Endpoint[api.None, WebhookTest]{Method: "POST", Path: "/events/test", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Send a test message to notify.webhook, and return its HTTP status."}
)

// Query selects events. The zero value selects all past events.
type Query struct {
	After    int             `query:"after"`                               // only events with a higher ID
	Last     int             `query:"limit"`                               // only this many events, the latest ones
	Severity health.Severity `query:"severity" oneof:"info,warning,error"` // only events that are at least as severe: info, warning or error
	Follow   bool            `query:"follow"`                              // keep the response open, and send a line of JSON for each new event
}

// service contains the methods of Log that the endpoints use.
type service interface {
	Events(ctx context.Context, q Query) iter.Seq2[health.Event, error]
	Samples(ctx context.Context) ([]Sample, error)
	TestWebhook(ctx context.Context) (WebhookTest, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		// Tokens of an owner get no events about pins or problems, because these can name the items of others.
		api.HandleStream(List, func(ctx context.Context, q Query) iter.Seq2[health.Event, error] {
			_, only := api.CallerOf(ctx).Bound()
			return api.Filter(s.Events(ctx, q), func(e *health.Event) bool { return !only || e.Count == 0 && e.Problem == "" })
		}),
		api.Answer(GetSamples, s.Samples),
		api.Answer(TestWebhook, s.TestWebhook),
	}
}
