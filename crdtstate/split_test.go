package crdtstate_test

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// Members write while they are split into random groups. After a full exchange, all
// members agree. The state of each member always matches its log.
func TestStatesAgreeAfterSplit(t *testing.T) {
	tiertest.Second(t, "writes long histories; TestStories has short ones")
	for _, tc := range []struct {
		store              string
		members, steps, in int
	}{
		{"memory", 5, 400, 6}, {"badger", 3, 120, 1}, {"pebble", 3, 120, 1},
	} {
		if !tiertest.All(t) {
			tc.steps = tc.steps / 2
			tc.in = min(tc.in, 2)
		}
		for seed := range tc.in {
			t.Run(fmt.Sprintf("%s/%d", tc.store, seed), func(t *testing.T) {
				c := crdtstatetest.New(t, tc.members)
				rng := rand.New(rand.NewSource(int64(seed)))
				split(t, c, members(t, c, tc.store), rng, tc.steps)
			})
		}
	}
}

// members does the same as Cluster.All, but uses the given kind of store.
func members(t testing.TB, c *crdtstatetest.Cluster, store string) []*crdtstate.State {
	if store == "memory" {
		return c.All()
	}
	states := make([]*crdtstate.State, len(c.Keys))
	for i := range states {
		cfg := c.Config(i)
		cfg.Store = store
		cfg.Dir = t.TempDir()
		states[i] = openOnDisk(t, cfg)
		if i > 0 {
			c.Pull(states[i], states[0])
		}
		c.Enter(states[i], i)
		for j := range i {
			c.Pull(states[j], states[i])
		}
	}
	return states
}

func split(t *testing.T, c *crdtstatetest.Cluster, s []*crdtstate.State, rng *rand.Rand, steps int) {
	side := make([]int, len(s))
	for step := range steps {
		i := rng.Intn(len(s))
		switch rng.Intn(10) {
		case 0: // change the groups
			for j := range side {
				side[j] = rng.Intn(3)
			}
		case 1, 2, 3, 4, 5:
			c.Commit(s[i], randomOps(rng, 1+rng.Intn(6), fmt.Sprint(step))...)
		default:
			if j := rng.Intn(len(s)); j != i && side[i] == side[j] {
				c.Pull(s[i], s[j])
			}
		}

		if step%10 == 0 {
			check(t, s[i])
		}
	}

	for range 2 {
		for i := range s {
			for j := range s {
				if i != j {
					c.Pull(s[i], s[j])
				}
			}
		}
	}

	for _, x := range s {
		check(t, x)
	}
	agree(t, s...)
	if n := len(s[0].Summary().Heads); n > len(s) {
		t.Errorf("%d heads of %d writers", n, len(s))
	}
}

// randomOps returns n random changes that pin and unpin CIDs for several owners.
func randomOps(rng *rand.Rand, n int, name string) []pinset.Op {
	var ops []pinset.Op
	for range n {
		p := crdtstatetest.Pin(rng.Intn(12))
		p.Owner = []string{"", "", "ann", "bob"}[rng.Intn(4)]
		p.Name = name
		p.Mode = pinset.Mode(rng.Intn(2))
		if rng.Intn(3) == 0 {
			ops = append(ops, crdtstatetest.UnpinOp(p))
		} else {
			ops = append(ops, crdtstatetest.PinOp(p))
		}
	}
	return ops
}

// The same deltas give the same state, in whatever order they arrive.
func TestOrderOfArrivalDoesNotMatter(t *testing.T) {
	tiertest.Second(t, "writes long histories; TestStories has short ones")
	c := crdtstatetest.New(t, 4)
	s := c.All()
	rng := rand.New(rand.NewSource(7))
	split(t, c, s, rng, 150)
	log, err := s[0].LogBlocks()
	if err != nil {
		t.Fatal(err)
	}

	// A delta with a wrong signature is refused at every position in the order.
	forged := forge(t, c, s[0], func(f *forgery) { f.key = outsiderKey(t) })
	for round := range tiertest.Pick(t, 2, 8) {
		x := c.Open(1)
		for _, b := range shuffled(rng, log) {
			if rng.Intn(20) == 0 {
				if n, err := receive(x, forged); n != 0 || err == nil {
					t.Fatalf("round %d: the forgery was admitted: %v", round, err)
				}
			}
			if n, err := receive(x, b.Raw); err != nil || n != 1 {
				t.Fatalf("round %d: block %s: %d, %v", round, b.CID, n, err)
			}
		}

		check(t, x)
		agree(t, s[0], x)
	}
}

// shuffled returns the blocks of a log in a random order, but each after its parents.
func shuffled(rng *rand.Rand, log []*blocklog.Block) []*blocklog.Block {
	var out []*blocklog.Block
	placed := map[string]bool{}
	rest := slices.Clone(log)
	for len(rest) > 0 {
		var ready []int
		for i, b := range rest {
			if !slices.ContainsFunc(b.Parents, func(p cid.Cid) bool { return !placed[p.KeyString()] }) {
				ready = append(ready, i)
			}
		}
		i := ready[rng.Intn(len(ready))]
		out = append(out, rest[i])
		placed[rest[i].CID.KeyString()] = true
		rest = slices.Delete(rest, i, i+1)
	}
	return out
}

// receive delivers encoded blocks to a state. The last one is announced as the head.
func receive(s *crdtstate.State, raws ...[]byte) (int, error) {
	return receiveHeads(s, nil, raws...)
}

