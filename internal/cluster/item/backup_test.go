package item

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

func TestBackupBelongsToItsMaker(t *testing.T) {
	p := newPeople(t)
	admin := NewSelf(p.authority, identitytest.New(t, 3).Keys[0])
	second := func(maker peer.ID) pinset.Pin { return versions{}.then(maker, followed).then(maker)[1] }
	imported := versions{}.then(p.cleo, followed)[0].AddedBy(pinset.AddersOf(p.ann))
	imported.Include = []peer.ID{p.cleo}
	ofName := pinset.Pin{CID: root(1), Owner: pinset.FollowOwner + "site", PlacementKey: 1, By: pinset.AddersOf(p.cleo)}

	type outcome struct {
		Maker               peer.ID
		IsOthers, MayChange bool
	}
	for name, c := range map[string]struct {
		self   Self
		source pinset.Keeper
		last   pinset.Pin
		want   outcome
	}{
		"her own":                      {p.self, pinset.Keeper{}, second(p.ann), outcome{p.ann, false, true}},
		"Cleo's, while it runs":        {p.self, pinset.Keeper{Follower: p.cleo, IsRunning: true}, second(p.cleo), outcome{p.cleo, true, false}},
		"Cleo's, when it is stopped":   {p.self, pinset.Keeper{}, second(p.cleo), outcome{p.cleo, true, false}},
		"also after Ann's import":      {p.self, pinset.Keeper{}, imported, outcome{p.cleo, true, false}},
		"for an admin":                 {admin, pinset.Keeper{}, second(p.cleo), outcome{p.cleo, true, true}},
		"when Ann has taken it over":   {p.self, pinset.Keeper{Follower: p.ann, IsRunning: true}, second(p.cleo), outcome{p.ann, false, true}},
		"that of somebody who is gone": {p.self, pinset.Keeper{}, second("gone"), outcome{"", false, true}},
		"a stopped IPNS name":          {p.self, pinset.Keeper{}, ofName, outcome{"", false, true}},
	} {
		k := withMaker(p.authority, c.self, c.source, c.last)
		if diff := cmp.Diff(c.want, outcome{k.Maker, k.IsOthers, k.MayChange}); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
