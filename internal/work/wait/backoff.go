package wait

import (
	"cmp"
	"math"
	"time"
)

// Backoff is a pause that doubles after each attempt. It is not safe for concurrent use.
type Backoff struct {
	First time.Duration
	Max   time.Duration // 0 means no limit

	last time.Duration // the latest result of Next
}

// Next returns the pause after an attempt: at first b.First, and then twice the last one.
func (b *Backoff) Next() time.Duration {
	b.last = b.Following(b.last)
	return b.last
}

// Reset makes the next pause the first again.
func (b *Backoff) Reset() { b.last = 0 }

// Following is like Next, for callers that keep the last pause themselves. That is 0 at first.
func (b Backoff) Following(last time.Duration) time.Duration {
	if last == 0 {
		return b.After(0)
	}
	return Backoff{First: last, Max: b.Max}.After(1)
}

// After returns the pause that follows the given number of earlier ones. It is for callers that
// count or store their failures themselves.
func (b Backoff) After(earlier int) time.Duration {
	limit := cmp.Or(b.Max, math.MaxInt64)
	doublings := max(earlier, 0)
	if b.First > limit>>doublings {
		return limit
	}
	return b.First << doublings
}
