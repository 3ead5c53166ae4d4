package overview_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

func TestMissingCopiesAreReportedAfterAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0]
		want := func(when string, severity health.Severity, title string) {
			t.Helper()
			found := slices.DeleteFunc(p.Health(t.Context()), func(h health.Finding) bool { return h.Code != "copies-missing" })
			if title == "" && len(found) == 0 {
				return
			}
			if len(found) != 1 || found[0].Severity != severity || found[0].Title != title {
				t.Errorf("%s: %+v, want %s %q", when, found, severity, title)
			}
		}

		p.MustPin(pinset.Pin{CID: memberstest.CID(1)})
		memberstest.Must(t, 0, p.ScanCopies(t.Context()))
		time.Sleep(29 * time.Second)
		want("at first", "", "")
		time.Sleep(time.Second)
		want("after half a minute", health.Info, "1 item is waiting")
		p.MustPin(pinset.Pin{CID: memberstest.CID(2)})
		memberstest.Must(t, 0, p.ScanCopies(t.Context()))
		want("a second one", health.Info, "2 items are waiting")
		time.Sleep(time.Hour)
		want("after an hour", health.Note, "2 items are waiting")
		time.Sleep(10 * time.Minute)
		want("when that has lasted", health.Warning, "2 items are waiting")
		for _, o := range r.Peers {
			o.Says()
		}

		memberstest.Must(t, 0, p.ScanCopies(t.Context()))
		want("when they have their copies", "", "")
	})
}

// If nobody has the data of a pin, the metrics and the health findings say so. They do not
// wait until somebody opens the web page.
func TestPinWithoutProviderIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		defer r.Run(t, 0)()
		pin := r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1), Size: 100}) // as after an add
		for _, p := range r.Peers {
			p.Says(pin.CID)
			p.Tracker.Set(pinset.Local{CID: pin.CID, Status: pinset.StatusPinning})
		}

		time.Sleep(10 * time.Second) // until the snapshot contains the pin
		for _, p := range r.Peers {
			p.Tracker.Set(pinset.Local{CID: pin.CID, Status: pinset.StatusWaiting, Reason: pinset.ReasonNotFound})
		}

		time.Sleep(2 * time.Minute)
		if items := itemsInMetrics(r.Peers[0]); items["lost"] != 1 {
			t.Errorf("the metrics say %v", items)
		}

		found := slices.DeleteFunc(r.Peers[0].Health(t.Context()), func(h health.Finding) bool { return h.Code != "lost" })
		if len(found) != 1 || found[0].Severity != health.Error || found[0].Title != "1 item is lost" {
			t.Errorf("health says %+v", found)
		}

		alarm := healthtest.Raised(t, "lost", found)
		_, _, err := r.Peers[0].Unpin(t.Context(), pinset.Removal{CID: pin.CID})
		memberstest.Must(t, 0, err)
		alarm.Ended(r.Peers[0].Health(t.Context()))
	})
}

func TestWhatNobodyEverHadIsNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0]
		dead := pinset.Pin{CID: memberstest.CID(1)}
		added := pinset.Pin{CID: memberstest.CID(2), Size: 100}
		check := func(want pinset.State, warns bool, missing ...cid.Cid) {
			t.Helper()
			for _, o := range r.Peers {
				o.Holds(missing...)
				o.Tracker.Mu.Lock()
				o.Tracker.Holding.NotFound = missing
				o.Tracker.Mu.Unlock()
				memberstest.Must(t, 0, o.Publish(t.Context()))
			}
			time.Sleep(time.Second)
			o := memberstest.Value(p.Overview(t.Context()))
			if o.State != want || o.Counts[pinset.StateNotFound] != 1 || o.Counts[pinset.StateSafe] > 0 {
				t.Errorf("the overview says %+v, want %s", o, want)
			}
			if short := memberstest.Value(p.ShortItems(t.Context())); short != len(missing)-1 || o.Short != short {
				t.Errorf("%d items are short, and %d in the overview; want %d", short, o.Short, len(missing)-1)
			}
			if hasWarning(t, p) != warns || !clustertest.HasProblem(p, "not-found") {
				t.Errorf("%s: health says %v", want, clustertest.Problems(p))
			}
		}

		p.MustPin(dead)
		check(pinset.StateNotFound, false, dead.CID)
		p.MustPin(added)
		check(pinset.StateLost, true, dead.CID, added.CID)
	})
}

// Even if new pins keep arriving, health stops reporting missing copies soon after these
// copies have been made.
func TestMissingCopiesEndWhilePinsArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0]
		defer r.Run(t, 0)()
		p.MustPin(pinset.Pin{CID: memberstest.CID(1)})
		time.Sleep(time.Minute)
		if !clustertest.HasProblem(p, "copies-missing") {
			t.Fatalf("no copies, but health says %v", clustertest.Problems(p))
		}

		for i := range 4 {
			p.MustPin(pinset.Pin{CID: memberstest.CID(2 + i)})
			for _, o := range r.Peers {
				o.Says()
			}
			time.Sleep(4 * time.Second)
		}

		if clustertest.HasProblem(p, "copies-missing") {
			t.Errorf("all pins have their copies, but health says %v", clustertest.Problems(p))
		}
	})
}

