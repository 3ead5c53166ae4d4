package cluster

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	expiryInterval = time.Minute
	expiryShare    = 50      // scans for expired pins take at most 1/50 of the time
	maxExpired     = 1 << 16 // maximum number of pins that one scan removes
)

// Run removes expired pins from the pinset until ctx ends. It searches for them when the pinset has changed, and
// when the next pin expires. It also removes replaced pins once their successors have enough copies; see
// replaced.go.
func (c *Cluster) Run(ctx context.Context) error {
	defer c.tasks.Stop()
	var seen pinset.Vector  // known changes at the time of the last scan
	var next time.Time      // time at which the next pin expires, according to the last scan
	pause := expiryInterval // time to wait before the next scan; the first scan also waits, so that more urgent tasks run first
	noteReplaced := logs.Retrying(c.log, "remove replaced pins")
	noteExpired := logs.Retrying(c.log, "remove expired pins")
	for {
		if err := wait.Sleep(ctx, pause); err != nil {
			return err
		}
		noteReplaced(ctx, c.FinishReplacements(ctx))

		pause = expiryInterval
		now := c.members.CorrectedNow()
		vector := c.state.Vector()
		if maps.Equal(seen, vector) && (next.IsZero() || now.Before(next)) || !c.mayExpirePins() {
			continue
		}

		began := c.cfg.Clock.Monotonic()
		expired, soonest, err := c.expiredPins(ctx, now)
		pause = max(pause, expiryShare*c.cfg.Clock.Monotonic().Sub(began))
		if err == nil && len(expired) > 0 {
			// Each member waits for a random time. Normally, the member with the shortest wait then
			// removes the pins for all. The wait also protects against a clock that has just jumped
			// ahead: the next messages of the other members show that this machine's clock is wrong.
			delay := expiryInterval + rand.N(time.Duration(max(1, min(c.members.Count().Online, 10)))*expiryInterval)
			err = wait.Sleep(ctx, delay)
			if c.members.CorrectedNow().Before(now) || !c.mayExpirePins() {
				continue
			}
		}
		if err == nil {
			err = c.unpinExpired(ctx, expired)
		}
		noteExpired(ctx, err)
		if err == nil {
			seen, next = vector, soonest
		}
	}
}

// mayExpirePins reports whether this peer may remove expired pins. Without contact to
// another member, its clock may be wrong.
func (c *Cluster) mayExpirePins() bool {
	a := c.members.Count()
	return c.state.Authority().CanWrite(c.self) && (a.Online > 1 || a.Members == 1)
}

// expiredPins returns up to maxExpired expired pins, and the time at which the next pin
// expires, if any.
func (c *Cluster) expiredPins(ctx context.Context, now time.Time) (expired []pinset.Pin, next time.Time, err error) {
	for p, err := range c.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.ExpiringPins}) {
		switch {
		case err != nil:
			return nil, next, err
		case p.Expired(now) && len(expired) < maxExpired:
			expired = append(expired, p)
		case next.IsZero() || p.ExpireAt.Before(next):
			next = p.ExpireAt
		}
	}
	return expired, next, nil
}

// unpinExpired removes the given pins, except those that a member has extended in the
// meantime.
func (c *Cluster) unpinExpired(ctx context.Context, expired []pinset.Pin) error {
	for group := range slices.Chunk(expired, maxOps) {
		var ops []pinset.Op
		for _, old := range group {
			p, err := c.state.Pin(ctx, old.CID, old.Owner)
			if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
				return err
			}
			if now := c.members.CorrectedNow(); err == nil && p.Expired(now) {
				ops = append(ops, pinset.Op{Key: p.Key(), ExpiredAt: now})
			}
		}

		if len(ops) == 0 {
			continue
		}
		if _, err := c.state.Commit(ctx, ops...); err != nil {
			return fmt.Errorf("remove %d expired items: %w", len(ops), err)
		}
		c.log.Debug("removed expired pins", "count", len(ops))
	}
	return nil
}