func identityKey(c *crdtstatetest.Cluster) string { return identity.MemberKey(c.ID(0)) }

func nextRecord(c *crdtstatetest.Cluster) identity.Record {
	r := c.Record(0)
	r.Seq++
	return r
}

// Three members have pinned the same CIDs at the same time. One call of Commit removes
// all of these pins, even if the tombstones do not fit into one delta.
func TestRemovalRemovesAllValues(t *testing.T) {
	tiertest.Second(t, "writes thousands of changes")
	c := crdtstatetest.New(t, 3)
	s := c.All()
	var unpins []pinset.Op
	for _, x := range s {
		var ops []pinset.Op
		for i := range crdtstate.MaxOps {
			ops = append(ops, crdtstatetest.PinOp(crdtstatetest.Pin(i)))
		}
		c.Commit(x, ops...)
	}

	for i := range crdtstate.MaxOps {
		unpins = append(unpins, crdtstatetest.UnpinOp(crdtstatetest.Pin(i)))
	}
	c.Pull(s[0], s[1])
	c.Pull(s[0], s[2])
	r := c.Commit(s[0], unpins...)
	if n := s[0].Summary().Count; n != 0 {
		t.Errorf("%d pins after all were removed", n)
	}
	if heads := s[0].Summary().Heads; len(heads) != 1 || heads[0] != r.Head || s[0].Vector()[c.ID(0)].Seq != r.Seq {
		t.Errorf("receipt %+v, heads %v", r, heads)
	}

	check(t, s[0])
	c.Pull(s[1], s[0])
	agree(t, s[0], s[1])
}

// One member pins a CID without an expiry date, and another one pins it for an hour at
// the same time. After this hour, the first pin stays.
func TestExpiryKeepsLongerPins(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.All()
	lasting := crdtstatetest.Pin(1)
	brief := lasting
	brief.Name = "brief"
	brief.ExpireAt = lasting.Created.Add(time.Hour)
	expired := pinset.Op{Key: lasting.Key(), ExpiredAt: brief.ExpireAt.Add(time.Minute)}
	wantName := func(when, want string) {
		t.Helper()
		for i, s := range s {
			p, err := s.Pin(t.Context(), lasting.CID, "")
			isRight := err == nil && p.Name == want
			if want == "" {
				isRight = pinset.KindOf(err) == pinset.KindNotFound
			}
			if !isRight {
				t.Errorf("%s, member %d has the pin %q (%v), want %q", when, i, p.Name, err, want)
			}
		}
	}

	meet := func() { c.Pull(s[0], s[1]); c.Pull(s[1], s[0]) }

	c.Commit(s[0], crdtstatetest.PinOp(lasting))
	c.Commit(s[1], crdtstatetest.PinOp(lasting))
	c.Commit(s[1], crdtstatetest.PinOp(brief)) // wins, because its history is longer
	meet()
	wantName("after the split", "brief")
	c.Commit(s[1], expired)
	meet()
	wantName("after the hour", lasting.Name)

	c.Commit(s[0], crdtstatetest.PinOp(brief))
	c.Commit(s[0], crdtstatetest.PinOp(lasting), expired)
	meet()
	wantName("if the pin is prolonged in the last moment", lasting.Name)

	c.Commit(s[0], crdtstatetest.PinOp(brief))
	c.Commit(s[0], expired)
	meet()
	wantName("if nobody wants to keep the pin", "")
}

// A pin replaces another one. If a member pins the old CID again before it is removed, the
// old pin stays.
func TestRemovalKeepsNewerPins(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.All()
	old, next := crdtstatetest.Pin(1), crdtstatetest.Pin(2)
	c.Commit(s[0], crdtstatetest.PinOp(old))
	c.Pull(s[1], s[0])
	replaced := c.Commit(s[0], crdtstatetest.PinOp(next))
	c.Commit(s[1], crdtstatetest.PinOp(old))
	c.Pull(s[0], s[1])
	c.Commit(s[0], pinset.Op{Key: old.Key(), Before: replaced.Head})
	if _, err := s[0].Pin(t.Context(), old.CID, ""); err != nil {
		t.Errorf("pinned again after the replacement: %v", err)
	}

	replaced = c.Commit(s[0], crdtstatetest.PinOp(next))
	c.Commit(s[0], pinset.Op{Key: old.Key(), Before: replaced.Head})
	if _, err := s[0].Pin(t.Context(), old.CID, ""); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("not pinned again: %v, want KindNotFound", err)
	}
}

// A member decides to end `pin update`, and a user pins the old CID again before the commit.
func TestPinThatIsNoLongerReplacedStays(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	again, replaced := crdtstatetest.Pin(1), crdtstatetest.Pin(2)
	replaced.Notes = &pinset.Notes{ReplacedBy: crdtstatetest.CID(3).String()}
	c.Commit(s, crdtstatetest.PinOp(again), crdtstatetest.PinOp(replaced))
	c.Commit(s, pinset.Op{Key: again.Key(), IfReplaced: true}, pinset.Op{Key: replaced.Key(), IfReplaced: true})
	if _, err := s.Pin(t.Context(), again.CID, ""); err != nil || s.Summary().Count != 1 {
		t.Errorf("%d pins, want only the one that is not replaced: %v", s.Summary().Count, err)
	}
}
