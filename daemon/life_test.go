package daemon_test

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/daemon/config"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpapi/client/clienttest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// seen returns what a peer knows about another one.
func (p *rigPeer) seen(t *testing.T, other *rigPeer) (pinset.Peer, error) {
	t.Helper()
	id := other.id(t)
	for m, err := range p.Peers(t.Context()) {
		if err != nil || m.ID == id {
			return m, err
		}
	}
	return pinset.Peer{}, fmt.Errorf("%s is not among the members", id)
}

func (p *rigPeer) id(t *testing.T) peer.ID {
	t.Helper()
	self, err := p.Self(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return self.ID
}

// eventually waits until a peer knows what want expects about another one.
func (p *rigPeer) eventually(t *testing.T, other *rigPeer, what string, want func(pinset.Peer) bool) {
	t.Helper()
	kubotest.Eventually(t, rigPatience, what, func() error {
		m, err := p.seen(t, other)
		if err == nil && !want(m) {
			err = fmt.Errorf("it sees %+v", m)
		}
		return err
	})
}

func TestLiveSettingsReachOthers(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		p := r.peers[1]
		if _, err := p.Set(t.Context(), map[string]string{"give": "2TB", "region": "fr", "household": "attic", "tags": "ssd,eu"}); err != nil {
			t.Fatal(err)
		}
		now := func(m pinset.Peer) bool {
			return m.Lent == 2e12 && slices.Equal(m.Domains, []string{"fr", "attic"}) && slices.Equal(m.Tags, []string{"eu", "ssd"})
		}
		r.peers[0].eventually(t, p, "the other peer sees the new settings", now)
		r.end(p)
		r.peers = r.peers[:1]
		r.start(p)
		if m, err := p.seen(t, p); err != nil || !now(m) {
			t.Errorf("after a restart: %+v, %v", m, err)
		}
	})
}

func TestSettingsThatNeedRestart(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := newRig(t, 1, nil)
		p := r.peers[0]
		before, err := os.ReadFile(p.dir.Config())
		if err != nil {
			t.Fatal(err)
		}
		for name, tc := range map[string]struct {
			set  map[string]string
			kind pinset.Kind
			say  string
		}{
			"a typo":          {map[string]string{"give": "1TB", "regoin": "fr"}, pinset.KindInvalid, `"regoin"`},
			"for a start":     {map[string]string{"network.mdns": "true"}, pinset.KindConflict, "network.mdns"},
			"nothing lent":    {map[string]string{"give": "0"}, pinset.KindInvalid, "want at least"},
			"a negative size": {map[string]string{"give": "-5GB"}, pinset.KindInvalid, "-5GB"},
			"an absurd size":  {map[string]string{"give": "99999999999999TB"}, pinset.KindInvalid, "give"},
			"two words":       {map[string]string{"household": "my home"}, pinset.KindInvalid, "my home"},
		} {
			_, err := p.Set(t.Context(), tc.set)
			if pinset.KindOf(err) != tc.kind || !strings.Contains(fmt.Sprint(err), tc.say) {
				t.Errorf("%s: %v, want %v that says %q", name, err, tc.kind, tc.say)
			}
		}
		t.Setenv(config.EnvName("give"), "1TB")
		if _, err := p.Set(t.Context(), map[string]string{"give": "2TB"}); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("a setting from the environment: %v, want a conflict", err)
		}
		if after, err := os.ReadFile(p.dir.Config()); err != nil || string(after) != string(before) {
			t.Errorf("the configuration changed: %s, %v", after, err)
		}
	})
}

// copies counts which IPFS nodes have each of the first n CIDs pinned. It asks them
// twice, in both orders, so that it does not miss a copy that moves meanwhile.
func (r *rig) copies(n int) []int {
	r.t.Helper()
	out := make([]int, n)
	for _, peers := range [][]*rigPeer{r.peers, backwards(r.peers)} {
		for i, have := range held(r.t, peers, n) {
			out[i] = max(out[i], have)
		}
	}
	return out
}

func backwards(peers []*rigPeer) []*rigPeer {
	out := slices.Clone(peers)
	slices.Reverse(out)
	return out
}

