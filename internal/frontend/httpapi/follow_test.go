package httpapi

import (
	"context"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/volunteer"
)

// fakeSources answers the endpoints of package follow.
type fakeSources struct{ *fake }

func (f fakeSources) Sources(context.Context) ([]follow.Source, error) {
	return []follow.Source{{Name: "docs", Kind: follow.KindName, State: follow.StateSafe}}, f.err
}

func (f fakeSources) AddSource(_ context.Context, r follow.SourceRequest) (follow.Source, error) {
	f.changed()
	return follow.Source{Name: r.Name}, f.err
}

func (f fakeSources) SyncSource(_ context.Context, q follow.SyncQuery) (follow.Source, error) {
	f.changed()
	return follow.Source{Name: q.Name}, f.err
}

func (f fakeSources) RemoveSource(context.Context, follow.RemoveQuery) error {
	f.changed()
	return f.err
}

// fakeFollower answers the endpoints of a volunteer.
type fakeFollower struct{}

func (fakeFollower) Share(context.Context) (volunteer.Share, error)   { return volunteer.Share{}, nil }
func (fakeFollower) Change(context.Context, volunteer.Settings) error { return nil }
