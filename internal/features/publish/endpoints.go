package publish

import (
	"context"
	"encoding/json"
	"iter"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	Start = api.Endpoint[api.None, Published]{Method: "POST", Path: "/state/published", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Publish the pinset under this computer's IPNS name, now and after each change. The cluster must be public."}
	Stop = api.Endpoint[api.None, api.None]{Method: "DELETE", Path: "/state/published", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Stop publishing, and remove the versions that this computer has published."}
	List = api.Endpoint[api.None, []Published]{Method: "GET", Path: "/state/published", Scope: pinset.ScopeRead, BeforePinset: true,
		Doc: "Return the newest list that each admin has published."}
	Read = api.Stream[Source, json.RawMessage]{Method: "GET", Path: "/state/fetch", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Fetch a published list, and return the lines of its export."}
	GetAbout = api.Endpoint[api.None, exportdag.About]{Method: "GET", Path: "/state/about", Scope: pinset.ScopeRead, BeforePinset: true,
		Doc: "Return the members and the inputs of the allocation, as an export to a CAR file contains them."}
)

// Source is the parameter of Read.
type Source struct {
	Path string `query:"path" required:"true"` // /ipns/NAME, /ipfs/CID or a CID
}

// Published describes one version of the published list.
type Published struct {
	Name  string    `json:"name"` // IPNS name, beginning with /ipns/
	By    string    `json:"by"`   // name of the admin
	CID   string    `json:"cid"`
	Pins  uint64    `json:"pins"`
	At    time.Time `json:"at"`
	Error string    `json:"error,omitempty"` // why this peer could not announce the name last time, or ""

	Share   string `json:"share"`             // the name to give to volunteers: the steward's if the steward publishes, and otherwise Name
	Warning string `json:"warning,omitempty"` // why Share is not the steward's name, or ""

	Stale      bool                 `json:"stale,omitempty"` // whether the list is older than three days, or its publisher is no longer an admin
	Volunteers pinset.VolunteerSums `json:"volunteers"`      // what they had told this admin; nobody has verified it
}

// service contains the methods of Publisher that the endpoints use.
type service interface {
	StartPublishing(ctx context.Context) (Published, error)
	StopPublishing(ctx context.Context) error
	ListPublished(ctx context.Context) ([]Published, error)
	ReadPublished(ctx context.Context, path string) iter.Seq2[json.RawMessage, error]
	About(ctx context.Context) (exportdag.About, error)
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(Start, s.StartPublishing), api.Answer(List, s.ListPublished), api.Answer(GetAbout, s.About),
		api.Act(Stop, func(ctx context.Context, _ api.None) error { return s.StopPublishing(ctx) }),
		api.HandleStream(Read, func(ctx context.Context, in Source) iter.Seq2[json.RawMessage, error] {
			return s.ReadPublished(ctx, in.Path)
		}),
	}
}
