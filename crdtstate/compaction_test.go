package crdtstate_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

var (
	epochSeeds = flag.Int("epochs.seeds", 0, "random histories with epochs to try; default 1, or 12 before a release")
	epochFrom  = flag.Int("epochs.from", 0, "the first of them")
)

// testCluster is a cluster that compacts its history, in virtual time.
type testCluster struct {
	*crdtstatetest.Cluster
	t      *testing.T
	rng    *rand.Rand
	peers  []*testPeer
	alive  map[string]map[string]bool // expected tags of each pin, by key
	tags   int
	epochs int
	said   []string
	cfg    func(n int, cfg *crdtstate.Config) // changes the configuration of the n-th peer; can be nil
}

type testPeer struct {
	n     int
	disk  *crdtstate.MemoryDisk
	state *crdtstate.State // nil while the peer is stopped
	away  bool
	seq   uint64 // sequence number of the peer's last member record
}

func newTestCluster(t *testing.T, n int, seed int64) *testCluster {
	c := &testCluster{Cluster: crdtstatetest.New(t, n), t: t, rng: rand.New(rand.NewSource(seed)), alive: map[string]map[string]bool{}}
	for i := range n {
		c.peers = append(c.peers, &testPeer{n: i, disk: &crdtstate.MemoryDisk{}})
	}
	return c
}

func (c *testCluster) start(p *testPeer) {
	c.t.Helper()
	cfg := c.Config(p.n)
	if c.cfg != nil {
		c.cfg(p.n, &cfg)
	}

	s, err := crdtstate.OnDisk(cfg, p.disk)
	if err != nil {
		c.t.Fatal("start:", err)
	}

	p.state = s
	go func() {
		for range s.Announcements() {
		}
	}()
}

func (c *testCluster) stop(p *testPeer) {
	c.t.Helper()
	if p.state == nil {
		return
	}
	if err := p.state.Close(); err != nil {
		c.t.Fatal("stop:", err)
	}
	p.state = nil
}

// member makes a peer a member if it is not one yet. It returns false if that fails.
func (c *testCluster) member(p *testPeer) bool {
	a := p.state.Authority()
	if a.IsMember(c.ID(p.n)) {
		return true
	}
	if p.n != 0 && p.state.Summary().Blocks == 0 {
		return false
	}

	r := c.Record(p.n)
	r.Seq, r.Incarnation = max(a.NextSeq(c.ID(p.n)), p.seq+1), a.NextIncarnation(c.ID(p.n))
	ops := []pinset.Op{{Key: identity.MemberKey(c.ID(p.n)), Value: c.Seal(p.n, r)}}
	if p.n == 0 && !a.EverMember(c.ID(0)) {
		ops = append(ops, c.AdmissionOps()...)
	}

	_, err := p.state.Commit(context.Background(), ops...)
	if err == nil {
		p.seq = r.Seq
	}
	return err == nil
}

// sync lets two peers exchange compaction records, deltas and snapshots, as the
// network does.
func (c *testCluster) sync(a, b *testPeer) {
	if a.state == nil || b.state == nil {
		return
	}
	ctx := context.Background()
	for _, way := range [][2]*crdtstate.State{{a.state, b.state}, {b.state, a.state}} {
		for _, raw := range way[0].CompactionRecords() {
			if _, err := way[1].AddCompactionRecord(ctx, raw); err != nil {
				c.t.Fatal("accept:", err)
			}
		}
	}

	synctest.Wait()
	for _, way := range [][2]*crdtstate.State{{a.state, b.state}, {b.state, a.state}} {
		from, to := way[0], way[1]
		_, err := crdtstatetest.Deliver(ctx, to, from)
		c.say("deliver", a, b, err)
		if to.NeedsSnapshot(from.Epoch()) {
			if err = crdtstatetest.InstallSnapshot(ctx, to, from); err != nil && !errors.Is(err, crdtstate.ErrNotAcknowledged) {
				c.t.Fatal("install snapshot:", err)
			}
			c.say("install snapshot", a, b, err)
			synctest.Wait()
			_, err = crdtstatetest.Deliver(ctx, to, from)
			c.say("deliver again", a, b, err)
		}
		synctest.Wait()
	}
}

// say records an error for the output of a failed test. Only the last ten errors are
// kept.
func (c *testCluster) say(what string, a, b *testPeer, err error) {
	if err != nil {
		c.said = append(c.said, fmt.Sprintf("%s between %d and %d: %v", what, a.n, b.n, err))
		c.said = c.said[max(0, len(c.said)-10):]
	}
}

func (c *testCluster) seen(s *crdtstate.State, key string) (tags []string) {
	values, err := s.LiveValues(key)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, v := range values {
		pin, err := pinset.Check(key, v)
		if err != nil {
			c.t.Fatal(err)
		}
		tags = append(tags, pin.Name)
	}
	return tags
}

// write pins or unpins a random CID, and updates the expected result.
func (c *testCluster) write(p *testPeer) {
	if p.state == nil || !p.state.Authority().CanWrite(c.ID(p.n)) {
		return
	}
	pin := crdtstatetest.Pin(c.rng.Intn(10))
	key := pin.Key()
	seen := c.seen(p.state, key)
	op := crdtstatetest.UnpinOp(pin)
	if c.rng.Intn(100) < 60 {
		c.tags++
		pin.Name = fmt.Sprintf("tag %d", c.tags)
		op = crdtstatetest.PinOp(pin)
	}
	if _, err := p.state.Commit(context.Background(), op); err != nil {
		return // not acknowledged, because the change was rejected before it was signed
	}

	for _, tag := range seen {
		delete(c.alive[key], tag)
	}
	if op.Value != nil {
		if c.alive[key] == nil {
			c.alive[key] = map[string]bool{}
		}
		c.alive[key][pin.Name] = true
	}
}

