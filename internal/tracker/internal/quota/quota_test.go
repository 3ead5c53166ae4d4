package quota

import (
	"context"
	"math/bits"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func newQuota(lent, used uint64) *DiskQuota {
	q := NewDiskQuota(func() uint64 { return lent }, 0)
	q.UpdateUsed(nil, 0, used)
	return q
}

// Space that is reserved for one fetch is not available to another.
func TestReservedSpaceIsNotAvailableToOthers(t *testing.T) {
	q := newQuota(100, 0)
	var x, y Reservation
	if _, ok := q.Reserve(&x, 0, 60); !ok {
		t.Fatal("60 of 100 refused")
	}
	if left, ok := q.Reserve(&y, 0, 60); ok || left != 40 {
		t.Errorf("60 more of 100: %v, %d left", ok, left)
	}
	switch s := q.Space(&y, 0); {
	case s.Used != 60:
		t.Errorf("Used = %v, want 60", s.Used)
	case s.Lent != 100:
		t.Errorf("Lent = %v, want 100", s.Lent)
	case !s.Over(41):
		t.Error("Over(41) = false, want true")
	case s.Over(40):
		t.Error("Over(40) = true, want false")
	}

	q.Release(&x)
	if _, ok := q.Reserve(&y, 0, 60); !ok {
		t.Error("refused although it is free again")
	}
}

// When a fetched item is recorded, its bytes come from its reservation and do not count
// twice.
func TestGrowthIsCoveredByReservation(t *testing.T) {
	p := newQuota(100, 0)
	var c Reservation
	p.Reserve(&c, 0, 60)
	p.UpdateUsed(&c, 0, 50)
	if p.Left() != 40 || p.Size(&c) != 60 {
		t.Errorf("%d left, %d claimed", p.Left(), p.Size(&c))
	}
	if used, reserved := p.Used(); used != 0 || reserved != 60 {
		t.Errorf("held %d, reserved %d while it comes", used, reserved)
	}
	if !p.Extend(&c, 100) || p.Extend(&c, 101) {
		t.Error("it may have all, and not more")
	}

	p.UpdateUsed(&c, 50, 20)
	p.Release(&c)
	if used, reserved := p.Used(); used != 20 || reserved != 0 || p.Left() != 80 {
		t.Errorf("held %d, reserved %d, %d left", used, reserved, p.Left())
	}
}

// Fetches make random reservations. The sum never exceeds the quota.
func TestRandomReservations(t *testing.T) {
	for seed := range tiertest.Seeds(0, uint64(50)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		q := newQuota(1000, 0)
		claims := make([]Reservation, 9)
		used := make([]uint64, len(claims)) // bytes used by the item of each reservation
		for range 2000 {
			i := rng.IntN(len(claims))
			c := &claims[i]
			n := rng.Uint64N(600)
			switch rng.IntN(6) {
			case 0:
				q.Release(c)
				q.Reserve(c, used[i], n)
			case 1:
				q.Extend(c, n)
			case 2, 3:
				q.Declare(c, n)
			case 4: // the item has arrived, at least in part
				if !c.active {
					continue
				}
				now := rng.Uint64N(q.Size(c) + 1)
				q.UpdateUsed(c, used[i], now)
				used[i] = now
			case 5:
				q.Release(c)
				q.UpdateUsed(nil, used[i], 0)
				used[i] = 0
			}

			var sum, had uint64
			for i := range claims {
				sum += max(used[i], q.Size(&claims[i]))
				had += used[i]
			}

			if sum > 1000 || q.Left() > 1000-sum {
				t.Fatalf("seed %d: %d of 1000 are given away, %d are left", seed, sum, q.Left())
			}
		}

		for i := range claims {
			q.Release(&claims[i])
		}
		sum, reserved := q.Used()
		if reserved != 0 {
			t.Fatalf("seed %d: %d reserved by nobody", seed, reserved)
		}

		var want uint64
		for _, n := range used {
			want += n
		}

		if sum != want {
			t.Fatalf("seed %d: %d held, want %d", seed, sum, want)
		}
	}
}

// If an item is smaller than recorded, Used returns the correct size even before the
// reservation ends.
func TestItemSmallerThanRecorded(t *testing.T) {
	p := newQuota(100, 10)
	var c Reservation
	if _, ok := p.Reserve(&c, 10, 10); !ok {
		t.Fatal("no room for what is here")
	}
	p.UpdateUsed(&c, 10, 3)
	for range 2 {
		if used, reserved := p.Used(); used != 3 || reserved != 0 {
			t.Errorf("%d held, %d reserved, want 3 and none", used, reserved)
		}
		p.Release(&c)
	}
}

// diskTold is a RepoStater that reports the free space sent to it.
type diskTold chan uint64

func (d diskTold) RepoStat(context.Context) (pinset.RepoStat, error) {
	return pinset.RepoStat{Free: <-d}, nil
}

// A disk statistic that arrives late does not replace a newer one. Bytes received in the
// meantime still count as not included.
func TestOutdatedDiskStatisticIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewDiskQuota(func() uint64 { return 1000 }, 100)
		ask := func() (diskTold, <-chan error) {
			d := make(diskTold)
			done := make(chan error, 1)
			go func() { done <- r.Refresh(t.Context(), d) }()
			synctest.Wait()
			return d, done
		}

		late, ended := ask()
		time.Sleep(2 * time.Second)
		r.Expire()
		soon, over := ask()
		soon <- 1000
		if err := <-over; err != nil {
			t.Error(err)
		}

		var c Reservation
		r.Reserve(&c, 0, 950)
		r.Received(&c, 950)
		late <- 5000
		if err := <-ended; err != nil || !r.MayBeBelowReserve() {
			t.Errorf("%v; 950 of 1000 have come, 100 stay free, and it is not scarce", err)
		}

		time.Sleep(2 * time.Second)
		r.Expire()
		next, over := ask()
		r.Received(&c, 990)
		next <- 130
		if err := <-over; err != nil || !r.MayBeBelowReserve() {
			t.Errorf("%v; 40 may have come since the answer of 130, and it is not scarce", err)
		}
		if free, _, scarce := r.BelowReserve(); scarce {
			t.Errorf("%d are free, and 100 make it scarce", free)
		}
	})
}

