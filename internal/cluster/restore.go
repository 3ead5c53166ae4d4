package cluster

import (
	"context"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// Repin adds the given removed pins again, and returns them. It leaves out pins
// that have expired, and pins that somebody has already added again.
func (c *Cluster) Repin(ctx context.Context, removed []pinset.Pin) (restored []pinset.Pin, err error) {
	_, err = c.changePins(ctx, removed, func(i int, existing []pinset.Pin) (pinset.Op, error) {
		if _, exists := pinBy(existing, removed[i].Owner); exists {
			return pinset.Op{}, nil
		}
		it, err := pinset.FindItem(ctx, c.state, removed[i].ItemKey())
		if err != nil {
			return pinset.Op{}, err
		}

		op, p, err := c.pinOp(item.Restored(it, removed[i]).WithoutFormerMembers(c.members.IsMember), existing)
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
