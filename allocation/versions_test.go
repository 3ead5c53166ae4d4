package allocation_test

import (
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

func TestNextVersionComesAfterAllOthers(t *testing.T) {
	id := func(b byte) cid.Cid { return cid.NewCidV1(cid.Raw, []byte{0, 1, b}) }
	now := time.Unix(1e9, 0)
	first := pinset.Pin{CID: id(9), Name: "Photos", Salt: 7, Created: now}
	second := allocation.NextVersion(first, id(8), nil, "alice", now.Add(time.Hour))
	third := allocation.NextVersion(first, id(7), []pinset.Pin{first, second}, "bob", now.Add(-time.Hour)) // this clock is behind

	items := pinset.GroupItems([]pinset.Pin{second, third, first})
	if len(items) != 1 || items[0].Newest().CID != third.CID || len(items[0].Conflicts) > 0 {
		t.Errorf("items: %v", items)
	}
	if allocation.PlacementKeyOf(third) != allocation.PlacementKeyOf(first) {
		t.Error("the new version has other holders")
	}
}
