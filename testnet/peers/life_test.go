package peers_test

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// seenBy returns what a peer knows about another one.
func seenBy(t *testing.T, p *daemontest.Peer, other *daemontest.Peer) (pinset.Peer, error) {
	t.Helper()
	id := other.ID(t)
	for m, err := range p.Peers(t.Context()) {
		if err != nil || m.ID == id {
			return m, err
		}
	}
	return pinset.Peer{}, fmt.Errorf("%s is not among the members", id)
}

// eventuallyAt waits until a peer knows what want expects about another one.
func eventuallyAt(t *testing.T, p *daemontest.Peer, other *daemontest.Peer, what string, want func(pinset.Peer) bool) {
	t.Helper()
	kubotest.Eventually(t, daemontest.Timeout, what, func() error {
		m, err := seenBy(t, p, other)
		if err == nil && !want(m) {
			err = fmt.Errorf("it sees %+v", m)
		}
		return err
	})
}

func TestLiveSettingsReachOthers(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		p := r.Peers[1]
		if _, err := p.Set(t.Context(), map[string]string{"give": "2TB", "region": "fr", "household": "attic", "tags": "ssd,eu"}); err != nil {
			t.Fatal(err)
		}

		now := func(m pinset.Peer) bool {
			hasMoved := m.Region == "fr" && m.Household == "attic"
			hasTags := slices.Equal(m.Tags, []string{"eu", "ssd"})
			return m.Lent == 2e12 && hasMoved && hasTags
		}
		eventuallyAt(t, r.Peers[0], p, "the other peer sees the new settings", now)
		r.End(p)
		r.Peers = r.Peers[:1]
		r.Start(p)
		if m, err := seenBy(t, p, p); err != nil || !now(m) {
			t.Errorf("after a restart: %+v, %v", m, err)
		}
	})
}

func TestSettingsThatNeedRestart(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		p := r.Peers[0]
		before, err := os.ReadFile(p.Dir.Config())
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
			"too little":      {map[string]string{"give": "5"}, pinset.KindInvalid, "want at least"},
			"a negative size": {map[string]string{"give": "-5GB"}, pinset.KindInvalid, "-5GB"},
			"an absurd size":  {map[string]string{"give": "99999999999999TB"}, pinset.KindInvalid, "give"},
			"two words":       {map[string]string{"household": "my,home"}, pinset.KindInvalid, "my,home"},
		} {
			_, err := p.Set(t.Context(), tc.set)
			if pinset.KindOf(err) != tc.kind || !strings.Contains(fmt.Sprint(err), tc.say) {
				t.Errorf("%s: %v, want %v that says %q", name, err, tc.kind, tc.say)
			}
		}

		config.UseEnvironment()
		t.Setenv(config.EnvName("give"), "1TB")
		if _, err := p.Set(t.Context(), map[string]string{"give": "2TB"}); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("a setting from the environment: %v, want a conflict", err)
		}
		if after, err := os.ReadFile(p.Dir.Config()); err != nil || string(after) != string(before) {
			t.Errorf("the configuration changed: %s, %v", after, err)
		}
	})
}

// copiesIn counts which IPFS nodes have each of the first n CIDs pinned. It asks them
// twice, in both orders, so that it does not miss a copy that moves meanwhile.
func copiesIn(r *daemontest.Rig, n int) []int {
	r.T.Helper()
	out := make([]int, n)
	for _, peers := range [][]*daemontest.Peer{r.Peers, backwards(r.Peers)} {
		for i, have := range held(r.T, peers, n) {
			out[i] = max(out[i], have)
		}
	}
	return out
}

func backwards(peers []*daemontest.Peer) []*daemontest.Peer {
	out := slices.Clone(peers)
	slices.Reverse(out)
	return out
}

// held asks the IPFS nodes one after the other.
func held(t testing.TB, peers []*daemontest.Peer, n int) []int {
	t.Helper()
	out := make([]int, n)
	for _, p := range peers {
		for i := range out {
			if holdsPin(t, p, i) {
				out[i]++
			}
		}
	}
	return out
}

func holdsPin(t testing.TB, p *daemontest.Peer, i int) bool {
	t.Helper()
	_, err := p.Node.PinOf(t.Context(), daemontest.SimulatedCID(i))
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		t.Fatal(err)
	}
	return err == nil
}

// keptIn pins n CIDs, and waits until each has its copies.
func keptIn(r *daemontest.Rig, n, copies int) {
	r.T.Helper()
	for i := range n {
		pin := daemontest.PinNumber(i)
		pin.Replication = pinset.Replication{Min: copies, Max: copies}
		if _, err := clienttest.Pin(r.T.Context(), r.Peers[0], pin, ""); err != nil {
			r.T.Fatal(err)
		}
	}

	kubotest.Eventually(r.T, daemontest.Timeout, "all pins have their copies", func() error {
		if have := copiesIn(r, n); slices.Min(have) != copies || slices.Max(have) != copies {
			return fmt.Errorf("copies: %v", have)
		}
		return nil
	})
}

