package overview_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// pinOn returns the n-th pin, with one copy on a member.
func pinOn(r *clustertest.Rig, n, member int) pinset.Pin {
	p := pinset.Pin{CID: memberstest.CID(n), Owner: "shop", Replication: pinset.Replication{Min: 1, Max: 1}}
	p.Include = append(p.Include, r.IDs.ID(member))
	return p
}

func TestSlowCountKeepsTheLastStates(t *testing.T) {
	const pins = 6 // two on each member
	for _, tc := range []struct {
		name    string
		event   func(r *clustertest.Rig)
		unknown int
	}{
		{"nothing else happens", func(*clustertest.Rig) {}, 0},
		{"a report has no news", func(r *clustertest.Rig) { r.Peers[1].Says() }, 0},
		{"a pin changes", func(r *clustertest.Rig) {
			p := pinOn(r, 1, 1)
			p.Name = "new"
			r.Peers[0].MustPin(p)
		}, 1},
		{"a report shows a pin as missing", func(r *clustertest.Rig) { r.Peers[1].Says(memberstest.CID(1)) }, 1},
		{"a challenge fails", func(r *clustertest.Rig) {
			r.Peers[0].Reports.SetDisputed(r.IDs.ID(1), copies.ItemHash(memberstest.CID(1)), true)
		}, 1},
		{"a member goes offline", func(r *clustertest.Rig) {
			r.Peers[0].Net.Hears(1, &pinset.PeerState{LastSeen: time.Now().Add(-10 * time.Minute)})
		}, 2},
		{"a member loses its disk", func(r *clustertest.Rig) { r.Peers[1].SaysDiskAway() }, 2},
		{"a member leaves", func(r *clustertest.Rig) { memberstest.Must(r.T, 0, r.Peers[1].Rights.Departure.Leave(r.T.Context())) }, pins},
		{"the policy asks for more", func(r *clustertest.Rig) {
			r.ChangePolicy(func(p *identity.Policy) { p.Min++ })
		}, pins},
		{"the last count is too old", func(*clustertest.Rig) { time.Sleep(judge.MaxLate) }, pins},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := clustertest.New(t, 3)
				me := r.Peers[0]
				for n := range pins {
					me.MustPin(pinOn(r, n, n%3))
				}
				for _, p := range r.Peers {
					p.Says()
				}
				time.Sleep(time.Minute) // nobody is called offline just after a start
				me.SlowDown(judge.MaxLate)
				defer time.Sleep(3 * pins * judge.MaxLate) // lets the counts end

				// A new policy makes the peer count all pins.
				r.ChangePolicy(func(p *identity.Policy) { p.Grace = time.Hour })
				memberstest.Value(me.Overview(t.Context()))
				tc.event(r)

				began := time.Now()
				all := memberstest.Value(me.Overview(t.Context()))
				if !all.Counting || all.Age == 0 || all.Verdict == pinset.VerdictOK {
					t.Errorf("counting = %v, age = %v, verdict = %s, want a count of some age that is not ok", all.Counting, all.Age, all.Verdict)
				}

				answers := memberstest.Value(me.LatestAnswers(t.Context()))
				each := map[pinset.State]int{}
				for n := range pins {
					each[answers.StateOf(memberstest.CID(n))]++
				}
				metric := itemsInMetrics(me)
				want := [2]int{pins - tc.unknown, tc.unknown}
				for view, counts := range map[string]map[pinset.State]int{
					"overview":             all.Counts,
					"overview of an owner": memberstest.Value(me.OverviewOf(t.Context(), "shop")).Counts,
					"items":                memberstest.Value(me.Items(t.Context(), overview.ItemQuery{})).Counts,
					"answers":              each,
					"metric":               {pinset.StateSafe: int(metric["safe"]), pinset.StateUnknown: int(metric["unknown"])},
				} {
					if got := [2]int{counts[pinset.StateSafe], counts[pinset.StateUnknown]}; got != want {
						t.Errorf("%s: safe and unknown = %v, want %v", view, got, want)
					}
				}
				if waited := time.Since(began); waited > 0 {
					t.Errorf("the views have waited %v for a count that was slow already", waited)
				}
			})
		})
	}
}

