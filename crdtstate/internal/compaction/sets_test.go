package compaction

import (
	"slices"
	"testing"
)

func TestSetsSurviveTheirEncoding(t *testing.T) {
	want := [][]uint64{{}, {0}, {0, 1}, {0, 2}, {0, 1, 2, 7}, {1, 2, 3, 4}}
	var sets []Set
	for _, numbers := range want {
		sets = append(sets, NewSet(numbers...))
	}

	list, err := unpackSets(PackSets(sets...), 8)
	if err != nil {
		t.Fatal(err)
	}
	for n := range want {
		if got := list.At(n); !slices.Equal(got, want[n]) {
			t.Errorf("set %d = %v, want %v", n, got, want[n])
		}
	}
}

// After 10,000 control blocks, each side of a partition writes 1,000 more.
func TestManySetsStaySmall(t *testing.T) {
	const shared, all = 10_000, 12_000
	var sets []Set
	var numbers []uint64
	for n := range uint64(shared) {
		sets = append(sets, Set{0, n + 1})
		numbers = append(numbers, n)
	}

	sides := [2][]uint64{numbers, slices.Clone(numbers)}
	for n := uint64(shared); n < all; n++ {
		sides[n%2] = append(sides[n%2], n)
		sets = append(sets, NewSet(sides[n%2]...))
	}

	slices.SortFunc(sets, Set.Compare)
	packed := PackSets(sets...)
	if len(packed) > 4*all {
		t.Errorf("%d sets take %d bytes, want at most 4 for each", all, len(packed))
	}
	if list, err := unpackSets(packed, all); err != nil || len(list) != all {
		t.Errorf("unpacked %d sets, want %d: %v", len(list), all, err)
	}
}