// watchCopies fails the test if a CID has too few copies before done returns true.
func watchCopies(r *daemontest.Rig, n, copies int, what string, done func() error) {
	r.T.Helper()
	kubotest.Eventually(r.T, daemontest.Timeout, what, func() error {
		if have := copiesIn(r, n); slices.Min(have) < copies {
			r.T.Fatalf("%s: below the minimum of %d: %v", what, copies, have)
		}
		return done()
	})
}

func TestDrainCopiesBeforeUnpinning(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 4, map[string]string{"tracker.grace": "1s"})
		const n = 30
		keptIn(r, n, 2)
		p := r.Peers[3]
		if err := r.Peers[0].Do(t.Context(), rights.Drain, rights.ByID{ID: p.ID(t)}); err != nil { // the founder is an admin
			t.Fatal(err)
		}

		watchCopies(r, n, 2, "the draining member has handed over all pins", func() error {
			for i := range n {
				if holdsPin(t, p, i) {
					return fmt.Errorf("it holds %d", i)
				}
			}
			return nil
		})

		eventuallyAt(t, r.Peers[1], p, "the others see the member as draining", func(m pinset.Peer) bool { return m.State == "draining" })
		if err := p.Do(t.Context(), rights.Undrain, rights.ByID{ID: p.ID(t)}); err != nil {
			t.Fatal(err)
		}

		watchCopies(r, n, 2, "the member holds its share again", func() error {
			for i := range n {
				if holdsPin(t, p, i) {
					return nil
				}
			}
			return fmt.Errorf("it holds nothing")
		})
	})
}

func TestAdminCommandsOnRunningPeers(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		boss, other := r.Peers[0], r.Peers[1]
		id := other.ID(t)
		daemontest.AwaitMembers(t, boss, 2)
		if err := boss.Do(t.Context(), rights.SetRole, rights.RoleChange{ID: id, Role: "keeper"}); err != nil {
			t.Fatal(err)
		}

		eventuallyAt(t, boss, other, "the member is a keeper", func(m pinset.Peer) bool { return m.Role == "keeper" })
		kubotest.Eventually(t, daemontest.Timeout, "the keeper pins nothing", func() error {
			_, err := clienttest.Pin(t.Context(), other, daemontest.PinNumber(1), "")
			if pinset.KindOf(err) != pinset.KindForbidden {
				return fmt.Errorf("pinning: %v", err)
			}
			return nil
		})
		if _, err := other.Call(t.Context(), rights.SetPolicy, api.BodyOf(map[string]string{"grace": "1h"})); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a keeper changes the policy: %v", err)
		}

		r.SetPolicy("replication", "1..2")
		if err := boss.RemovePeer(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		daemontest.AwaitMembers(t, boss, 1)
	})
}

func TestSharedIPFSNodeIsReported(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		p := r.Prepare(nil)
		p.Node = r.Peers[1].Node
		if _, err := daemon.Join(t.Context(), p.Options(), r.Invite()); err != nil {
			t.Fatal(err)
		}

		r.Start(p)
		r.Peers = append(r.Peers, p)
		eventuallyAt(t, r.Peers[0], p, "the other peers see the shared IPFS node", func(m pinset.Peer) bool {
			return slices.Equal(m.SharesIPFS, []peer.ID{r.Peers[1].ID(t)})
		})
		sum, err := r.Peers[0].Get(t.Context(), cluster.GetCapacity)
		if err != nil {
			t.Fatal(err)
		}

		const nodeMiB = uint64(1e12) >> 20
		if sum.Members != 3 {
			t.Errorf("Members = %d, want 3", sum.Members)
		}
		if got := sum.Lent >> 20; got != 2*nodeMiB {
			t.Errorf("Lent = %d MiB, want %d", got, 2*nodeMiB)
		}
		if len(sum.Shared) != 1 {
			t.Errorf("Shared = %+v, want one node", sum.Shared)
		}
		if got := sum.Usable[1].Bytes >> 20; got != nodeMiB {
			t.Errorf("Usable[1] = %d MiB, want %d", got, nodeMiB)
		}

		kubotest.Eventually(t, daemontest.Timeout, "its own health reports it, too", func() error {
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
	tiertest.Second(t, "takes a minute")

	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, map[string]string{"network.heartbeat": "1s", "tracker.grace": "1s"})
		const n = 12
		keptIn(r, n, 2)
		r.SetPolicy("absent", "5s")
		p := r.Peers[2]
		r.End(p)
		r.Peers = r.Peers[:2]
		daemontest.AwaitMembers(t, r.Peers[0], 2)
		r.SetPolicy("absent", "1h") // a busy computer can miss heartbeats
		kubotest.Eventually(t, daemontest.Timeout, "the remaining members hold two copies of everything", func() error {
			if have := copiesIn(r, n); slices.Min(have) < 2 {
				return fmt.Errorf("copies: %v", have)
			}
			return nil
		})

		r.Peers = r.Peers[:1] // start waits until the peer knows more than one member
		r.Start(p)
		daemontest.AwaitMembers(t, r.Peers[0], 3)
		eventuallyAt(t, r.Peers[0], p, "the member is active", func(m pinset.Peer) bool { return m.State == "active" && m.Connected })
	})
}

