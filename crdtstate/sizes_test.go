package crdtstate_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

const petabyte = 1e15

func giveRole(t *testing.T, c *crdtstatetest.Cluster, steward *crdtstate.State, i int, role identity.Role) {
	t.Helper()
	for _, e := range identitytest.RoleChange(t, steward.Authority(), c.ID(i), role) {
		c.Commit(steward, pinset.Op{Key: e.Key, Value: e.Value})
	}
}

func TestWhichSizeCounts(t *testing.T) {
	const admin, writer, keeper, observer = 0, 1, 2, 3
	type claim struct {
		by    int
		bytes uint64
	}
	for _, tc := range []struct {
		name   string
		inPin  uint64
		claims []claim
		evict  bool // the keeper
		want   uint64
	}{
		{name: "not an observer's", claims: []claim{{observer, petabyte}}},
		{name: "the smaller one comes first", claims: []claim{{writer, 7}, {keeper, petabyte}}, want: 7},
		{name: "the smaller one comes last", claims: []claim{{keeper, petabyte}, {writer, 7}}, want: 7},
		{name: "not an evicted member's", claims: []claim{{writer, 7}, {keeper, 1}}, evict: true, want: 7},
		{name: "only an evicted member's", claims: []claim{{keeper, 1}}, evict: true},
		{name: "not 0", claims: []claim{{admin, 0}, {writer, 7}}, want: 7},
		{name: "an admin's", claims: []claim{{admin, 9}, {writer, 7}, {keeper, petabyte}}, want: 9},
		{name: "not the pin's", inPin: petabyte, claims: []claim{{keeper, 7}}, want: 7},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := crdtstatetest.New(t, 4)
			s := c.All()
			p := crdtstatetest.Pin(1)
			giveRole(t, c, s[admin], keeper, identity.RoleKeeper)
			giveRole(t, c, s[admin], observer, identity.RoleObserver)
			p.Size = tc.inPin
			c.Commit(s[admin], crdtstatetest.PinOp(p))
			for _, claim := range tc.claims {
				c.Pull(s[claim.by], s[admin])
				c.Commit(s[claim.by], crdtstate.SizeOp(p.CID, claim.bytes))
				c.Pull(s[admin], s[claim.by])
			}

			if tc.evict {
				f := s[admin].Subscribe()
				defer f.Close()
				remove(t, c, s[admin], admin, keeper)
				if got := next(t, f); !got.Rescan {
					t.Errorf("the feed does not report that sizes have changed: %+v", got)
				}
			}

			c.Pull(s[writer], s[admin])
			for _, x := range s[:2] {
				if got, err := x.Size(t.Context(), p.CID); got != tc.want || err != nil {
					t.Errorf("size %d, %v, want %d", got, err, tc.want)
				}
				if had, err := x.HasSize(t.Context(), p.CID); !had || err != nil {
					t.Errorf("the state has forgotten that there was a size: %v", err)
				}
				for got, err := range x.SizedPins(t.Context(), "") {
					if got.Size != tc.want || err != nil {
						t.Errorf("listed size %d, %v, want %d", got.Size, err, tc.want)
					}
				}
			}
		})
	}
}

func TestCompactionKeepsAllClaimedSizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gathered(t, 3, nil)
		defer c.end()
		k := crdtstatetest.CID(1)
		for i, bytes := range []uint64{7, petabyte} {
			c.Commit(c.peers[i+1].state, crdtstate.SizeOp(k, bytes))
			c.meet(1, time.Second)
		}

		if err := c.peers[0].state.Compact(); err != nil {
			t.Fatal(err)
		}
		c.meet(6, 6*time.Second)
		for _, p := range c.peers {
			changes, large, _ := p.state.SizeChanges(t.Context(), k)
			if got, err := p.state.Size(t.Context(), k); got != 7 || err != nil || p.state.Epoch() != 1 {
				t.Errorf("epoch %d: size %d, %v", p.state.Epoch(), got, err)
			}
			isByLiar := func(id pinset.ChangeID) bool { return id.Author == c.ID(2) }
			if !large || !slices.ContainsFunc(changes, isByLiar) {
				t.Errorf("reports need not know the false size: %v, %v", changes, large)
			}
		}
	})
}

func TestReportsNeedNotKnowASizeThatReplacesZero(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.All()[0]
	k := crdtstatetest.CID(1)
	for _, bytes := range []uint64{0, 7, 8} {
		c.Commit(s, crdtstate.SizeOp(k, bytes))
		if _, matters, err := s.SizeChanges(t.Context(), k); matters != (bytes == 8) || err != nil {
			t.Errorf("after the size %d: %t, %v", bytes, matters, err)
		}
	}
}

// Two members measure the same DAGs while they are apart. Some DAGs have no pin, two pins or no size.
func TestListHasTheSizesThatBothSidesHavePublished(t *testing.T) {
	const dags = 60
	c := crdtstatetest.New(t, 3)
	s := c.All()
	var pins []pinset.Op
	for i := range uint64(dags) {
		p := crdtstatetest.Pin(int(i))
		for _, p.Owner = range []string{"", "alice"}[:i%3] {
			pins = append(pins, crdtstatetest.PinOp(p))
		}
	}
	c.Commit(s[0], pins...)

	want := map[cid.Cid]uint64{}
	for _, member := range []uint64{1, 2} {
		var sizes []pinset.Op
		for i := range uint64(dags) {
			if i%4 > 0 {
				k := crdtstatetest.Pin(int(i)).CID
				sizes = append(sizes, crdtstate.SizeOp(k, 10*i+member))
				want[k] = 10*i + 1
			}
		}
		c.Commit(s[member], sizes...)
		c.Pull(s[0], s[member])
	}

	listed := 0
	for p, err := range s[0].SizedPins(t.Context(), "") {
		if p.Size != want[p.CID] || err != nil {
			t.Errorf("%s has the size %d, want %d: %v", p.Key(), p.Size, want[p.CID], err)
		}
		listed++
	}
	if listed != len(pins) {
		t.Errorf("listed %d of %d pins", listed, len(pins))
	}
}
