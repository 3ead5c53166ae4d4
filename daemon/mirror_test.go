package daemon_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpapi/client/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// pinOnce pins the i-th CID with one copy, and returns the holder.
func (r *rig) pinOnce(p *rigPeer, i int) peer.ID {
	r.t.Helper()
	pin := pinNumber(i)
	pin.Replication = pinset.Replication{Min: 1, Max: 1}
	if _, err := clienttest.Pin(r.t.Context(), p, pin, ""); err != nil {
		r.t.Fatal(err)
	}
	_, holders, err := p.PinOf(r.t.Context(), pin.CID, "")
	if err != nil || len(holders) != 1 {
		r.t.Fatalf("pin %d is allocated to %v, %v", i, holders, err)
	}
	return holders[0]
}

// holders waits until exactly these members hold the i-th CID.
func (r *rig) holders(i int, want ...peer.ID) {
	r.t.Helper()
	r.heldBy(simulatedCID(i), want...)
}

// heldBy waits until exactly these members hold a CID.
func (r *rig) heldBy(c cid.Cid, want ...peer.ID) {
	r.t.Helper()
	slices.Sort(want)
	kubotest.Eventually(r.t, rigPatience, fmt.Sprintf("%s is held by the expected members", c), func() error {
		s, err := r.peers[0].Status(r.t.Context(), c, false)
		if err != nil {
			return err
		}
		var got []peer.ID
		for _, h := range s.Holdings {
			if h.Status == pinset.StatusPinned {
				got = append(got, h.Peer)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			err = fmt.Errorf("pinned at %v, want %v", got, want)
		}
		return err
	})
}

// mirror waits until the mirror has the expected state.
func (p *rigPeer) mirror(t *testing.T, what string, want func(pinset.Mirror) bool) {
	t.Helper()
	kubotest.Eventually(t, rigPatience, what, func() error {
		all, err := client.Get(t.Context(), p, cluster.ListMirrors)
		if err == nil && (len(all) != 1 || !want(all[0])) {
			err = fmt.Errorf("the mirrors are %+v", all)
		}
		return err
	})
}

// TestMirrorFollowsMember expects the mirror to hold everything that alice holds,
// including new pins, and nothing else.
func TestMirrorFollowsMember(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 3, map[string]string{"tracker.grace": "1s"})
		alice, mirror := r.peers[0].id(t), r.peers[2]
		self := mirror.id(t)
		if err := client.Do(t.Context(), mirror, members.AddMirror, members.Mirrored{Of: "p1"}); err != nil {
			t.Fatal(err)
		}
		r.peers[0].mirror(t, "the mirrored member sees the mirror", func(m pinset.Mirror) bool { return m.Peer == self && m.OfName == "p1" && !m.Self })
		hers, pins := 0, 0
		for ; pins < 12 || hers == 0 || hers == pins; pins++ { // the allocation depends on the keys, which are random
			i := pins
			want := []peer.ID{r.pinOnce(r.peers[0], i)}
			if want[0] == alice {
				want = append(want, self)
				hers++
			}
			r.holders(i, want...)
		}
		caught := func(m pinset.Mirror) bool { return m.Pins == uint64(hers) && m.Behind == 0 && !m.Changed.IsZero() }
		mirror.mirror(t, "the mirror is complete", func(m pinset.Mirror) bool { return m.Self && caught(m) })
		r.peers[1].mirror(t, "the others know the state of the mirror", caught)
		if err := client.Do(t.Context(), mirror, members.RemoveMirror, members.Mirrored{Of: "p1"}); err != nil {
			t.Fatal(err)
		}
		kubotest.Eventually(t, rigPatience, "the mirror unpins what is not assigned to it", func() error {
			for i := range pins {
				s, err := mirror.Status(t.Context(), simulatedCID(i), true)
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
