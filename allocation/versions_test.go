package allocation_test

import (
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

func TestNewestVersion(t *testing.T) {
	id := func(b byte) cid.Cid { return cid.NewCidV1(cid.Raw, []byte{0, 1, b}) }
	now := time.Unix(1e9, 0)
	first := pinset.Pin{CID: id(9), Name: "Photos", Salt: 7, Created: now}
	second := allocation.NextVersion(first, id(8), now.Add(-time.Hour)) // made by a member whose clock is behind
	sameName := pinset.Pin{CID: id(7), Name: "Photos"}
	otherOwner, direct := second, second
	otherOwner.Owner, otherOwner.Created = "bob", time.Time{}
	direct.CID, direct.Mode, direct.Created = id(6), pinset.Direct, time.Time{}
	pins := []pinset.Pin{second, first, sameName, otherOwner, direct}
	newest, err := allocation.FindNewest(func(yield func(pinset.Pin, error) bool) {
		for _, p := range pins {
			yield(p, nil)
		}
	})

	for i, p := range pins {
		if got := newest.Replaces(p); err != nil || got != (i == 1) {
			t.Errorf("pin %d has a newer version: %v, %v", i, got, err)
		}
	}

	if items := allocation.GroupVersions(pins); len(items) != 4 || len(items[0]) != 2 || items[0][1].CID != second.CID {
		t.Errorf("items: %v", items)
	}
}
