package compaction

import (
	"encoding/binary"
	"errors"
	"slices"
)

// Set is a set of control blocks, as ascending ranges of their numbers: the first number of a range,
// the first one after it, and so on. A block descends from nearly all earlier control blocks, so
// there are few ranges.
type Set []uint64

// NewSet returns the set of some numbers, which must be in ascending order.
func NewSet(numbers ...uint64) (s Set) {
	for _, n := range numbers {
		if last := len(s) - 1; last > 0 && s[last] == n {
			s[last]++
		} else {
			s = append(s, n, n+1)
		}
	}
	return s
}

// Compare gives the order of sets in a snapshot. The sets of one branch of the history follow
// each other, so that their differences are small.
func (s Set) Compare(other Set) int { return slices.Compare(s, other) }

// difference returns the numbers that are in exactly one of two sets, in ascending order.
func (s Set) difference(other Set) (numbers []uint64) {
	// At each bound, one of the sets begins or ends a range. So after sorting, exactly one set has the
	// numbers between the first and the second bound, between the third and the fourth, and so on.
	bounds := slices.Concat(s, other)
	slices.Sort(bounds)
	for r := range slices.Chunk(bounds, 2) {
		for n := r[0]; n < r[1]; n++ {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// PackSets encodes Root.Sets. It stores each set as the difference from the set before it.
func PackSets(sets ...Set) []byte {
	out := binary.AppendUvarint(nil, uint64(len(sets)))
	var before Set
	for _, s := range sets {
		d := s.difference(before)
		out = binary.AppendUvarint(out, uint64(len(d)))
		last := uint64(0)
		for _, v := range d {
			out = binary.AppendUvarint(out, v-last)
			last = v
		}
		before = s
	}
	return out
}

// SetList holds the control sets of a snapshot, each as the difference from the one before it.
// The sets themselves would grow with the square of the number of control blocks.
type SetList [][]uint64

// At returns the numbers in the n-th set, in ascending order.
func (l SetList) At(n int) []uint64 {
	var has []bool
	for _, d := range l[:n+1] {
		for _, v := range d {
			for v >= uint64(len(has)) {
				has = append(has, false)
			}
			has[v] = !has[v]
		}
	}

	numbers := make([]uint64, 0, len(has))
	for v := range has {
		if has[v] {
			numbers = append(numbers, uint64(v))
		}
	}
	return numbers
}

// unpackSets decodes Root.Sets. All numbers must be below limit.
func unpackSets(b []byte, limit uint64) (SetList, error) {
	damaged := errors.New("the lists of blocks that change members, roles or the policy are damaged")
	next := func() uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			b = nil
			return 1 << 63 // fails each of the checks below, which then report the damage
		}
		b = b[n:]
		return v
	}

	var list SetList
	for range next() {
		n := next()
		if n > uint64(len(b)) {
			return nil, damaged
		}

		d := make([]uint64, 0, n)
		last := uint64(0)
		for range n {
			v := next()
			last += v
			if v > limit || last >= limit || len(d) > 0 && v == 0 {
				return nil, damaged
			}
			d = append(d, last)
		}
		list = append(list, d)
	}

	if len(b) != 0 {
		return nil, damaged
	}
	return list, nil
}
