package trash

import (
	"context"
	"fmt"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/storage/stored"
)

// uptime is the total time for which this peer has run. The setting tracker.keep is measured
// with it, because a peer that starts cannot tell a week without power from a wrong clock. A
// crash loses the time since the last save, and so only keeps data for longer.
type uptime struct {
	stored  stored.Value[time.Duration]
	before  time.Duration // total of the earlier runs
	started time.Time     // only its monotonic reading is used
	saved   time.Duration
}

var uptimeKey = ds.NewKey("/tracker/uptime")

func openUptime(ctx context.Context, store ds.Datastore) (*uptime, error) {
	u := &uptime{stored: stored.CBOR[time.Duration](store, uptimeKey), started: time.Now()}
	var err error
	if u.before, err = u.stored.Load(ctx); err != nil {
		return nil, fmt.Errorf("read the running time: %w", err)
	}
	u.saved = u.before
	return u, nil
}

func (u *uptime) now() time.Duration { return u.before + time.Since(u.started) }

// save stores the running time if it has grown by at least the given amount. It must not be
// called concurrently.
func (u *uptime) save(ctx context.Context, growth time.Duration) error {
	now := u.now()
	if now-u.saved < growth {
		return nil
	}
	if err := u.stored.Save(ctx, now); err != nil {
		return fmt.Errorf("store the running time: %w", err)
	}
	u.saved = now
	return nil
}
