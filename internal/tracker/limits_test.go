package tracker

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/attempt"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// sized gives every DAG the same size. DAGs for which dead returns true have no provider.
func sized(bytes uint64, dead func(cid.Cid) bool) func(cid.Cid) (pinset.Progress, bool) {
	return func(c cid.Cid) (pinset.Progress, bool) {
		return pinset.Progress{Blocks: 1 + bytes/262144, Bytes: bytes}, dead == nil || !dead(c)
	}
}

func TestLentBytesAreNeverExceeded(t *testing.T) {
	for _, tc := range []struct {
		name  string
		known bool // whether the pins have a size
		speed uint64
	}{
		{"known sizes", true, 0},
		{"known sizes, slowly", true, gb / 10},
		{"unknown sizes, slowly", false, gb / 10},
		{"unknown sizes, at once", false, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t)
				r.world.SimulatedDAG = sized(gb, nil)
				r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: tc.speed})
				r.cfg.Lent = func() uint64 { return 5*gb + gb/2 }
				r.start()
				defer r.stop()

				for i := range uint64(10) {
					p := pinAt(testCID(i), "x")
					if tc.known {
						p.Size = gb
					}
					r.sets.pin(p)
				}

				for range 50 {
					settle(time.Minute)
					if s := r.Stats(); s.Used > s.Lent {
						t.Fatalf("used %d of %d", s.Used, s.Lent)
					}
				}

				s := r.Stats()
				if s.Items[pinset.StatusPinned] != 5 || s.Items[pinset.StatusRefused] != 5 {
					t.Errorf("items %v, want 5 pinned and 5 refused", s.Items)
				}

				for l, err := range r.All(context.Background()) {
					if err != nil || l.Status == pinset.StatusRefused && !strings.Contains(l.Error, "lent") {
						t.Errorf("refused without the reason: %+v, %v", l, err)
					}
				}

				if rep := r.Report(); len(rep.Missing) != 5 {
					t.Errorf("%d exceptions, want the 5 refused", len(rep.Missing))
				}
			})
		})
	}
}

// A fetch of unknown or understated size stops when the quota is used up, not after it
// has finished.
func TestFetchStopsAtQuota(t *testing.T) {
	t.Parallel()
	for _, said := range []uint64{0, gb / 2} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.world.SimulatedDAG = sized(100*gb, nil)
			r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: gb / 10})
			r.cfg.Lent = func() uint64 { return 2 * gb }
			r.start()
			defer r.stop()

			p := pinAt(testCID(1), "x")
			p.Size = said
			r.sets.pin(p)
			settle(time.Hour)
			if l := r.wantStatus(p.CID, pinset.StatusRefused); !strings.Contains(l.Error, "lent") {
				t.Errorf("said %d: refused without the reason: %q", said, l.Error)
			}
			if stat, err := r.node.RepoStat(context.Background()); err != nil || stat.Used > 2*gb+gb/10 {
				t.Errorf("said %d: %d bytes came in, %v; 2 GB were lent", said, stat.Used, err)
			}
		})
	}
}

func TestRefusedItemIsFetchedWhenSpaceAppears(t *testing.T) {
	for _, tc := range []struct {
		name string
		room func(r *rig, lent *atomic.Uint64)
	}{
		{"more is lent", func(_ *rig, lent *atomic.Uint64) { lent.Store(3 * gb) }},
		{"something is unpinned", func(r *rig, _ *atomic.Uint64) {
			for i := range uint64(2) {
				if r.status(testCID(i)).Status == pinset.StatusPinned {
					r.sets.unpin(testCID(i), "")
				}
			}
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t)
				r.world.SimulatedDAG = sized(gb, nil)
				var lent atomic.Uint64
				lent.Store(gb)
				r.cfg.Lent = lent.Load
				r.start()
				defer r.stop()

				r.sets.pin(pinAt(testCID(0), "x"), pinAt(testCID(1), "x"))
				settle(time.Minute)
				if s := r.Stats(); s.Items[pinset.StatusRefused] != 1 {
					t.Fatalf("items %v, want one refused", s.Items)
				}

				tc.room(r, &lent)
				settle(time.Minute)
				if s := r.Stats(); s.Items[pinset.StatusRefused] != 0 || s.Items[pinset.StatusPinned] == 0 {
					t.Errorf("items %v, want none refused", s.Items)
				}
			})
		})
	}
}

