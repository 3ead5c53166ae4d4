package cluster

import (
	"context"
	"errors"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// awaitCopies returns how long Watch takes to report the given number of copies.
func (p *rigPeer) awaitCopies(t *testing.T, k cid.Cid, copies int) time.Duration {
	t.Helper()
	began := time.Now()
	for s, err := range p.Watch(t.Context(), k) {
		if err != nil {
			t.Fatal(err)
		}
		if s.Copies >= copies {
			break
		}
	}
	return time.Since(began)
}

// hold makes all holders of a pin report it as pinned, after the given time.
func (r *rig) hold(p pinset.Pin, after time.Duration) {
	time.AfterFunc(after, func() {
		for _, id := range r.peers[0].Allocate(p) {
			for i := range r.peers {
				if r.ids.ID(i) == id {
					r.peers[i].tracker.set(pinset.Local{CID: p.CID, Status: pinset.StatusPinned})
				}
			}
		}
	})
}

func TestWatchNeedsNoRequestForEachPin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // wait until the ask.Changes requests have ended
		r := newRig(t, 5)
		alice := r.peers[0]
		first := alice.pin(pinset.Pin{CID: cidN(1)})
		r.hold(first, time.Millisecond)
		alice.awaitCopies(t, first.CID, 3)
		time.Sleep(2 * time.Second)
		asked := alice.net.questions()
		for i := range 100 {
			p := alice.pin(pinset.Pin{CID: cidN(2 + i)})
			r.hold(p, time.Millisecond)
			if took := alice.awaitCopies(t, p.CID, 3); took != time.Millisecond {
				t.Fatalf("pin %d was seen after %s", i, took)
			}
		}
		if n := alice.net.questions() - asked; n > 0 {
			t.Errorf("%d requests for 100 pins", n)
		}
		time.Sleep(time.Minute)
		asked = alice.net.questions()
		time.Sleep(time.Hour)
		if n := alice.net.questions() - asked; n > 0 {
			t.Errorf("%d requests while nobody waits", n)
		}
	})
}

// A member that has pinned a CID stays in the list, although Watch regularly begins to
// receive its changes anew.
func TestWatchKeepsPinnedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // wait until the ask.Changes requests have ended
		r := newRig(t, 3)
		p := r.peers[0].pin(pinset.Pin{CID: cidN(1)})
		r.peers[1].tracker.set(pinset.Local{CID: p.CID, Status: pinset.StatusPinned})
		ctx, cancel := context.WithTimeout(t.Context(), 7*changesTime/2)
		defer cancel()
		copies := 0
		for s, err := range r.peers[0].Watch(ctx, p.CID) {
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
		name     string
		fail     func(r *rig, holder int)
		back     func(r *rig, holder int)
		patience time.Duration
	}{
		{"no failure", func(*rig, int) {}, func(*rig, int) {}, 0},
		{"the network splits", func(r *rig, h int) { r.split(h) }, func(r *rig, _ int) {
			r.mu.Lock()
			defer r.mu.Unlock()
			clear(r.cut)
		}, watchInterval},
		{"the member fails", func(r *rig, h int) { r.peers[0].net.set(h, reset) }, func(r *rig, h int) { r.peers[0].net.set(h, nil) }, watchInterval},
		{"the member hangs", func(r *rig, h int) { r.peers[0].net.set(h, hang) }, func(r *rig, h int) { r.peers[0].net.set(h, nil) }, requestTimeout + time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(time.Minute) }) // wait until the ask.Changes requests have ended
				r := newRig(t, 5)
				p := r.peers[0].pin(pinset.Pin{CID: cidN(1)})
				h := r.holderOf(p, 0)
				const failure = time.Minute
				time.AfterFunc(100*time.Millisecond, func() { tc.fail(r, h) })
				r.hold(p, failure/2)
				time.AfterFunc(failure, func() { tc.back(r, h) })
				if tc.patience == 0 {
					if took := r.peers[0].awaitCopies(t, p.CID, 3); took != failure/2 {
						t.Errorf("it took %s", took)
					}
					return
				}
				if took := r.peers[0].awaitCopies(t, p.CID, 3); took < failure || took > failure+tc.patience {
					t.Errorf("it took %s, and the failure %s", took, failure)
				}
			})
		})
	}
}

func TestWatchDoesNotCountACopyFromBeforeAnUnpin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // wait until the ask.Changes requests have ended
		r := newRig(t, 2)
		a := r.peers[0]
		p := a.pin(pinset.Pin{CID: cidN(1)})
		r.hold(p, 0)
		time.Sleep(time.Millisecond)
		a.awaitCopies(t, p.CID, 2)
		for _, member := range r.peers {
			member.tracker.set(pinset.Local{CID: p.CID, Status: pinset.StatusUnpinned})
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
