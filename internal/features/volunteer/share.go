package volunteer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of a volunteer. To scan the list now, or to stop, use those of the sources.
var (
	GetShare = api.Endpoint[api.None, Share]{Method: "GET", Path: "/volunteer", Scope: pinset.ScopeRead, BeforePinset: true,
		Doc: "Show what this computer keeps of another cluster as a volunteer."}
	Change = api.Endpoint[api.Body[Settings], api.None]{Method: "POST", Path: "/volunteer", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Replace the settings of a volunteer, and keep its data. Only through the unix socket."}
)

// followerService contains the methods of Follower that the endpoints use.
type followerService interface {
	Share(ctx context.Context) (Share, error)
	Change(ctx context.Context, s Settings) error
}

// FollowerRoutes returns the endpoints of a volunteer with their handlers.
func FollowerRoutes(s followerService) []api.Route {
	change := func(ctx context.Context, in api.Body[Settings]) error {
		if !api.CallerOf(ctx).Local {
			return pinset.Forbidden("only the person at this computer can choose which archive it helps")
		}
		return s.Change(ctx, in.Value)
	}
	return []api.Route{api.Answer(GetShare, s.Share), api.Act(Change, change)}
}

// Share is what a volunteer has chosen to keep of an archive. Each version, and each part of a
// split pin, counts as an item.
type Share struct {
	Settings
	Source  string `json:"source"`  // name of the archive among the sources
	Archive string `json:"archive"` // name of the cluster that has published the list
	Items   int    `json:"items"`
	Bytes   uint64 `json:"bytes"` // only the largest version of an item counts
	Total   int    `json:"total"` // number of items in the archive; 0 before the list was read

	Locked    int       `json:"held,omitempty"`      // further items, which stay until a person accepts that the list has lost them
	Changed   time.Time `json:"changed,omitzero"`    // when this peer first read the present list
	CheckedIn time.Time `json:"checked_in,omitzero"` // when the archive last answered
}

// Share describes the volunteer's pins. The error is KindNotFound if the peer never was a volunteer.
func (fl *Follower) Share(ctx context.Context) (Share, error) {
	m := fl.remembered()
	if m.Address == "" {
		return Share{}, errNoVolunteer()
	}
	pins, err := fl.pins(ctx)

	s := Share{Settings: m.Settings, Source: m.Name, Items: fl.observed().later, CheckedIn: m.Standing.Answered}
	type version struct {
		placementKey pinset.PlacementKey
		number       uint64
	}
	versions := map[version]uint64{} // a version can have several shards
	for _, p := range pins {
		switch notes := p.Noted(); {
		case isLocked(p):
			s.Locked++
		case !p.ExpireAt.IsZero() || notes.Ends != 0:
		case notes.Items > 0:
			s.Archive = notes.Archive
			s.Total = int(notes.Items)
			s.Changed = p.Created
		case !notes.List:
			s.Items++
			versions[version{p.PlacementKey, p.Number}] += p.Size
		}
	}

	largest := map[pinset.PlacementKey]uint64{}
	for v, size := range versions {
		s.Bytes += less(size, largest[v.placementKey])
		largest[v.placementKey] = max(size, largest[v.placementKey])
	}
	return s, err
}

// Health returns the problems of a volunteer, the most urgent first.
func (fl *Follower) Health() []health.Finding {
	if !fl.IsVolunteer() {
		return nil
	}
	out := fl.findings()
	seen := fl.observed()

	if seen.unread > 0 {
		out = append(out, kindVolunteerUnread.Found(nil))
	}
	if seen.checkInErr != nil {
		out = append(out, kindVolunteerNoAnswer.Found(health.Args{"reason": pinset.Message(seen.checkInErr)}))
	}
	if n := fl.cfg.Network.Connectivity(); n.PublicNetwork && n.Online && !n.Reachable {
		out = append(out, kindVolunteerClosedPort.Found(health.Args{"port": n.Port}))
	}
	return out
}

// problems returns the findings that decide the state of the source, the most urgent first.
func (fl *Follower) problems() []health.Finding {
	return slices.DeleteFunc(fl.findings(), func(f health.Finding) bool { return !f.IsAlarm() })
}

// findings returns those that any source can have.
func (fl *Follower) findings() (out []health.Finding) {
	name := fl.remembered().Name
	seen := fl.observed()
	args := health.Args{"source": name, "stays": seen.surplus.Stays()}

	if stalled := fl.work.Findings(); len(stalled) > 0 {
		out = append(out, stalled[0].About(name))
	} else if seen.err != nil {
		f := follow.ProblemFailed.Found(args).About(name).From(seen.failing)
		out = append(out, f.Because(pinset.Message(seen.err)).WithCure(pinset.TodoOf(seen.err)))
	}

	accept := follow.Acceptance{Source: name}
	if seen.locked > 0 {
		f := follow.ProblemLocked.Found(args).About(name).Counting(seen.locked)
		f.Detail = fmt.Sprintf("the published list no longer has %d of your items; you keep them", seen.locked)
		f.Todo = pinset.Advise("if that was intended, %s", seen.surplus.Accept(accept))
		out = append(out, f)
	}
	return append(out, seen.surplus.Findings(accept, seen.delay, fl.cfg.Clock.Now())...)
}