func itemsInMetrics(p *clustertest.Peer) map[string]uint64 {
	counts := map[string]uint64{}
	for _, m := range p.Aggregator.Metrics() {
		if m.Name == "cluster_items" {
			m.Read(func(n uint64, labels ...string) { counts[labels[0]] = n })
		}
	}
	return counts
}

func hasWarning(t *testing.T, p *clustertest.Peer) bool {
	return slices.ContainsFunc(p.Health(t.Context()), func(f health.Finding) bool { return f.Severity.AtLeast(health.Warning) })
}

func TestNothingIsSafeWithTwoOfThreeMembersDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0]
		p.MustPin(pinset.Pin{CID: memberstest.CID(1)})
		for _, o := range r.Peers {
			o.Says()
		}

		check := func(when string, state pinset.State, verdict pinset.Verdict) {
			t.Helper()
			if o := memberstest.Value(p.Overview(t.Context())); o.State != state || o.Verdict != verdict {
				t.Errorf("%s: the overview says %s and %s, want %s and %s", when, o.State, o.Verdict, state, verdict)
			}
			if m := itemsInMetrics(p); m[state.String()] != 1 || m["safe"]+m["unknown"] != 1 {
				t.Errorf("%s: the metrics say %v, want one item that is %s", when, m, state)
			}
		}

		check("all are online", pinset.StateSafe, pinset.VerdictOK)
		r.Split(0)
		check("just after the start", pinset.StateUnknown, pinset.VerdictBusy)
		time.Sleep(time.Minute)
		check("later", pinset.StateUnknown, pinset.VerdictBusy)
		time.Sleep(judge.MaxOffline)
		check("after three days", pinset.StateUnknown, pinset.VerdictUnknown)
	})
}

func TestHealthWarnsTenMinutesAfterTheOverviewDoes(t *testing.T) {
	for _, members := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, members)
			p := r.Peers[0]
			p.MustPin(pinset.Pin{CID: memberstest.CID(1), Replication: pinset.Replication{Min: 3, Max: 3}})
			for _, o := range r.Peers {
				o.Says()
			}
			o := memberstest.Value(p.Overview(t.Context()))
			time.Sleep(10 * time.Minute)
			if o.State != pinset.StateShortOfCopies || !hasWarning(t, p) {
				t.Errorf("%d members: the overview says %s, and health %+v", members, o.State, p.Health(t.Context()))
			}
		})
	}
}

// After a restore from a backup, the items that were added since are missing from the state.
func TestIncompleteStateIsNeverSafe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		r.Pin0(pinset.Replication{Min: 2, Max: 2})
		check := func(when string, state pinset.State, title string) {
			t.Helper()
			if o := memberstest.Value(p.Overview(t.Context())); o.State != state || o.Title != title || (o.Verdict == pinset.VerdictOK) != (state == pinset.StateSafe) {
				t.Errorf("%s: state %s, title %q, verdict %v; want %s, %q, and OK exactly if safe", when, o.State, o.Title, o.Verdict, state, title)
			}
		}

		p.Says()
		r.Peers[1].Says()
		check("with the whole state", pinset.StateSafe, "Your item is safe")

		p.State.Paused = errors.New("restored from a backup")
		check("while the changes arrive", pinset.StateUnknown, "Reading the cluster")

		r.Split(1)
		time.Sleep(5 * time.Minute)
		check("while the other member is off", pinset.StateUnknown, "No other member answers")
	})
}

func TestWaitingBecomesAnAlarmAlsoWithRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		pin := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		r.Peers[1].Says(pin.CID)

		for hours, isAlarm := range []bool{false, false, true} {
			p := r.Open(0, r.Peers[0].Store)
			p.Says()
			memberstest.Value(p.Overview(t.Context()))
			for range 2 {
				time.Sleep(5 * time.Hour)
				memberstest.Value(p.Overview(t.Context()))
				r.Peers[1].Says(pin.CID)
			}
			if o := memberstest.Value(p.Overview(t.Context())); o.State != pinset.StateWaiting || o.Stalled > 0 != isAlarm {
				t.Errorf("after %d hours: %+v", 10*(hours+1), o)
			}
		}
	})
}

func TestNewPolicyDoesNotHideThatNoCopyIsOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0]
		p.MustPin(pinset.Pin{CID: memberstest.CID(1), Size: 100, Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{r.IDs.ID(2)}})
		for _, o := range r.Peers {
			o.Says()
		}
		r.Split(2)
		time.Sleep(time.Minute)

		memberstest.Must(t, 0, p.Rights.Roles.SetPolicy(t.Context(), map[string]string{"trash": "200h"}))
		if o := memberstest.Value(p.Overview(t.Context())); o.State != pinset.StateNoCopyOnline {
			t.Errorf("state = %s, want %s", o.State, pinset.StateNoCopyOnline)
		}
	})
}

func TestUploadOfALaptopThatHasNotReportedItIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		r.Peers[1].Says()
		r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1), Size: 100})
		r.Split(1)
		time.Sleep(5 * time.Minute)

		o := memberstest.Value(r.Peers[0].Overview(t.Context()))
		if o.State != pinset.StateNoCopyOnline || o.Verdict != pinset.VerdictBusy {
			t.Errorf("the item is %s and the verdict %s, want no_copy_online and busy", o.State, o.Verdict)
		}
	})
}
