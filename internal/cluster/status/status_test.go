package status_test

import (
	"context"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestSeenCountsMembersWithTheChange(t *testing.T) {
	r := clustertest.New(t, 5)
	r.Peers[1].Says()
	_, receipt, err := r.Peers[0].Pin(t.Context(), pinset.Pin{CID: memberstest.CID(1)})
	memberstest.Must(t, 0, err)
	for i := 1; i < 5; i++ { // their last heartbeats are older
		r.Peers[0].Net.Hears(i, &pinset.PeerState{Connected: true, LastSeen: time.Now(), Digest: [32]byte{byte(i)}})
	}

	want := 1
	for name, more := range map[string]func(){
		"a report that covers it": func() { r.Peers[1].Says() },
		"the same pinset":         func() { r.Peers[0].Net.Hears(2, nil) },
		"the change is its head": func() {
			r.Peers[0].Net.Hears(3, &pinset.PeerState{LastSeen: time.Now(), Heads: []cid.Cid{memberstest.CID(77), receipt.Head}})
		},
	} {
		more()
		want++
		if n, err := r.Peers[0].Seen(t.Context(), receipt); err != nil || n != want {
			t.Errorf("%s: seen by %d, want %d (%v)", name, n, want, err)
		}
	}
}

func TestStatusOfAMember(t *testing.T) {
	held := pinset.Local{CID: memberstest.CID(1), Status: pinset.StatusPinned, Size: 5}
	for _, tc := range []struct {
		name string
		do   func(r *clustertest.Rig, h int)
		want pinset.Status
		say  string
		old  bool // from its latest status report
	}{
		{"it answers", func(r *clustertest.Rig, h int) { r.Peers[h].Tracker.Set(held) }, pinset.StatusPinned, "", false},
		{"it answers that it does not have it", func(r *clustertest.Rig, h int) {
			r.Peers[h].Tracker.Set(pinset.Local{CID: memberstest.CID(1), Status: pinset.StatusPinError, Error: "no \x1b[2J space"})
		}, pinset.StatusPinError, "no  [2J space", false},
		{"it is offline, and reported that it holds it", func(r *clustertest.Rig, h int) { r.Peers[h].Says(); r.Split(h) }, pinset.StatusPinned, "", true},
		{"it is offline, and reported that it did not have it", func(r *clustertest.Rig, h int) { r.Peers[h].Says(memberstest.CID(1)); r.Split(h) }, pinset.StatusClusterError, "not fetched the data yet", true},
		{"it is offline, and its report is older", func(r *clustertest.Rig, h int) {
			r.Peers[h].Says()
			r.Split(h)
			r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "new"})
		}, pinset.StatusClusterError, "has not reported since then", true},
		{"it is offline, and has never reported", func(r *clustertest.Rig, h int) { r.Split(h) }, pinset.StatusClusterError, "never reported", false},
		{"it hangs, and reported before that it holds it", func(r *clustertest.Rig, h int) {
			r.Peers[h].Says()
			r.Peers[0].Net.Set(h, memberstest.Hang)
		}, pinset.StatusPinned, "", true},
		{"it hangs, and has never reported", func(r *clustertest.Rig, h int) { r.Peers[0].Net.Set(h, memberstest.Hang) }, pinset.StatusClusterError, "timed out", false},
		{"it answers garbage", func(r *clustertest.Rig, h int) { r.Peers[0].Net.Set(h, memberstest.Garbage) }, pinset.StatusClusterError, "read answer", false},
		{"it answers nothing", func(r *clustertest.Rig, h int) { r.Peers[0].Net.Set(h, memberstest.TornAfter(0)) }, pinset.StatusClusterError, "broke off", false},
		{"it answers about another CID", func(r *clustertest.Rig, h int) {
			r.Peers[h].Tracker.Items[pinset.Key(memberstest.CID(1), "")] = pinset.Local{CID: memberstest.CID(2), Status: pinset.StatusPinned}
		}, pinset.StatusClusterError, "about another CID", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := clustertest.New(t, 5)
				p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
				h := r.HolderOf(p, 0)
				tc.do(r, h)
				time.Sleep(time.Minute) // status reports get older
				began := time.Now()
				s, err := r.Peers[0].Status(t.Context(), memberstest.CID(1), false)
				memberstest.Must(t, s, err)
				if took := time.Since(began); took > members.RequestTimeout {
					t.Errorf("took %s", took)
				}

				got := clustertest.HoldingOf(s, r, h)
				switch {
				case got.Status != tc.want:
					t.Errorf("Status = %v, want %v", got.Status, tc.want)
				case !strings.Contains(got.Error, tc.say):
					t.Errorf("Error = %q, want %q in it", got.Error, tc.say)
				case !got.Assigned:
					t.Error("Assigned = false, want true")
				case got.Name == "":
					t.Error("Name is empty")
				}

				if (got.Age >= time.Minute-time.Second) != tc.old && !(tc.old && got.Age > 0) {
					t.Errorf("age %s", got.Age)
				}
				if (got.Age > 0) != tc.old {
					t.Errorf("age %s, want old %v", got.Age, tc.old)
				}
			})
		})
	}
}