// If not all copies fit, extra copies are refused first.
func TestExtraCopiesAreRefusedFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.world.SimulatedDAG = sized(gb, nil)
		r.cfg.Lent = func() uint64 { return 10 * gb }
		r.cfg.Fetches = 1
		extra := func(i uint64) bool { return i%2 == 0 }
		for i := range uint64(20) {
			p := pinAt(testCID(i), "x", self, other)
			p.Size = gb
			if extra(i) { // this peer is the last holder, and one copy is enough
				p = pinAt(testCID(i), "x", "aaa", self)
				p.Size = gb
				p.Replication.Min = 1
			}
			r.sets.pin(p)
		}

		r.sets.setMembers("aaa", self, other)
		r.start()
		defer r.stop()
		settle(time.Hour)
		for i := range uint64(20) {
			want := pinset.StatusPinned
			if extra(i) {
				want = pinset.StatusRefused
			}
			r.wantStatus(testCID(i), want)
		}
	})
}

func TestDiskReserveIsKept(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(gb, nil)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Disk: 10 * gb, Speed: gb / 20})
		r.cfg.Reserve = 4 * gb
		r.start()
		defer r.stop()

		for i := range uint64(10) {
			r.sets.pin(pinAt(testCID(i), "x")) // a pin of unknown size
		}
		settle(time.Hour)
		stat, err := r.node.RepoStat(context.Background())

		// Free space is measured only every few seconds, so it can be a little too low.
		if err != nil || stat.Free < 3*gb {
			t.Errorf("%d bytes free, %v; want about %d", stat.Free, err, r.cfg.Reserve)
		}
		if s := r.Stats(); s.Items[pinset.StatusRefused] == 0 {
			t.Errorf("items %v, want some refused", s.Items)
		}
	})
}

// 10,000 CIDs without a provider do not delay those with one.
func TestDeadCIDsDoNotDelayGoodOnes(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		dead := map[cid.Cid]bool{}
		r.world.SimulatedDAG = sized(1024, func(c cid.Cid) bool { return dead[c] })
		var pins []pinset.Pin
		many := tiertest.Pick[uint64](t, 500, 10_000)
		for i := range many {
			dead[testCID(i)] = true
			pins = append(pins, pinAt(testCID(i), "dead"))
		}

		r.start()
		defer r.stop()
		settle(time.Second) // later pins count as new, not as found at the start
		r.sets.pin(pins...)
		settle(time.Minute)
		for i := range uint64(20) {
			c := testCID(100_000 + i)
			r.sets.pin(pinAt(c, "good"))
			settle(3 * time.Second)
			r.wantStatus(c, pinset.StatusPinned)
		}

		settle(3 * time.Hour) // by now, the tracker has searched for each CID without a provider
		s := r.Stats()
		if s.Items[pinset.StatusWaiting] < many*9/10 {
			t.Errorf("items %v, want the dead ones waiting", s.Items)
		}

		c := testCID(200_000)
		r.sets.pin(pinAt(c, "good"))
		settle(time.Second)
		r.wantStatus(c, pinset.StatusPinned)
		l := r.status(testCID(5))
		if l.Attempts == 0 || l.Error == "" {
			t.Errorf("a dead one: %+v, want attempts and a reason", l)
		}
	})
}

func TestBackoffSurvivesRestart(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		var alive atomic.Bool
		r.world.SimulatedDAG = sized(1024, func(cid.Cid) bool { return !alive.Load() })
		r.start()
		c := testCID(1)
		r.sets.pin(pinAt(c, "x"))
		settle(20 * time.Minute)
		before := r.wantStatus(c, pinset.StatusWaiting)
		if before.Attempts < 3 {
			t.Errorf("%d attempts in 20 minutes", before.Attempts)
		}

		r.kill()
		calls := r.node.Calls("pin")
		r.start()
		defer r.stop()

		settle(time.Second)
		after := r.wantStatus(c, pinset.StatusWaiting)
		if after.Attempts != before.Attempts || !after.Retry.Equal(before.Retry) || r.node.Calls("pin") != calls {
			t.Errorf("after a restart %+v, before %+v", after, before)
		}

		alive.Store(true)
		settle(12 * time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
	})
}

