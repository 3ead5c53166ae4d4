package stall_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/stall"
)

func TestWorkWithoutProgressIsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w stall.Watch
		expect := func(when string, want ...string) {
			t.Helper()
			var got []string
			for _, f := range w.Findings() {
				got = append(got, f.Title)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: %q, want %q", when, got, want)
			}
		}

		pass, endPass := w.Begin(t.Context(), time.Hour, health.Finding{Title: "pass"})
		step, endStep := w.Begin(pass, time.Minute, health.Finding{Title: "step"})
		for range 200 {
			time.Sleep(59 * time.Second)
			expect("slow work")
			stall.Progress(step)
		}

		time.Sleep(time.Minute)
		expect("after the shorter limit", "step")
		time.Sleep(time.Hour)
		expect("after both limits", "pass", "step")
		stall.Progress(pass)
		expect("after progress of the outer work", "step")

		endStep()
		endPass()
		time.Sleep(time.Hour)
		expect("after the end")
	})
}