// held asks the IPFS nodes one after the other.
func held(t testing.TB, peers []*rigPeer, n int) []int {
	t.Helper()
	out := make([]int, n)
	for _, p := range peers {
		for i := range out {
			if p.holds(t, i) {
				out[i]++
			}
		}
	}
	return out
}

func (p *rigPeer) holds(t testing.TB, i int) bool {
	t.Helper()
	_, err := p.node.PinOf(t.Context(), simulatedCID(i))
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		t.Fatal(err)
	}
	return err == nil
}

// kept pins n CIDs, and waits until each has its copies.
func (r *rig) kept(n, copies int) {
	r.t.Helper()
	for i := range n {
		pin := pinNumber(i)
		pin.Replication = pinset.Replication{Min: copies, Max: copies}
		if _, err := clienttest.Pin(r.t.Context(), r.peers[0], pin, ""); err != nil {
			r.t.Fatal(err)
		}
	}
	kubotest.Eventually(r.t, rigPatience, "all pins have their copies", func() error {
		if have := r.copies(n); slices.Min(have) != copies || slices.Max(have) != copies {
			return fmt.Errorf("copies: %v", have)
		}
		return nil
	})
}

// watched fails the test if a CID has too few copies before done returns true.
func (r *rig) watched(n, copies int, what string, done func() error) {
	r.t.Helper()
	kubotest.Eventually(r.t, rigPatience, what, func() error {
		if have := r.copies(n); slices.Min(have) < copies {
			r.t.Fatalf("%s: below the minimum of %d: %v", what, copies, have)
		}
		return done()
	})
}

func TestDrainCopiesBeforeUnpinning(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 4, map[string]string{"tracker.grace": "1s"})
		const n = 30
		r.kept(n, 2)
		p := r.peers[3]
		if err := client.Do(t.Context(), r.peers[0], members.Drain, members.ByID{ID: p.id(t)}); err != nil { // the founder is an admin
			t.Fatal(err)
		}
		r.watched(n, 2, "the draining member has handed over all pins", func() error {
			for i := range n {
				if p.holds(t, i) {
					return fmt.Errorf("it holds %d", i)
				}
			}
			return nil
		})
		r.peers[1].eventually(t, p, "the others see the member as draining", func(m pinset.Peer) bool { return m.State == "draining" })
		if err := client.Do(t.Context(), p, members.Undrain, members.ByID{ID: p.id(t)}); err != nil {
			t.Fatal(err)
		}
		r.watched(n, 2, "the member holds its share again", func() error {
			for i := range n {
				if p.holds(t, i) {
					return nil
				}
			}
			return fmt.Errorf("it holds nothing")
		})
	})
}

func TestAdminCommandsOnRunningPeers(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		boss, other := r.peers[0], r.peers[1]
		id := other.id(t)
		awaitMembers(t, boss, 2)
		if err := client.Do(t.Context(), boss, members.SetRole, members.RoleChange{ID: id, Role: "keeper"}); err != nil {
			t.Fatal(err)
		}
		boss.eventually(t, other, "the member is a keeper", func(m pinset.Peer) bool { return m.Role == "keeper" })
		kubotest.Eventually(t, rigPatience, "the keeper pins nothing", func() error {
			_, err := clienttest.Pin(t.Context(), other, pinNumber(1), "")
			if pinset.KindOf(err) != pinset.KindForbidden {
				return fmt.Errorf("pinning: %v", err)
			}
			return nil
		})
		if _, err := client.Call(t.Context(), other, members.SetPolicy, api.BodyOf(map[string]string{"grace": "1h"})); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a keeper changes the policy: %v", err)
		}
		r.setPolicy("replication", "1..2")
		if err := boss.RemovePeer(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		awaitMembers(t, boss, 1)
	})
}

