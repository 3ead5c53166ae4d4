package allocation

import (
	"encoding/binary"
	"flag"
	"fmt"
	"math"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

var full = flag.Bool("full", false, "property tests at the size of the bars: a million items")

// amount returns how much work a test does: bar with -full, all before a release, and first
// otherwise.
func amount(t testing.TB, first, all, bar int) int {
	if *full {
		return bar
	}
	return tiertest.Pick(t, first, all)
}

// dice is a small random number generator (splitmix64). Its numbers are the same on every
// CPU and in every version of Go.
type dice uint64

func (d *dice) next() uint64 {
	*d += 0x9e3779b97f4a7c15
	x := uint64(*d)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// below returns a random number from 0 to n-1.
func (d *dice) below(n int) int { return int(d.next() % uint64(n)) }

func (d *dice) chance(percent int) bool { return d.below(100) < percent }

// capacity returns a random capacity in MiB, with log-uniform distribution from 10 GB to
// 20 TB.
func (d *dice) capacity() uint64 {
	c := uint64(10_000_000_000>>20) << d.below(11)
	return min(c+d.next()%c, 20_000_000_000_000>>20)
}

// peerID returns a random peer ID in the format of Ed25519 keys.
func (d *dice) peerID() peer.ID {
	b := []byte{0x00, 0x24, 0x08, 0x01, 0x12, 0x20}
	for range 4 {
		b = binary.BigEndian.AppendUint64(b, d.next())
	}
	return peer.ID(b)
}

func (d *dice) hash() multihash.Multihash {
	b := []byte{0x12, 0x20}
	for range 4 {
		b = binary.BigEndian.AppendUint64(b, d.next())
	}
	return b
}

// sizes returns the sizes in bytes of at least the given number of items, which add up to
// total. The sizes are log-normal. Items above 1 GiB are cut into shards of 256 MiB.
func (d *dice) sizes(items int, total float64) []uint64 {
	raw := make([]float64, items)
	sum := 0.0
	for i := range raw {
		z := math.Sqrt(-2*math.Log(d.uniform())) * math.Cos(2*math.Pi*d.uniform())
		raw[i] = min(math.Exp(2.7*z), 250_000)
		sum += raw[i]
	}

	var out []uint64
	for _, r := range raw {
		size := max(1000, uint64(r/sum*total))
		for ; size > 1<<30; size -= 1 << 28 {
			out = append(out, 1<<28)
		}
		out = append(out, size)
	}
	return out
}

// uniform returns a random number between 0 and 1, both exclusive.
func (d *dice) uniform() float64 { return (float64(d.next()>>11) + 0.5) / (1 << 53) }

// plain returns active members in sites of 1 to 4 members, with a few sites per region.
func (d *dice) plain(n int) []Member {
	var out []Member
	for site := 0; len(out) < n; site++ {
		region := fmt.Sprintf("region-%d", d.below(1+n/8))
		for range 1 + d.below(4) {
			if len(out) < n {
				out = append(out, Member{
					ID: d.peerID(), Cap: d.capacity(),
					Domains: []string{region, fmt.Sprintf("site-%d", site)},
				})
			}
		}
	}
	return out
}

// sites is like plain, but without regions.
func (d *dice) sites(n int) []Member {
	out := d.plain(n)
	for i := range out {
		out[i].Domains = out[i].Domains[1:]
	}
	return out
}

// flat is like plain, but without failure domains.
func (d *dice) flat(n int) []Member {
	out := d.plain(n)
	for i := range out {
		out[i].Domains = nil
	}
	return out
}

// motley returns members with all kinds of records.
func (d *dice) motley(n int) []Member {
	out := d.plain(n)
	for i := range out {
		m := &out[i]
		m.Incarnation = uint64(d.below(3))
		for _, tag := range []string{"eu", "ssd", "ink & paper"} {
			if d.chance(50) {
				m.Tags = append(m.Tags, tag)
			}
		}

		if d.chance(25) {
			m.Cap = m.Cap / 100 * uint64(d.below(101))
		}
		if d.chance(25) {
			m.DailyCap = uint64(1 + d.below(100_000))
		}
		if d.chance(25) {
			m.Domains = m.Domains[:d.below(2)]
		}
		if d.chance(10) {
			m.Mirror = true
		}
		if d.chance(20) {
			m.State = State(1 + d.below(2))
		}
		if d.chance(5) {
			m.Cap = uint64(d.below(3))
		}
	}
	return out
}

// regions returns members in sites of 1 to 4 members and in two regions. Two regions are
// too few for three copies in different regions.
func (d *dice) regions(n int) []Member {
	out := d.plain(n)
	for i := range out {
		out[i].Domains[0] = []string{"east", "west"}[min(1, d.below(3))]
		out[i].Cap = 1<<20 + d.next()%(1<<20)
	}
	return out
}

// shares returns n probabilities below one whose sum is about r. They are proportional to
// random capacities, up to a limit of 0.999.
func (d *dice) shares(n, r int) []float64 {
	out := make([]float64, n)
	var sum float64
	for i := range out {
		out[i] = float64(d.capacity())
		sum += out[i]
	}
	for i := range out {
		out[i] = min(0.999, float64(float64(out[i]*float64(r))/sum))
	}
	return out
}

// item returns a random item for a cluster with the given members.
func (d *dice) item(members []Member) Item {
	it := Item{Hash: d.hash()}
	switch d.below(4) {
	case 0:
		it.Replication = pinset.Replication{Min: 1 + d.below(3)}
		it.Replication.Max = it.Replication.Min + d.below(4)
	case 1:
		if d.chance(30) {
			it.Replication = pinset.Replication{Min: pinset.Everywhere, Max: pinset.Everywhere}
		}
	}

	if d.chance(20) {
		it.Tags = []string{"ssd", "eu"}[:1+d.below(2)]
	}
	if d.chance(25) {
		for range 1 + d.below(3) {
			it.Include = append(it.Include, members[d.below(len(members))].ID)
		}
	}
	if d.chance(30) {
		it.Size = 1 << (20 + d.below(24))
	}
	return it
}

func shuffled(d *dice, in []Member) []Member {
	out := append([]Member(nil), in...)
	for i := len(out) - 1; i > 0; i-- {
		j := d.below(i + 1)
		out[i], out[j] = out[j], out[i]
	}
	return out
}
