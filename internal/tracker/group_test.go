package tracker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// groupRig is a tracker on a node with an owner. Another node has real blocks, and also plays the members.
type groupRig struct {
	*rig
	source *ipfsclienttest.Fake
	made   int

	mu     sync.Mutex
	listed []cid.Cid // the CIDs in all lists for Bitswap
}

func newGroupRig(t *testing.T) *groupRig {
	g := &groupRig{rig: newRig(t)}
	g.world = &ipfsclienttest.World{Open: true}
	g.source = g.world.Node()
	g.node = g.world.NodeWith(ipfsclienttest.Config{HasOwner: true})
	g.cfg.Members = g
	g.cfg.KeepsUnpinned = true
	g.deps = func(d *Deps) { d.Node = listingNode{g.node, g} }
	t.Cleanup(func() { g.stop() })
	return g
}

func (g *groupRig) SmallBlocks(ctx context.Context, wants []pinset.WantedBlock, got func(blocks.Block)) bool {
	for _, w := range wants {
		if data, err := g.source.LocalBlock(ctx, w.CID); err == nil {
			b, _ := blocks.NewBlockWithCid(data, w.CID)
			got(b)
		}
	}
	return true
}

type listingNode struct {
	*ipfsclienttest.Fake
	g *groupRig
}

func (n listingNode) FetchBlocks(ctx context.Context, cids []cid.Cid, patience time.Duration) iter.Seq[blocks.Block] {
	n.g.mu.Lock()
	n.g.listed = append(n.g.listed, cids...)
	n.g.mu.Unlock()
	return n.Fake.FetchBlocks(ctx, cids, patience)
}

// item returns a pin, without a size, of a new file in blocks of 1 KiB.
func (g *groupRig) item(size int) pinset.Pin {
	g.made++
	name := fmt.Sprint("item ", g.made)
	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(ipfsclienttest.Noise(name, size))})
	var root cid.Cid
	for a, err := range g.source.Add(context.Background(), dir, pinset.AddOptions{CIDVersion: g.made % 2, Chunker: "size-1024"}, "there") {
		if err != nil {
			g.t.Fatal(err)
		}
		root = a.CID
	}
	return pinAt(root, name)
}

func (g *groupRig) items(n, size int) (pins []pinset.Pin) {
	for range n {
		pins = append(pins, g.item(size))
	}
	return pins
}

// wantCopies checks that each pin has a whole copy with its own name and its true size.
func (g *groupRig) wantCopies(pins []pinset.Pin) {
	g.t.Helper()
	for _, p := range pins {
		g.wantPinned(p.CID, "recursive "+g.PinName(p.Name))
		size, err := g.node.DAGSize(context.Background(), p.CID, pinset.Recursive)
		if l := g.wantStatus(p.CID, pinset.StatusPinned); err != nil || l.Size != size.Bytes {
			g.t.Fatalf("%s has %d bytes in the ledger, and %d on the node (%v)", p.Name, l.Size, size.Bytes, err)
		}
	}
}

func TestSmallItemsTravelAsGroups(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newGroupRig(t)
		g.start()
		settle(time.Second)

		pins := slices.Concat(g.items(200, 500), g.items(50, 5000))
		for i := range pins[:100] {
			pins[i].Size = 500
		}
		g.sets.pin(pins...)
		settle(time.Second)

		if groups, questions := g.node.Calls(ipfsclienttest.OpPinGroup), g.node.Calls(ipfsclienttest.OpPinOf); groups > 4 || questions > 20 {
			t.Errorf("%d items took %d groups and %d lookups", len(pins), groups, questions)
		}
		g.wantCopies(pins)
	})
}

func TestQueueShowsAGroupAsOneFetch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newGroupRig(t)
		g.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(10*time.Second), ipfsclienttest.OpPinGroup)})
		g.start()
		settle(time.Second)
		g.sets.pin(g.items(50, 500)...)
		settle(time.Second)

		q, err := g.Queue(t.Context(), 3)
		if err != nil || len(q.Running) != 1 || len(q.Ready) != 3 || q.Waiting != 49 {
			t.Fatalf("%d run, and %d of %d waiting ones are shown (%v); want 1, 3 and 49", len(q.Running), len(q.Ready), q.Waiting, err)
		}
		if got := q.Running[0].Status; got != pinset.StatusPinning.String() {
			t.Errorf("the running item is %s", got)
		}
	})
}

func TestOneItemGoesAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newGroupRig(t)
		g.start()
		settle(time.Second)

		for range 10 {
			p := g.item(500)
			g.sets.pin(p)
			settle(time.Millisecond)
			g.wantCopies([]pinset.Pin{p})
		}
	})
}

func TestOddItemsLeaveTheirGroupAndDelayNoOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newGroupRig(t)
		g.start()
		settle(time.Second)

		small := g.items(90, 500)
		large, liar := g.item(300<<10), g.item(300<<10)
		liar.Size = 100
		secret := pinAt(ipfsclienttest.CID(1000), "lost upload").WithUploaded(true)
		secret.Size = 100
		g.sets.pin(append(small, large, liar, secret)...)
		for i := range 10 {
			g.sets.pin(pinAt(ipfsclienttest.CID(uint64(i)), "dead"))
		}

		settle(time.Second)
		g.wantCopies(small)
		settle(time.Minute)
		g.wantCopies([]pinset.Pin{large, liar})
		g.wantStatus(ipfsclienttest.CID(0), pinset.StatusWaiting)
		if len(g.listed) == 0 || slices.Contains(g.listed, secret.CID) {
			t.Errorf("the lists for Bitswap have %d CIDs; want some, but not that of an upload", len(g.listed))
		}
	})
}

