package wait_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
)

func TestLoopPausesAndThenWaits(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		loop        wait.Loop
		takes, idle time.Duration
		isWoken     bool
		want        []time.Duration // when the first three rounds begin
	}{
		"a delay":                 {loop: wait.Loop{Delay: 5 * s, Pause: s}, want: []time.Duration{5 * s, 6 * s, 7 * s}},
		"slow work pauses longer": {loop: wait.Loop{Pause: s, PauseFactor: 4}, takes: 2 * s, want: []time.Duration{0, 10 * s, 20 * s}},
		"idle after the pause":    {loop: wait.Loop{Pause: s}, idle: 9 * s, want: []time.Duration{0, 10 * s, 20 * s}},
		"a signal ends no pause":  {loop: wait.Loop{Pause: s}, idle: 9 * s, isWoken: true, want: []time.Duration{0, s, 2 * s}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				wake := make(chan struct{}, 1)
				failures := 0
				c.loop.Wake = wake
				c.loop.Report = func(_ context.Context, err error) {
					if err != nil {
						failures++
					}
				}
				var got []time.Duration
				began := time.Now()
				err := c.loop.Run(ctx, func(context.Context) (time.Duration, error) {
					got = append(got, time.Since(began))
					time.Sleep(c.takes)
					if c.isWoken {
						wait.Signal(wake)
					}
					if len(got) == 3 {
						stop()
					}
					return c.idle, errors.New("it has failed")
				})
				if !errors.Is(err, context.Canceled) || !slices.Equal(got, c.want) || failures != 2 {
					t.Errorf("%v after rounds at %v with %d failures, want %v with 2", err, got, failures, c.want)
				}
			})
		})
	}
}

func TestSignalEndsTheDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), 24*time.Hour)
		defer stop()
		wake := make(chan struct{}, 1)
		time.AfterFunc(time.Hour, func() { wait.Signal(wake) })

		var got []time.Duration
		began := time.Now()
		_ = wait.Loop{Delay: wait.UntilWoken, Wake: wake}.Run(ctx, func(context.Context) (time.Duration, error) {
			got = append(got, time.Since(began))
			return wait.UntilWoken, nil
		})
		if !slices.Equal(got, []time.Duration{time.Hour}) {
			t.Errorf("rounds at %v, want one after an hour", got)
		}
	})
}
