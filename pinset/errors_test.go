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

		if tc.err.Error() != tc.text || wrapped.Error() != "outer: "+tc.text || KindOf(tc.err) != KindConflict || KindOf(wrapped) != KindUnavailable || HintOf(wrapped) != "do" {
			t.Errorf("%s: %q, %q, %v, hint %q", name, tc.err, wrapped, KindOf(wrapped), HintOf(wrapped))
		}
	}
}
