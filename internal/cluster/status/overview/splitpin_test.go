package overview_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

func TestSplitPinIsOneItem(t *testing.T) {
	for copies, afterLoss := range map[int]pinset.State{1: pinset.StateNoCopyOnline, 2: pinset.StateSafe} {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, 4)
			me := r.Peers[0]
			other := r.IDs.ID(1)
			parent, parts := r.PinSplit(pinset.Pin{CID: memberstest.CID(1), Name: "films", Replication: pinset.Replication{Min: copies, Max: copies}}, 40)
			defer r.Run(t, 0)()

			check := func(when string, want pinset.State) {
				t.Helper()
				time.Sleep(5 * time.Minute)
				o := memberstest.Value(me.Overview(t.Context()))
				page := memberstest.Value(me.Items(t.Context(), overview.ItemQuery{Limit: 99}))
				switch {
				case o.Items != 1:
					t.Errorf("%d copies, %s: Items = %v, want 1", copies, when, o.Items)
				case o.Counts[want] != 1:
					t.Errorf("%d copies, %s: Counts = %v, want one item that is %s", copies, when, o.Counts, want)
				case page.All != 1:
					t.Errorf("%d copies, %s: page.All = %v, want 1", copies, when, page.All)
				case page.Items[0].State != want:
					t.Errorf("%d copies, %s: page.Items[0].State = %v, want %v", copies, when, page.Items[0].State, want)
				case page.Items[0].Pin.CID != parent.CID:
					t.Errorf("%d copies, %s: page.Items[0].Pin.CID = %v, want %v", copies, when, page.Items[0].Pin.CID, parent.CID)
				}
			}

			for _, p := range r.Peers {
				p.Says(parts[0])
			}
			check("one part has no copy", pinset.StateWaiting)
			if text := fmt.Sprint(me.Health(t.Context())); !strings.Contains(text, "copies-missing") || !strings.Contains(text, "films") {
				t.Errorf("health: %s", text)
			}

			for _, p := range r.Peers {
				p.Says()
			}
			check("all parts have arrived", pinset.StateSafe)
			if own, all, _ := me.Owned(t.Context(), ""); own.Copies != 1 || all != parent.Size {
				t.Errorf("owned: %v of %d bytes", own, all)
			}

			held := memberstest.Value(me.Items(t.Context(), overview.ItemQuery{Holder: other}))
			only := memberstest.Value(me.Items(t.Context(), overview.ItemQuery{Holder: other, Only: true}))
			if held.Total != 1 || only.Total != 2-copies {
				t.Errorf("%d copies: a member holds %d items, and %d alone", copies, held.Total, only.Total)
			}
			if _, err := me.Item(t.Context(), parts[0]); pinset.KindOf(err) != pinset.KindNotFound {
				t.Errorf("a part is an item: %v", err)
			}

			r.Split(1)
			check("a member is offline", afterLoss)
		})
	}
}

func TestUnfinishedAddIsAProblemOnlyIfItStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		me := r.Peers[0]
		defer r.Run(t, 0)()
		for n := range 3 {
			r.PinSplit(pinset.Pin{CID: pinset.PlaceholderCID("films"), Name: "films"}, n+1)
			time.Sleep(40 * time.Minute)
			if o := memberstest.Value(me.Overview(t.Context())); o.State != pinset.StateWaiting || clustertest.HasProblem(me, "copies-missing") || clustertest.HasProblem(me, "unfinished-add") {
				t.Errorf("while it grows: %s, %v", o.State, clustertest.Problems(me))
			}
		}

		time.Sleep(time.Hour)
		alarm := healthtest.Raised(t, "unfinished-add", me.Health(t.Context()))

		r.PinSplit(pinset.Pin{CID: pinset.PlaceholderCID("films"), Name: "films"}, 4)
		time.Sleep(time.Minute)
		alarm.Ended(me.Health(t.Context()))
	})
}

func TestSplitPinWithOfflineMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 6)
		parent, _ := r.PinSplit(pinset.Pin{CID: memberstest.CID(1), Name: "films", Raid: 4<<8 | 2}, 6)
		defer r.Run(t, 0)()
		for _, p := range r.Peers {
			p.Says()
		}

		splitPin := func() *pinset.SplitStatus {
			time.Sleep(3 * time.Minute)
			return memberstest.Value(r.Peers[0].ReportedCopies(t.Context(), parent.CID)).Split
		}
		splitPin()
		r.Split(1, 2, 3)
		if a := splitPin(); a.Unreachable < 1000 || a.Unreachable > 3000 {
			t.Errorf("three shards of 1000 bytes are offline, but %d bytes are unreachable", a.Unreachable)
		}

		r.Split(1, 2, 3, 4, 5)
		for _, m := range splitPin().Members {
			if m.Offline == (m.Peer == r.IDs.ID(0)) {
				t.Errorf("on a peer that is alone: %+v", m)
			}
		}
	})
}

func TestOverviewAndItemAgreeOnHowManyMayBeLost(t *testing.T) {
	for name, c := range map[string]struct {
		pin     pinset.Pin
		members int
	}{
		"whole": {pinset.Pin{Replication: pinset.Replication{Min: 3, Max: 3}}, 3},
		"split": {pinset.Pin{Replication: pinset.Replication{Min: 3, Max: 3}, Split: true}, 3},
		"coded": {pinset.Pin{Raid: pinset.UsualRaid, Split: true}, 6},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, c.members)
			me := r.Peers[0]
			c.pin.CID = memberstest.CID(1)
			if c.pin.Split {
				r.PinSplit(c.pin, 6)
			} else {
				r.Hold(me.MustPin(c.pin), 0)
			}
			defer r.Run(t, 0)()

			for _, p := range r.Peers {
				p.Says()
			}
			for _, online := range []int{3, 2} {
				time.Sleep(3 * time.Minute)
				o := memberstest.Value(me.Overview(t.Context()))
				it := memberstest.Value(me.Item(t.Context(), c.pin.CID))
				switch {
				case o.Fewest != 3:
					t.Errorf("%s, %d copies online: Fewest = %v, want 3", name, online, o.Fewest)
				case o.FewestOnline != online:
					t.Errorf("%s, %d copies online: FewestOnline = %v, want %v", name, online, o.FewestOnline, online)
				case o.Coded != (name == "coded"):
					t.Errorf("%s, %d copies online: Coded = %v, want %v", name, online, o.Coded, name == "coded")
				case o.MembersNeeded != c.members:
					t.Errorf("%s, %d copies online: MembersNeeded = %v, want %v", name, online, o.MembersNeeded, c.members)
				}

				if it.Online != online {
					t.Errorf("%s: the item has %d copies online, want %d", name, it.Online, online)
				}
				r.Split(1)
			}
		})
	}
}

func TestPinWithNoCopyOnlineIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{r.IDs.ID(1)}})
		defer r.Run(t, 0)()
		for _, p := range r.Peers {
			p.Says()
		}
		time.Sleep(time.Minute)
		r.Split(1)
		time.Sleep(3 * time.Minute)
		if !clustertest.HasProblem(r.Peers[0], "no-copy-online") {
			t.Errorf("the problems are %v", clustertest.Problems(r.Peers[0]))
		}
	})
}

func TestOverviewCountsTheLeastSafeItem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		for n := 1; n <= 4; n++ {
			r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(n), Replication: pinset.Replication{Min: n, Max: n}})
		}
		r.PinSplit(pinset.Pin{CID: memberstest.CID(5), Replication: pinset.Replication{Min: 4, Max: 4}}, 3)
		for _, p := range r.Peers {
			p.Says()
		}
		o := memberstest.Value(r.Peers[0].Overview(t.Context()))
		if o.Fewest != 1 || o.FewestOnline != 1 || o.Counts[pinset.StateShortOfCopies] != 2 {
			t.Errorf("three members have one to three copies, and two items want four: %+v", o)
		}
	})
}

