package dagwalk

import (
	"context"
	"encoding/binary"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestWalksRefuseEndlessLinks(t *testing.T) {
	for name, row := range map[string]struct {
		hash                uint64
		length, width, most int
	}{
		"wide and deep":    {multihash.SHA2_256, 32, 50_000, 40},
		"long inline CIDs": {multihash.IDENTITY, 1 << 20, 2, 40},
	} {
		if row.width > 2 && !tiertest.Pick(t, false, true) {
			continue
		}

		var made uint64
		visits := 0
		visit := func(cid.Cid) ([]pinset.Link, error) {
			visits++
			if visits > row.most {
				return nil, pinset.NotFound("the walk goes on")
			}
			links := make([]pinset.Link, row.width)
			digest := make([]byte, row.length)
			for i := range links {
				made++
				binary.BigEndian.PutUint64(digest, made)
				hash, _ := multihash.Encode(digest, row.hash) // never fails
				links[i].CID = cid.NewCidV1(cid.DagCBOR, hash)
			}
			return links, nil
		}

		root := cid.MustParse("bafkqaaa")
		if err := InOrder(t.Context(), Set{}.Visit, root, visit); pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("%s, in order: %v", name, err)
		}
		visits = 0
		err := Walk(t.Context(), root, 1, Set{}.Visit, func(_ context.Context, l pinset.Link) ([]pinset.Link, error) { return visit(l.CID) })
		if pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("%s: error = %v, want KindInvalid", name, err)
		}
	}
}