func TestUnpinCancelsTheFetch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(100*gb, nil)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: gb / 100})
		r.start()
		defer r.stop()

		c := testCID(1)
		r.sets.pin(pinAt(c, "x"))
		settle(time.Minute)
		l := r.wantStatus(c, pinset.StatusPinning)
		if l.Progress.Bytes < gb/10 {
			t.Errorf("progress %+v after a minute", l.Progress)
		}

		r.sets.unpin(c, "")
		settle(time.Second)
		r.wantStatus(c, pinset.StatusUnpinQueued)
		settle(scheduler.LatePinWindow)
		r.wantStatus(c, pinset.StatusUnpinned)
		if s := r.Stats(); s.Fetching != 0 || s.Reserved != 0 || s.Queued+s.Postponed != 0 {
			t.Errorf("stats %+v, want nothing under way", s)
		}
	})
}

func TestWorkContinuesWhenNodeIsBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.node = r.world.Node()
		r.node.Stop()
		r.start()
		defer r.stop()

		for i := range uint64(50) {
			r.sets.pin(pinAt(testCID(i), "x"))
		}
		settle(time.Hour)
		l := r.wantStatus(testCID(1), pinset.StatusQueued)
		if l.Reason != pinset.ReasonNodeDown || !strings.Contains(l.Error, "connection refused") || l.Attempts != 0 {
			t.Errorf("local %+v, want it to say that the node is away, and no attempts", l)
		}
		if h := r.Health(); len(h) != 1 || h[0].Code != "ipfs-offline" || h[0].Severity != health.Error {
			t.Errorf("health %+v", h)
		}
		if got := r.Report(); !got.Ready || !got.DiskAway || len(got.Missing) != 50 {
			t.Errorf("report %+v, want all pins missing, because the node was never seen", got)
		}

		r.node.Start()
		settle(time.Minute)
		if s := r.Stats(); s.Items[pinset.StatusPinned] != 50 {
			t.Errorf("items %v, want 50 pinned", s.Items)
		}
		if h := r.Health(); len(h) != 0 {
			t.Errorf("health %+v, want none", h)
		}

		r.node.Stop()
		r.sets.unpin(testCID(1), "")
		settle(time.Hour)
		r.node.Start()
		settle(time.Minute)
		r.wantStatus(testCID(1), pinset.StatusUnpinned)
		if s := r.Stats(); s.Items[pinset.StatusPinned] != 49 {
			t.Errorf("items %v, want 49 pinned", s.Items)
		}
	})
}

// The tracker notices an offline node although there is no work, and long before the next
// resync.
func TestIdleTrackerNoticesOfflineNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.start()
		defer r.stop()
		r.sets.pin(pinAt(testCID(1), "x"))
		settle(2 * time.Minute)
		r.wantStatus(testCID(1), pinset.StatusPinned)
		r.node.Stop()
		settle(6 * time.Second)
		alarm := healthtest.Raised(t, "ipfs-offline", r.Health())
		if h := r.Health(); len(h) != 1 || h[0].Code != "ipfs-offline" {
			t.Errorf("health seconds later: %+v, want that the node is away", h)
		}

		r.node.Start()
		settle(time.Minute)
		alarm.Ended(r.Health())
		if h := r.Health(); len(h) != 0 {
			t.Errorf("health when it is back: %+v, want none", h)
		}
	})
}

