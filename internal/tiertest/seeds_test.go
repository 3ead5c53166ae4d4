package tiertest

import (
	"slices"
	"testing"
)

func TestVariableReplacesSeeds(t *testing.T) {
	for value, want := range map[string][]int{
		"":        {1, 2, 3},
		"500-501": {500, 501},
		"7-7":     {7},
	} {
		t.Setenv(SeedsVariable, value)
		if got := slices.Collect(Seeds(1, 3)); !slices.Equal(got, want) {
			t.Errorf("%q: seeds %v, want %v", value, got, want)
		}
	}
}
