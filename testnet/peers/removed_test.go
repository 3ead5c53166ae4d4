//go:build secondtier

package peers_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// TestRestoreRemovedPins removes pins, and restores them at another peer exactly as they
// were.
func TestRestoreRemovedPins(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const pins = 30
		r := daemontest.New(t, 2, nil)
		ann, bob := r.Peers[0], r.Peers[1]
		before := map[string]pinset.Pin{}
		for i := range pins {
			p, err := clienttest.Pin(t.Context(), ann, daemontest.PinNumber(i), "")
			if err != nil {
				t.Fatal(err)
			}
			before[p.Key()] = p
		}

		r.AwaitPins(pins)
		for i := range pins {
			if _, err := ann.Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(i)}); err != nil {
				t.Fatalf("removal %d: %v", i+1, err)
			}
		}

		r.AwaitPins(0)
		self, err := ann.Self(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		kubotest.Eventually(t, daemontest.Timeout, "the other peer knows what was removed, and by whom", func() error {
			n := 0
			for g, err := range bob.Stream(t.Context(), history.ListRemoved, history.Query{}) {
				if err != nil {
					return err
				}
				n++
				if g.By != self.ID || g.At.IsZero() || !g.RestorableUntil.After(g.At) {
					t.Fatalf("removal = %+v, want one by %s, with a time, that can be restored until later", g, self.ID)
				}
			}

			if n != pins {
				return fmt.Errorf("it knows %d removed pins", n)
			}
			return nil
		})
		restoreAll(t, r, before)
	})
}

// restoreAll restores the removed pins at the second peer in several steps.
func restoreAll(t *testing.T, r *daemontest.Rig, before map[string]pinset.Pin) {
	t.Helper()
	pins := len(before)
	restore := func(f history.RestoreQuery) (n int) {
		for restored, err := range r.Peers[1].Stream(t.Context(), history.Restore, f) {
			p := restored.Pin.Pin
			if err != nil {
				t.Fatal(err)
			}
			if was := before[p.Key()]; p.Name != was.Name || !p.Created.Equal(was.Created) {
				t.Errorf("restored %+v, was %+v", p, was)
			}
			n++
		}
		return n
	}
	if n := restore(history.RestoreQuery{Query: history.Query{Name: "pin number 3"}}); n != 1 {
		t.Errorf("by name: %d restored", n)
	}

	kubotest.Eventually(t, daemontest.Timeout, "the events tell that the pin was restored", func() error {
		var texts []string
		for e, err := range r.Peers[0].Stream(t.Context(), events.List, events.Query{}) {
			if err != nil {
				return err
			}
			texts = append(texts, e.Text)
		}
		if !slices.ContainsFunc(texts, func(s string) bool { return strings.HasSuffix(s, " restored “pin number 3”") }) {
			return fmt.Errorf("the events are %q", texts)
		}
		return nil
	})
	if n := restore(history.RestoreQuery{Query: history.Query{Name: "pin number 2*", Since: time.Now().Add(-time.Hour)}}); n != 11 { // 2, 20 to 29
		t.Errorf("by the prefix of the name: %d restored", n)
	}
	if n := restore(history.RestoreQuery{All: true}); n != pins-12 {
		t.Errorf("all: %d restored", n)
	}

	r.AwaitPins(pins)
	if n := restore(history.RestoreQuery{All: true}); n != 0 {
		t.Errorf("once more: %d restored", n)
	}

	a, err := r.Peers[0].Get(t.Context(), members.GetAgreement)
	if err != nil || len(a.Groups) == 0 || len(a.Groups[0].Members) == 0 {
		t.Errorf("agreement %+v, %v", a, err)
	}
}

// An evicted member cannot ask the others whether they have an item, so it keeps its copy.
func TestEvictedMemberKeepsItsData(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, map[string]string{"tracker.grace": "3s"})
		boss, out := r.Peers[0], r.Peers[2]
		all := daemontest.PinNumber(1)
		all.Replication = pinset.Replication{Min: pinset.Everywhere, Max: pinset.Everywhere}
		if _, err := clienttest.Pin(t.Context(), boss, all, "pinned:3"); err != nil {
			t.Fatal(err)
		}

		kubotest.Eventually(t, daemontest.Timeout, "the member knows that the others hold the pin", func() error {
			for _, p := range r.Peers[:2] {
				if !out.Daemon.Members().Reports().CoveredEarlier(t.Context(), all, p.ID(t)) {
					return fmt.Errorf("not from %s", p.Dir)
				}
			}
			return nil
		})
		if err := boss.RemovePeer(t.Context(), out.ID(t)); err != nil {
			t.Fatal(err)
		}

		time.Sleep(10 * time.Minute)
		for _, p := range r.Peers {
			if _, err := p.Node.PinOf(t.Context(), all.CID); err != nil {
				t.Errorf("at a member: %v", err)
			}
		}
	})
}

