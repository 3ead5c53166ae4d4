package lines

import (
	"context"

	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/pinset"
)

// Limits are the rates that the user allows in one direction.
type Limits struct {
	All       *rate.Limiter
	Strangers *rate.Limiter // their part of All
}

// NewLimits returns limits that leave half of a rate to the members. 0 means no limit.
func NewLimits(bytesPerSecond uint64) Limits {
	return Limits{NewLimiter(bytesPerSecond), NewLimiter(bytesPerSecond / 2)}
}

// NewLimiter returns a limiter that allows a burst of one block. 0 means no limit.
func NewLimiter(bytesPerSecond uint64) *rate.Limiter {
	if bytesPerSecond == 0 {
		return rate.NewLimiter(rate.Inf, 0)
	}
	return rate.NewLimiter(rate.Limit(bytesPerSecond), pinset.MaxSentBlock)
}

// Wait waits until the limits allow some bytes. It fails only if ctx ends first.
func (l Limits) Wait(ctx context.Context, bytes int, isStranger bool) error {
	limiters := []*rate.Limiter{l.Strangers, l.All}
	if !isStranger {
		limiters = limiters[1:]
	}
	for _, limit := range limiters {
		for left := bytes; left > 0 && limit.Limit() != rate.Inf; left -= limit.Burst() {
			if err := limit.WaitN(ctx, min(left, limit.Burst())); err != nil {
				return err
			}
		}
	}
	return nil
}
