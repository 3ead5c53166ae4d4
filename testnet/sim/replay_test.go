package sim

import (
	"bytes"

	"github.com/ipfs/boxo/datastore/dshelp"
)

type element struct {
	priority uint64
	value    []byte
}

func (e element) beats(other element) bool {
	if e.priority != other.priority {
		return e.priority > other.priority
	}
	return bytes.Compare(e.value, other.value) > 0
}

// replay computes the values of all keys from the deltas, independently of go-ds-crdt. An
// element counts unless a tombstone names it. Of several elements, the one with the highest
// priority wins, and then the one with the greatest value.
func (h history) replay() map[string][]byte {
	live := make(map[string]map[string]element) // by key and delta
	dead := make(map[string]bool)               // by key and delta
	for _, b := range h.blocks {
		id := dshelp.MultihashToDsKey(b.cid.Hash()).String()
		for _, e := range b.delta.Elements {
			if live[e.Key] == nil {
				live[e.Key] = make(map[string]element)
			}
			live[e.Key][id] = element{b.delta.Priority, bytes.Clone(e.Value)}
		}
		for _, t := range b.delta.Tombstones {
			dead[t.Key+" "+t.Id] = true
		}
	}

	out := make(map[string][]byte)
	for key, elements := range live {
		var best *element
		for id, e := range elements {
			if !dead[key+" "+id] && (best == nil || e.beats(*best)) {
				best = &e
			}
		}
		if best != nil {
			out[key] = best.value
		}
	}
	return out
}
