package attempt

import (
	"testing"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func TestLinkedCID(t *testing.T) {
	folder := blocks.NewBlock([]byte("folder")).Cid()
	other := blocks.NewBlock([]byte("other")).Cid()
	raw := cid.NewCidV1(cid.Raw, folder.Hash())
	for name, tc := range map[string]struct {
		pins []pinset.Pin
		want [2]cid.Cid // in the first two attempts
	}{
		"an ordinary pin":    {pins: []pinset.Pin{{}}},
		"another hash":       {pins: []pinset.Pin{{Linked: other.String()}}},
		"a folder block":     {[]pinset.Pin{{Linked: folder.String()}}, [2]cid.Cid{folder, folder}},
		"pins that disagree": {[]pinset.Pin{{Linked: folder.String()}, {}}, [2]cid.Cid{folder, cid.Undef}},
	} {
		if got := [2]cid.Cid{linkedCID(raw, tc.pins, 0), linkedCID(raw, tc.pins, 1)}; got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
