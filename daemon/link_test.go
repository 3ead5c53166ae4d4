package daemon_test

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/cluster/link"
	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpapi/client/clienttest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// cluster starts another cluster in the same network.
func (r *rig) cluster(name string, peers int, set map[string]string) *rig {
	r.t.Helper()
	c := r.elsewhere()
	c.name = name
	for range peers {
		c.join(set)
	}
	return c
}

// joinAbove adds a peer that uses the cluster below as its IPFS node.
func (r *rig) joinAbove(below *rig, set map[string]string) *rigPeer {
	r.t.Helper()
	p := r.prepare(set)
	p.node = nil
	return r.add(p, below.link(fmt.Sprintf("%s-p%d", r.name, len(r.peers)+1), 0))
}

// link returns the invite of a new link.
func (r *rig) link(name string, quota uint64) string {
	r.t.Helper()
	invite, err := client.Call(r.t.Context(), r.peers[0], link.Invite, api.BodyOf(link.LinkRequest{Name: name, Scope: identity.LinkPin, Quota: quota}))
	if err != nil {
		r.t.Fatal(err)
	}
	return invite.Text
}

// useCluster makes a stopped peer use another cluster as its IPFS node.
func (p *rigPeer) useCluster(invite string) (link.UsedCluster, error) {
	o := p.options()
	o.Flags = map[string]string{}
	return daemon.JoinLink(context.Background(), o, invite)
}

// awaitStored waits until the peer reports that a pin has enough copies.
func (p *rigPeer) awaitStored(t testing.TB, i int) {
	t.Helper()
	kubotest.Eventually(t, rigPatience, fmt.Sprintf("pin number %d has its copies", i), func() error {
		s, err := p.Status(t.Context(), simulatedCID(i), false)
		if err == nil && !s.Stored() {
			err = fmt.Errorf("%+v", s.Holdings)
		}
		return err
	})
}

func TestPinThroughThreeLevels(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 0, nil)
		base, middle, top := r.cluster("base", 2, nil), r.cluster("middle", 0, nil), r.cluster("top", 0, nil)
		middle.joinAbove(base, nil)
		above := top.joinAbove(middle, nil)
		p := pinNumber(1)
		p.Metadata = map[string]string{"album": "summer"}
		if _, err := clienttest.Pin(t.Context(), above, p, ""); err != nil {
			t.Fatal(err)
		}
		above.awaitStored(t, 1)
		s, err := base.peers[0].Status(t.Context(), p.CID, false)
		if err != nil || s.Copies != 2 || len(s.Pins) != 1 || s.Pins[0].Owner != "middle-p1" || s.Pins[0].Name != p.Name || s.Pins[0].Metadata["album"] != "summer" {
			t.Errorf("at the bottom: %+v, %v", s, err)
		}
	})
}

