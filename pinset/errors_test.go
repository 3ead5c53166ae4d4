package pinset

import (
	"context"
	"errors"
	"testing"
)

// TestErrorfKeepsItsCauses checks that errors.Is finds every cause of an error.
func TestErrorfKeepsItsCauses(t *testing.T) {
	first, second := errors.New("first"), errors.New("second")
	for name, tc := range map[string]struct {
		err  *Error
		text string
		is   []error
		not  []error
	}{
		"none":    {Errorf(KindConflict, "alone"), "alone", nil, []error{first, second}},
		"one":     {Errorf(KindConflict, "x: %w", first), "x: first", []error{first}, []error{second}},
		"several": {Errorf(KindConflict, "x: %w: %w", first, second), "x: first: second", []error{first, second}, []error{context.Canceled}},
	} {
		wrapped := Wrap(KindUnavailable, tc.err.WithHint("do"), "outer")
		for _, want := range tc.is {
			if !errors.Is(tc.err, want) || !errors.Is(wrapped, want) {
				t.Errorf("%s: %v is not found in it", name, want)
			}
		}

		for _, not := range tc.not {
			if errors.Is(wrapped, not) {
				t.Errorf("%s: %v is found in it", name, not)
			}
		}

		if got := tc.err.Error(); got != tc.text {
			t.Errorf("%s: text = %q, want %q", name, got, tc.text)
		}
		if want := "outer: " + tc.text; wrapped.Error() != want {
			t.Errorf("%s: wrapped text = %q, want %q", name, wrapped, want)
		}
		if got := KindOf(tc.err); got != KindConflict {
			t.Errorf("%s: kind = %v, want %v", name, got, KindConflict)
		}
		if got := KindOf(wrapped); got != KindUnavailable {
			t.Errorf("%s: wrapped kind = %v, want %v", name, got, KindUnavailable)
		}
		if got := HintOf(wrapped); got != "do" {
			t.Errorf(`%s: hint = %q, want "do"`, name, got)
		}
	}
}
