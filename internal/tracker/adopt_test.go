package tracker

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestAdopt(t *testing.T) {
	for _, tc := range []struct {
		name   string
		mode   pinset.Mode // mode of the owner's pin
		holder bool        // whether the cluster's pin is assigned here
		want   string      // the node's pin after Adopt
		after  string      // the node's pin after the cluster has unpinned the CID
		used   uint64
	}{
		{"recursive, assigned here", pinset.Recursive, true, "recursive ours", "", 1024},
		{"recursive, assigned to another", pinset.Recursive, false, "recursive ours", "", 1024},
		{"direct, and all of it is assigned here", pinset.Direct, true, "recursive ours", "", 1024},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newOwnedRig(t, self, other).start()
				defer r.stop()
				c := testCID(1)
				r.ownerPins(c, tc.mode, "mine")
				holder := other
				if tc.holder {
					holder = self
				}

				r.sets.pin(pinAt(c, "x", holder))
				settle(time.Minute)
				if err := r.Adopt(t.Context(), c); err != nil {
					t.Fatal(err)
				}
				if err := r.Adopt(t.Context(), c); err != nil {
					t.Errorf("a second time: %v", err)
				}

				settle(time.Minute)
				ours := map[string]string{"recursive ours": "recursive " + r.PinName("x")}
				r.wantPinned(c, ours[tc.want])
				if l := r.wantStatus(c, pinset.StatusPinned); l.External || l.Temporary == tc.holder {
					t.Errorf("%+v: want it ours, and interim only if it is another's", l)
				}
				if s := r.Stats(); s.Used != tc.used {
					t.Errorf("%d bytes used, want %d", s.Used, tc.used)
				}

				r.sets.unpin(c, "")
				settle(time.Hour)
				r.wantPinned(c, tc.after)
			})
		})
	}
}

func TestAdoptLeavesAloneWhatItCannotKeep(t *testing.T) {
	for _, tc := range []struct {
		name   string
		damage func(*rig)
		kind   pinset.Kind
	}{
		{"over the lent bytes", func(r *rig) { r.cfg.Lent = func() uint64 { return 1000 } }, pinset.KindRefused},
		{"blocks are missing", func(r *rig) {
			r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Fail(pinset.NotFound("a block")), ipfsclienttest.OpDAGSize)})
		}, pinset.KindConflict},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newOwnedRig(t)
				c := testCID(1)
				r.ownerPins(c, pinset.Recursive, "mine")
				tc.damage(r)
				r.start()
				defer r.stop()

				r.sets.pin(pinAt(c, "x"))
				settle(time.Minute)
				if err := r.Adopt(t.Context(), c); pinset.KindOf(err) != tc.kind {
					t.Errorf("%v, want kind %v", err, tc.kind)
				}

				settle(time.Minute)
				r.wantPinned(c, "recursive mine")
			})
		})
	}
}

// Whenever Adopt or TakeOver fail, the data keeps a pin, and the call can be repeated.
func TestHandOverSurvivesAKillAtEachStep(t *testing.T) {
	for name, handOver := range map[string]func(besideRig) error{
		"adopt": func(r besideRig) error { return r.Adopt(r.t.Context(), ownersCID) },
		"take over": func(r besideRig) error {
			_, err := r.TakeOver(r.t.Context(), ownersCID, pinset.TakeOverOptions{})
			return err
		},
	} {
		for when, faults := range interruptions {
			t.Run(name+"/"+when, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					r := newBesideRig(t, pinAt(ownersCID, "x", "bob"), gb)
					r.start()
					r.ownerPins(ownersCID, pinset.Recursive, "")
					r.sets.pin(r.item)
					r.wantPins("owner")

					r.node.Break(faults)
					if handOver(r) == nil {
						t.Error("no interruption")
					}
					r.kill()
					r.node.Break(ipfsclienttest.Faults{})
					if len(r.pins()) == 0 {
						t.Fatal("the data has no pin")
					}

					r.start()
					settle(time.Minute)
					if err := handOver(r); err != nil {
						t.Error(err)
					}
					r.wantPins("wrapper")
					r.wantUsesSpace(true)

					r.sets.unpin(ownersCID, "")
					settle(besideTrash)
					r.wantPins()
				})
			})
		}
	}
}

func TestQueueListsRunningAndWaitingJobs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.cfg.Fetches = 2
		r.world.SimulatedDAG = sized(100_000_000, nil)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Speed: 1_000_000})
		r.start()
		defer r.stop()

		for n := range uint64(10) {
			p := pinAt(testCID(n), "x")
			p.Size = 100_000_000
			if n < 4 {
				p.Owner = "alice"
				p.Priority = pinset.PriorityBulk
			}
			r.sets.pin(p)
		}

		settle(20 * time.Second)
		q, err := r.Queue(t.Context(), 3)
		switch {
		case err != nil:
			t.Fatal(err)
		case len(q.Running) != 2:
			t.Fatalf("Running = %+v, want two", q.Running)
		case q.Waiting != 8:
			t.Fatalf("Waiting = %v, want 8", q.Waiting)
		case len(q.Ready) != 3:
			t.Fatalf("len(Ready) = %d, want 3", len(q.Ready))
		case q.Delayed != 0:
			t.Fatalf("Delayed = %v, want 0", q.Delayed)
		}

		for _, turn := range q.Running {
			switch {
			case turn.Status != "pinning":
				t.Errorf("turn.Status = %q, want %q", turn.Status, "pinning")
			case turn.Owner != "":
				t.Errorf("turn.Owner = %q, want none", turn.Owner)
			case turn.Rate < 990_000 || turn.Rate > 1_010_000:
				t.Errorf("turn.Rate = %v, want 1 MB/s within 1%%", turn.Rate)
			case turn.Bytes < 15_000_000:
				t.Errorf("turn.Bytes = %v, want at least 15_000_000", turn.Bytes)
			case turn.Blocks == 0:
				t.Error("turn.Blocks = 0, want more")
			case turn.Size != 100_000_000:
				t.Errorf("turn.Size = %v, want 100_000_000", turn.Size)
			case turn.Left < 75*time.Second || turn.Left > 85*time.Second:
				t.Errorf("turn.Left = %v, want 75s to 85s", turn.Left)
			}
		}

		if len(q.Lanes) != 2 || q.Lanes[0] != (pinset.Lane{Name: "new", Count: 4}) || q.Lanes[1] != (pinset.Lane{Name: "bulk", Count: 4}) {
			t.Errorf("lanes %+v", q.Lanes)
		}
		if turn := q.Ready[0]; turn.Status != "pin_queued" || turn.Lane != "new" || turn.Priority != "normal" {
			t.Errorf("first in line: %+v", turn)
		}

		settle(time.Hour)
		if q, err = r.Queue(t.Context(), 3); err != nil || len(q.Running)+q.Waiting+q.Delayed != 0 {
			t.Errorf("at rest: %+v, %v", q, err)
		}
	})
}
