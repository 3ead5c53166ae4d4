//go:build secondtier

package peers_test

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// awaitStored waits until the peer reports that a pin has enough copies.
func awaitStored(t testing.TB, p *daemontest.Peer, i int) {
	t.Helper()
	kubotest.Eventually(t, daemontest.Timeout, fmt.Sprintf("pin number %d has its copies", i), func() error {
		s, err := p.Status(t.Context(), daemontest.SimulatedCID(i), false)
		if err == nil && !s.Stored() {
			err = fmt.Errorf("holdings = %+v, want the pin stored", s.Holdings)
		}
		return err
	})
}

func TestPinThroughThreeLevels(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		base := r.NewCluster("base", 2, nil)
		middle := r.NewCluster("middle", 0, nil)
		top := r.NewCluster("top", 0, nil)
		middle.JoinAbove(base, nil)
		above := top.JoinAbove(middle, nil)
		p := daemontest.PinNumber(1)
		p.Metadata = map[string]string{"album": "summer"}
		if _, err := clienttest.Pin(t.Context(), above, p, ""); err != nil {
			t.Fatal(err)
		}

		awaitStored(t, above, 1)
		s, err := base.Peers[0].Status(t.Context(), p.CID, false)
		if err != nil || len(s.Pins) != 1 {
			t.Fatalf("at the bottom: %+v, %v; want one pin", s, err)
		}

		if s.Copies != 2 {
			t.Errorf("at the bottom: Copies = %d, want 2", s.Copies)
		}
		got := s.Pins[0]
		if got.Owner != "middle-p1" {
			t.Errorf("at the bottom: Owner = %q, want middle-p1", got.Owner)
		}
		if got.Name != p.Name {
			t.Errorf("at the bottom: Name = %q, want %q", got.Name, p.Name)
		}
		if got.Metadata["album"] != "summer" {
			t.Errorf("at the bottom: Metadata = %v, want album=summer", got.Metadata)
		}
	})
}

func TestOneCopyIsNoAlarmAboveOneCluster(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		top := r.NewCluster("top", 0, nil)
		above := top.JoinAbove(r.NewCluster("base", 2, nil), nil)
		top.SetPolicy("replication", "2")
		_, err := clienttest.Pin(t.Context(), above, daemontest.PinNumber(1), "")
		daemontest.NoError(t, err)
		time.Sleep(time.Minute)
		if f := daemontest.Finding(t, above, "only-member"); f == nil || !strings.Contains(f.Advice, "replication=1") {
			t.Errorf("with two copies in the policy, the finding is %+v", f)
		}

		top.SetPolicy("replication", "1")
		time.Sleep(time.Minute)
		if daemontest.Finding(t, above, "mass-removal") != nil {
			t.Error("one copy in the lower cluster counts as a mass removal")
		}

		top.Join(nil)
		time.Sleep(time.Minute)
		if daemontest.Finding(t, above, "mass-removal") == nil {
			t.Error("one copy is no alarm, although a member stores on its own disk")
		}
	})
}

func TestRiskBelowIsAProblemAbove(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		base := r.NewCluster("base", 2, nil)
		middle := r.NewCluster("middle", 0, nil)
		top := r.NewCluster("top", 0, nil)
		above := []*daemontest.Peer{middle.JoinAbove(base, nil), top.JoinAbove(middle, nil)}
		middle.SetPolicy("replication", "1")
		_, err := clienttest.Pin(t.Context(), above[1], daemontest.PinNumber(1), "")
		daemontest.NoError(t, err)

		expect := func(want string) {
			t.Helper()
			time.Sleep(3 * time.Minute)
			for i, p := range above {
				f := daemontest.Finding(t, p, "link-at-risk")
				if (f != nil) != (want != "") || f != nil && !strings.Contains(f.Detail, want) {
					t.Errorf("%d levels above, the finding is %+v, want %q", i+1, f, want)
				}
			}
		}

		expect("")
		base.SetPolicy("replication", "3")
		expect("short of copies")
		alarm := healthtest.Await(t, "link-at-risk", healthOf(t, above[0].Client))
		base.Join(nil)
		expect("")
		alarm.AwaitEnd(healthOf(t, above[0].Client))

		base.End(base.Peers[1])
		base.End(base.Peers[2])
		expect("No other member answers")
	})
}