func TestSharedIPFSNodeIsReported(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		p := r.prepare(nil)
		p.node = r.peers[1].node
		if _, err := daemon.Join(t.Context(), p.options(), r.invite()); err != nil {
			t.Fatal(err)
		}
		r.start(p)
		r.peers = append(r.peers, p)
		r.peers[0].eventually(t, p, "the other peers see the shared IPFS node", func(m pinset.Peer) bool {
			return slices.Equal(m.SharesIPFS, []peer.ID{r.peers[1].id(t)})
		})
		sum, err := client.Get(t.Context(), r.peers[0], cluster.GetCapacity)
		if err != nil || sum.Members != 3 || sum.Lent>>20 != 2*(uint64(1e12)>>20) || len(sum.Shared) != 1 || sum.Usable[1].Bytes>>20 != uint64(1e12)>>20 {
			t.Errorf("capacity %+v, %v", sum, err)
		}
		kubotest.Eventually(t, rigPatience, "its own health reports it, too", func() error {
			_, entries, err := p.Health(t.Context())
			if err == nil && !slices.ContainsFunc(entries, func(e health.Finding) bool { return e.Code == "shared-ipfs-node" }) {
				err = fmt.Errorf("health: %+v", entries)
			}
			return err
		})
	})
}

// TestOfflineMemberIsEvictedAndComesBack expects the members to do both on their own.
func TestOfflineMemberIsEvictedAndComesBack(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("takes a minute")
	}
	simulated(t, func(t *testing.T) {
		r := newRig(t, 3, map[string]string{"network.heartbeat": "1s", "tracker.grace": "1s"})
		const n = 12
		r.kept(n, 2)
		r.setPolicy("absent", "5s")
		p := r.peers[2]
		r.end(p)
		r.peers = r.peers[:2]
		awaitMembers(t, r.peers[0], 2)
		r.setPolicy("absent", "1h") // a busy computer can miss heartbeats
		kubotest.Eventually(t, rigPatience, "the remaining members hold two copies of everything", func() error {
			if have := r.copies(n); slices.Min(have) < 2 {
				return fmt.Errorf("copies: %v", have)
			}
			return nil
		})
		r.peers = r.peers[:1] // start waits until the peer knows more than one member
		r.start(p)
		awaitMembers(t, r.peers[0], 3)
		r.peers[0].eventually(t, p, "the member is active", func(m pinset.Peer) bool { return m.State == "active" && m.Connected })
	})
}

// TestPinWithUnknownTagWaitsForMember pins with a tag that no member has yet.
func TestPinWithUnknownTagWaitsForMember(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		pin := pinNumber(1)
		pin.Tags, pin.Replication = []string{"tape"}, pinset.Replication{Min: 1, Max: 1}
		if _, err := clienttest.Pin(t.Context(), r.peers[0], pin, ""); err != nil {
			t.Fatal(err)
		}
		s, err := r.peers[0].Status(t.Context(), pin.CID, false)
		if err != nil || s.Short != 1 || !strings.Contains(s.Reason, "tape") {
			t.Errorf("short of %d because %q, %v", s.Short, s.Reason, err)
		}
		if _, err := r.peers[1].Set(t.Context(), map[string]string{"tags": "tape"}); err != nil {
			t.Fatal(err)
		}
		kubotest.Eventually(t, rigPatience, "the member with the tag holds the pin", func() error {
			s, err := r.peers[0].Status(t.Context(), pin.CID, false)
			if err == nil && (s.Copies != 1 || s.Short != 0 || s.Reason != "" || !r.peers[1].holds(t, 1)) {
				err = fmt.Errorf("%d copies, short of %d because %q", s.Copies, s.Short, s.Reason)
			}
			return err
		})
		if _, err := clienttest.Pin(t.Context(), r.peers[0], pinNumber(2), "seen:2"); err != nil {
			t.Errorf("waiting for both: %v", err)
		}
	})
}

// TestMoreCopiesThanMembers asks for more copies than there are members. The pin is
// accepted and reported as short, until another member joins.
func TestMoreCopiesThanMembers(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		pin := pinNumber(1)
		pin.Replication = pinset.Replication{Min: 3, Max: 3}
		if _, err := clienttest.Pin(t.Context(), r.peers[0], pin, ""); err != nil {
			t.Fatal(err)
		}
		status := func(copies, short int, reason string) func() error {
			return func() error {
				s, err := r.peers[0].Status(t.Context(), pin.CID, false)
				if err == nil && (s.Copies != copies || s.Short != short || s.Reason != reason) {
					err = fmt.Errorf("%d copies, short of %d because %q", s.Copies, s.Short, s.Reason)
				}
				return err
			}
		}
		kubotest.Eventually(t, rigPatience, "the pin has as many copies as there are members", status(2, 1, "the cluster has only 2 members"))
		r.join(nil)
		kubotest.Eventually(t, rigPatience, "the pin has all its copies", status(3, 0, ""))
	})
}