// blockNode is a node whose items are sets of 64 blocks of one byte. Items can share
// blocks.
type blockNode struct{ blocks uint64 }

func (n *blockNode) RepoStat(context.Context) (pinset.RepoStat, error) {
	return pinset.RepoStat{Used: uint64(bits.OnesCount64(n.blocks)), Exact: true}, nil
}

// Items that share blocks are fetched, interrupted and removed in random order. The node
// never stores more blocks than the quota allows, although the sizes of the items can add
// up to more.
func TestSharedBlocksNeverExceedQuota(t *testing.T) {
	const lent = 30
	type item struct {
		c            Reservation
		blocks, here uint64 // all blocks of the item, and those that a fetch has stored
		used         uint64
		fetching     bool
	}

	var most uint64 // largest sum of the sizes of all items
	for seed := range tiertest.Seeds(0, uint64(200)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		q := newQuota(lent, 0)
		node := &blockNode{}
		items := make([]item, 8)
		for i := range items {
			items[i].blocks = rng.Uint64() & rng.Uint64()
		}

		for range 500 {
			it := &items[rng.IntN(len(items))]
			size := uint64(bits.OnesCount64(it.blocks))
			switch rng.IntN(8) {
			case 0:
				if err := q.Refresh(t.Context(), node); err != nil {
					t.Fatal(err)
				}
			case 1, 2: // start a fetch, and record how much it may receive
				if it.fetching || it.here == it.blocks {
					continue
				}
				if it.blocks&^node.blocks == 0 {
					_ = q.Refresh(t.Context(), node)
					q.NoteStored(&it.c, size)
				}
				if _, it.fetching = q.Reserve(&it.c, it.used, size); it.fetching {
					q.UpdateUsed(&it.c, it.used, size)
					it.used = size
				} else {
					q.Release(&it.c)
				}
			case 3, 4, 5: // more blocks arrive
				if it.fetching {
					it.here |= it.blocks & rng.Uint64()
				}
			case 6: // the fetch succeeds or is interrupted
				if it.fetching && rng.IntN(2) == 0 {
					it.here = it.blocks
				}
				q.Release(&it.c)
				it.fetching = false
			case 7:
				q.Release(&it.c)
				q.UpdateUsed(nil, it.used, 0)
				it.used = 0
				it.here = 0
				it.fetching = false
			}

			var sum uint64
			node.blocks = 0
			for _, it := range items {
				node.blocks |= it.here
				sum += it.used
			}

			most = max(most, sum)
			if used := bits.OnesCount64(node.blocks); used > lent {
				t.Fatalf("seed %d: %d blocks are stored, %d are allowed", seed, used, lent)
			}
		}
	}

	if most <= lent && !tiertest.Searching() {
		t.Errorf("the sizes of the items add up to at most %d blocks; items that share blocks were refused", most)
	}
}

