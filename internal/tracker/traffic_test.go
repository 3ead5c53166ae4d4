package tracker

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// setTrafficLimits gives the rig's tracker traffic limits that can change.
func (r *rig) setTrafficLimits(rules TrafficLimits) *atomic.Pointer[TrafficLimits] {
	var now atomic.Pointer[TrafficLimits]
	now.Store(&rules)
	r.cfg.TrafficLimits = func() TrafficLimits { return *now.Load() }
	return &now
}

// hours returns a schedule with one window, given in whole hours from now.
func hours(t *testing.T, from, to int) quota.Schedule {
	t.Helper()
	clock := func(h int) string { return time.Now().Add(time.Duration(h) * time.Hour).Format("15:04") }
	s, err := ParseSchedule(clock(from) + "-" + clock(to))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTrafficOfADayIsKept(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	for _, tc := range []struct {
		name  string
		known bool // whether the pins have a size
		speed uint64
		first uint64 // minimum number of items pinned on the first day
		over  uint64 // bytes that a fetch can receive before it is stopped
	}{
		{"known sizes, at once", true, 0, 3, 0},
		{"known sizes, slowly", true, gb / 100, 3, 0},
		{"unknown sizes, slowly", false, gb / 100, 0, 10 * gb / 200},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t)
				r.world.SimulatedDAG = sized(gb, nil)
				r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: tc.speed})
				r.setTrafficLimits(TrafficLimits{Day: 3*gb + gb/2})
				r.start()
				defer func() { r.stop() }()

				for i := range uint64(10) {
					p := pinAt(testCID(i), "x")
					if tc.known {
						p.Size = gb
					}
					r.sets.pin(p)
				}

				for hour := range 6 * 24 {
					settle(time.Hour)
					if u := r.Stats().Traffic; u.Today > u.TodayLimit+tc.over {
						t.Fatalf("hour %d: %d bytes fetched today, at most %d", hour, u.Today, u.TodayLimit)
					}
					if hour == 5 {
						s := r.Stats()
						if n := s.Items[pinset.StatusPinned]; n < tc.first || n > 3 {
							t.Errorf("items %v on the first day, want %d or 3 pinned", s.Items, tc.first)
						}
						wantPostponed(t, r, "per day")
						before := s.Traffic.Today
						r.stop() // the counters are kept across a restart
						r.start()
						settle(time.Minute)
						if u := r.Stats().Traffic; u.Today != before {
							t.Errorf("after a restart %d bytes of today, before %d", u.Today, before)
						}
					}
				}

				if s := r.Stats(); s.Items[pinset.StatusPinned] != 10 || s.Traffic.Month != 10*gb {
					t.Errorf("after six days items %v, %d bytes fetched; want all pinned, and each byte fetched once", s.Items, s.Traffic.Month)
				}
				if h := r.Health(); len(h) != 0 {
					t.Errorf("health %+v, want none", h)
				}
			})
		})
	}
}

// wantPostponed checks that an item waits for traffic, and that its status shows the reason
// and the retry time.
func wantPostponed(t *testing.T, r *rig, why string) {
	t.Helper()
	tomorrow := time.Now().AddDate(0, 0, 1).Format("2006-01-02")
	n := 0
	for l, err := range r.All(context.Background()) {
		if err != nil || l.Status == pinset.StatusPinned || l.Error == "" {
			continue
		}
		n++
		if l.Status == pinset.StatusPinning {
			continue
		}
		if !strings.Contains(l.Error, why) || l.Retry.Format("2006-01-02") != tomorrow {
			t.Errorf("put off: %+v, want %q and a retry on %s", l, why, tomorrow)
		}
	}

	if n == 0 {
		t.Error("nothing is put off")
	}
}