// clusterBelow is a cluster with two peers, and a peer above that uses it as its IPFS node.
type clusterBelow struct {
	*daemontest.Rig
	above   *daemontest.Peer
	missing atomic.Bool // nobody has the data of new pins
}

// TestStatusShowsProblemsOfClusterBelow breaks the cluster below in many ways. Each time, the
// peer above shows the reason, and continues by itself when the problem is solved.
func TestStatusShowsProblemsOfClusterBelow(t *testing.T) {
	for _, tc := range []struct {
		name   string
		status pinset.Status
		reason string
		damage func(t *testing.T, c *clusterBelow)
		repair func(t *testing.T, c *clusterBelow) // nil if only a new link helps
	}{
		{"offline", pinset.StatusQueued, "cluster base: none of its members can be reached",
			func(_ *testing.T, c *clusterBelow) { eachPeer(c.Rig, c.End) }, func(_ *testing.T, c *clusterBelow) { eachPeer(c.Rig, c.Run) }},
		{"without IPFS nodes", pinset.StatusWaiting, "cluster base: 0 of 2 copies: p.: .*connection refused",
			func(_ *testing.T, c *clusterBelow) { eachPeer(c.Rig, func(p *daemontest.Peer) { fakeOf(p).Stop() }) },
			func(_ *testing.T, c *clusterBelow) { eachPeer(c.Rig, func(p *daemontest.Peer) { fakeOf(p).Start() }) }},
		{"without the data", pinset.StatusWaiting, "cluster base: 0 of 2 copies: p.: no provider found; p.: no provider found",
			func(_ *testing.T, c *clusterBelow) { c.missing.Store(true) }, func(_ *testing.T, c *clusterBelow) { c.missing.Store(false) }},
		{"full", pinset.StatusRefused, "cluster base: 0 of 2 copies: p.: the data needs 700 MB, but 700 MB of the 1 GB lent by this computer are used",
			func(t *testing.T, c *clusterBelow) {
				eachPeer(c.Rig, func(p *daemontest.Peer) { setGive(t, p, "1GB") })
			},
			func(t *testing.T, c *clusterBelow) {
				eachPeer(c.Rig, func(p *daemontest.Peer) { setGive(t, p, "2GB") })
			}},
		{"closed", pinset.StatusQueued, `cluster base: access denied: an admin has removed the link "top-p1"`,
			func(t *testing.T, c *clusterBelow) {
				if err := c.Peers[0].Do(t.Context(), link.Remove, link.ByName{Name: "top-p1"}); err != nil {
					t.Fatal(err)
				}
			}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 0, nil)
				c := &clusterBelow{}
				r.World.SimulatedDAG = func(k cid.Cid) (pinset.Progress, bool) {
					return pinset.Progress{Blocks: 700, Bytes: 700e6}, k == daemontest.SimulatedCID(1) || k == daemontest.SimulatedCID(2) && !c.missing.Load()
				}
				c.Rig = r.NewCluster("base", 2, nil)
				c.above = r.NewCluster("top", 0, nil).JoinAbove(c.Rig, nil)
				pinVia(t, c.above, 1)
				awaitStored(t, c.above, 1)
				tc.damage(t, c)
				pinVia(t, c.above, 2)
				kubotest.Eventually(t, daemontest.Timeout, "the peer above shows the reason", func() error {
					s, err := c.above.Status(t.Context(), daemontest.SimulatedCID(2), false)
					switch {
					case err != nil:
						return err
					case s.Copies > 0:
						return fmt.Errorf("copies = %d, want 0", s.Copies)
					case s.Holdings[0].Status != tc.status:
						return fmt.Errorf("holding = %+v, want the status %v", s.Holdings[0], tc.status)
					case !regexp.MustCompile(tc.reason).MatchString(s.Holdings[0].Error):
						return fmt.Errorf("reason = %q, want it to match %q", s.Holdings[0].Error, tc.reason)
					}
					return nil
				})
				if tc.repair != nil {
					tc.repair(t, c)
					awaitStored(t, c.above, 2)
				}
			})
		})
	}
}

