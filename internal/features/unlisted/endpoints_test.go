package unlisted

import (
	"context"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

type deletes struct{}

func (deletes) ListUnlisted(context.Context) ([]Item, error)              { return nil, nil }
func (deletes) PinUnlisted(context.Context, Selection) (Result, error)    { return Result{}, nil }
func (deletes) DeleteUnlisted(context.Context, Selection) (Result, error) { return Result{}, nil }

func TestOnlyThePersonAtThisComputerDeletes(t *testing.T) {
	for _, r := range Routes(deletes{}) {
		if r.Path != Delete.Path {
			continue
		}
		if _, err := r.Call(api.WithCaller(t.Context(), api.Caller{Admin: true}), Selection{}); err == nil || pinset.KindOf(err) != pinset.KindOf(pinset.Forbidden("")) {
			t.Errorf("an admin's token: %v", err)
		}
		if _, err := r.Call(api.WithCaller(t.Context(), api.Caller{Admin: true, Local: true}), Selection{}); err != nil {
			t.Errorf("the socket: %v", err)
		}
	}
}
