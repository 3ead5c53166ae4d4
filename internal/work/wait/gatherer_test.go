package wait_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
)

func TestGathererSharesRuns(t *testing.T) {
	const runTime = 10 * time.Millisecond
	for _, tc := range []struct {
		name        string
		quiet, most time.Duration
		limit       int
		want        []int // sizes of the groups
	}{
		{"the first goes at once", 0, time.Second, 100, []int{1, 5}},
		{"all wait while more come", 2 * time.Millisecond, time.Second, 100, []int{6}},
		{"a full group does not wait", time.Second, time.Second, 3, []int{3, 3}},
		{"a slow run delays nobody for long", 0, 2500 * time.Microsecond, 100, []int{1, 3, 2}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := wait.Gatherer[int]{Runs: 1, Limit: tc.limit, Quiet: tc.quiet, Most: tc.most}
				shared := errors.New("the result")
				sizes := make(chan int, 6)
				run := func(items []int) error {
					sizes <- len(items)
					time.Sleep(runTime)
					return shared
				}

				var callers sync.WaitGroup
				for i := range 6 {
					callers.Go(func() {
						if err := g.Do(t.Context(), i, 1, run); !errors.Is(err, shared) {
							t.Errorf("Do = %v, want the error of the run", err)
						}
					})
					time.Sleep(time.Millisecond)
				}
				callers.Wait()

				var got []int
				for len(sizes) > 0 {
					got = append(got, <-sizes)
				}
				if !slices.Equal(got, tc.want) {
					t.Errorf("sizes of the groups = %v, want %v", got, tc.want)
				}
			})
		})
	}
}