func eachPeer(r *daemontest.Rig, do func(*daemontest.Peer)) {
	for _, p := range r.Peers {
		do(p)
	}
}

func setGive(t *testing.T, p *daemontest.Peer, size string) {
	t.Helper()
	if _, err := p.Set(t.Context(), map[string]string{"give": size}); err != nil {
		t.Fatal(err)
	}
}

func pinVia(t *testing.T, p *daemontest.Peer, i int) {
	t.Helper()
	if _, err := clienttest.Pin(t.Context(), p, daemontest.PinNumber(i), ""); err != nil {
		t.Fatal(err)
	}
}

// A peer lends the space that it can use in the cluster below, unless the user chooses a size.
func TestPeerLendsSpaceOfClusterBelow(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		base, top := r.NewCluster("base", 1, nil), r.NewCluster("top", 0, nil)
		above := top.JoinAbove(base, nil)
		lends := func(when string, want uint64) {
			t.Helper()
			time.Sleep(30 * time.Second)
			if m, err := above.Self(t.Context()); err != nil || m.Lent != want {
				t.Errorf("%s: the peer lends %d bytes, want %d: %v", when, m.Lent, want, err)
			}
		}

		lends("at first", 1e12)
		setGive(t, base.Peers[0], "2TB")
		time.Sleep(10 * time.Minute)
		lends("after one measurement", 1e12)
		time.Sleep(10 * time.Minute)
		lends("after two measurements", 2e12)
		base.End(base.Peers[0])
		top.End(above)
		top.Run(above)
		lends("after a restart, without the cluster below", 2e12)
		setGive(t, above, "500GB")
		lends("after the user has chosen a size", 5e11)
		setGive(t, above, "0")
		lends("after the user has chosen zero", 0)
		daemontest.Must(above.Call(t.Context(), api.ChangeConfig, api.BodyOf(api.ConfigChange{Unset: []string{"give"}})))
		lends("without the user's choice", 2e12)
	})
}

// A full cluster below does not stop the other members above from storing the data.
func TestOtherMemberStoresWhatClusterBelowRefuses(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = func(k cid.Cid) (pinset.Progress, bool) {
			return pinset.Progress{Blocks: 700, Bytes: 700e6}, k == daemontest.SimulatedCID(1) || k == daemontest.SimulatedCID(2)
		}
		base, top := r.NewCluster("base", 1, nil), r.NewCluster("top", 0, nil)
		p := r.Prepare(nil)
		p.Node = nil
		above := top.Add(p, base.Link("top", 1e9))
		top.PinAt(above, 1, above.ID(t))
		awaitStored(t, above, 1)
		top.PinAt(above, 2, above.ID(t))
		kubotest.Eventually(t, daemontest.Timeout, "the second pin exceeds the quota", func() error {
			s, err := above.Status(t.Context(), daemontest.SimulatedCID(2), false)
			if err == nil && (s.Holdings[0].Status != pinset.StatusRefused || !strings.Contains(s.Holdings[0].Error, "cluster base: the quota of 1 GB for top is used up (remove something")) {
				err = fmt.Errorf("holdings = %+v, want a refusal because of the quota", s.Holdings)
			}
			return err
		})

		other := top.Join(nil)
		top.Holders(1, above.ID(t))
		top.Holders(2, other.ID(t))
	})
}

