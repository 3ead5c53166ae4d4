package exportdag

import (
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func TestRowHasTheSizeOfAnotherPinWithItsData(t *testing.T) {
	k := cid.MustParse("bafybeifqyri2ar255lbfatt5vu7qgozsx5apkeajczm37rfaeqy6noqc44")
	row := pinset.Pin{CID: k, Item: 1, PlacementKey: 1, Owner: "list:art"}
	added := pinset.Pin{CID: k, Item: 2, PlacementKey: 1, Size: 500}

	g, err := group([]Line{LineOf(row), LineOf(added)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := g.byPlacementKey[1][0]; got.Collection != "list:art" || got.Size != 500 {
		t.Errorf("got %+v, want the row with 500 bytes", got)
	}
}
