package cli

import "testing"

func TestKeepWithinHasTheUnitsOfRestic(t *testing.T) {
	for text, hours := range map[string]uint32{"2m": 62 * 24, "1y1d": 367 * 24, "2d12h": 60, "": 0, "0d": 0, "30": 0, "1s": 0, "999y": 0} {
		if got, err := parseWithin(text); got != hours*3600 || (err != nil) != (hours == 0) {
			t.Errorf("%q: got %d seconds and %v, want %d hours", text, got, err, hours)
		}
	}
}