// clusterBelow is a cluster with two peers, and a peer above that uses it as its IPFS node.
type clusterBelow struct {
	*rig
	above   *rigPeer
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
			func(_ *testing.T, c *clusterBelow) { c.each(c.end) }, func(_ *testing.T, c *clusterBelow) { c.each(c.run) }},
		{"without IPFS nodes", pinset.StatusWaiting, "cluster base: 0 of 2 copies: p.: the IPFS node does not work: ",
			func(_ *testing.T, c *clusterBelow) { c.each(func(p *rigPeer) { p.fake().Stop() }) },
			func(_ *testing.T, c *clusterBelow) { c.each(func(p *rigPeer) { p.fake().Start() }) }},
		{"without the data", pinset.StatusWaiting, "cluster base: 0 of 2 copies: p.: no provider found; p.: no provider found",
			func(_ *testing.T, c *clusterBelow) { c.missing.Store(true) }, func(_ *testing.T, c *clusterBelow) { c.missing.Store(false) }},
		{"full", pinset.StatusRefused, "cluster base: 0 of 2 copies: p.: the data needs 700 MB, but 700 MB of the 1 GB lent by this peer are used",
			func(t *testing.T, c *clusterBelow) { c.each(func(p *rigPeer) { p.give(t, "1GB") }) },
			func(t *testing.T, c *clusterBelow) { c.each(func(p *rigPeer) { p.give(t, "2GB") }) }},
		{"closed", pinset.StatusQueued, `cluster base: access denied: an admin has removed the link "top-p1"`,
			func(t *testing.T, c *clusterBelow) {
				if err := client.Do(t.Context(), c.peers[0], link.Remove, link.ByName{Name: "top-p1"}); err != nil {
					t.Fatal(err)
				}
			}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			simulated(t, func(t *testing.T) {
				r := newRig(t, 0, nil)
				c := &clusterBelow{}
				r.world.SimulatedDAG = func(k cid.Cid) (pinset.Progress, bool) {
					return pinset.Progress{Blocks: 700, Bytes: 700e6}, k == simulatedCID(1) || k == simulatedCID(2) && !c.missing.Load()
				}
				c.rig = r.cluster("base", 2, nil)
				c.above = r.cluster("top", 0, nil).joinAbove(c.rig, nil)
				c.above.pin(t, 1)
				c.above.awaitStored(t, 1)
				tc.damage(t, c)
				c.above.pin(t, 2)
				kubotest.Eventually(t, rigPatience, "the peer above shows the reason", func() error {
					s, err := c.above.Status(t.Context(), simulatedCID(2), false)
					if err == nil && (s.Copies > 0 || s.Holdings[0].Status != tc.status || !regexp.MustCompile(tc.reason).MatchString(s.Holdings[0].Error)) {
						err = fmt.Errorf("%+v", s.Holdings)
					}
					return err
				})
				if tc.repair != nil {
					tc.repair(t, c)
					c.above.awaitStored(t, 2)
				}
			})
		})
	}
}

func (r *rig) each(do func(*rigPeer)) {
	for _, p := range r.peers {
		do(p)
	}
}

func (p *rigPeer) give(t *testing.T, size string) {
	t.Helper()
	if _, err := p.Set(t.Context(), map[string]string{"give": size}); err != nil {
		t.Fatal(err)
	}
}

func (p *rigPeer) pin(t *testing.T, i int) {
	t.Helper()
	if _, err := clienttest.Pin(t.Context(), p, pinNumber(i), ""); err != nil {
		t.Fatal(err)
	}
}

// A peer lends the space that it can use in the cluster below, unless the user chooses a size.
func TestPeerLendsSpaceOfClusterBelow(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 0, nil)
		base, top := r.cluster("base", 1, nil), r.cluster("top", 0, nil)
		above := top.joinAbove(base, nil)
		lends := func(when string, want uint64) {
			t.Helper()
			time.Sleep(30 * time.Second)
			if m, err := above.Self(t.Context()); err != nil || m.Lent != want {
				t.Errorf("%s: the peer lends %d bytes, want %d: %v", when, m.Lent, want, err)
			}
		}
		lends("at first", 1e12)
		base.peers[0].give(t, "2TB")
		time.Sleep(10 * time.Minute)
		lends("after one measurement", 1e12)
		time.Sleep(10 * time.Minute)
		lends("after two measurements", 2e12)
		base.end(base.peers[0])
		top.end(above)
		top.run(above)
		lends("after a restart, without the cluster below", 2e12)
		above.give(t, "500GB")
		lends("after the user has chosen a size", 5e11)
		above.give(t, "0")
		lends("without the user's choice", 2e12)
	})
}

// A full cluster below does not stop the other members above from storing the data.
func TestOtherMemberStoresWhatClusterBelowRefuses(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 0, nil)
		r.world.SimulatedDAG = func(k cid.Cid) (pinset.Progress, bool) {
			return pinset.Progress{Blocks: 700, Bytes: 700e6}, k == simulatedCID(1) || k == simulatedCID(2)
		}
		base, top := r.cluster("base", 1, nil), r.cluster("top", 0, nil)
		p := r.prepare(nil)
		p.node = nil
		above := top.add(p, base.link("top", 1e9))
		top.pinAt(above, 1, above.id(t))
		above.awaitStored(t, 1)
		top.pinAt(above, 2, above.id(t))
		kubotest.Eventually(t, rigPatience, "the second pin exceeds the quota", func() error {
			s, err := above.Status(t.Context(), simulatedCID(2), false)
			if err == nil && (s.Holdings[0].Status != pinset.StatusRefused || !strings.Contains(s.Holdings[0].Error, "cluster base: the quota of 1 GB for top is used up (unpin something")) {
				err = fmt.Errorf("%+v", s.Holdings)
			}
			return err
		})
		other := top.join(nil)
		top.holders(1, above.id(t))
		top.holders(2, other.id(t))
	})
}

