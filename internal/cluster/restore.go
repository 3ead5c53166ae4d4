package cluster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// asRestored returns a removed version as it comes back. If another version has taken its number meanwhile, the
// later ones would seem to include it. It then gets an entry in Seen that no other version has, so that it shows
// as a conflict. All versions of a folder have one name, so it also gets the name that its item has now.
func (c *Cluster) asRestored(ctx context.Context, p pinset.Pin) (pinset.Pin, error) {
	if p.Withdrawal() != "" { // the withdrawal has ended, or else this would be its replacement
		p = p.NotReplaced()
	}
	item, err := pinset.FindItem(ctx, c.state, p.ItemKey())
	if len(item.Versions) > 0 && (p.IsPersonal() || p.Type().Purpose == pinset.PurposeSource) {
		p.Name = item.Name
	}

	hasItsNumber := func(v pinset.Pin) bool {
		return v.Number == p.Number && maps.Equal(v.Seen, p.Seen) && !pinset.SameCID(v.CID, p.CID) && !v.IsRewritten()
	}
	if len(p.Seen) > 0 && slices.ContainsFunc(item.Versions, hasItsNumber) {
		p.Seen = maps.Clone(p.Seen)
		p.Seen[fmt.Sprintf("%.4x", sha256.Sum256(p.CID.Hash()))] = p.Number
	}
	return p, err
}

// Repin adds the given removed pins again, and returns them. It leaves out pins
// that have expired, and pins that somebody has already added again.
func (c *Cluster) Repin(ctx context.Context, removed []pinset.Pin) (restored []pinset.Pin, err error) {
	_, err = c.changePins(ctx, removed, func(i int, existing []pinset.Pin) (pinset.Op, error) {
		if _, exists := pinBy(existing, removed[i].Owner); exists {
			return pinset.Op{}, nil
		}
		p, err := c.asRestored(ctx, removed[i])
		if err != nil {
			return pinset.Op{}, err
		}

		op, p, err := c.pinOp(p.WithoutFormerMembers(c.members.IsMember), existing)
		if pinset.KindOf(err) == pinset.KindInvalid { // the pin has expired, or is no longer valid for another reason
			return pinset.Op{}, nil
		}
		restored = append(restored, p)
		return op, err
	})
	if err != nil {
		return nil, err
	}
	return restored, nil
}