func TestMuteAndLyingNodes(t *testing.T) {
	for _, tc := range []struct {
		name   string
		faults ipfsclienttest.Faults
		want   pinset.Status
	}{
		{"says pinned and does nothing", ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Pretend, ipfsclienttest.OpPin)}, pinset.StatusPinError},
		{"never answers", ipfsclienttest.Faults{Before: ipfsclienttest.Hang}, pinset.StatusQueued},
		{"fails each pin", ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Fail(errors.New("broken")), ipfsclienttest.OpPin)}, pinset.StatusPinError},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t)
				r.node = r.world.Node()
				r.node.Break(tc.faults)
				r.start()
				defer r.stop()

				c := testCID(1)
				r.sets.pin(pinAt(c, "x"))
				settle(10 * time.Minute)
				if l := r.wantStatus(c, tc.want); l.Error == "" {
					t.Error("no reason")
				}
				if s := r.Stats(); s.Missing != 1 {
					t.Errorf("%d missing, want 1", s.Missing)
				}

				r.node.Break(ipfsclienttest.Faults{})
				settle(2 * time.Hour)
				r.wantStatus(c, pinset.StatusPinned)
			})
		})
	}
}

func TestPinWhoseBlocksAreGoneIsFetchedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		r.world.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) { return pinset.Progress{Blocks: 2, Bytes: 2048}, true }
		c := testCID(1)
		var broken atomic.Bool
		broken.Store(true)
		lose := func(context.Context, ipfsclienttest.Call) error {
			if broken.Load() {
				r.node.Lose(c)
			}
			return nil
		}

		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(lose, ipfsclienttest.OpDAGSize)})
		r.sets.pin(pinAt(c, "x"))
		settle(time.Second)
		if l := r.wantStatus(c, pinset.StatusPinError); !strings.Contains(l.Error, "lacks some of its blocks") {
			t.Errorf("reason %q", l.Error)
		}

		broken.Store(false)
		settle(time.Hour)
		r.wantStatus(c, pinset.StatusPinned)
	})
}

// The size of a single fetched block is known from the progress report, so the node is
// not asked for it. Larger DAGs are measured.
func TestFetchedRawBlockIsNotMeasuredAgain(t *testing.T) {
	t.Parallel()
	for blocks, want := range map[uint64]int{1: 0, 2: 1} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t).start()
			defer r.stop()
			size := pinset.Progress{Blocks: blocks, Bytes: 1500 * blocks}
			r.world.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) { return size, true }
			r.sets.pin(pinAt(testCID(1), "x"))
			settle(time.Minute)
			if l := r.wantStatus(testCID(1), pinset.StatusPinned); l.Size != size.Bytes {
				t.Errorf("%d blocks have %d bytes, want %d", blocks, l.Size, size.Bytes)
			}
			if got := r.node.Calls(ipfsclienttest.OpDAGSize); got != want {
				t.Errorf("%d blocks: asked for their size %d times, want %d", blocks, got, want)
			}
		})
	}
}

// stuckConnector takes as long as the fetch.
type stuckConnector struct{ calls atomic.Int64 }

func (*stuckConnector) CopySources(context.Context, cid.Cid, pinset.PinOptions, []peer.ID) ([]peer.ID, bool) {
	return nil, false
}

func (*stuckConnector) Copy(context.Context, cid.Cid, []peer.ID, pinset.CopyOptions) error {
	return nil
}

func (*stuckConnector) Confine(ctx context.Context, _ cid.Cid, _ []pinset.Pin) context.Context {
	return ctx
}

func (s *stuckConnector) ConnectHolders(ctx context.Context, _ cid.Cid, holders []peer.ID) {
	s.calls.Add(int64(len(holders)))
	<-ctx.Done()
}

// The node is connected to the holders only if the DAG is not available at once. Slow
// connections do not delay the fetch.
func TestHoldersAreConnectedDuringFetch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		conn := &stuckConnector{}
		r.deps = func(d *Deps) { d.Connector = conn }
		r.start()
		defer r.stop()

		at := func(c cid.Cid, holders int64) {
			t.Helper()
			r.sets.pin(pinAt(c, "x", self, other))
			settle(time.Second)
			r.wantStatus(c, pinset.StatusPinned)
			if conn.calls.Load() != holders {
				t.Errorf("%d holders, want %d", conn.calls.Load(), holders)
			}
		}

		at(testCID(1), 0)
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(2*attempt.ConnectAfter), ipfsclienttest.OpPin)})
		at(testCID(2), 2)
	})
}

