package item

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

var noon = time.Date(2030, 3, 1, 12, 0, 0, 0, time.UTC)

func root(n int) cid.Cid {
	hash, _ := multihash.Sum(fmt.Append(nil, n), multihash.SHA2_256, -1) // cannot fail for this hash
	return cid.NewCidV1(cid.DagProtobuf, hash)
}

// people are the members of a cluster. Bob is its admin, and the tests look with Ann's eyes.
type people struct {
	authority      *identity.Authority
	bob, ann, cleo peer.ID
	self           Self
}

func newPeople(t *testing.T) people {
	ids := identitytest.New(t, 3)
	a := ids.Authority(3)
	return people{authority: a, bob: ids.ID(0), ann: ids.ID(1), cleo: ids.ID(2), self: NewSelf(a, ids.Keys[1])}
}

// versions is the history of one item, the oldest first.
type versions []pinset.Pin

// then returns the history with a further version, which has the options and the fields of the last one.
func (vs versions) then(maker peer.ID, changes ...func(pinset.Pin) pinset.Pin) versions {
	p := pinset.Pin{CID: root(0), Name: "Photos", Item: 7, Notes: &pinset.Notes{From: "somewhere"}}
	if len(vs) > 0 {
		p = vs[len(vs)-1].ForCID(root(len(vs)))
	}
	p = p.After(vs, maker, noon).AddedBy(pinset.AddersOf(maker))
	for _, change := range changes {
		p = change(p)
	}
	return append(slices.Clip(vs), p)
}

func (vs versions) item() pinset.Item { return pinset.GroupItems(vs)[0] }

func fromDisk(by peer.ID, carried string) func(pinset.Pin) pinset.Pin {
	return func(p pinset.Pin) pinset.Pin { return p.AsFromDisk(pinset.AddersOf(by), carried) }
}

func followed(p pinset.Pin) pinset.Pin {
	p.Owner = pinset.FollowOwner + "Photos"
	p.PlacementKey = 1
	return p
}