// A status report says since when a member has had all its pins, but not since when it has
// had each of them.
func TestPinnedSinceIsUnknownIfAMemberLacksOtherPins(t *testing.T) {
	r := clustertest.New(t, 3)
	h := r.HolderOf(r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)}), 0)
	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(2), Include: []peer.ID{r.IDs.ID(h)}})
	r.Peers[h].Says(memberstest.CID(2))
	r.Split(h)
	if s := clustertest.HoldingOf(memberstest.Value(r.Peers[0].Status(t.Context(), memberstest.CID(1), false)), r, h); s.Status != pinset.StatusPinned || !s.Since.IsZero() {
		t.Errorf("%s since %s", s.Status, s.Since)
	}
}

func TestOfflineSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		pin := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		h := r.HolderOf(pin, 0)
		r.Peers[h].Says()
		time.Sleep(time.Hour)
		memberstest.Must(t, 0, r.Peers[0].Monitor(t.Context(), time.Minute))
		gone := time.Now()
		r.Split(h)
		time.Sleep(time.Hour)
		memberstest.Must(t, 0, r.Peers[0].Monitor(t.Context(), time.Minute))
		r.Open(0, r.Peers[0].Store) // it still knows after a restart
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(2), Include: []peer.ID{r.IDs.ID(h)}})
		a := memberstest.Value(r.Peers[0].Agreement(t.Context()))
		if last := a.Groups[len(a.Groups)-1]; last.Online || !last.Since.Equal(gone) {
			t.Errorf("it went offline at %s, but the group is %+v", gone, last)
		}
		if p := clustertest.PeersOf(t, r.Peers[0])[r.IDs.ID(h)]; !p.LastSeen.Equal(gone) {
			t.Errorf("the list of peers has the time %s, want %s", p.LastSeen, gone)
		}

		s := clustertest.HoldingOf(memberstest.Value(r.Peers[0].Status(t.Context(), memberstest.CID(1), false)), r, h)
		if s.Status != pinset.StatusPinned || s.Age != time.Hour || s.Error != "" {
			t.Errorf("a pin that it has: %+v", s)
		}

		s = clustertest.HoldingOf(memberstest.Value(r.Peers[0].Status(t.Context(), memberstest.CID(2), false)), r, h)
		if s.Status != pinset.StatusClusterError || !s.Since.Equal(gone) {
			t.Errorf("a pin that it does not know: %+v", s)
		}
	})
}

func TestStatusShowsThatAMemberHasJustGoneOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		h := r.HolderOf(r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)}), 0)
		r.Peers[h].Says()
		gone := time.Now()
		if s := clustertest.HoldingOf(memberstest.Value(r.Peers[0].Status(t.Context(), memberstest.CID(1), false)), r, h); s.Offline {
			t.Errorf("while it is online: %+v", s)
		}

		r.Split(h)
		time.Sleep(time.Second)
		s := clustertest.HoldingOf(memberstest.Value(r.Peers[0].Status(t.Context(), memberstest.CID(1), false)), r, h)
		if s.Status != pinset.StatusPinned || !s.Offline || s.Age != time.Second {
			t.Errorf("after a second: %+v", s)
		}
		if groups := memberstest.Value(r.Peers[0].Agreement(t.Context())).Groups; len(groups) != 2 || !groups[1].Since.Equal(gone) {
			t.Errorf("it went offline at %s, but the groups are %+v", gone, groups)
		}
	})
}

