package remnants

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/pinset"
)

// ListMissing is the endpoint of this package.
var ListMissing = api.Stream[api.ByCID, MissingFile]{Method: "GET", Path: "/remnants/{cid}/missing", Scope: pinset.ScopeRead,
	Doc: "List the files that are missing from an item of which only a part exists."}

// MissingFile is a file or folder of which the members lack all or some.
type MissingFile struct {
	Path    string `json:"path"`               // below the pin's CID; "" for the CID itself
	HasSome bool   `json:"has_some,omitempty"` // whether some of its blocks are kept
}

// Missing yields what the remnant of an item lacks, sorted by path.
func (ct *Controller) Missing(ctx context.Context, item cid.Cid) iter.Seq2[MissingFile, error] {
	gaps, err := ct.gapsOf(ctx, item)
	if err != nil {
		return api.Failed[MissingFile](err)
	}

	slices.SortFunc(gaps, func(a, b remnant.Gap) int { return strings.Compare(a.Path, b.Path) })
	return func(yield func(MissingFile, error) bool) {
		for _, gap := range slices.Compact(gaps) {
			if !yield(MissingFile(gap), nil) {
				return
			}
		}
	}
}

func (ct *Controller) gapsOf(ctx context.Context, item cid.Cid) ([]remnant.Gap, error) {
	s, err := ct.cfg.Copies(ctx, item)
	if err != nil {
		return nil, err
	}
	if s.Remnant == nil {
		return nil, pinset.NotFound("the members keep either all of %s, or nothing", item).WithHint("%s", pinset.DoStatus.With(item))
	}
	if s.Remnant.CID == "" {
		return ct.cfg.GapsInParts(ctx, item)
	}

	kept, err := cid.Decode(s.Remnant.CID)
	if err != nil {
		return nil, err
	}
	return remnant.Gaps(ctx, ct.block, kept, item)
}

// service contains the methods of Controller that the endpoint uses.
type service interface {
	Missing(ctx context.Context, item cid.Cid) iter.Seq2[MissingFile, error]
}

// Routes returns the endpoint of this package with its handler.
func Routes(s service) []api.Route {
	return []api.Route{
		api.HandleStream(ListMissing, func(ctx context.Context, in api.ByCID) iter.Seq2[MissingFile, error] { return s.Missing(ctx, in.CID) }),
	}
}
