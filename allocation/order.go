package allocation

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

// candidate is a member that competes for a pin. Its score is -ln x / weight, where x is
// a pseudo-random number (see draw). The candidates with the lowest scores get the pin.
type candidate struct {
	member int32   // the member's position in the view, which is sorted by ID
	group  int32   // index of the member's group
	key    uint64  // hash of the member's ID
	weight float64 // a member with a higher weight gets more pins
}

type scored struct {
	*candidate
	score float64
}

// best returns the k members with the lowest scores below the limit, sorted by score. It
// takes at most one member of each group.
func (p *plan) best(item uint64, k int, limit float64) []scored {
	out := make([]scored, 0, min(k, p.groups))
	for i := range p.members {
		c := &p.members[i]
		x := draw(item, c.key)
		if 0.999*(1-x) > limit*c.weight { // skip most scores above the limit without computing a logarithm; this works because -ln x >= 1-x
			continue
		}

		score := negLog(x) / c.weight
		same := slices.IndexFunc(out, func(s scored) bool { return s.group == c.group })
		switch {
		case score >= limit, same >= 0 && out[same].score <= score:
			continue
		case same >= 0:
			out = slices.Delete(out, same, same+1)
		case len(out) == k:
			out = out[:k-1]
		}

		at := len(out)
		for at > 0 && out[at-1].score > score {
			at--
		}

		if out = slices.Insert(out, at, scored{c, score}); len(out) == k {
			limit = out[k-1].score
		}
	}
	return out
}

// order returns the k members that should hold a pin, best first. No group gets a second
// copy before every group has one.
func (p *plan) order(item uint64, k int) []int32 {
	if k = min(k, len(p.members)); k <= 0 {
		return nil
	}
	line := p.best(item, k, math.Inf(1))
	if len(line) < k {
		var others []scored
		for i := range p.members {
			if c := &p.members[i]; !slices.ContainsFunc(line, func(s scored) bool { return s.candidate == c }) {
				others = append(others, scored{c, c.score(item)})
			}
		}
		slices.SortStableFunc(others, func(a, b scored) int { return cmp.Compare(a.score, b.score) })
		line = append(line, others...)
	}

	out := make([]int32, k)
	for i := range out {
		out[i] = line[i].member
	}
	return out
}

// holds reports whether a member of the plan is among the k best members for a pin.
func (p *plan) holds(item uint64, k int, c *candidate) bool {
	best := p.best(item, k, math.Nextafter(c.score(item), math.Inf(1))) // leave out members with a higher score, because they rank after this one
	return slices.ContainsFunc(best, func(s scored) bool { return s.candidate == c })
}

func (c *candidate) score(item uint64) float64 { return negLog(draw(item, c.key)) / c.weight }

const (
	itemDomain   = "pinfold/item/1"
	memberDomain = "pinfold/member/1"
)

// key returns a 64-bit hash of a member's ID or an item's CID. The domain is a prefix
// that makes the hashes of members independent of those of items.
func key[T ~string | ~[]byte](domain string, b T) uint64 {
	var buf [128]byte
	sum := sha256.Sum256(append(append(buf[:0], domain...), b...))
	return binary.BigEndian.Uint64(sum[:])
}

func (it *Item) key() uint64 {
	if it.PlacementKey != 0 {
		return uint64(it.PlacementKey)
	}
	if it.Salt == 0 {
		return key(itemDomain, it.Hash)
	}
	var buf [80]byte
	return key(itemDomain, append(append(buf[:0], it.Hash...), it.Salt))
}

// draw returns the pseudo-random number of a member for a pin, given their hashes. It is
// greater than 0 and at most 1.
func draw(item, member uint64) float64 {
	x := item ^ member
	x *= 0xff51afd7ed558ccd
	x ^= x >> 32
	x *= 0xc4ceb9fe1a85ec53
	x ^= x >> 32
	return float64(int64(x>>11)+1) * 0x1p-53
}

// negLog returns -ln x for 0 < x <= 1. Unlike math.Log, it returns the same result on all
// CPUs. The relative error is below 1e-13.
func negLog(x float64) float64 {
	f, exp := math.Frexp(x)
	if f < math.Sqrt2/2 {
		f = 2 * f
		exp--
	}
	s := (f - 1) / (f + 1)
	square := float64(s * s)
	sum := 0.0
	for n := 15.0; n > 0; n -= 2 { // x = f * 2^exp, and ln f = 2 * (s + s^3/3 + s^5/5 + ...)
		sum = float64(sum*square) + 1/n
	}
	return float64(float64(-exp)*math.Ln2) - float64(2*s*sum)
}

// sizeClass returns the size class of a DAG: 0 below 1 GiB, 1 below 2 GiB, 2 below 4 GiB,
// and so on.
func sizeClass(bytes uint64) int { return bits.Len64(bytes >> 30) }

// minCapacity returns how many MiB a member must lend to hold DAGs of a size class.
func minCapacity(class int) uint64 {
	if class == 0 {
		return 0
	}
	return 4 << class << 10
}