// TestPinWithUnknownTagWaitsForMember pins with a tag that no member has yet.
func TestPinWithUnknownTagWaitsForMember(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		pin := daemontest.PinNumber(1)
		pin.Tags = []string{"tape"}
		pin.Replication = pinset.Replication{Min: 1, Max: 1}
		if _, err := clienttest.Pin(t.Context(), r.Peers[0], pin, ""); err != nil {
			t.Fatal(err)
		}

		s, err := r.Peers[0].Status(t.Context(), pin.CID, false)
		if err != nil || s.Short != 1 || !strings.Contains(s.Reason, "tape") {
			t.Errorf("short of %d because %q, %v", s.Short, s.Reason, err)
		}
		if _, err := r.Peers[1].Set(t.Context(), map[string]string{"tags": "tape"}); err != nil {
			t.Fatal(err)
		}

		kubotest.Eventually(t, daemontest.Timeout, "the member with the tag holds the pin", func() error {
			s, err := r.Peers[0].Status(t.Context(), pin.CID, false)
			switch {
			case err != nil:
				return err
			case s.Copies != 1:
				return fmt.Errorf("copies = %d, want 1", s.Copies)
			case s.Short != 0 || s.Reason != "":
				return fmt.Errorf("short of %d because %q, want 0 and no reason", s.Short, s.Reason)
			case !holdsPin(t, r.Peers[1], 1):
				return errors.New("the member with the tag lacks the pin")
			}
			return nil
		})
		if _, err := clienttest.Pin(t.Context(), r.Peers[0], daemontest.PinNumber(2), "seen:2"); err != nil {
			t.Errorf("waiting for both: %v", err)
		}
	})
}

// TestMoreCopiesThanMembers asks for more copies than there are members. The pin is
// accepted and reported as short, until another member joins.
func TestMoreCopiesThanMembers(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		pin := daemontest.PinNumber(1)
		pin.Replication = pinset.Replication{Min: 3, Max: 3}
		if _, err := clienttest.Pin(t.Context(), r.Peers[0], pin, ""); err != nil {
			t.Fatal(err)
		}

		status := func(copies, short int, reason string) func() error {
			return func() error {
				s, err := r.Peers[0].Status(t.Context(), pin.CID, false)
				switch {
				case err != nil:
					return err
				case s.Copies != copies:
					return fmt.Errorf("copies = %v, want %v", s.Copies, copies)
				case s.Short != short:
					return fmt.Errorf("short = %v, want %v", s.Short, short)
				case s.Reason != reason:
					return fmt.Errorf("reason = %q, want %q", s.Reason, reason)
				}
				return nil
			}
		}

		kubotest.Eventually(t, daemontest.Timeout, "the pin has as many copies as there are members", status(2, 1, "the cluster has only 2 members"))
		r.Join(nil)
		kubotest.Eventually(t, daemontest.Timeout, "the pin has all its copies", status(3, 0, ""))
	})
}