func TestStatusCountsCopies(t *testing.T) {
	pinned := func(mode pinset.Mode, c cid.Cid) pinset.Local {
		return pinset.Local{CID: c, Mode: mode, Status: pinset.StatusPinned}
	}
	for _, tc := range []struct {
		name          string
		pin           pinset.Pin
		hold          []pinset.Mode // at that many peers
		copies, short int
	}{
		{"none", pinset.Pin{}, nil, 0, 2},
		{"one of two", pinset.Pin{}, []pinset.Mode{pinset.Recursive}, 1, 1},
		{"enough", pinset.Pin{}, []pinset.Mode{pinset.Recursive, pinset.Recursive}, 2, 0},
		{"more", pinset.Pin{}, []pinset.Mode{0, 0, 0, 0}, 4, 0},
		{"a direct copy does not count for a recursive pin", pinset.Pin{}, []pinset.Mode{pinset.Recursive, pinset.Direct}, 1, 1},
		{"a recursive copy counts for a direct pin", pinset.Pin{Mode: pinset.Direct}, []pinset.Mode{pinset.Recursive, pinset.Direct}, 2, 0},
		{"everywhere", pinset.Pin{Replication: pinset.Replication{Min: -1, Max: -1}}, []pinset.Mode{0, 0, 0}, 3, 1},
		{"more copies than members", pinset.Pin{Replication: pinset.Replication{Min: 9, Max: 9}}, []pinset.Mode{0, 0, 0, 0}, 4, 5},
	} {
		r := clustertest.New(t, 4)
		tc.pin.CID = memberstest.CID(1)
		r.Peers[0].MustPin(tc.pin)
		for i, m := range tc.hold {
			r.Peers[i].Tracker.Set(pinned(m, memberstest.CID(1)))
		}
		s, err := r.Peers[3].Status(t.Context(), memberstest.CID(1), false)
		if err != nil || s.Copies != tc.copies || s.Short != tc.short {
			t.Errorf("%s: %d copies, %d short, want %d, %d (%v)", tc.name, s.Copies, s.Short, tc.copies, tc.short, err)
		}
	}
}

func TestStatusOfUnpinnedCID(t *testing.T) {
	r := clustertest.New(t, 3)
	s, err := r.Peers[0].Status(t.Context(), memberstest.CID(7), false)
	switch {
	case err != nil:
		t.Error(err)
	case len(s.Pins) != 0:
		t.Errorf("Pins = %+v, want none", s.Pins)
	case len(s.Holdings) != 3:
		t.Errorf("len(Holdings) = %d, want 3", len(s.Holdings))
	case s.Short != 0:
		t.Errorf("Short = %v, want 0", s.Short)
	}

	if _, err := r.Peers[0].Status(t.Context(), cid.Undef, false); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("no cid: %v", err)
	}
	s, err = r.Peers[0].Status(t.Context(), memberstest.CID(7), true)
	switch {
	case err != nil:
		t.Errorf("local: %v", err)
	case len(s.Holdings) != 1:
		t.Errorf("local: Holdings = %+v, want one", s.Holdings)
	case s.Holdings[0].Peer != r.IDs.ID(0):
		t.Errorf("local: Holdings[0].Peer = %v, want %v", s.Holdings[0].Peer, r.IDs.ID(0))
	case r.Peers[0].Net.Asked != 2:
		t.Errorf("local: members asked = %v, want 2", r.Peers[0].Net.Asked)
	}
}

// Random clusters: StatusAll yields each CID once and sorted, and says the same as Status, except
// for members that need not hold the CID.
func TestStatusAllEqualsStatusOfEach(t *testing.T) {
	for seed := range tiertest.Seeds(0, int64(40)) {
		rnd := rand.New(rand.NewSource(seed))
		r := clustertest.NewWith(t, 2+rnd.Intn(5), identity.DefaultPolicy(), func(i int, rec *identity.Record) {
			if rnd.Intn(5) == 0 {
				rec.Mirrors = []string{pinset.MirrorAll}
			}
		})

		for n := range 1 + rnd.Intn(30) {
			for _, owner := range []string{"", "alice"}[:1+rnd.Intn(2)] {
				r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(n), Owner: owner, Mode: pinset.Mode(rnd.Intn(2))})
			}
		}

		for i, p := range r.Peers {
			for n := range 40 {
				if rnd.Intn(2) == 0 {
					p.Tracker.Set(pinset.Local{CID: memberstest.CID(n), Status: pinset.Status(1 + rnd.Intn(12))})
				}
			}
			if rnd.Intn(3) > 0 {
				p.Says(memberstest.CID(rnd.Intn(30)))
			}
			if i > 0 && rnd.Intn(4) == 0 {
				r.Split(i)
			}
		}

		want := map[string]pinset.Summary{}
		note := func(c cid.Cid) {
			s := memberstest.Value(r.Peers[0].Status(t.Context(), c, false))
			want[pinset.Key(c, "")] = s
		}
		for p, err := range r.Peers[0].Pins(t.Context()) {
			memberstest.Must(t, 0, err)
			note(p.CID)
		}

		for i, p := range r.Peers {
			for l := range p.Tracker.All(t.Context()) {
				if !r.IsCut(0, i) {
					note(l.CID)
				}
			}
		}

		last := ""
		for s, err := range r.Peers[0].StatusAll(t.Context(), false) {
			memberstest.Must(t, 0, err)
			key := pinset.Key(s.CID, "")
			if key <= last {
				t.Fatalf("seed %d: out of order", seed)
			}
			last = key
			w, ok := want[key]
			if !ok {
				t.Fatalf("seed %d: %s twice, or nobody has it", seed, s.CID)
			}
			delete(want, key)
			compareSummaries(t, r, fmt.Sprintf("seed %d: %s", seed, s.CID), w, s)
		}

		if len(want) > 0 {
			t.Fatalf("seed %d: %d CIDs are missing", seed, len(want))
		}
	}
}