// Both peers of a cluster use the same cluster as their IPFS node, but the connection of one
// of them is slow. That peer must not remove pins that the other one has made.
func TestSlowPeerAboveRemovesNoPins(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		base := r.NewCluster("base", 2, nil)
		top := r.NewCluster("top", 0, nil)
		top.JoinAbove(base, nil)
		r.Net.Slow(r.Net.Hosts, 300*time.Millisecond)
		top.JoinAbove(base, nil)
		top.SetPolicy("replication", "1")
		const pins = 10
		for i := range pins {
			for _, p := range []*daemontest.Peer{base.Peers[0], top.Peers[i%2]} {
				pinVia(t, p, i)
			}
		}

		for i := range pins {
			awaitStored(t, top.Peers[0], i)
		}
		time.Sleep(5 * time.Minute)
		for i := range pins {
			s, err := base.Peers[0].Status(t.Context(), daemontest.SimulatedCID(i), false)
			if err != nil || s.Copies != 2 || len(s.Pins) != 2 {
				t.Errorf("pin number %d has %d copies for %d owners: %v", i, s.Copies, len(s.Pins), err)
			}
		}
	})
}

// The IPFS node of the member that answers does not work, so another member takes the file.
func TestAddUsesMemberBelowWhoseNodeWorks(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		base := r.NewCluster("base", 2, nil)
		above := r.NewCluster("top", 0, nil).JoinAbove(base, nil)
		for _, broken := range base.Peers {
			fakeOf(broken).Stop()
			root := addFile(t, above, broken.Dir.Socket())
			fakeOf(broken).Start()
			kubotest.Eventually(t, daemontest.Timeout, "both members below have the file", func() error {
				for _, p := range base.Peers {
					if _, err := fakeOf(p).DAGSize(t.Context(), root, pinset.Recursive); err != nil {
						return err
					}
				}
				return nil
			})
		}
	})
}

// fakeOf returns the fake IPFS node of a peer whose cluster has a name.
func fakeOf(p *daemontest.Peer) *ipfsclienttest.Fake {
	return p.Node.(daemontest.EmbeddedNode).Node.(*ipfsclienttest.Fake)
}

func addFile(t testing.TB, p *daemontest.Peer, content string) (root cid.Cid) {
	t.Helper()
	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile([]byte(content))})
	for a, err := range p.Add(t.Context(), dir, url.Values{"cid-version": {"1"}}) {
		if err != nil {
			t.Fatal(err)
		}
		root = cid.MustParse(*a.CID)
	}
	return root
}

func TestLoopOfThreeClustersIsRefused(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		one := r.NewCluster("one", 1, nil)
		two := r.NewCluster("two", 1, nil)
		three := r.NewCluster("three", 1, nil)
		two.JoinAbove(one, nil)
		three.JoinAbove(two, nil)
		p := one.Prepare(nil)
		if _, err := daemon.Join(t.Context(), p.Options(), one.Invite()); err != nil {
			t.Fatal(err)
		}

		p.Node = nil
		began := time.Now()
		_, err := p.UseCluster(three.Link("one", 0))
		if want := `loop: cluster "three" already uses "one"`; err == nil || !strings.Contains(err.Error(), want) || time.Since(began) > 2*time.Second {
			t.Errorf("%v after %v, want %s", err, time.Since(began), want)
		}
	})
}

func TestLinkInviteWorksOnlyForOnePeer(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		base := r.NewCluster("base", 1, nil)
		invite := base.Link("south", 0)
		first, second := r.Prepare(nil), r.Prepare(nil)
		first.Node = nil
		second.Node = nil
		for range 2 { // the first peer may repeat the command
			if _, err := first.UseCluster(invite); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := second.UseCluster(invite); err == nil || !strings.Contains(err.Error(), "another computer already uses this invite") {
			t.Errorf("a peer outside of that cluster: %v", err)
		}
	})
}
