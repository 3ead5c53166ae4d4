package daemon

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestManyDifferentGuessesAreANoteForADay(t *testing.T) {
	for _, tc := range []struct {
		name             string
		tries, different int
		pause            time.Duration
		want             int
	}{
		{"a few typos", manyGuesses - 1, 1000, time.Second, 0},
		{"just enough", manyGuesses, 1000, time.Second, 1},
		{"a flood", 1000, 1000, time.Millisecond, 1},
		{"three clients repeat their old tokens", 1000, 3, time.Second, 0},
		{"one typo each day", 100, 1000, 24 * time.Hour, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var g guesses
				for i := range tc.tries {
					time.Sleep(tc.pause)
					g.add(strconv.Itoa(i % tc.different))
				}
				if got := g.check(); len(got) != tc.want {
					t.Errorf("findings = %v, want %d", got, tc.want)
				}
				if len(g.latest) > manyGuesses {
					t.Errorf("%d guesses are remembered, want at most %d", len(g.latest), manyGuesses)
				}

				time.Sleep(guessAge)
				if got := g.check(); len(got) != 0 {
					t.Errorf("findings after a day = %v, want none", got)
				}
			})
		})
	}
}
