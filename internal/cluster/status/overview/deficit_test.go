package overview_test

import (
	"fmt"
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// A copy at an offline member counts until the others may evict that member. The status of
// the pin and the list of pins with too few copies agree on that. No member is asked for the list.
func TestCopyOfAbsentMemberIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 4)
		one := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Replication: pinset.Replication{Min: 1, Max: 1}})
		h := r.HolderOf(one)
		asker := r.Peers[(h+1)%4]
		memberstest.Must(t, 0, r.Peers[0].Rights.Roles.SetPolicy(t.Context(), map[string]string{"absent": "2h"}))
		defer r.Run(t, asker.Index)()

		r.Peers[h].Tracker.Set(pinset.Local{CID: memberstest.CID(1), Status: pinset.StatusPinned})
		for _, p := range r.Peers {
			p.Says()
		}

		check := func(when string, short int) {
			t.Helper()
			synctest.Wait() // for the requests of the background loops
			asked := asker.Net.Questions()
			d := clustertest.DeficitOf(t, asker)
			switch s := d[memberstest.CID(1)]; {
			case len(d) != short:
				t.Errorf("%s: the list is %+v, want %d items", when, d, short)
			case s.Short != short:
				t.Errorf("%s: Short = %v, want %v", when, s.Short, short)
			case short > 0 && clustertest.HoldingOf(s, r, h).Status != pinset.StatusClusterError:
				t.Errorf("%s: the holder's status = %s, want %s", when, clustertest.HoldingOf(s, r, h).Status, pinset.StatusClusterError)
			case short > 0 && s.Since.IsZero():
				t.Errorf("%s: Since is not set", when)
			}

			if asker.Net.Questions() != asked {
				t.Errorf("%s: requests were sent", when)
			}
			if s := memberstest.Value(asker.Status(t.Context(), memberstest.CID(1), false)); s.Short != short {
				t.Errorf("%s: the status is %+v", when, s)
			}
			if clustertest.HasProblem(asker, "no-copy-online") != (len(asker.Offline()) > 0) {
				t.Errorf("%s: health says %v", when, clustertest.Problems(asker))
			}
		}

		time.Sleep(5 * time.Minute)
		check("all are online", 0)
		r.Split(h)
		time.Sleep(time.Hour)
		check("the holder is offline for a while", 0)
		time.Sleep(90 * time.Minute)
		check("the holder is offline for too long", 1)
		r.Mu.Lock()
		clear(r.Cut)
		r.Mu.Unlock()
		time.Sleep(5 * time.Minute)
		check("it is back", 0)
	})
}

// The pin was direct and is now recursive, so the old copy may lack blocks.
func TestTemporaryCopyOfChangedPinDoesNotCount(t *testing.T) {
	r := clustertest.New(t, 4)
	pin := pinset.Pin{CID: memberstest.CID(1), Mode: pinset.Direct, Replication: pinset.Replication{Min: 1, Max: 1}}
	h := r.HolderOf(r.Peers[0].MustPin(pin))
	in, asker := r.Peers[(h+1)%4], r.Peers[(h+2)%4]
	speak := func() {
		t.Helper()
		in.Holds()
		in.Tracker.Holding.Temporary = []cid.Cid{pin.CID}
		in.Tracker.Holding.Surplus = []cid.Cid{pin.CID} // the tracker lists a copy both ways if it is as deep as its pins
		memberstest.Must(t, 0, in.Publish(t.Context()))
	}

	r.Peers[h].Says(pin.CID)
	if d := clustertest.DeficitOf(t, asker); d[pin.CID].Short != 1 {
		t.Fatalf("nobody has it: %+v", d)
	}

	speak()
	if d := clustertest.DeficitOf(t, asker); len(d) != 0 {
		t.Fatalf("with a temporary copy: %+v", d)
	}

	pin.Mode = pinset.Recursive
	asker.MustPin(pin)
	r.Peers[h].Says(pin.CID)
	if d := clustertest.DeficitOf(t, asker); d[pin.CID].Short != 1 {
		t.Errorf("the temporary copy of only the root counts: %+v", d)
	}

	speak()
	if len(clustertest.DeficitOf(t, asker)) != 0 {
		t.Error("the new temporary copy does not count")
	}
}

// scanDeficit computes the missing copies from scratch.
func scanDeficit(t *testing.T, p *clustertest.Peer) map[cid.Cid]int {
	t.Helper()
	out := map[cid.Cid]int{}
	_, absent, _ := p.Away()
	for pins, err := range stream.GroupByCID(p.State.Pins(t.Context(), "")) {
		memberstest.Must(t, 0, err)
		need := 0
		copies := 0
		for _, pin := range pins {
			at := p.View().Allocate(allocation.ItemOf(pin, 0))
			need = max(need, at.Required+at.Short)
		}

		for _, m := range p.State.Authority().Members() {
			covers := true
			some := false
			for _, pin := range pins {
				if p.View().Holds(m.Peer, allocation.ItemOf(pin, 0)) {
					some = true
					covers = covers && p.Covered(t.Context(), pin, m.Peer)
				}
			}
			if some && covers && !absent[m.Peer] {
				copies++
			}
		}

		if copies < need {
			out[pins[0].CID] = need - copies
		}
	}
	return out
}

func TestDeficitEqualsFullScan(t *testing.T) {
	for seed := range tiertest.Seeds(0, int64(10)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rnd := rand.New(rand.NewSource(seed))
				r := clustertest.New(t, 5)
				defer r.Run(t, 0)()
				missing := map[int][]cid.Cid{}
				for step := range 60 {
					switch i := rnd.Intn(5); rnd.Intn(8) {
					case 0, 1:
						r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(rnd.Intn(40)), Name: fmt.Sprint(step)})
					case 2:
						_, _, _ = r.Peers[0].Unpin(t.Context(), pinset.Removal{CID: memberstest.CID(rnd.Intn(40)), Force: true})
					case 3:
						missing[i] = append(missing[i], memberstest.CID(rnd.Intn(40)))
						r.Peers[i].Says(missing[i]...)
					case 4, 5:
						missing[i] = nil
						r.Peers[i].Says()
					case 6:
						if i > 0 {
							r.Peers[0].Net.Hears(i, &pinset.PeerState{LastSeen: time.Now().Add(-time.Hour)})
						}
					case 7:
						r.Peers[0].Net.Hears(i, nil)
					}

					synctest.Wait()
					time.Sleep(time.Duration(rnd.Intn(4000)) * time.Millisecond)
					synctest.Wait()
					got := map[cid.Cid]int{}
					for k, s := range clustertest.DeficitOf(t, r.Peers[0]) {
						got[k] = s.Short
					}

					if diff := cmp.Diff(scanDeficit(t, r.Peers[0]), got); diff != "" {
						t.Fatalf("step %d: %s", step, diff)
					}
				}
			})
		})
	}
}