func TestMoreTrafficIsUsedWhenItIsAllowed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(gb, nil)
		rules := r.setTrafficLimits(TrafficLimits{Day: 2 * gb, Month: 3 * gb})
		r.start()
		defer r.stop()

		for i := range uint64(5) {
			p := pinAt(testCID(i), "x")
			p.Size = gb
			r.sets.pin(p)
		}

		settle(time.Minute)
		if s := r.Stats(); s.Items[pinset.StatusPinned] != 2 {
			t.Errorf("items %v, want 2 pinned", s.Items)
		}

		h := r.Health()
		switch {
		case len(h) != 2:
			t.Errorf("findings = %+v, want two", h)
		case h[0].Code != "refused":
			t.Errorf("first finding = %q, want %q", h[0].Code, "refused")
		case h[1].Code != "traffic-used-up":
			t.Errorf("second finding = %q, want %q", h[1].Code, "traffic-used-up")
		case !strings.Contains(h[1].Detail, "2 GB of 2 GB today"):
			t.Errorf("Detail = %q, want %q in it", h[1].Detail, "2 GB of 2 GB today")
		}

		if limits := r.Stats().Traffic.Limits(); !strings.Contains(limits, "2 GB of 3 GB this month") || !strings.Contains(limits, "used up, until ") {
			t.Errorf("limits %q", limits)
		}

		rules.Store(&TrafficLimits{Day: 10 * gb, Month: 3 * gb})
		settle(time.Minute)
		if s := r.Stats(); s.Items[pinset.StatusPinned] != 3 {
			t.Errorf("items %v, want 3 pinned, as the month allows", s.Items)
		}

		rules.Store(&TrafficLimits{})
		settle(time.Minute)
		if s := r.Stats(); s.Items[pinset.StatusPinned] != 5 || s.Traffic.Month != 5*gb {
			t.Errorf("items %v, %+v; want 5 pinned", s.Items, s.Traffic)
		}
	})
}

func TestLargeDownloadsWaitForScheduledHours(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		sizes := map[string]uint64{}
		large := pinAt(testCID(1), "large", self)
		small := pinAt(testCID(2), "small", self)
		extra := pinAt(testCID(3), "extra", "aaa", self)
		unknown := pinAt(testCID(4), "unknown", self)
		extra.Replication.Min = 1 // this peer is the second holder, and one copy is enough
		large.Size = 100 * gb
		small.Size = quota.SmallFetch
		extra.Size = 1000
		r.sets.setMembers("aaa", self, other)
		for _, p := range []pinset.Pin{large, small, extra} {
			sizes[p.CID.KeyString()] = p.Size
		}

		sizes[unknown.CID.KeyString()] = 200 << 20
		r.world.SimulatedDAG = func(c cid.Cid) (pinset.Progress, bool) {
			return pinset.Progress{Blocks: 1 + sizes[c.KeyString()]/262144, Bytes: sizes[c.KeyString()]}, true
		}
		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: 10 << 20})
		r.setTrafficLimits(TrafficLimits{Schedule: hours(t, 6, 8)})
		r.start()
		defer r.stop()

		settle(time.Second) // later pins count as new
		r.sets.pin(large, small, extra, unknown)
		settle(time.Hour)
		r.wantStatus(small.CID, pinset.StatusPinned)
		for _, p := range []pinset.Pin{large, extra, unknown} {
			if l := r.wantStatus(p.CID, pinset.StatusQueued); !strings.Contains(l.Error, "waits for the scheduled hours") || time.Until(l.Retry) < 4*time.Hour {
				t.Errorf("%s waits: %q, until %s", p.Name, l.Error, l.Retry)
			}
		}

		if u := r.Stats().Traffic; u.Today > 2*quota.SmallFetch+10<<20 {
			t.Errorf("%d bytes fetched outside the hours", u.Today)
		}
		settle(5*time.Hour + 30*time.Minute) // in the time window
		r.wantStatus(extra.CID, pinset.StatusPinned)
		r.wantStatus(unknown.CID, pinset.StatusPinned)
		if l := r.wantStatus(large.CID, pinset.StatusPinning); l.Progress.Bytes < gb {
			t.Errorf("progress %+v in the window", l.Progress)
		}

		settle(2 * time.Hour) // after the time window
		r.wantStatus(large.CID, pinset.StatusQueued)
		before := r.Stats().Traffic.Month
		settle(10 * time.Hour)
		if after := r.Stats().Traffic.Month; after != before {
			t.Errorf("%d bytes fetched outside the hours", after-before)
		}

		settle(3 * 24 * time.Hour)
		r.wantStatus(large.CID, pinset.StatusPinned)
		if u := r.Stats().Traffic; u.Month != 100*gb+quota.SmallFetch+1000+200<<20 {
			t.Errorf("%d bytes fetched in all: a byte is fetched once", u.Month)
		}
	})
}