// compareSummaries ignores the differences that are allowed between Status and StatusAll.
func compareSummaries(t *testing.T, r *clustertest.Rig, where string, want, got pinset.Summary) {
	t.Helper()
	want.Holdings = slices.DeleteFunc(slices.Clone(want.Holdings), func(h pinset.Holding) bool {
		return !h.Assigned && (h.Status == pinset.StatusRemote || h.Status == pinset.StatusClusterError)
	})
	got.Holdings = slices.DeleteFunc(slices.Clone(got.Holdings), func(h pinset.Holding) bool {
		return !h.Assigned && h.Status == pinset.StatusRemote
	})
	for _, list := range [][]pinset.Holding{want.Holdings, got.Holdings} {
		for i := range list {
			list[i].Age = list[i].Age.Round(time.Minute)
			if list[i].Status == pinset.StatusQueued || list[i].Status == pinset.StatusRemote {
				list[i].Status = pinset.StatusQueued
				list[i].Mode = 0
			}
			list[i].CID = pinset.V1(list[i].CID)
		}
		slices.SortFunc(list, func(a, b pinset.Holding) int { return strings.Compare(string(a.Peer), string(b.Peer)) })
	}

	if diff := cmp.Diff(want, got, clustertest.Same()); diff != "" {
		t.Fatalf("%s: status (-want +got):\n%s", where, diff)
	}
}

func TestStatusAllSurvivesBadAnswers(t *testing.T) {
	for _, tc := range []struct {
		name  string
		fault memberstest.Fault
		say   string
	}{
		{"torn at once", memberstest.TornAfter(0), "broke off"},
		{"torn after the first frame", memberstest.TornAfter(1), "broke off"},
		{"garbage", memberstest.Garbage, "read answer"},
	} {
		r := clustertest.New(t, 3)
		for n := range 600 {
			r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(n), Replication: pinset.Replication{Min: 3, Max: 3}})
			for _, p := range r.Peers {
				p.Tracker.Set(pinset.Local{CID: memberstest.CID(n), Status: pinset.StatusPinned})
			}
		}

		r.Peers[0].Net.Set(1, tc.fault)
		n := 0
		full := 0
		broken := 0
		for s, err := range r.Peers[0].StatusAll(t.Context(), false) {
			memberstest.Must(t, 0, err)
			n++
			switch h := clustertest.HoldingOf(s, r, 1); {
			case h.Status == pinset.StatusPinned:
				full++
			case strings.Contains(h.Error, tc.say):
				broken++
			}
			if s.Copies < 2 {
				t.Fatalf("%s: %d copies", tc.name, s.Copies)
			}
		}

		if n != 600 || full+broken != 600 || broken == 0 {
			t.Errorf("%s: %d items, %d whole, %d without the bad member", tc.name, n, full, broken)
		}
	}
}

func TestStatusAllLocalAsksNoMember(t *testing.T) {
	r := clustertest.New(t, 3)
	for n := range 5 {
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(n)})
	}

	r.Peers[0].Tracker.Set(pinset.Local{CID: memberstest.CID(9), Status: pinset.StatusUnpinning})
	n := 0
	for s, err := range r.Peers[0].StatusAll(t.Context(), true) {
		memberstest.Must(t, 0, err)
		n++
		if len(s.Holdings) != 1 || s.Holdings[0].Peer != r.IDs.ID(0) {
			t.Errorf("holdings = %+v, want only that of peer0", s.Holdings)
		}
	}

	if n != 6 || r.Peers[0].Net.Asked != 0 {
		t.Errorf("%d items, %d asked", n, r.Peers[0].Net.Asked)
	}
}

func TestStatusAllCanStopEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		for n := range 20 {
			r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(n)})
		}

		for range r.Peers[0].StatusAll(t.Context(), false) {
			break
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		for _, err := range r.Peers[0].StatusAll(ctx, false) {
			if err != nil {
				break
			}
			cancel()
		}
	})
}

func TestRecoverAsksAllMembers(t *testing.T) {
	r := clustertest.New(t, 6)
	r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
	_, err := r.Peers[0].Recover(t.Context(), memberstest.CID(1))
	memberstest.Must(t, 0, err)
	for i, p := range r.Peers {
		if n := len(p.Tracker.Recovered); n != 1 {
			t.Errorf("peer %d: recovered %d CIDs", i, n)
		}
	}

	r.Split(5)
	memberstest.Must(t, 0, r.Peers[0].RecoverAll(t.Context()))
	for i, p := range r.Peers {
		if want := i != 5; p.Tracker.AllRecovered != 1 == want {
			t.Errorf("peer %d: all recovered %d times", i, p.Tracker.AllRecovered)
		}
	}
}

// A member stops answering in the middle of its list. This costs no more than the timeout of a
// short request.
func TestStatusAllSkipsStalledMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		h := r.HolderOf(p, 0)
		r.Peers[h].Says()
		r.Peers[0].Net.Set(h, memberstest.Hang)
		began := time.Now()
		seen := 0
		for s, err := range r.Peers[0].StatusAll(t.Context(), false) {
			memberstest.Must(t, s, err)
			if got := clustertest.HoldingOf(s, r, h); got.Status != pinset.StatusPinned || got.Age == 0 {
				t.Errorf("got %+v, want its last report", got)
			}
			seen++
		}

		if took := time.Since(began); seen != 1 || took > members.RequestTimeout {
			t.Errorf("%d CIDs in %s", seen, took)
		}
	})
}

// One command asks the same member several times.
func TestFrozenMemberIsAskedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		h := r.HolderOf(p, 0)
		r.Peers[0].Net.Set(h, memberstest.Hang)
		began := time.Now()
		for range 2 {
			clustertest.PeersOf(t, r.Peers[0])
			for s, err := range r.Peers[0].StatusAll(t.Context(), false) {
				memberstest.Must(t, s, err)
			}
			s, err := r.Peers[0].Status(t.Context(), p.CID, false)
			memberstest.Must(t, s, err)
			if got := clustertest.HoldingOf(s, r, h); got.Status == pinset.StatusPinned {
				t.Errorf("got %+v of a frozen member that never spoke", got)
			}
		}

		// Peers returns before its request times out, so the first list is the one that waits.
		if took := time.Since(began); took > members.RequestTimeout+2*time.Second {
			t.Errorf("took %s", took)
		}
		delete(r.Peers[0].Net.Faults, h)
		time.Sleep(20 * time.Second) // until the member may be asked again
		s, err := r.Peers[0].Status(t.Context(), p.CID, false)
		memberstest.Must(t, s, err)
		if got := clustertest.HoldingOf(s, r, h); strings.Contains(got.Error, "not reached") {
			t.Errorf("got %+v of a member that answers again", got)
		}
	})
}

func TestReportsNameEveryPinWithItsReason(t *testing.T) {
	const each = 5000
	var all []cid.Cid
	for i := range 5 * each {
		all = append(all, memberstest.CID(i))
	}

	with := func(why copies.Kind) []cid.Cid { return all[why*each:][:each] }
	s := clustertest.New(t, 1).Peers[0].NewStatusReport(pinset.HoldingReport{
		Missing: all[:3*each], NotFound: with(copies.NotFound), Refused: with(copies.Refused),
		RefusedTemporary: with(copies.RefusedTemporary), Temporary: with(copies.HeldTemporary),
	}, nil)
	for i, k := range all {
		if why := copies.Kind(i / each); !s.Except.Has(copies.ItemHash(k), why) {
			t.Fatalf("pin %d is not named with the reason %d", i, why)
		}
	}
	if s.Except.Len() != 5*each {
		t.Errorf("the report has %d entries", s.Except.Len())
	}
}
