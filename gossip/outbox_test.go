package gossip

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
)

func TestGapBetweenMessagesGrowsUnderLoad(t *testing.T) {
	for _, c := range []struct {
		name         string
		deltas, size int
		since, want  time.Duration
	}{
		{"nothing", 0, 0, time.Minute, maxGap},
		{"one pin", 1, 130, time.Millisecond, gapPerDelta},
		{"two pins", 2, 130, time.Millisecond, 2 * gapPerDelta},
		{"a pin a millisecond", 20, 130, 20 * time.Millisecond, maxGap},
		{"large deltas after a quiet time", 2, 30 << 10, time.Minute, maxGap},
		{"large deltas at once", 2, 30 << 10, 0, busyGap},
		{"a flood", 16, 1 << 10, 20 * time.Millisecond, busyGap},
		{"the same bytes in ten times the time", 16, 1 << 10, 200 * time.Millisecond, maxGap},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := &outbox{wake: make(chan struct{}, 1)}
			for range c.deltas {
				o.announce(cid.Undef, make([]byte, c.size))
			}
			if got := o.gap(c.since); got != c.want {
				t.Errorf("a gap of %s, want %s", got, c.want)
			}
		})
	}
}

func TestGapShrinksAfterAMessage(t *testing.T) {
	o := &outbox{wake: make(chan struct{}, 1)}
	o.announce(emptyHead(t), make([]byte, 100<<10))
	if o.take(false) == nil {
		t.Fatal("no message to send")
	}
	if got := o.gap(maxGap); got != maxGap {
		t.Errorf("a gap of %s after everything was sent, want %s", got, maxGap)
	}
}

func emptyHead(t *testing.T) cid.Cid {
	t.Helper()
	c, err := cid.Decode("bafkqaaa")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestPauseIsProportionalToWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct{ took, want time.Duration }{
			{0, 0}, {time.Millisecond, pauseFactor * time.Millisecond}, {time.Minute, maxPause},
		} {
			begin := time.Now()
			if !pauseAfter(t.Context(), c.took) {
				t.Fatal("ended")
			}
			if got := time.Since(begin); got != c.want {
				t.Errorf("paused %s after %s, want %s", got, c.took, c.want)
			}
		}

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if pauseAfter(ctx, time.Second) {
			t.Error("pauseAfter did not notice that the context has ended")
		}
	})
}

// The pause before a message without deltas is long. A new delta must shorten it, or a
// client that adds pins one by one waits maxGap for each pin.
func TestDeltaShortensThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &outbox{wake: make(chan struct{}, 1)}
		time.AfterFunc(time.Millisecond, func() { o.announce(emptyHead(t), make([]byte, 130)) })
		lastMessage := time.Now()
		o.collect(t.Context(), lastMessage)
		if got := time.Since(lastMessage); got != gapPerDelta {
			t.Errorf("waited %s, want %s", got, gapPerDelta)
		}
	})
}