// Both peers of a cluster use the same cluster as their IPFS node, but the connection of one
// of them is slow. That peer must not remove pins that the other one has made.
func TestSlowPeerAboveRemovesNoPins(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 0, nil)
		base := r.cluster("base", 2, nil)
		top := r.cluster("top", 0, nil)
		top.joinAbove(base, nil)
		r.net.Slow(r.net.hosts, 300*time.Millisecond)
		top.joinAbove(base, nil)
		top.setPolicy("replication", "1")
		const pins = 10
		for i := range pins {
			for _, p := range []*rigPeer{base.peers[0], top.peers[i%2]} {
				p.pin(t, i)
			}
		}
		for i := range pins {
			top.peers[0].awaitStored(t, i)
		}
		time.Sleep(5 * time.Minute)
		for i := range pins {
			s, err := base.peers[0].Status(t.Context(), simulatedCID(i), false)
			if err != nil || s.Copies != 2 || len(s.Pins) != 2 {
				t.Errorf("pin number %d has %d copies for %d owners: %v", i, s.Copies, len(s.Pins), err)
			}
		}
	})
}

// The IPFS node of the member that answers does not work, so another member takes the file.
func TestAddUsesMemberBelowWhoseNodeWorks(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 0, nil)
		r.world.SimulatedDAG = nil
		base := r.cluster("base", 2, nil)
		above := r.cluster("top", 0, nil).joinAbove(base, nil)
		for _, broken := range base.peers {
			broken.fake().Stop()
			root := above.addFile(t, broken.dir.Socket())
			broken.fake().Start()
			kubotest.Eventually(t, rigPatience, "both members below have the file", func() error {
				for _, p := range base.peers {
					if _, err := p.fake().DAGSize(t.Context(), root, pinset.Recursive); err != nil {
						return err
					}
				}
				return nil
			})
		}
	})
}

// fake returns the fake IPFS node of a peer whose cluster has a name.
func (p *rigPeer) fake() *ipfsclienttest.Fake {
	return p.node.(embeddedNode).Node.(*ipfsclienttest.Fake)
}

func (p *rigPeer) addFile(t testing.TB, content string) (root cid.Cid) {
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
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 0, nil)
		one, two, three := r.cluster("one", 1, nil), r.cluster("two", 1, nil), r.cluster("three", 1, nil)
		two.joinAbove(one, nil)
		three.joinAbove(two, nil)
		p := one.prepare(nil)
		if _, err := daemon.Join(t.Context(), p.options(), one.invite()); err != nil {
			t.Fatal(err)
		}
		p.node = nil
		began := time.Now()
		_, err := p.useCluster(three.link("one", 0))
		if want := `loop: cluster "three" already uses "one"`; err == nil || !strings.Contains(err.Error(), want) || time.Since(began) > 2*time.Second {
			t.Errorf("%v after %v, want %s", err, time.Since(began), want)
		}
	})
}

func TestLinkInviteWorksOnlyForOnePeer(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 0, nil)
		base := r.cluster("base", 1, nil)
		invite := base.link("south", 0)
		first, second := r.prepare(nil), r.prepare(nil)
		first.node, second.node = nil, nil
		for range 2 { // the first peer may repeat the command
			if _, err := first.useCluster(invite); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := second.useCluster(invite); err == nil || !strings.Contains(err.Error(), "another peer already uses this invite") {
			t.Errorf("a peer outside of that cluster: %v", err)
		}
	})
}
