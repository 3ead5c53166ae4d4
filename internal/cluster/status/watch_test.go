package status_test

import (
	"context"
	"errors"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/pinset"
)

func TestWatchNeedsNoRequestForEachPin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // wait until the ask.Changes requests have ended
		r := clustertest.New(t, 5)
		alice := r.Peers[0]
		first := alice.MustPin(pinset.Pin{CID: memberstest.CID(1)})
		r.Hold(first, time.Millisecond)
		alice.AwaitCopies(t, first.CID, 3)
		time.Sleep(2 * time.Second)
		asked := alice.Net.Questions()
		for i := range 100 {
			p := alice.MustPin(pinset.Pin{CID: memberstest.CID(2 + i)})
			r.Hold(p, time.Millisecond)
			if took := alice.AwaitCopies(t, p.CID, 3); took != time.Millisecond {
				t.Fatalf("pin %d was seen after %s", i, took)
			}
		}

		if n := alice.Net.Questions() - asked; n > 0 {
			t.Errorf("%d requests for 100 pins", n)
		}
		time.Sleep(time.Minute)
		asked = alice.Net.Questions()
		time.Sleep(time.Hour)
		if n := alice.Net.Questions() - asked; n > 0 {
			t.Errorf("%d requests while nobody waits", n)
		}
	})
}

// A member that has pinned a CID stays in the list, although Watch regularly begins to
// receive its changes anew.
func TestWatchKeepsPinnedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // wait until the ask.Changes requests have ended
		r := clustertest.New(t, 3)
		p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		r.Peers[1].Tracker.Set(pinset.Local{CID: p.CID, Status: pinset.StatusPinned})
		ctx, cancel := context.WithTimeout(t.Context(), 7*status.ChangesTime/2)
		defer cancel()

		copies := 0
		for s, err := range r.Peers[0].Watch(ctx, p.CID) {
			if err != nil {
				break
			}
			if s.Copies < copies {
				t.Errorf("%d copies after %d", s.Copies, copies)
			}
			copies = s.Copies
		}

		if copies != 1 {
			t.Errorf("%d copies", copies)
		}
	})
}

func TestWatchSurvivesFailures(t *testing.T) {
	reset := func(_ context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) { yield(nil, errors.New("unknown request")) }
	}
	for _, tc := range []struct {
		name    string
		fail    func(r *clustertest.Rig, holder int)
		back    func(r *clustertest.Rig, holder int)
		timeout time.Duration
	}{
		{"no failure", func(*clustertest.Rig, int) {}, func(*clustertest.Rig, int) {}, 0},
		{"the network splits", func(r *clustertest.Rig, h int) { r.Split(h) }, func(r *clustertest.Rig, _ int) {
			r.Mu.Lock()
			defer r.Mu.Unlock()
			clear(r.Cut)
		}, status.WatchInterval},
		{"the member fails", func(r *clustertest.Rig, h int) { r.Peers[0].Net.Set(h, reset) }, func(r *clustertest.Rig, h int) { r.Peers[0].Net.Set(h, nil) }, status.WatchInterval},
		{"the member hangs", func(r *clustertest.Rig, h int) { r.Peers[0].Net.Set(h, memberstest.Hang) }, func(r *clustertest.Rig, h int) { r.Peers[0].Net.Set(h, nil) }, members.RequestTimeout + time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(time.Minute) }) // wait until the ask.Changes requests have ended
				r := clustertest.New(t, 5)
				p := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
				h := r.HolderOf(p, 0)
				const failure = time.Minute
				time.AfterFunc(100*time.Millisecond, func() { tc.fail(r, h) })
				const pinned = 31 * time.Second // neither at a tick of Watch, nor when it renews its requests
				r.Hold(p, pinned)
				time.AfterFunc(failure, func() { tc.back(r, h) })
				if tc.timeout == 0 {
					if took := r.Peers[0].AwaitCopies(t, p.CID, 3); took != pinned {
						t.Errorf("it took %s", took)
					}
					return
				}
				if took := r.Peers[0].AwaitCopies(t, p.CID, 3); took < failure || took > failure+tc.timeout {
					t.Errorf("it took %s, and the failure %s", took, failure)
				}
			})
		})
	}
}

func TestWatchDoesNotCountACopyFromBeforeAnUnpin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // wait until the ask.Changes requests have ended
		r := clustertest.New(t, 2)
		a := r.Peers[0]
		p := a.MustPin(pinset.Pin{CID: memberstest.CID(1)})
		r.Hold(p, 0)
		time.Sleep(time.Millisecond)
		a.AwaitCopies(t, p.CID, 2)
		for _, member := range r.Peers {
			member.Tracker.Set(pinset.Local{CID: p.CID, Status: pinset.StatusUnpinned})
		}

		time.Sleep(time.Second)
		for s, err := range a.Watch(t.Context(), p.CID) {
			if s.Copies != 0 || err != nil {
				t.Errorf("%d copies (%v), want none", s.Copies, err)
			}
			break
		}
	})
}
