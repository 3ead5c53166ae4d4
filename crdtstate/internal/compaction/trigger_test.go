package compaction

import "testing"

func TestLongHistory(t *testing.T) {
	for _, row := range []struct {
		name                  string
		blocks, changes, pins uint64
		want                  bool
	}{
		{"empty", 0, 0, 0, false},
		{"few of everything", 20_000, 100_000, 1, false},
		{"deltas", 20_001, 20_001, 5_000, true},
		{"deltas that many pins need", 40_000, 40_000, 10_000, false},
		{"churn of ten thousand", 40_001, 80_000, 10_000, true},
		{"a million brought in", 2_000, 1_000_000, 1_000_000, false},
		{"a million updated four times, in few deltas", 10_000, 9_000_000, 1_000_000, true},
		{"all removed", 400, 200_000, 0, true},
	} {
		if got := IsLong(row.blocks, row.changes, row.pins); got != row.want {
			t.Errorf("%+v: IsLong = %v, want %v", row, got, row.want)
		}
	}
}