func TestPauseSurvivesRestart(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		p := r.Peers[1]
		keptIn(r, 2, 2)
		if err := p.Pause(t.Context(), 0); err != nil {
			t.Fatal(err)
		}

		r.End(p)
		r.Peers = r.Peers[:1]
		r.Start(p)
		r.Peers = append(r.Peers, p)
		for i := 2; i < 6; i++ {
			if _, err := clienttest.Pin(t.Context(), r.Peers[0], daemontest.PinNumber(i), "seen:2,pinned:1"); err != nil {
				t.Fatal(err)
			}
		}

		if !holdsPin(t, p, 0) || !holdsPin(t, p, 1) {
			t.Error("the pause removed pins")
		}
		kubotest.Eventually(t, daemontest.Timeout, "all new pins are queued", func() error {
			self, err := p.Self(t.Context())
			if err == nil && self.Queued != 4 {
				err = fmt.Errorf("%d items wait", self.Queued)
			}
			return err
		})

		for i := 2; i < 6; i++ {
			if holdsPin(t, p, i) {
				t.Errorf("pin %d was fetched during the pause", i)
			}
		}

		if _, entries, err := p.Health(t.Context()); err != nil || !slices.ContainsFunc(entries, func(e health.Finding) bool { return e.Code == "paused" }) {
			t.Errorf("health: %+v, %v", entries, err)
		}
		if err := p.Resume(t.Context()); err != nil {
			t.Fatal(err)
		}

		kubotest.Eventually(t, daemontest.Timeout, "all pins have their copies", func() error {
			if have := copiesIn(r, 6); slices.Min(have) < 2 {
				return fmt.Errorf("copies: %v", have)
			}
			return nil
		})
	})
}

// TestReplaceMovesNothingElse checks the IPFS nodes all the time while one member
// replaces another.
func TestReplaceMovesNothingElse(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, map[string]string{"tracker.grace": "1s", "tracker.keep": "1m"})
		const n = 20
		keptIn(r, n, 2)
		old := r.Peers[2]
		var had [2][]bool
		for i := range n {
			for j, p := range r.Peers[:2] {
				had[j] = append(had[j], holdsPin(t, p, i))
			}
		}

		by := r.Join(map[string]string{"tracker.grace": "10m"})
		daemontest.AwaitMembers(t, r.Peers[0], 4)
		if _, err := r.Peers[0].Call(t.Context(), rights.Replace, rights.Replacement{ID: old.ID(t), By: by.ID(t)}); err != nil {
			t.Fatal(err)
		}

		watchCopies(r, n, 2, "the new member has taken over all copies", func() error {
			for i := range n {
				if holdsPin(t, old, i) {
					return fmt.Errorf("the old one holds %d", i)
				}
				for j, p := range r.Peers[:2] {
					if had[j][i] != holdsPin(t, p, i) {
						return fmt.Errorf("member %d holds other pins than before, such as %d", j, i)
					}
				}
			}
			return nil
		})
	})
}

// The update ends before the new version has its minimum, so the old one is only marked.
func TestPinThatIsMadeAgainOutlastsALateReplacement(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		ann, bob, carol := r.Peers[0], r.Peers[1], r.Peers[2]
		old, next := daemontest.PinNumber(1), daemontest.PinNumber(2)
		r.SetPolicy("replication", "3")
		daemontest.Must(clienttest.Pin(t.Context(), ann, old, "pinned"))
		r.End(bob)
		r.End(carol)

		updated := make(chan error, 1)
		go func() {
			_, err := ann.PinWith(t.Context(), next.CID.String(), url.Values{
				"pin-update": {old.CID.String()}, "unpin": {"true"}, "wait": {"pinned:2"}, "wait-timeout": {"1h"},
			})
			updated <- err
		}()
		time.Sleep(time.Minute)
		daemontest.Must(clienttest.Pin(t.Context(), ann, old, ""))
		r.Run(bob)
		daemontest.NoError(t, <-updated)

		r.Run(carol)
		time.Sleep(5 * time.Minute)
		if p, err := ann.Daemon.State().Pin(t.Context(), old.CID, ""); err != nil || p.ReplacedBy() != "" {
			t.Errorf("the old version: %+v, %v", p, err)
		}
	})
}

// While a pin update waits for copies of the new version, somebody pins the old version
// again. The update must not remove it.
func TestPinUpdateKeepsOldVersionIfPinnedAgain(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		ann, bob := r.Peers[0], r.Peers[1]
		old, next := daemontest.PinNumber(1), daemontest.PinNumber(2)
		if _, err := clienttest.Pin(t.Context(), ann, old, ""); err != nil {
			t.Fatal(err)
		}

		r.AwaitPins(1)
		r.End(bob)
		r.Peers = r.Peers[:1]
		updated := make(chan error, 1)
		go func() {
			_, err := ann.PinWith(t.Context(), next.CID.String(), url.Values{
				"pin-update": {old.CID.String()}, "unpin": {"true"}, "wait": {"pinned"}, "wait-timeout": {"1h"},
			})
			updated <- err
		}()

		time.Sleep(time.Minute)
		if _, err := clienttest.Pin(t.Context(), ann, old, ""); err != nil {
			t.Fatal(err)
		}

		r.Start(bob)
		if err := <-updated; pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("update: %v, want KindConflict", err)
		}
		if _, _, err := ann.PinOf(t.Context(), old.CID, ""); err != nil {
			t.Errorf("the old version: %v", err)
		}
	})
}