// The node already has an item that is not pinned yet. While pinfold pins the item, a
// garbage collection deletes its data, and the node fetches the data again.
func TestStoredItemIsDeletedAndFetchedAgain(t *testing.T) {
	const pinned, item, next = 0xfff, 0x1f << 20, 0xff << 30 // sets of 12, 5 and 8 blocks
	q := newQuota(20, 20)                                    // the sizes of the pinned items add up to 20
	node := &blockNode{pinned | item}
	refresh := func() {
		if err := q.Refresh(t.Context(), node); err != nil {
			t.Fatal(err)
		}
	}

	refresh()
	var c Reservation
	q.NoteStored(&c, 5)
	if _, ok := q.Reserve(&c, 0, 5); !ok {
		t.Fatal("no space for data that the node already has")
	}

	q.UpdateUsed(&c, 0, 5)
	node.blocks = pinned
	refresh()
	node.blocks = pinned | item
	q.Release(&c)
	if !q.Fresh() {
		refresh()
	}
	if _, ok := q.Reserve(&Reservation{}, 0, 8); ok {
		t.Errorf("%d blocks are allowed, want at most 20", bits.OnesCount64(node.blocks|next))
	}
}

// A fetch that finds no provider must not keep its space from others.
func TestSuspendedReservationIsAvailableToOthers(t *testing.T) {
	q := newQuota(100, 0)
	var x, y Reservation
	q.Reserve(&x, 0, 60)
	q.Extend(&x, 10)
	q.Suspend(&x)
	if _, ok := q.Reserve(&y, 0, 90); !ok || q.Left() != 0 {
		t.Fatalf("90 of 100 beside a granted block of 10: %v, %d left", ok, q.Left())
	}
	if q.Extend(&x, 20) {
		t.Error("the first fetch continues without space")
	}

	q.Release(&y)
	if !q.Extend(&x, 20) || q.Left() != 40 {
		t.Errorf("after the first fetch has continued, %d are left", q.Left())
	}
}

func TestDeclaredSizeIsReservedAsDataArrives(t *testing.T) {
	const mib = 1 << 20
	q := newQuota(1000*mib, 0)
	var x, y Reservation
	q.Reserve(&x, 50*mib, 0) // an earlier attempt has left 50 MiB
	if q.Declare(&x, 1001*mib) || !q.Declare(&x, 900*mib) {
		t.Fatal("a declared size must be refused exactly if it does not fit")
	}

	for _, step := range []struct{ received, size uint64 }{{0, 58}, {50, 58}, {51, 74}, {60, 218}} {
		if _, over := q.Received(&x, step.received*mib); over || q.Size(&x) != step.size*mib {
			t.Errorf("after %d MiB: %d MiB used or reserved, want %d; over: %t", step.received, q.Size(&x)/mib, step.size, over)
		}
	}

	if _, ok := q.Reserve(&y, 0, 700*mib); !ok {
		t.Fatal("the declared size keeps space from another item")
	}
	if _, over := q.Received(&x, 70*mib); !over {
		t.Error("the fetch continues although its declared size no longer fits")
	}

	q.Release(&x)
	if q.Declared() != 0 {
		t.Errorf("%d bytes are declared by nobody", q.Declared())
	}
}

func TestFetchesThatGetDataDoNotDeclareTheSameSpace(t *testing.T) {
	const mib = 1 << 20
	q := newQuota(1000*mib, 0)
	var x, y Reservation
	q.Reserve(&x, 0, 0)
	q.Reserve(&y, 0, 0)
	if !q.Declare(&x, 600*mib) || q.Declare(&y, 600*mib) {
		t.Fatal("exactly the first size must fit")
	}

	q.StandStill(&x)
	if !q.Declare(&y, 600*mib) {
		t.Error("a fetch that stands still keeps its declared size from another one")
	}
	q.Received(&x, mib)
	if q.Awaited(&y) == 0 {
		t.Error("the declared size does not count again after new data")
	}
}
