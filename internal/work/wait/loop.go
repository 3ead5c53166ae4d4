package wait

import (
	"context"
	"math"
	"time"
)

// UntilWoken is an idle time that only Loop.Wake ends.
const UntilWoken time.Duration = math.MaxInt64

// Loop repeats work in the background. After each round, it first pauses, so that the work leaves
// time for other things. It then stays idle until the next round is due, or until it is woken.
type Loop struct {
	Delay time.Duration // idle time before the first round

	Pause       time.Duration // shortest pause after a round
	PauseFactor time.Duration // the pause is at least this many times as long as the round

	Wake <-chan struct{} // ends the idle time, but not the pause; it can be nil

	// Report gets the result of each round, unless the context has ended. It can be nil.
	Report func(context.Context, error)
}

// Run calls round until ctx ends, and returns the error of ctx. Each round returns for how long
// the loop may stay idle, also if it has failed.
func (l Loop) Run(ctx context.Context, round func(context.Context) (idle time.Duration, err error)) error {
	if l.Delay > 0 {
		l.sleep(ctx, 0, l.Delay)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	for {
		began := time.Now()
		idle, err := round(ctx)
		if ctx.Err() == nil && l.Report != nil {
			l.Report(ctx, err)
		}
		l.sleep(ctx, max(l.Pause, l.PauseFactor*time.Since(began)), idle)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

func (l Loop) sleep(ctx context.Context, pause, idle time.Duration) {
	if pause > 0 && Sleep(ctx, pause) != nil {
		return
	}
	if idle <= 0 {
		return
	}

	var due <-chan time.Time
	if idle != UntilWoken {
		due = time.After(idle)
	}
	select {
	case <-l.Wake:
	case <-due:
	case <-ctx.Done():
	}
}

// Every calls f at once, and again each time it has paused for the interval, until ctx ends.
func Every(ctx context.Context, interval time.Duration, f func()) {
	for {
		f()
		if Sleep(ctx, interval) != nil {
			return
		}
	}
}