// An evicted member has only old reports. That of a member who was offline even then proves nothing.
func TestEvictedMemberKeepsWhatOnlyAnOfflineOneHasReported(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		boss, dead, out := r.Peers[0], r.Peers[1], r.Peers[2]
		for i, other := range []*daemontest.Peer{boss, dead} {
			p := daemontest.PinNumber(i)
			p.Replication = pinset.Replication{Min: 1, Max: 2}
			p.Include = []peer.ID{other.ID(t), out.ID(t)}
			daemontest.Must(clienttest.Pin(t.Context(), boss, p, "pinned:2"))
		}
		time.Sleep(5 * time.Minute)

		r.End(dead)
		time.Sleep(45 * time.Second)
		daemontest.Must(boss.Daemon.Rights().Roles.Change(t.Context(), rights.Change{Action: rights.Evict, Member: out.ID(t), Force: true}))
		time.Sleep(10 * time.Minute)

		preview := daemontest.Must(out.PreviewLeave(t.Context()))
		if preview.Unpinned.Copies != 1 || preview.Needed.Copies != 1 || preview.Examples[0] != daemontest.SimulatedCID(1).String() {
			t.Errorf("leaving would do this: %+v", preview)
		}
	})
}

// A member that was removed while it was cut off learns about it when it connects again. It
// then accepts no more pins.
func TestMemberRemovedDuringPartitionStopsAcceptingPins(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	for _, founderStays := range []bool{true, false} {
		daemontest.Simulated(t, func(t *testing.T) {
			r := daemontest.New(t, 2, nil)
			boss, out := r.Peers[0], r.Peers[1]
			if !founderStays {
				handOver(t, boss, out)
				boss, out = out, boss
			}

			boss.Daemon.Network().Cut(out.ID(t))
			if err := boss.RemovePeer(t.Context(), out.ID(t)); err != nil {
				t.Fatal(err)
			}
			if _, err := clienttest.Pin(t.Context(), out, daemontest.PinNumber(1), ""); err != nil {
				t.Fatalf("while it cannot know: %v", err)
			}

			boss.Daemon.Network().Heal()
			kubotest.Eventually(t, daemontest.Timeout, "the removed member refuses pins", func() error {
				if _, err := clienttest.Pin(t.Context(), out, daemontest.PinNumber(2), ""); pinset.KindOf(err) != pinset.KindForbidden {
					return fmt.Errorf("pinning: %v", err)
				}
				return nil
			})
			if _, found, err := out.Health(t.Context()); err != nil || !slices.ContainsFunc(found, func(f health.Finding) bool { return f.Code == "not-a-member" }) {
				t.Errorf("health: %+v, %v", found, err)
			}
			if _, err := clienttest.Pin(t.Context(), boss, daemontest.PinNumber(3), ""); err != nil {
				t.Fatal(err)
			}

			time.Sleep(10 * time.Minute)
			if _, _, err := out.PinOf(t.Context(), daemontest.SimulatedCID(3), ""); pinset.KindOf(err) != pinset.KindNotFound {
				t.Errorf("it can read a new pin: %v", err)
			}
		})
	}
}

// An evicted founder leaves, and tries to join again with the same key.
func TestEvictedFounderCannotJoinWithSameKey(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		founder, admin := r.Peers[0], r.Peers[1]
		handOver(t, founder, admin)
		if err := admin.RemovePeer(t.Context(), founder.ID(t)); err != nil {
			t.Fatal(err)
		}

		eventuallyAt(t, founder, founder, "it is evicted", func(m pinset.Peer) bool { return m.State == "left" })
		if _, err := founder.Call(t.Context(), api.LeaveCluster, api.LeaveQuery{}); err != nil {
			t.Fatal(err)
		}
		if err := <-founder.Done; err != nil {
			t.Fatal(err)
		}

		founder.Cancel = nil
		for _, p := range r.Peers[1:] {
			inv, err := p.Call(t.Context(), rights.Invite, rights.DefaultInvite())
			if err != nil {
				t.Fatal(err)
			}
			_, err = daemon.Join(t.Context(), founder.Options(), inv.Text)
			if !errors.Is(err, identity.ErrEvicted) || !strings.Contains(pinset.HintOf(err), "new key") {
				t.Errorf("joining again: %v (hint %q)", err, pinset.HintOf(err))
			}
		}
	})
}