// settle starts all peers, and syncs them until they have the same state.
func (c *testCluster) settle() {
	for _, p := range c.peers {
		p.away = false
		if p.state == nil {
			c.start(p)
		}
	}

	for range 8 {
		for i, a := range c.peers {
			for _, b := range c.peers[i+1:] {
				c.sync(a, b)
			}
		}
		for _, p := range c.peers {
			c.member(p)
		}
		time.Sleep(6 * time.Second)
		synctest.Wait()
	}
}

// verify compares the states of all peers with each other and with the expected result.
// If exact is false, removed pins may exist again. This can happen after a member was
// away for a long time and other members have signed its changes again.
func (c *testCluster) verify(seed int64, exact bool) {
	c.t.Helper()
	var states []*crdtstate.State
	for _, p := range c.peers {
		check(c.t, p.state)
		states = append(states, p.state)
	}

	agree(c.t, states...)
	for n := range 10 {
		key := crdtstatetest.Pin(n).Key()
		got := c.seen(states[0], key)
		slices.Sort(got)
		got = slices.Compact(got)
		want := slices.Sorted(maps.Keys(c.alive[key]))
		lost := slices.ContainsFunc(want, func(tag string) bool { return !slices.Contains(got, tag) })
		if lost || exact && !slices.Equal(got, want) {
			c.t.Fatalf("seed %d: pin %d has the tags %v, want %v", seed, n, got, want)
		}
	}

	snapshots := map[uint64]string{}
	for _, s := range states {
		info, err := s.Info()
		if err != nil {
			c.t.Fatal(err)
		}
		if g, ok := snapshots[info.Epoch]; ok && g != info.Snapshot {
			c.t.Fatalf("seed %d: two snapshots of epoch %d", seed, info.Epoch)
		}
		snapshots[info.Epoch] = info.Snapshot
		c.epochs = max(c.epochs, int(info.Epoch))
	}

	if len(snapshots) != 1 {
		c.t.Fatalf("seed %d: epochs %v", seed, snapshots)
	}
}

// step performs one random action. If hard is set, members can also go away, be removed,
// and come back.
func (c *testCluster) step(hard bool) {
	p := c.peers[c.rng.Intn(len(c.peers))]
	switch r := c.rng.Intn(100); {
	case r < 50:
		c.write(p)
	case r < 85:
		if q := c.peers[c.rng.Intn(len(c.peers))]; q != p && !p.away && !q.away {
			c.sync(p, q)
		}
	case r < 90:
		if p.state != nil {
			p.state.Compact()
		}
	case r < 93:
		c.stop(p)
		c.start(p)
		synctest.Wait()
	case r < 94:
		time.Sleep(6 * time.Second)
	case hard && r < 96:
		p.away = p.n != 0 && !p.away
	case hard && r < 98: // an admin removes an absent member
		if p.away && c.peers[0].state.Authority().IsMember(c.ID(p.n)) {
			c.remove(p)
		}
	case hard && r < 100:
		if p.state != nil && !p.away {
			c.member(p)
		}
	}
}

func (c *testCluster) remove(p *testPeer) {
	auth := c.peers[0].state.Authority()
	m, _ := auth.Member(c.ID(p.n))
	value, err := identity.CauseAdmin.Encode()
	if err != nil {
		c.t.Fatal(err)
	}
	key := identity.RemovalKey(c.ID(p.n), m.Incarnation, c.ID(0))
	c.Commit(c.peers[0].state, pinset.Op{Key: key, Value: value})
}

// seedsToTry returns the number of random seeds that each test uses.
func seedsToTry(t testing.TB) int { return cmp.Or(*epochSeeds, tiertest.Pick(t, 1, 12)) }

func playHistory(t *testing.T, seed int64, hard bool) (epochs int) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4, seed)
		c.gather()
		for range 400 {
			c.step(hard)
		}
		defer func() {
			for _, p := range c.peers {
				if t.Failed() && p.state != nil {
					info, err := p.state.Info()
					t.Logf("peer %d: %+v %v", p.n, info, err)
				}
				c.stop(p)
			}
			if t.Failed() {
				t.Log("seed", seed, "lately:", strings.Join(c.said, "\n"))
			}
		}()

		c.settle()
		c.verify(seed, !hard)
		epochs = c.epochs
	})
	return epochs
}

// There are random changes, network splits and restarts during compactions. In the end,
// all peers agree, have the same snapshot, and have exactly the pins that were
// acknowledged.
func TestCompactionKeepsPins(t *testing.T) {
	total := 0
	for seed := range tiertest.Seeds(*epochFrom, seedsToTry(t)) {
		total += playHistory(t, int64(seed), false)
	}
	t.Logf("%d histories, %d epochs", seedsToTry(t), total)
	if total < seedsToTry(t) && !tiertest.Searching() {
		t.Errorf("only %d epochs began in %d histories", total, seedsToTry(t))
	}
}

// In addition to random changes and restarts, members are away for several epochs, are
// removed, and come back. No acknowledged change is lost.
func TestCompactionWithAbsentMembers(t *testing.T) {
	total := 0
	for seed := range tiertest.Seeds(*epochFrom+1000, seedsToTry(t)) {
		total += playHistory(t, int64(seed), true)
	}
	t.Logf("%d histories, %d epochs", seedsToTry(t), total)
}
