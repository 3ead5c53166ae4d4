package status

import "math/bits"

// bitSet is a set of small numbers.
type bitSet []uint64

func (s bitSet) has(n int) bool { return n/64 < len(s) && s[n/64]&(1<<(n%64)) != 0 }

func (s bitSet) remove(n int) { s[n/64] &^= 1 << (n % 64) }

func (s *bitSet) add(n int) {
	s.grow(n/64 + 1)
	(*s)[n/64] |= 1 << (n % 64)
}

func (s *bitSet) addAll(o bitSet) {
	s.grow(len(o))
	for i, word := range o {
		(*s)[i] |= word
	}
}

func (s *bitSet) grow(words int) {
	for len(*s) < words {
		*s = append(*s, 0)
	}
}

// and returns the numbers that are in both sets.
func (s bitSet) and(o bitSet) bitSet {
	out := make(bitSet, min(len(s), len(o)))
	for i := range out {
		out[i] = s[i] & o[i]
	}
	return out
}

func (s bitSet) len() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// all yields the numbers, the smallest first.
func (s bitSet) all(yield func(int) bool) {
	for i, word := range s {
		for ; word != 0; word &= word - 1 {
			if !yield(64*i + bits.TrailingZeros64(word)) {
				return
			}
		}
	}
}
