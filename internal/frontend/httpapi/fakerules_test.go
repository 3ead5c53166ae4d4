package httpapi

import (
	"context"
	"encoding/json"
	"iter"

	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/features/rules"
)

func (f *fake) ListRules(context.Context) ([]rules.Listed, error) { return []rules.Listed{}, f.err }

func (f *fake) SetRule(_ context.Context, id string, r rules.Rule) (rules.Listed, error) {
	f.changed()
	return rules.Listed{ID: id, Rule: r}, f.err
}

func (f *fake) RemoveRule(context.Context, string) error {
	f.changed()
	return f.err
}

func (f *fake) StartPublishing(context.Context) (publish.Published, error) {
	f.changed()
	return publish.Published{}, f.err
}

func (f *fake) StopPublishing(context.Context) error {
	f.changed()
	return f.err
}

func (f *fake) ListPublished(context.Context) ([]publish.Published, error) {
	return []publish.Published{}, f.err
}

func (f *fake) ReadPublished(context.Context, string) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) { yield(json.RawMessage("{}"), f.err) }
}

func (f *fake) About(context.Context) (exportdag.About, error) {
	return exportdag.About{Members: []byte("{}"), Allocations: []byte("{}")}, f.err
}