// During a partition, the steward evicts an admin, who evicts the steward's neighbours. Afterwards,
// all agree that only the admin is out, and it accepts no more pins.
func TestEvictionsOfAnEvictedAdminEndAfterPartition(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	for _, sides := range [][2]int{{1, 1}, {1, 2}, {2, 2}} { // number of members on the founder's side and on the other side
		daemontest.Simulated(t, func(t *testing.T) {
			n := sides[0] + sides[1]
			r := daemontest.New(t, n, nil)
			boss, rival := r.Peers[0], r.Peers[sides[0]]
			if err := boss.Do(t.Context(), rights.SetRole, rights.RoleChange{ID: rival.ID(t), Role: "admin"}); err != nil {
				t.Fatal(err)
			}

			eventuallyAt(t, boss, rival, "it is an admin", func(m pinset.Peer) bool { return m.Role == "admin" })
			eventuallyAt(t, rival, rival, "it knows that", func(m pinset.Peer) bool { return m.Role == "admin" })
			for _, p := range r.Peers[:sides[0]] {
				for _, o := range r.Peers[sides[0]:] {
					p.Daemon.Network().Cut(o.ID(t))
					o.Daemon.Network().Cut(p.ID(t))
				}
			}

			if _, err := clienttest.Pin(t.Context(), boss, daemontest.PinNumber(3), ""); err != nil {
				t.Fatal(err)
			}
			if err := rival.RemovePeer(t.Context(), boss.ID(t)); pinset.KindOf(err) != pinset.KindForbidden {
				t.Fatalf("an admin evicts the steward: %v", err)
			}

			for _, p := range r.Peers[1:sides[0]] {
				daemontest.NoError(t, rival.RemovePeer(t.Context(), p.ID(t)))
			}
			daemontest.NoError(t, boss.RemovePeer(t.Context(), rival.ID(t)))
			for _, p := range r.Peers {
				p.Daemon.Network().Heal()
			}

			kubotest.Eventually(t, daemontest.Timeout, "one of them refuses pins", func() error {
				if _, err := clienttest.Pin(t.Context(), rival, daemontest.PinNumber(1), ""); pinset.KindOf(err) != pinset.KindForbidden {
					return fmt.Errorf("pinning: %v", err)
				}
				return nil
			})

			kubotest.Eventually(t, daemontest.Timeout, "the others are members of one cluster", func() error {
				for _, p := range r.Peers {
					a, err := p.Get(t.Context(), members.GetAgreement)
					allAgree := err == nil && a.Members == n-1 && a.Agree == n-1
					if p != rival && !allAgree {
						return fmt.Errorf("%s: agreement = %+v, %v; want %d members that all agree", p.Dir, a, err, n-1)
					}
				}
				return nil
			})
			if _, err := clienttest.Pin(t.Context(), boss, daemontest.PinNumber(2), ""); err != nil {
				t.Errorf("the founder: %v", err)
			}
		})
	}
}

func changeAt(t *testing.T, p *daemontest.Peer, c rights.Change) {
	t.Helper()
	_, err := p.Call(t.Context(), rights.ChangeRights, api.BodyOf(c))
	daemontest.NoError(t, err)
}

func handOver(t *testing.T, p *daemontest.Peer, to *daemontest.Peer) {
	t.Helper()
	changeAt(t, p, rights.Change{Action: rights.GiveSteward, Member: to.ID(t)})
	awaitSteward(t, to, to)
}

func awaitSteward(t *testing.T, p *daemontest.Peer, want *daemontest.Peer) {
	t.Helper()
	kubotest.Eventually(t, daemontest.Timeout, "the peer obeys the steward", func() error {
		if s, err := p.Get(t.Context(), rights.GetSteward); err != nil || s.ID != want.ID(t) {
			return fmt.Errorf("steward = %+v, %v; want the peer in %s", s, err, want.Dir)
		}
		return nil
	})
}
