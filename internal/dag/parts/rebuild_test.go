package parts

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// damagedStripe is a stripe of which some blocks cannot be read.
type damagedStripe struct {
	shards []Shard
	data   map[cid.Cid][]byte
	bad    []map[cid.Cid]bool // for each shard
	loaded atomic.Uint64      // bytes that the sources have returned
}

func newDamagedStripe(t *testing.T, encoded []Part) *damagedStripe {
	t.Helper()
	d := &damagedStripe{data: map[cid.Cid][]byte{}}
	for _, p := range encoded {
		s, err := DecodeShard(p.Block)
		if err != nil {
			t.Fatal(err)
		}
		d.shards = append(d.shards, s)
		d.bad = append(d.bad, map[cid.Cid]bool{})
		for _, e := range p.Entries {
			d.data[e.CID] = e.Data
		}
	}
	return d
}

func (d *damagedStripe) lose(shard int) {
	for _, e := range d.shards[shard].Entries {
		d.bad[shard][e.CID] = true
	}
}

func (d *damagedStripe) sources() (out []Source) {
	for i, s := range d.shards {
		out = append(out, s.Source(func(entries []Entry) {
			for j, e := range entries {
				if !d.bad[i][e.CID] {
					entries[j].Data = d.data[e.CID]
					d.loaded.Add(e.Size)
				}
			}
		}))
	}
	return out
}

// naiveRebuild returns the blocks of a shard for whose every byte K other shards are good.
func (d *damagedStripe) naiveRebuild(shard int, blocks []Block) (out []Entry) {
	isBadAt := func(i int, offset uint64) bool {
		for _, e := range d.shards[i].Entries {
			if offset < e.Size {
				return d.bad[i][e.CID]
			}
			offset -= e.Size
		}
		return false // padding
	}

	for _, b := range blocks {
		enough := true
		for offset := b.Offset; offset < b.Offset+b.Size; offset++ {
			good := 0
			for i := range d.shards {
				if i != shard && !isBadAt(i, offset) {
					good++
				}
			}
			enough = enough && good >= d.shards[shard].Raid.Data()
		}
		if enough {
			out = append(out, Entry{CID: b.CID, Size: b.Size, Data: d.data[b.CID]})
		}
	}
	return out
}

// randomStripe returns a stripe of tiny blocks. Its parity is cut into tiny blocks, too.
func randomStripe(t *testing.T, dice *rand.Rand) *damagedStripe {
	t.Helper()
	raid := pinset.Raid((2+dice.IntN(4))<<8 | (1 + dice.IntN(3)))
	var entries []Entry
	for range 1 + dice.IntN(30) {
		data := make([]byte, dice.IntN(40))
		for i := range data {
			data[i] = byte(dice.Uint32())
		}
		entries = append(entries, rawEntry(data))
	}

	p := Part{Entries: entries, Listing: Listing{CID: entries[0].CID}}
	encoded, err := encodeStripe(p, raid)
	if err != nil {
		t.Fatal(err)
	}

	runs := make([][]Entry, len(encoded))
	for i, shard := range encoded {
		if i < raid.Data() {
			runs[i] = shard.Entries
			continue
		}
		for data := range slices.Chunk(shard.Entries[0].Data, 1+dice.IntN(50)) {
			runs[i] = append(runs[i], rawEntry(data))
		}
	}

	if encoded, err = newShards(p, raid, runs); err != nil {
		t.Fatal(err)
	}
	return newDamagedStripe(t, encoded)
}

func sameEntry(a, b Entry) bool { return a.CID == b.CID && bytes.Equal(a.Data, b.Data) }

func TestRebuildAgreesWithANaiveTwin(t *testing.T) {
	for seed := range uint64(300) {
		dice := rand.New(rand.NewPCG(seed, 0))
		d := randomStripe(t, dice)
		damage := dice.Float64() / 2
		for i, s := range d.shards {
			for _, e := range s.Entries {
				d.bad[i][e.CID] = dice.Float64() < damage
			}
			if dice.IntN(8) == 0 {
				d.lose(i)
			}
		}

		// Neither the order of the sources, nor which of them are unlikely, nor a second source for a shard change the result.
		sources := append(d.sources(), d.sources()[:dice.IntN(len(d.shards))]...)
		dice.Shuffle(len(sources), func(i, j int) { sources[i], sources[j] = sources[j], sources[i] })
		for i := range sources {
			sources[i].Unlikely = dice.IntN(4) == 0
		}

		for i, s := range d.shards {
			blocks := slices.DeleteFunc(s.Blocks(), func(Block) bool { return dice.IntN(4) == 0 })
			got, err := Rebuild(s.Raid, s.Number, blocks, sources)
			want := d.naiveRebuild(i, blocks)
			if !slices.EqualFunc(got, want, sameEntry) || (err == nil) != (len(want) == len(blocks)) {
				t.Fatalf("seed %d, shard %d of %s: %d blocks, want %d of %d: %v", seed, s.Number, s.Raid, len(got), len(want), len(blocks), err)
			}
		}
	}
}

func TestAnyTwoShardsAreRebuilt(t *testing.T) {
	for _, sizes := range [][]int{{0}, {5}, {300_000, 1, 0, 70_000, 262_144, 9, 100_000, 100_000}} {
		encoded := stripeOf(t, sizes...)
		for a := range encoded {
			for b := range encoded {
				d := newDamagedStripe(t, encoded)
				d.lose(b)
				got, err := Rebuild(pinset.UsualRaid, a+1, d.shards[a].Blocks(), d.sources())
				if err != nil || !slices.EqualFunc(got, encoded[a].Entries, sameEntry) {
					t.Errorf("blocks of %v bytes, without shards %d and %d: %v", sizes, a+1, b+1, err)
				}
			}
		}
	}
}

func TestRebuildReturnsNoWrongBlocks(t *testing.T) {
	d := newDamagedStripe(t, stripeOf(t, slices.Repeat([]int{100}, 8)...))
	d.data[d.shards[1].Entries[0].CID][7]++
	got, err := Rebuild(pinset.UsualRaid, 1, d.shards[0].Blocks(), d.sources())
	if pinset.KindOf(err) != pinset.KindInvalid || len(got) != 1 || got[0].CID != d.shards[0].Entries[1].CID {
		t.Errorf("%d blocks, want only the second: %v", len(got), err)
	}
}

func TestRebuildReadsOnlyWhatItNeeds(t *testing.T) {
	d := newDamagedStripe(t, stripeOf(t, slices.Repeat([]int{100}, 8)...))
	parity := d.shards[4].Blocks()
	if _, err := Rebuild(pinset.UsualRaid, 5, parity, d.sources()); err != nil || d.loaded.Swap(0) != 800 {
		t.Errorf("a parity shard has not cost exactly the data shards: %v", err)
	}

	d.lose(0)
	d.lose(1)
	sources := d.sources()
	sources[0].Unlikely = true
	sources[1].Unlikely = true
	_, err := Rebuild(pinset.UsualRaid, 5, parity, sources)
	if pinset.KindOf(err) != pinset.KindNotFound || d.loaded.Load() > 0 {
		t.Errorf("a lost stripe has cost %d bytes: %v", d.loaded.Load(), err)
	}
}
