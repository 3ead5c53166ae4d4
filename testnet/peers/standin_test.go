//go:build secondtier

package peers_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// TestTemporaryCopyWhileHolderIsOffline pins a CID at an offline member. Another one
// keeps a temporary copy until the holder is back and has its own.
func TestTemporaryCopyWhileHolderIsOffline(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 4, map[string]string{"network.heartbeat": "1s", "tracker.outage": "3s", "tracker.grace": "2s"})
		alice, away := r.Peers[0], r.Peers[3]
		self := away.ID(t)
		daemontest.AwaitMembers(t, alice, 4)
		r.PinAt(alice, 1, self)
		r.Holders(1, self)
		kubotest.Eventually(t, daemontest.Timeout, "the holder has reported the pin", func() error {
			for _, p := range r.Peers[:3] {
				if !p.Daemon.Members().Reports().CoveredEarlier(t.Context(), daemontest.PinnedAt(1, self), self) {
					return fmt.Errorf("not to %s", p.Dir)
				}
			}
			return nil
		})

		r.End(away)
		r.PinAt(alice, 2, self) // before the others notice that it is offline
		var standIn peer.ID
		interim := func(i int) error {
			s, err := alice.Status(t.Context(), daemontest.SimulatedCID(i), false)
			if err != nil {
				return err
			}

			for _, h := range s.Holdings {
				if h.Status == pinset.StatusPinned && h.Peer != self {
					standIn = h.Peer
					if !h.Temporary || h.Assigned {
						t.Fatalf("pin %d is held by %+v, want a temporary copy", i, h)
					}
					return nil
				}
			}
			return fmt.Errorf("nobody holds it: %+v", s.Holdings)
		}

		kubotest.Eventually(t, daemontest.Timeout, "another member holds a temporary copy", func() error { return interim(2) })
		r.PinAt(alice, 3, self)
		kubotest.Eventually(t, daemontest.Timeout, "another member holds a pin made while the holder was offline", func() error { return interim(3) })
		r.Holders(1, self) // according to its last report
		r.Peers = r.Peers[:3]
		r.Start(away)
		r.Peers = append(r.Peers, away)
		for i := range 3 {
			r.Holders(i+1, self)
		}

		if standIn == "" {
			t.Error("no member held a temporary copy")
		}
	})
}

// TestTemporaryCopiesWithoutSpace fills the members that should keep temporary copies.
// The next one takes over. If all are full, the pin is reported as short with the reason.
func TestTemporaryCopiesWithoutSpace(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		set := map[string]string{"network.heartbeat": "1s", "tracker.outage": "3s", "tracker.grace": "2s", "give": "1GB"}
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = func(cid.Cid) (pinset.Progress, bool) { return pinset.Progress{Blocks: 700, Bytes: 700e6}, true }
		for range 3 {
			r.Join(set)
		}

		set["give"] = "1TB"
		away, alice := r.Join(set), r.Peers[0]
		r.Peers = r.Peers[:3] // the members that stay online
		self := away.ID(t)
		daemontest.AwaitMembers(t, alice, 4)
		r.End(away)
		for i := range 4 {
			r.PinAt(alice, i, self)
		}

		var short pinset.Summary
		kubotest.Eventually(t, daemontest.Timeout, "three members hold one temporary copy each, and one pin is short", func() error {
			at := map[peer.ID]int{}
			without := 0
			for i := range 4 {
				s, err := alice.Status(t.Context(), daemontest.SimulatedCID(i), false)
				if err != nil {
					return err
				}
				if s.Copies == 0 {
					short = s
					without++
				}
				for _, h := range s.Holdings {
					if h.Status == pinset.StatusPinned {
						at[h.Peer]++
					}
				}
			}

			if len(at) != 3 || without != 1 || strings.Count(short.Reason, "refuses a temporary copy: the data needs") != 3 {
				return fmt.Errorf("%v hold copies, %d pins are short, the last because %q", at, without, short.Reason)
			}
			return nil
		})
		if short.Short != 1 {
			t.Errorf("Short = %d, want 1: %+v", short.Short, short)
		}

		kubotest.Eventually(t, daemontest.Timeout, "the list of pins with too few copies shows it, too", func() error {
			for s, err := range restclient.Summaries(alice.Stream(t.Context(), overview.ListDeficit, api.None{})) {
				if err != nil {
					return err
				}
				if s.CID == short.CID && strings.Count(s.Reason, "refuses a temporary copy: this member has too little of the lent space") == 3 {
					return nil
				}
			}
			return fmt.Errorf("%s is not listed with that reason", short.CID)
		})
		if _, err := alice.Set(t.Context(), map[string]string{"give": "4GB"}); err != nil {
			t.Fatal(err)
		}

		kubotest.Eventually(t, daemontest.Timeout, "with more space, the pin is held", func() error {
			s, err := alice.Status(t.Context(), short.CID, false)
			if err == nil && s.Copies != 1 {
				err = fmt.Errorf("copies = %d, want 1: %+v", s.Copies, s)
			}
			return err
		})
	})
}
