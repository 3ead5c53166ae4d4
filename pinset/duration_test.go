package pinset

import (
	"testing"
	"time"
)

func TestDurationsReadLikeEnglish(t *testing.T) {
	for _, tc := range []struct {
		d            time.Duration
		exact, rough string
	}{
		{0, "0 seconds", "1 second"},
		{1500 * time.Millisecond, "1 second 500 milliseconds", "2 seconds"},
		{89 * time.Second, "1 minute 29 seconds", "89 seconds"},
		{10 * time.Minute, "10 minutes", "10 minutes"},
		{100 * time.Minute, "1 hour 40 minutes", "2 hours"},
		{25 * time.Hour, "1 day 1 hour", "25 hours"},
		{72 * time.Hour, "3 days", "3 days"},
		{400 * day, "400 days", "400 days"},
	} {
		if exact, rough := FormatDuration(tc.d), FormatRoughly(tc.d); exact != tc.exact || rough != tc.rough {
			t.Errorf("%v: got %q and %q, want %q and %q", tc.d, exact, rough, tc.exact, tc.rough)
		}
		if back, err := ParseDuration(tc.exact); back != tc.d || err != nil {
			t.Errorf("ParseDuration(%q) = %v, %v", tc.exact, back, err)
		}
	}
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "7d": 7 * day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "2w": 14 * day, "1y": 365 * day,
		"3days": 3 * day, "10 min": 10 * time.Minute, "72h0m0s": 3 * day, "-1h": -time.Hour,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}

	for _, text := range []string{"", "7", "d", "-7d", "7d3", "1M", "1 moon", "a day", "999999d", "100y100y100y"} {
		if got, err := ParseDuration(text); KindOf(err) != KindInvalid {
			t.Errorf("ParseDuration(%q) = %v, %v; want an error", text, got, err)
		}
	}
}
