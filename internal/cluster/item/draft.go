package item

import (
	"context"

	"github.com/pinfold/pinfold/pinset"
)

// Draft is a version that is being made. Its maker takes out what Filter names, and stores the result of Commit.
type Draft struct {
	Item   Item // as it was when the draft began
	Intent Intent
}

// ErrOvertaken means that an item has got another version while an edit was made.
var ErrOvertaken = pinset.Errorf(pinset.KindConflict, "somebody has made another version in the meantime").WithHint("try again")

// Begin returns a draft of the item's next version, unless this user may not make that.
func (it Item) Begin(ctx context.Context, in Intent) (*Draft, error) {
	if ways[in.Way].toABackup == closed {
		if err := it.checkNoBackup(ctx); err != nil {
			return nil, err
		}
	}
	return &Draft{it.withRemoved(ctx), in}, nil
}

// withRemoved keeps the next version from getting a number that a restore can bring back.
func (it Item) withRemoved(ctx context.Context) Item {
	if it.Key.ID == 0 {
		return it
	}
	if n, exists := it.store.cfg.HighestRemoved(ctx, it.Key); exists {
		it.unused = max(it.unused, above(n))
	}
	return it
}

// Continues reports whether the draft's item exists already.
func (d *Draft) Continues() bool { return len(d.Item.Versions) > 0 }

// Preview is Next for the item as it was when the draft began.
func (d *Draft) Preview(root pinset.Pin) pinset.Pin {
	return Next(d.Item, d.Intent, root, d.Item.store.cfg.Clock.Now())
}

// Commit returns the pin that the caller must now store. It takes account of the versions that have come since the
// draft began, so call it right before the pin is written. The error can be ErrOvertaken.
func (d *Draft) Commit(ctx context.Context, root pinset.Pin) (pinset.Pin, error) {
	next, rule := d.Preview(root), ways[d.Intent.Way].whenLate
	if rule == staysPut || !d.Continues() {
		return next, nil
	}

	it := d.Item
	now, err := it.store.Open(ctx, it.Key, it.access)
	if err != nil {
		return next, err
	}

	if rule == beginsAgain {
		if !pinset.SameCID(now.Newest().CID, it.Newest().CID) || len(now.Conflicts) != len(it.Conflicts) {
			return next, ErrOvertaken
		}
		return next, nil
	}

	if now = now.withRemoved(ctx); now.unused > it.unused {
		it.unused = now.unused
		next = it.numbered(next, d.Intent, it.store.cfg.Clock.Now())
	}
	return next, nil
}
