package status_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// evictionScene has an item with one copy, which is assigned to holder.
type evictionScene struct {
	*clustertest.Rig
	admin, leaver, other *clustertest.Peer
	item                 []cid.Cid
}

// says publishes a report in which the member has all that is assigned to it, and then some changes.
func (s *evictionScene) says(p *clustertest.Peer, change func(*pinset.HoldingReport)) {
	p.Holds()
	change(&p.Tracker.Holding)
	memberstest.Must(s.T, 0, p.Publish(s.T.Context()))
}

// runsOlderBuild replaces the leaver's report by one that cannot list surplus copies.
func (s *evictionScene) runsOlderBuild() {
	s.leaver.Tracker.Holding.Ready = false // or it would sign a report of this build when it is asked
	reports := s.leaver.Members.Reports()
	old := *reports.Latest(s.IDs.ID(1))
	old.ListsSurplus = false
	memberstest.Value(s.admin.Members.Reports().Accept(s.T.Context(), memberstest.Value(reports.Sign(s.T.Context(), old))))
}

func TestEvictionNeedsAWitness(t *testing.T) {
	const leaver, other = 1, 2
	for _, row := range []struct {
		name         string
		holder       int
		goneBefore   bool // whether the leaver was last heard before the pin
		reports      func(s *evictionScene)
		isAtRisk     bool
		isCertain    bool
		awaitsOthers bool
		isSilent     bool // whether the result names the other member as one who does not answer
		neverHad     bool // whether no member has published a size
		leaverAdds   bool
		isUploaded   bool
	}{
		{name: "the leaver holds it", holder: leaver, isAtRisk: true, isCertain: true, reports: func(s *evictionScene) { s.leaver.Says() }},
		{name: "the leaver's report is on its way", holder: leaver, isAtRisk: true, reports: func(*evictionScene) {}},
		{name: "the leaver was fetching it", holder: leaver, isAtRisk: true, reports: func(s *evictionScene) { s.leaver.Says(s.item...) }},
		{name: "the leaver's disk is away", holder: leaver, isAtRisk: true, reports: func(s *evictionScene) { s.leaver.SaysDiskAway(s.item...) }},
		{name: "the leaver has not found it", holder: leaver, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Missing, r.NotFound = s.item, s.item })
		}},
		{name: "the leaver refuses it", holder: leaver, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Missing, r.Refused = s.item, s.item })
		}},
		{name: "the leaver was gone before the pin", holder: leaver, goneBefore: true, reports: func(*evictionScene) {}},
		{name: "another member has confirmed it", holder: other, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Surplus = s.item })
			s.other.Says()
		}},
		{name: "the witness is offline", holder: other, isAtRisk: true, isSilent: true, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Surplus = s.item })
			s.Split(other)
		}},
		{name: "the witness is connected, and hangs", holder: other, isAtRisk: true, isSilent: true, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Surplus = s.item })
			s.admin.Net.Set(other, memberstest.Hang)
		}},
		{name: "the witness has lost its state", holder: other, isAtRisk: true, isSilent: true, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Surplus = s.item })
			s.admin.Net.Hears(other, &pinset.PeerState{Connected: true, LastSeen: time.Now(), LacksPinset: true})
		}},
		{name: "the witness has lost its copy since its report", holder: other, isAtRisk: true, awaitsOthers: true, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Surplus = s.item })
			s.other.Holds(s.item...)
		}},
		{name: "the only holder is offline, and the leaver has no copy", holder: other, reports: func(s *evictionScene) {
			s.leaver.Says()
			s.Split(other)
		}},
		{name: "nobody has had it, and the leaver says that it waits", holder: leaver, neverHad: true, leaverAdds: true, reports: func(s *evictionScene) {
			s.leaver.Says(s.item...)
		}},
		{name: "nobody has had it, but the leaver has just got it", holder: leaver, neverHad: true, isAtRisk: true, isCertain: true, reports: func(s *evictionScene) {
			s.leaver.Says(s.item...)
			s.leaver.Tracker.Set(pinset.Local{CID: s.item[0], Status: pinset.StatusPinned})
		}},
		{name: "nobody has had it, and the leaver died while it searched", holder: leaver, neverHad: true, reports: func(s *evictionScene) {
			s.leaver.Says(s.item...)
			s.Split(leaver)
		}},
		{name: "nobody has had it, and the leaver died after it pinned the CID", holder: leaver, neverHad: true, leaverAdds: true, reports: func(s *evictionScene) {
			s.Split(leaver)
		}},
		{name: "nobody has had it or found it, and the leaver's disk is away", holder: leaver, neverHad: true, reports: func(s *evictionScene) {
			s.leaver.SaysDiskAway(s.item...)
			s.says(s.other, func(r *pinset.HoldingReport) { r.Missing, r.NotFound = s.item, s.item })
		}},
		{name: "no size is known, but the dead leaver has reported a copy", holder: leaver, neverHad: true, isAtRisk: true, isCertain: true, reports: func(s *evictionScene) {
			s.leaver.Says()
			s.Split(leaver)
		}},
		{name: "no size is known, but the dead leaver has uploaded it", holder: leaver, neverHad: true, leaverAdds: true, isUploaded: true, isAtRisk: true, reports: func(s *evictionScene) {
			s.Split(leaver)
		}},
		{name: "the leaver has a surplus copy", holder: other, isAtRisk: true, awaitsOthers: true, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Surplus = s.item })
			s.other.Says(s.item...)
		}},
		{name: "the leaver has a temporary copy, and was silent for a year", holder: other, isAtRisk: true, awaitsOthers: true, reports: func(s *evictionScene) {
			s.says(s.leaver, func(r *pinset.HoldingReport) { r.Temporary = s.item })
			s.other.Says(s.item...)
			s.Split(leaver)
			time.Sleep(365 * 24 * time.Hour)
		}},
		{name: "the leaver lists no copy", holder: other, reports: func(s *evictionScene) {
			s.leaver.Says()
			s.other.Says(s.item...)
		}},
		{name: "an older build lists no copy", holder: other, isAtRisk: true, awaitsOthers: true, reports: func(s *evictionScene) {
			s.leaver.Says()
			s.runsOlderBuild()
			s.other.Says(s.item...)
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := clustertest.New(t, 3)
				s := &evictionScene{Rig: r, admin: r.Peers[0], leaver: r.Peers[leaver], other: r.Peers[other], item: []cid.Cid{memberstest.CID(1)}}
				s.leaver.Says()
				if row.goneBefore {
					r.Split(leaver)
				}
				time.Sleep(time.Hour)

				pin := pinset.Pin{CID: s.item[0], Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{r.IDs.ID(row.holder)}}
				if row.leaverAdds {
					pin.By = pinset.AddersOf(r.IDs.ID(leaver))
				}
				s.admin.WritePin(pin.WithUploaded(row.isUploaded))
				if !row.neverHad {
					memberstest.Value(s.admin.State.Commit(t.Context(), s.admin.State.SizeOp(s.item[0], 100)))
				}
				s.admin.Says()
				s.other.Says()
				row.reports(s)

				got := memberstest.Value(s.admin.OnlyOn(t.Context(), []peer.ID{r.IDs.ID(leaver)}))
				if isAtRisk := len(got.CIDs) > 0; isAtRisk != row.isAtRisk {
					t.Fatalf("at risk = %t, want %t", isAtRisk, row.isAtRisk)
				}
				if row.isAtRisk && !row.awaitsOthers && row.isCertain != got.IsCertain {
					t.Errorf("IsCertain = %t, want %t", got.IsCertain, row.isCertain)
				}
				if isSilent := slices.Equal(got.Silent, []peer.ID{r.IDs.ID(other)}); isSilent != row.isSilent {
					t.Errorf("Silent = %v, want the other member: %t", got.Silent, row.isSilent)
				}
				if row.awaitsOthers && !slices.Equal(got.Unconfirmed, []peer.ID{r.IDs.ID(other)}) {
					t.Errorf("Unconfirmed = %v, want the holder", got.Unconfirmed)
				}
			})
		})
	}
}
