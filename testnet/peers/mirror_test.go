//go:build secondtier

package peers_test

import (
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// pinOnce pins the i-th CID with one copy, and returns the holder.
func pinOnce(r *daemontest.Rig, p *daemontest.Peer, i int) peer.ID {
	r.T.Helper()
	pin := daemontest.PinNumber(i)
	pin.Replication = pinset.Replication{Min: 1, Max: 1}
	if _, err := clienttest.Pin(r.T.Context(), p, pin, ""); err != nil {
		r.T.Fatal(err)
	}
	_, holders, err := p.PinOf(r.T.Context(), pin.CID, "")
	if err != nil || len(holders) != 1 {
		r.T.Fatalf("pin %d is allocated to %v, %v", i, holders, err)
	}
	return holders[0]
}

// setMirror waits until the mirror has the expected state.
func setMirror(t *testing.T, p *daemontest.Peer, what string, want func(pinset.Mirror) bool) {
	t.Helper()
	kubotest.Eventually(t, daemontest.Timeout, what, func() error {
		all, err := p.Get(t.Context(), cluster.ListMirrors)
		if err == nil && (len(all) != 1 || !want(all[0])) {
			err = fmt.Errorf("the mirrors are %+v", all)
		}
		return err
	})
}

// TestMirrorFollowsMember expects the mirror to hold everything that alice holds,
// including new pins, and otherwise only its own share.
func TestMirrorFollowsMember(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, map[string]string{"tracker.grace": "1s"})
		alice := r.Peers[0].ID(t)
		mirror := r.Peers[2]
		self := mirror.ID(t)
		if err := mirror.Do(t.Context(), members.AddMirror, members.Mirrored{Of: "p1"}); err != nil {
			t.Fatal(err)
		}

		setMirror(t, r.Peers[0], "the mirrored member sees the mirror", func(m pinset.Mirror) bool { return m.Peer == self && m.OfName == "p1" && !m.Self })
		hers := 0
		pins := 0
		for ; pins < 12 || hers == 0 || hers == pins; pins++ { // the allocation depends on the keys, which are random
			i := pins
			want := []peer.ID{pinOnce(r, r.Peers[1], i)}
			if want[0] == alice {
				want = append(want, self)
				hers++
			}
			r.Holders(i, want...)
		}

		caught := func(m pinset.Mirror) bool { return m.Pins == uint64(hers) && m.Behind == 0 && !m.Changed.IsZero() }
		setMirror(t, mirror, "the mirror is complete", func(m pinset.Mirror) bool { return m.Self && caught(m) })
		setMirror(t, r.Peers[1], "the others know the state of the mirror", caught)
		if err := mirror.Do(t.Context(), members.RemoveMirror, members.Mirrored{Of: "p1"}); err != nil {
			t.Fatal(err)
		}

		kubotest.Eventually(t, daemontest.Timeout, "the mirror unpins what is not assigned to it", func() error {
			for i := range pins {
				s, err := mirror.Status(t.Context(), daemontest.SimulatedCID(i), true)
				if err != nil {
					return err
				}
				if h := s.Holdings[0]; !h.Assigned && h.Status == pinset.StatusPinned {
					return fmt.Errorf("pin %d is still here: %+v", i, h)
				}
			}
			return nil
		})
	})
}

// Alice adds a split folder that Bob has added before, and Bob removes and restores it.
func TestMirrorGetsAllPartsOfWhatAMemberAddsAgain(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil // Alice must read the real manifest
		ctx := t.Context()
		bob := r.Join(nil)
		alice, mirror := r.Join(map[string]string{"give": "0"}), r.Join(nil)
		daemontest.NoError(t, mirror.Do(ctx, members.AddMirror, members.Mirrored{Of: "p2"}))

		var root cid.Cid
		for added, err := range bob.Add(ctx, daemontest.NamedFiles("a"), url.Values{"split": {"true"}, "replication": {"1"}, "user-allocations": {bob.ID(t).String()}}) {
			daemontest.NoError(t, err)
			if added.CID != nil {
				root = cid.MustParse(*added.CID)
			}
		}

		awaitCopies := func(want int) {
			t.Helper()
			kubotest.Eventually(t, daemontest.Timeout, fmt.Sprint(want, " members have all parts"), func() error {
				s, err := alice.Status(ctx, root, false)
				if err != nil || s.Split == nil {
					return fmt.Errorf("no split pin: %v", err)
				}
				if len(s.Split.Members) != want || slices.ContainsFunc(s.Split.Members, func(m pinset.SplitShare) bool { return m.Held < s.Split.Bytes }) {
					return fmt.Errorf("split = %+v, want %d members that hold all bytes", s.Split, want)
				}
				return nil
			})
		}

		awaitCopies(1)
		daemontest.Must(alice.PinWith(ctx, root.String(), url.Values{"merge": {"true"}}))
		awaitCopies(2)

		daemontest.Must(bob.Unpin(ctx, pinset.Removal{CID: root}))
		r.AwaitPins(0)
		for _, err := range bob.Stream(ctx, history.Restore, history.RestoreQuery{Query: history.Query{CIDs: []cid.Cid{root}}}) {
			daemontest.NoError(t, err)
		}
		if p := daemontest.Must(bob.Daemon.State().Pin(ctx, root, "")); !p.By.Includes(pinset.AddersOf(alice.ID(t))) {
			t.Error("the restored pin is no longer Alice's")
		}
	})
}
