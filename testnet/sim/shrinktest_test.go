package sim

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestShrinkKeepsOnlyNeededSteps(t *testing.T) {
	for seed := uint64(1); seed <= 20; seed++ {
		s := NewScenario(seed)
		count := func(c Scenario, a Action) (n int) {
			for _, step := range c.Steps {
				if step.Do == a {
					n++
				}
			}
			return n
		}
		if count(s, Pin) < 2 || count(s, Cut) < 1 {
			continue
		}

		tries := 0
		got := Shrink(s, 1000, func(c Scenario) bool {
			tries++
			if !possible(c, c.Steps) {
				t.Fatalf("seed %d: impossible steps:\n%s", seed, Trace(c, errors.New("none")))
			}
			return count(c, Pin) >= 2 && count(c, Cut) >= 1
		})

		needed := func(i int) bool {
			c := got
			c.Steps = slices.Delete(slices.Clone(got.Steps), i, i+1)
			return !possible(c, c.Steps) || count(c, Pin) < 2 || count(c, Cut) < 1
		}

		for i := range got.Steps {
			if !needed(i) {
				t.Errorf("seed %d: step %d of %d is not needed, after %d tries:\n%s", seed, i, len(got.Steps), tries, Trace(got, errors.New("none")))
			}
		}

		if len(got.Steps) > 6 {
			t.Errorf("seed %d: %d of %d steps remain", seed, len(got.Steps), len(s.Steps))
		}
		if slices.ContainsFunc(got.Steps, func(step Step) bool { return step.Wait != 0 }) {
			t.Errorf("seed %d: waits remain", seed)
		}

		text := Trace(got, errors.New("two pins\nand a cut"))
		if !strings.HasPrefix(text, "# two pins\n# and a cut\nseed ") || strings.Count(text, "\n") != 3+len(got.Steps) {
			t.Errorf("trace:\n%s", text)
		}
	}

	s := NewScenario(1)
	n := 0
	Shrink(s, 3, func(Scenario) bool { n++; return false })
	if n != 3 {
		t.Errorf("%d tries, at most 3", n)
	}
}