func TestGroupsLeaveTheOwnersPins(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newGroupRig(t)
		pins := g.items(30, 500)
		listed, recent := pins[10].CID, pins[20].CID
		g.ownerPins(listed, pinset.Recursive, "mine")
		g.start()
		settle(time.Second)
		g.ownerPins(recent, pinset.Recursive, "mine")

		g.sets.pin(pins...)
		settle(time.Second)
		if e, err := g.account.Get(t.Context(), pinset.V1(listed)); err != nil || !e.Beside {
			t.Errorf("the copy beside the owner's pin takes lent space: %+v, %v", e, err)
		}

		for _, p := range pins {
			g.sets.unpin(p.CID, "")
		}
		settle(time.Minute)
		g.wantPinned(listed, "recursive mine")
		g.wantPinned(recent, "recursive mine")
		g.wantPinned(pins[0].CID, "")
	})
}

// TestGroupsSurviveFaults kills the tracker, fails the node's pins and collects garbage in the middle of groups.
func TestGroupsSurviveFaults(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				dice := rand.New(rand.NewPCG(seed, 0))
				g := newGroupRig(t)
				var failing sync.Map
				g.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(func(ctx context.Context, c ipfsclienttest.Call) error {
					if g.node.Holds(c.CID) {
						t.Errorf("%s is pinned again, for which Kubo removes the pin first", c.CID)
					}
					if _, fails := failing.LoadAndDelete(c.CID); fails {
						return errors.New("broken")
					}
					return ipfsclienttest.Slow(3*time.Millisecond)(ctx, c)
				}, ipfsclienttest.OpPin)})
				g.start()

				var pins []pinset.Pin
				for range 6 {
					more := g.items(5+dice.IntN(40), 100+dice.IntN(3000))
					failing.Store(more[dice.IntN(len(more))].CID, true)
					pins = append(pins, more...)
					g.sets.pin(more...)
					time.Sleep(time.Duration(dice.IntN(250)) * time.Millisecond)

					if dice.IntN(2) == 0 {
						g.kill()
						g.start()
					} else {
						for _, err := range g.node.GC(t.Context()) {
							if err != nil {
								t.Fatal(err)
							}
						}
					}
				}
				settle(time.Hour)
				g.wantCopies(pins)
				if g.node.Calls(ipfsclienttest.OpPinGroup) == 0 {
					t.Error("no group has run")
				}

				for _, p := range pins {
					g.sets.unpin(p.CID, "")
				}
				settle(time.Hour)
				for p, err := range g.node.Pins(t.Context()) {
					t.Errorf("the ledger does not know the pin %q (%v)", p.Name, err)
				}
			})
		})
	}
}

func TestGroupsStayWithinTheLimits(t *testing.T) {
	const items, size = 400, 200 << 10
	for _, limit := range []string{"space", "traffic"} {
		t.Run(limit, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				const most = 72 << 20 // groups run for a while, and then must leave the rest to single fetches
				g := newGroupRig(t)
				if limit == "space" {
					g.cfg.Lent = func() uint64 { return most }
				} else {
					g.cfg.TrafficLimits = func() TrafficLimits { return TrafficLimits{Day: most} }
				}
				g.start()
				settle(time.Second)

				var pins []pinset.Pin
				for i := range items {
					b := blocks.NewBlock(ipfsclienttest.Noise(fmt.Sprint(i), size))
					raw, _ := blocks.NewBlockWithCid(b.RawData(), pinset.BlockCID(b.Cid()))
					p := pinAt(raw.Cid(), "x")
					p.Size = size
					pins = append(pins, p)
					if err := g.source.PinGroup(t.Context(), []blocks.Block{raw}, nil); err != nil {
						t.Fatal(err)
					}
				}
				g.sets.pin(pins...)
				settle(time.Minute)

				held := len(slices.DeleteFunc(pins, func(p pinset.Pin) bool { return !g.node.Has(p.CID) })) * size
				if held > most || held < most*9/10 || g.node.Calls(ipfsclienttest.OpPinGroup) == 0 {
					t.Errorf("the node has %d bytes after %d groups, want nearly %d", held, g.node.Calls(ipfsclienttest.OpPinGroup), most)
				}
			})
		})
	}
}

// A group reserves a largest block for each item of unknown size, which a small member needs for other fetches.
func TestGroupsLeaveTheLastSpaceAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newGroupRig(t)
		g.cfg.Lent = func() uint64 { return 60 << 20 }
		g.start()
		settle(time.Second)

		pins := g.items(100, 500)
		g.sets.pin(pins...)
		settle(time.Minute)
		g.wantCopies(pins)
		if n := g.node.Calls(ipfsclienttest.OpPinGroup); n > 0 {
			t.Errorf("%d groups have run", n)
		}
	})
}