func TestSlowCountKeepsTheOtherRowsOfAList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		me := r.Peers[0]
		for n, list := range []string{"art", "art", "books"} {
			row := pinOn(r, n, 1)
			row.Owner = pinset.ListOwner + list
			me.WritePin(row)
		}
		me.Says()
		r.Peers[1].Says()
		me.SlowDown(time.Minute)
		defer time.Sleep(time.Hour) // lets the counts end

		r.ChangePolicy(func(p *identity.Policy) { p.Grace = time.Hour })
		memberstest.Value(me.Overview(t.Context()))
		r.Peers[1].Says(memberstest.CID(0))

		safeRows := 0
		states := map[pinset.State]int{}
		for _, it := range memberstest.Value(me.LatestAnswers(t.Context())).Lists() {
			safeRows += it.List.Counts[pinset.StateSafe]
			states[it.State]++
		}
		if safeRows != 2 || states[pinset.StateSafe] != 1 {
			t.Errorf("%d rows and %d lists are safe, want 2 and 1", safeRows, states[pinset.StateSafe])
		}
		if diff := cmp.Diff(states, memberstest.Value(me.Overview(t.Context())).Counts); diff != "" {
			t.Errorf("the overview differs (-lists +overview):\n%s", diff)
		}
	})
}

// An item has moved from one member to another, who has not fetched it yet.
func TestSurplusCopyIsSafeButBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		me, from, to := r.Peers[0], r.Peers[1], r.Peers[2]
		k := me.MustPin(pinOn(r, 1, to.Index)).CID
		me.Says()
		to.Says(k)
		from.Holds()
		from.Tracker.Holding.Surplus = []cid.Cid{k}
		memberstest.Must(t, 0, from.Publish(t.Context()))

		type result struct {
			IsBusy               bool
			Safe, Coming, Strict int
		}
		check := func(when string, want result) {
			t.Helper()
			strict := memberstest.Value(me.ReportedCopies(t.Context(), k))
			for _, o := range []overview.Overview{memberstest.Value(me.Overview(t.Context())), memberstest.Value(me.OverviewOf(t.Context(), "shop"))} {
				if diff := cmp.Diff(want, result{o.Verdict == pinset.VerdictBusy, o.Counts[pinset.StateSafe], o.Coming, strict.Copies}); diff != "" {
					t.Errorf("%s (-want +got):\n%s", when, diff)
				}
			}
		}
		check("while it moves", result{IsBusy: true, Safe: 1, Coming: 1})

		from.Says()
		check("after the surplus copy is taken back", result{IsBusy: true})

		to.Says()
		check("after it has arrived", result{Safe: 1, Strict: 1})
	})
}

// A stand-in has only the root block, for a direct pin that is removed while another owner's recursive pin stays.
// That block must not count as the whole DAG.
func TestTemporaryCopyProvesNoDepthAfterARemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		me, holder, standIn := r.Peers[0], r.Peers[1], r.Peers[2]
		direct := pinOn(r, 1, holder.Index)
		direct.Owner = "root only"
		direct.Mode = pinset.Direct
		me.MustPin(direct)
		k := me.MustPin(pinOn(r, 1, holder.Index)).CID

		me.Says()
		holder.Says(k)
		standIn.Holds()
		standIn.Tracker.Holding.Temporary = []cid.Cid{k}
		memberstest.Must(t, 0, standIn.Publish(t.Context()))

		if _, _, err := me.Unpin(t.Context(), pinset.Removal{CID: k, Owner: direct.Owner}); err != nil {
			t.Fatal(err)
		}
		if safe := memberstest.Value(me.Overview(t.Context())).Counts[pinset.StateSafe]; safe != 0 {
			t.Errorf("%d items are safe, want none", safe)
		}
	})
}