func TestPauseSurvivesRestart(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		p := r.peers[1]
		r.kept(2, 2)
		if err := p.Pause(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		r.end(p)
		r.peers = r.peers[:1]
		r.start(p)
		r.peers = append(r.peers, p)
		for i := 2; i < 6; i++ {
			if _, err := clienttest.Pin(t.Context(), r.peers[0], pinNumber(i), "seen:2,pinned:1"); err != nil {
				t.Fatal(err)
			}
		}
		if !p.holds(t, 0) || !p.holds(t, 1) {
			t.Error("the pause removed pins")
		}
		kubotest.Eventually(t, rigPatience, "all new pins are queued", func() error {
			self, err := p.Self(t.Context())
			if err == nil && self.Queued != 4 {
				err = fmt.Errorf("%d items wait", self.Queued)
			}
			return err
		})
		for i := 2; i < 6; i++ {
			if p.holds(t, i) {
				t.Errorf("pin %d was fetched during the pause", i)
			}
		}
		if _, entries, err := p.Health(t.Context()); err != nil || !slices.ContainsFunc(entries, func(e health.Finding) bool { return e.Code == "paused" }) {
			t.Errorf("health: %+v, %v", entries, err)
		}
		if err := p.Resume(t.Context()); err != nil {
			t.Fatal(err)
		}
		kubotest.Eventually(t, rigPatience, "all pins have their copies", func() error {
			if have := r.copies(6); slices.Min(have) < 2 {
				return fmt.Errorf("copies: %v", have)
			}
			return nil
		})
	})
}

// TestReplaceMovesNothingElse checks the IPFS nodes all the time while one member
// replaces another.
func TestReplaceMovesNothingElse(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 3, map[string]string{"tracker.grace": "1s", "tracker.keep": "1m"})
		const n = 20
		r.kept(n, 2)
		old := r.peers[2]
		var had [2][]bool
		for i := range n {
			for j, p := range r.peers[:2] {
				had[j] = append(had[j], p.holds(t, i))
			}
		}
		by := r.join(map[string]string{"tracker.grace": "10m"})
		awaitMembers(t, r.peers[0], 4)
		if err := client.Do(t.Context(), r.peers[0], members.Replace, members.Replacement{ID: old.id(t), By: by.id(t)}); err != nil {
			t.Fatal(err)
		}
		r.watched(n, 2, "the new member has taken over all copies", func() error {
			for i := range n {
				if old.holds(t, i) {
					return fmt.Errorf("the old one holds %d", i)
				}
				for j, p := range r.peers[:2] {
					if had[j][i] != p.holds(t, i) {
						return fmt.Errorf("member %d holds other pins than before, such as %d", j, i)
					}
				}
			}
			return nil
		})
	})
}

// While a pin update waits for copies of the new version, somebody pins the old version
// again. The update must not remove it.
func TestPinUpdateKeepsOldVersionIfPinnedAgain(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := newRig(t, 2, nil)
		ann, bob := r.peers[0], r.peers[1]
		old, next := pinNumber(1), pinNumber(2)
		if _, err := clienttest.Pin(t.Context(), ann, old, ""); err != nil {
			t.Fatal(err)
		}
		r.all(1)
		r.end(bob)
		r.peers = r.peers[:1]
		updated := make(chan error, 1)
		go func() {
			_, err := ann.PinWith(t.Context(), next.CID.String(), url.Values{
				"pin-update": {old.CID.String()}, "unpin": {"true"}, "wait-timeout": {"1h"},
			})
			updated <- err
		}()
		time.Sleep(time.Minute)
		if _, err := clienttest.Pin(t.Context(), ann, old, ""); err != nil {
			t.Fatal(err)
		}
		r.start(bob)
		if err := <-updated; pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("update: %v, want KindConflict", err)
		}
		if _, _, err := ann.PinOf(t.Context(), old.CID, ""); err != nil {
			t.Errorf("the old version: %v", err)
		}
	})
}