func TestDiskThatIsAwayIsAnObstacle(t *testing.T) {
	one := pinset.Replication{Min: 1, Max: 1}
	three := pinset.Replication{Min: 3, Max: 3}
	for name, c := range map[string]struct {
		pin  pinset.Pin
		want pinset.State
	}{
		"whole":           {pinset.Pin{Replication: three}, pinset.StateShortOfCopies},
		"split":           {pinset.Pin{Replication: three, Split: true}, pinset.StateShortOfCopies},
		"coded":           {pinset.Pin{Raid: 2<<8 | 1, Split: true}, pinset.StateShortOfCopies},
		"whole, one copy": {pinset.Pin{Replication: one}, pinset.StateNoCopyOnline},
		"split, one copy": {pinset.Pin{Replication: one, Split: true}, pinset.StateNoCopyOnline},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, 3)
			me := r.Peers[0]
			other := r.IDs.ID(1)
			c.pin.CID = memberstest.CID(1)
			lost := []cid.Cid{c.pin.CID}
			if c.pin.Split {
				_, lost = r.PinSplit(c.pin, 30)
			} else {
				c.pin.Include = []peer.ID{other}
				me.MustPin(c.pin)
			}

			r.Peers[0].Says()
			r.Peers[2].Says()
			r.Peers[1].SaysDiskAway(lost...)
			o := memberstest.Value(me.Overview(t.Context()))
			if o.Counts[c.want] != 1 || o.Missing != 0 || o.NeedSpace != 0 {
				t.Errorf("%s: want an item that is %s and nothing to fetch, got %+v", name, c.want, o)
			}
			if len(o.Obstacles) != 1 || o.Obstacles[0].Cause != judge.CauseDiskAway || o.Obstacles[0].Peer != other {
				t.Errorf("%s: the obstacles are %+v", name, o.Obstacles)
			}

			only := memberstest.Value(me.Items(t.Context(), overview.ItemQuery{Holder: other, Only: true}))
			if (only.Total == 1) != (c.want == pinset.StateNoCopyOnline) {
				t.Errorf("%s: %d items would be lost without the member", name, only.Total)
			}
		})
	}
}

func TestMemberThatStopsSoonAfterTheStartDoesNotCountAsOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		me := r.Peers[0]
		parent, _ := r.PinSplit(pinset.Pin{CID: memberstest.CID(1), Raid: 2<<8 | 1}, 3)
		defer r.Run(t, 0)()

		time.Sleep(5 * time.Second)
		for _, p := range r.Peers {
			p.Says()
		}

		r.Split(1)
		for range 60 {
			time.Sleep(time.Second)
			offline := memberstest.Value(me.Agreement(t.Context())).Offline
			if it := memberstest.Value(me.Item(t.Context(), parent.CID)); it.Online != 2-len(offline) {
				t.Fatalf("%d members are offline, and the item has %d copies online", len(offline), it.Online)
			}
		}
	})
}

func TestUnfinishedAddCountsNoPartsOfOtherVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		defer r.Run(t, 0)()
		p := pinset.Pin{CID: pinset.PlaceholderCID("earlier"), Name: "films", PartSet: "0123456789abcdef", Created: time.Now().UTC().Truncate(time.Second)}
		r.PinSplit(p, 40)

		p.CID = pinset.PlaceholderCID("films")
		p.Created = p.Created.Add(time.Hour)
		r.PinSplit(p, 2)
		if it := memberstest.Value(r.Peers[0].Item(t.Context(), p.CID)); it.Size != 2000 {
			t.Errorf("the add has %d bytes, want the 2000 of its own parts", it.Size)
		}
	})
}

func TestVersionsThatLackCopiesCountOnceInSizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		defer r.Run(t, 0)()
		var versions []pinset.Pin
		var cids []cid.Cid
		for i := range 5 {
			p := pinset.Pin{CID: memberstest.CID(i), Size: 1000, Replication: pinset.Replication{Min: 3, Max: 3}}.After(versions, "", time.Now())
			memberstest.Value(r.Shared.Write(r.IDs.ID(0), memberstest.PinOpOf(p)))
			versions = append(versions, p)
			cids = append(cids, p.CID)
		}

		r.Peers[0].Says()
		r.Peers[1].Says()
		r.Peers[2].Says(cids...)
		time.Sleep(time.Minute)
		if o := memberstest.Value(r.Peers[0].Overview(t.Context())); o.Missing != 1000 {
			t.Errorf("%d bytes are missing, want 1000: %+v", o.Missing, o)
		}
	})
}
