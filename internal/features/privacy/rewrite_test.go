package privacy

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/private"
)

// readersNamed returns readers whose keys are their names.
func readersNamed(names ...peer.ID) (readers []private.Recipient) {
	for _, name := range names {
		readers = append(readers, private.Recipient{Peer: name, Key: string(name)})
	}
	return readers
}

func TestReplacementOpensWithTheKeysOfItsVersion(t *testing.T) {
	type ids = []peer.ID
	for name, c := range map[string]struct{ before, known, removed, want, lost ids }{
		"the same computer":      {before: ids{"ann", "cleo"}, known: ids{"ann", "cleo"}, want: ids{"ann", "cleo"}},
		"a new one with a sheet": {before: ids{"ann", "cleo"}, known: ids{"new", "ann", "cleo"}, want: ids{"ann", "cleo", "new"}},
		"a removed reader":       {before: ids{"ann", "cleo"}, known: ids{"ann", "cleo"}, removed: ids{"cleo"}, want: ids{"ann"}},
		"a later reader":         {before: ids{"ann"}, known: ids{"ann", "cleo"}, want: ids{"ann"}},
		"an unknown key":         {before: ids{"ann", "cleo"}, known: ids{"ann"}, want: ids{"ann"}, lost: ids{"cleo"}},
	} {
		before := map[string]peer.ID{}
		for _, r := range readersNamed(c.before...) {
			before[private.KeyID(r.Key)] = r.Peer
		}

		readers, lost := readersAgain(before, readersNamed(c.known...), c.removed)
		if got, want := keyIDs(readers), keyIDs(readersNamed(c.want...)); !slices.Equal(got, want) {
			t.Errorf("%s: the readers are %q, want %q", name, readers, c.want)
		}
		if !slices.Equal(lost, c.lost) {
			t.Errorf("%s: lost = %q, want %q", name, lost, c.lost)
		}
	}
}

func TestOnlyAPersonRemovesAReader(t *testing.T) {
	type ids = []peer.ID
	isPresent := func(id peer.ID) bool { return id != "replaced" }
	for name, c := range map[string]struct{ before, removedBefore, named, want ids }{
		"she leaves one out":        {before: ids{"bob", "cleo"}, named: ids{"bob"}, want: ids{"cleo"}},
		"she names one again":       {removedBefore: ids{"bob", "cleo"}, named: ids{"bob"}, want: ids{"cleo"}},
		"his computer was replaced": {before: ids{"replaced"}},
	} {
		r := record{Readers: readersNamed(c.before...), Removed: c.removedBefore}
		r.choose(readersNamed(c.named...), isPresent)
		if diff := cmp.Diff(c.want, r.Removed); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
