package volunteer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// ListCopies is the endpoint of a Registry.
var ListCopies = api.Endpoint[api.ByCID, []ReportedCopy]{Method: "GET", Path: "/allocations/{cid}/volunteers", Scope: pinset.ScopeRead,
	Doc: "Return the volunteers who say that they have an item, or parts of it. Only the member at which they check in knows them. Nobody has verified these copies."}

// RegistryRoutes returns ListCopies with its handler, which is Registry.Copies.
func RegistryRoutes(copies func(context.Context, cid.Cid) ([]ReportedCopy, error)) []api.Route {
	return []api.Route{api.Handle(ListCopies, func(ctx context.Context, in api.ByCID) ([]ReportedCopy, error) { return copies(ctx, in.CID) })}
}

// ReportedCopy is what one volunteer says that it has of an item.
type ReportedCopy struct {
	Peer     peer.ID   `json:"peer"`
	Nickname string    `json:"nickname,omitempty"` // chosen by the volunteer, and not unique
	Bytes    uint64    `json:"bytes"`
	Total    uint64    `json:"total"` // size of the item, in bytes
	At       time.Time `json:"at"`    // time of the last check-in
}

// Name returns the nickname with the end of the peer ID, so that it looks like no member's name.
func (c ReportedCopy) Name() string {
	id := c.Peer.String()
	return fmt.Sprintf("%s (%s)", cmp.Or(c.Nickname, "unnamed"), id[max(0, len(id)-6):])
}

// Amount says how much of the item the volunteer has.
func (c ReportedCopy) Amount() string {
	if c.Bytes == c.Total {
		return "all of it"
	}
	return pinset.FormatSize(c.Bytes) + " of " + pinset.FormatSize(c.Total)
}

// Copies returns the volunteers of the items that have a CID, those with the most bytes first.
func (r *Registry) Copies(ctx context.Context, c cid.Cid) ([]ReportedCopy, error) {
	copies := []ReportedCopy{}
	list, numbers, volunteers := r.snapshot()
	if len(volunteers) == 0 {
		return copies, nil
	}

	pins, err := r.cfg.PinsOf(ctx, c)
	if err != nil {
		return nil, err
	}
	sizes := list.sizesOf(pins, numbers)

	for _, id := range volunteers {
		record, err := storedRecord(r.cfg.Store, id).Load(ctx)
		if err != nil {
			return nil, err
		}

		reported := ReportedCopy{Peer: id, Nickname: record.Seen.Nickname, At: time.Unix(record.Seen.At, 0).UTC()}
		for _, s := range sizes {
			reported.Total += s.bytes
			if record.Have.has(s.number) && numbers.isUnchanged(s.number, record.Generation) {
				reported.Bytes += s.bytes
			}
		}
		if reported.Bytes > 0 {
			copies = append(copies, reported)
		}
	}

	slices.SortStableFunc(copies, func(a, b ReportedCopy) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return copies, nil
}

// snapshot returns what Copies needs to read the check-ins without the lock.
func (r *Registry) snapshot() (*servedList, numbering, []peer.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.list == nil {
		return nil, numbering{}, nil
	}
	return r.list, r.tally.numbering, slices.Sorted(maps.Keys(r.tally.volunteers))
}

type numberedSize struct {
	number int
	bytes  uint64
}

// sizesOf returns the units in which the items of some pins have data.
func (l *servedList) sizesOf(pins []pinset.Pin, n numbering) (sizes []numberedSize) {
	wanted := map[pinset.ItemID]bool{}
	for _, p := range pins {
		wanted[p.ID()] = true
	}

	for _, in := range l.items {
		if wanted[in.item] {
			u := l.units[in.row]
			sizes = append(sizes, numberedSize{n.numbers[u.PlacementKey], u.Size})
		}
	}
	return slices.Compact(sizes)
}
