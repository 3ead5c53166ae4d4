package volunteer

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"iter"
	"math/bits"
)

// bitset is a set of units, by their numbers. Unit 0 is the lowest bit of the first byte.
type bitset []byte

func newBitset(units int) bitset { return make(bitset, bitsetSize(units)) }

func bitsetSize(units int) int { return (units + 7) / 8 }

func (b bitset) add(i int) { b[i/8] |= 1 << (i % 8) }

// has reports whether a unit is in the set. The number may lie beyond its end.
func (b bitset) has(i int) bool { return i/8 < len(b) && b[i/8]&(1<<(i%8)) != 0 }

// all yields the units in rising order.
func (b bitset) all() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, rest := range b {
			for ; rest != 0; rest &= rest - 1 {
				if !yield(8*i + bits.TrailingZeros8(rest)) {
					return
				}
			}
		}
	}
}

// compress returns the set in the DEFLATE format.
func (b bitset) compress() []byte {
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.BestSpeed) // the level is valid, and a buffer takes every write
	_, _ = w.Write(b)
	_ = w.Close()
	return out.Bytes()
}

// expandBitset reverses compress. It fails unless the set has exactly one bit for each unit.
func expandBitset(compressed []byte, units int) (bitset, error) {
	size := bitsetSize(units)
	b, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(compressed)), int64(size)+1))
	if err != nil {
		return nil, fmt.Errorf("read the bits of the units: %w", err)
	}
	if len(b) != size || units%8 != 0 && b[size-1]>>(units%8) != 0 {
		return nil, fmt.Errorf("the bits do not fit a list of %d units", units)
	}
	return b, nil
}
