package cluster

import (
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func TestVersionsThatAreApart(t *testing.T) {
	id := func(letter rune) cid.Cid { return cid.NewCidV1(cid.Raw, []byte{0, 1, byte(letter)}) }

	// Each word is a version, followed by its bases.
	for _, row := range []struct{ name, versions, apart string }{
		{"added again", "a b c", ""},
		{"changed twice", "a ba cb", ""},
		{"changed at the same time", "a ba ca", "b"},
		{"both sides went on", "a ba ca db ec", "d"},
		{"three sides", "a ba ca da", "bc"},
		{"changed while it was added again", "a b ca", "b"},
		{"added again later", "a ba ca d", "b"},
		{"merged", "a ba ca dcb", ""},
		{"the common base was removed", "ba ca", "b"},
		{"one side went on, and the common base was removed", "ba db ca", "d"},
		{"one side went on, and the other undid its change", "ba db ca ac", "d"},
		{"a version between was removed", "a ba dc", ""},
		{"the first version was restored", "ba cb ac", ""},
	} {
		var versions []Version
		words := strings.Fields(row.versions)
		for _, word := range words {
			p, bases := pinset.Pin{CID: id(rune(word[0]))}, []cid.Cid{}
			for _, letter := range word[1:] {
				bases = append(bases, id(letter))
			}
			if len(bases) > 0 {
				p = withBases(p, pinset.Pin{CID: bases[0]}, bases[1:]...)
			}
			versions = append(versions, Version{Pin: p})
		}

		markApart(versions)
		got := ""
		for i, v := range versions {
			if v.Apart {
				got += words[i][:1]
			}
		}

		if got != row.apart {
			t.Errorf("%s: %q are apart, want %q", row.name, got, row.apart)
		}
	}

	if inherited := withBases(pinset.Pin{CID: id('b')}, pinset.Pin{CID: id('a')}).ForCID(id('c')); basesOf(inherited) != nil {
		t.Error("a pin has inherited the bases of another one")
	}
}
