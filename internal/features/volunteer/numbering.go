package volunteer

import (
	"encoding/binary"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// numbering gives each unit a number that stays while the unit is in the list, although its row
// in the table moves. So a new list changes no stored check-in.
type numbering struct {
	generation uint32 // rises whenever the units change
	slots      []slot // by number
	numbers    map[pinset.PlacementKey]int
}

// slot says what a number stands for. The number of a unit that has gone is used again.
type slot struct {
	placementKey pinset.PlacementKey
	since        uint32 // the generation in which the unit got the number, or 0 if the number is free
}

// isUnchanged reports whether a number still stands for the unit that it did in a generation.
func (n numbering) isUnchanged(number int, generation uint32) bool {
	if number >= len(n.slots) {
		return false
	}
	since := n.slots[number].since
	return since != 0 && since <= generation
}

// next returns the numbering of another list. It returns n if the placement keys are the same.
func (n numbering) next(placementKeys []pinset.PlacementKey) numbering {
	next := numbering{generation: n.generation + 1, slots: make([]slot, max(len(n.slots), len(placementKeys))), numbers: make(map[pinset.PlacementKey]int, len(placementKeys))}
	var added []pinset.PlacementKey
	for _, p := range placementKeys {
		if number, ok := n.numbers[p]; ok {
			next.slots[number] = n.slots[number]
			next.numbers[p] = number
		} else {
			added = append(added, p)
		}
	}
	if len(added) == 0 && len(placementKeys) == len(n.numbers) {
		return n
	}

	free := 0
	for _, p := range added {
		for next.slots[free].since != 0 {
			free++
		}
		next.slots[free] = slot{p, next.generation}
		next.numbers[p] = free
	}
	return next
}

// savedNumbering is a numbering on the disk.
type savedNumbering struct {
	Generation uint32 `cbor:"generation"`
	Slots      []byte `cbor:"slots"` // slotSize bytes each
}

const slotSize = 8 + 4

func (n numbering) encode() savedNumbering {
	saved := savedNumbering{Generation: n.generation}
	for _, s := range n.slots {
		saved.Slots = binary.BigEndian.AppendUint64(saved.Slots, uint64(s.placementKey))
		saved.Slots = binary.BigEndian.AppendUint32(saved.Slots, s.since)
	}
	return saved
}

func (saved savedNumbering) decode() numbering {
	if len(saved.Slots)%slotSize != 0 {
		return numbering{}
	}

	n := numbering{generation: saved.Generation, numbers: map[pinset.PlacementKey]int{}}
	for b := range slices.Chunk(saved.Slots, slotSize) {
		s := slot{pinset.PlacementKey(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint32(b[8:])}
		if s.since != 0 {
			n.numbers[s.placementKey] = len(n.slots)
		}
		n.slots = append(n.slots, s)
	}
	return n
}