// copyingConnector receives data every second, which the IPFS node does not report.
type copyingConnector struct{ node *ipfsclienttest.Fake }

func (copyingConnector) Confine(ctx context.Context, _ cid.Cid, _ []pinset.Pin) context.Context {
	return ctx
}

func (copyingConnector) ConnectHolders(context.Context, cid.Cid, []peer.ID) {}

func (copyingConnector) CopySources(context.Context, cid.Cid, pinset.PinOptions, []peer.ID) ([]peer.ID, bool) {
	return []peer.ID{other}, true
}

func (c copyingConnector) Copy(ctx context.Context, _ cid.Cid, _ []peer.ID, opts pinset.CopyOptions) error {
	for i := 0; i < 600 && wait.Sleep(ctx, time.Second) == nil; i++ {
		opts.Active()
	}
	c.node.Break(ipfsclienttest.Faults{}) // only a new call of Pin notices the blocks
	return ctx.Err()
}

// When an interrupted copy continues, it can take long until the first new block arrives.
// A Pin that began before the copy can miss its blocks, so the tracker pins again.
func TestFetchGoesOnWhileMemberSendsData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.deps = func(d *Deps) { d.Connector = copyingConnector{r.node} }
		r.start()
		defer r.stop()
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(time.Hour), ipfsclienttest.OpPin)})
		r.sets.pin(pinAt(testCID(1), "x", self, other))
		settle(9 * time.Minute)
		r.wantStatus(testCID(1), pinset.StatusPinning)
		settle(2 * time.Minute)
		r.wantStatus(testCID(1), pinset.StatusPinned)
	})
}

// If the node was offline and then denies access, the health finding reports the latter,
// because the user must do something else.
func TestHealthTellsWhatIsWrongNow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.start()
		defer r.stop()
		settle(time.Second)
		for _, why := range []string{"nobody listens there", "it wants another token"} {
			r.node.Break(ipfsclienttest.Faults{Before: func(context.Context, ipfsclienttest.Call) error {
				return pinset.Errorf(pinset.KindUnavailable, "%s", why)
			}})
			settle(2 * time.Minute)
			if h := r.Health(); len(h) == 0 || h[0].Code != "ipfs-offline" || !strings.Contains(h[0].Detail, why) {
				t.Errorf("health says %+v, want %q", h, why)
			}
		}
	})
}

func (*stuckConnector) Route(context.Context, cid.Cid, uint64, []peer.ID) ([]peer.ID, string) {
	return nil, ""
}

func (copyingConnector) Route(context.Context, cid.Cid, uint64, []peer.ID) ([]peer.ID, string) {
	return nil, ""
}

// returningConnector is a copyingConnector whose member in another home connects after a minute.
type returningConnector struct {
	copyingConnector
	began  time.Time
	copies *atomic.Int32
}

func (c returningConnector) Route(context.Context, cid.Cid, uint64, []peer.ID) ([]peer.ID, string) {
	if time.Since(c.began) < time.Minute {
		return nil, "nobody is connected"
	}
	return []peer.ID{other}, ""
}

func (c returningConnector) Copy(ctx context.Context, k cid.Cid, from []peer.ID, opts pinset.CopyOptions) error {
	c.copies.Add(1)
	return c.copyingConnector.Copy(ctx, k, from, opts)
}

func TestCopyTakesOverFromAFastNodeWhenTheRouteChanges(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, other)
		r.world.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) { return pinset.Progress{Blocks: 10_000, Bytes: 10 * gb}, true }
		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: 10 * mb, Block: mb})
		var copies atomic.Int32
		r.deps = func(d *Deps) { d.Connector = returningConnector{copyingConnector{r.node}, time.Now(), &copies} }
		r.start()
		defer r.stop()

		r.sets.pin(pinAt(testCID(1), "x", self, other))
		settle(50 * time.Second)
		before := copies.Load()
		settle(time.Minute)
		if before != 0 || copies.Load() != 1 {
			t.Errorf("%d copies before the member has connected and %d after, want 0 and 1", before, copies.Load())
		}
	})
}
