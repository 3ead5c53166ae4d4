package tracker

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const mb = uint64(1e6)

// quotaTest is a node that lends 100 MB and whose owner adds files too.
// The test checks every byte when it arrives.
type quotaTest struct {
	*rig
	t   *testing.T
	rng *rand.Rand

	mu     sync.Mutex
	wanted map[cid.Cid]bool   // CIDs that the cluster pins
	here   map[cid.Cid]uint64 // bytes on the node, by CIDs that the cluster pins or has pinned
	sum    uint64             // bytes of the CIDs that are wanted or still pinned
	most   uint64
}

const (
	lentBytes = 100 * mb
	ownersOwn = 1 << 40 // CIDs from this number on belong to the owner
	nobodys   = 1 << 41 // CIDs from this number on are not pinned by anyone
)

// lentSize returns the size of the n-th DAG, from 1 KB to 60 MB. Each order of magnitude
// is equally frequent.
func lentSize(n uint64) uint64 {
	rng := rand.New(rand.NewPCG(n, 7))
	return uint64(1000 * math.Exp(rng.Float64()*math.Log(60_000)))
}

func newLentHome(t *testing.T, seed uint64, opaque bool) *quotaTest {
	h := &quotaTest{rig: newRig(t), t: t, rng: rand.New(rand.NewPCG(seed, 1)), wanted: map[cid.Cid]bool{}, here: map[cid.Cid]uint64{}}
	numbers := map[cid.Cid]uint64{}
	var mu sync.Mutex
	number := func(c cid.Cid) (uint64, bool) {
		mu.Lock()
		defer mu.Unlock()
		n, ok := numbers[c]
		return n, ok
	}

	for i := range uint64(4000) {
		numbers[testCID(i)] = i
		numbers[testCID(ownersOwn+i)] = ownersOwn + i
	}

	h.world.SimulatedDAG = func(c cid.Cid) (pinset.Progress, bool) {
		n, ok := number(c)
		size := lentSize(n)
		return pinset.Progress{Blocks: 1 + size/262144, Bytes: size}, ok
	}

	h.node = h.world.NodeWith(ipfsclienttest.Config{Speed: 20 * mb, Block: 262144, DeleteOnUnpin: true, HideSize: opaque, Watch: func(c cid.Cid, bytes uint64) {
		if n, _ := number(c); n < ownersOwn {
			h.watch(c, bytes)
		}
	}})

	h.cfg.Lent = func() uint64 { return lentBytes }
	return h
}

func (h *quotaTest) watch(c cid.Cid, bytes uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	was := h.here[c]
	if !h.wanted[c] && bytes > was {
		return // the fetch is being cancelled
	}

	h.here[c] = bytes
	h.sum += bytes - was
	if bytes == 0 {
		delete(h.here, c)
	}

	h.most = max(h.most, h.sum)
	if h.sum > lentBytes {
		if h.t.Failed() {
			return
		}
		h.tell()
		h.t.Errorf("%d bytes of %d after %d of %s (%d)", h.sum, lentBytes, bytes, c, was)
	}
}

// tell logs items whose recorded size is less than the bytes on the node. The caller must
// hold h.mu.
func (h *quotaTest) tell() {
	held, reserved := h.account.Used()
	h.t.Logf("%d bytes held, %d reserved", held, reserved)
	for it := range h.account.All(context.Background()) {
		if c := it.CID; h.here[c] > it.Entry.UsedBytes() {
			h.t.Logf("%s: %d bytes, wanted %v, %+v", c, h.here[c], h.wanted[c], it.Entry)
		}
	}
}

// pin pins the n-th DAG. The pin's size is correct, too small or unknown.
func (h *quotaTest) pin(n uint64) {
	p := pinAt(testCID(n), fmt.Sprint(n))
	switch k := h.rng.IntN(10); {
	case k < 4:
		p.Size = lentSize(n)
	case k == 4:
		p.Size = 1 + lentSize(n)/3
	}
	h.mu.Lock()
	h.wanted[p.CID] = true
	h.mu.Unlock()
	h.sets.pin(p)
}

// unpin removes a random pin. Blocks of fetches that did not finish are garbage from then
// on.
func (h *quotaTest) unpin() {
	all := h.sets.all()
	if len(all) == 0 {
		return
	}

	p := all[h.rng.IntN(len(all))]
	pinned := h.pinned(p.CID) != ""
	h.mu.Lock()
	defer h.mu.Unlock()

	h.sets.unpin(p.CID, "")
	delete(h.wanted, p.CID)
	if !pinned {
		h.sum -= h.here[p.CID]
		delete(h.here, p.CID)
	}
}

func (h *quotaTest) event(n uint64) {
	h.pin(n)
	switch h.rng.IntN(12) {
	case 0, 1, 2, 3:
		h.unpin()
	case 4, 5:
		go h.ownerPins(testCID(ownersOwn+n), pinset.Recursive, "mine") // at the same time as everything else
	case 6:
		h.sets.pin(pinAt(testCID(nobodys+n), "nobody has it"))
	case 7:
		h.kill()
		h.start()
	}
	settle(time.Duration(h.rng.IntN(4000)) * time.Millisecond)
}

// The node never stores a byte more than the disk quota, whatever the cluster pins. Sizes
// are known, unknown or too small, and the node's owner adds files too.
func TestNeverAByteOverWhatIsLent(t *testing.T) {
	pins := tiertest.Pick(t, 150, 500)
	seeds := tiertest.Pick[uint64](t, 1, 3)
	for seed := range tiertest.Seeds(0, seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) { playLent(t, seed, pins) })
		})
	}
}

func playLent(t *testing.T, seed uint64, pins int) {
	h := newLentHome(t, seed, seed%2 == 1)
	h.start()
	defer func() { h.stop() }()
	for n := range uint64(pins) {
		h.event(n)
		if t.Failed() {
			return
		}
	}

	settle(6 * time.Hour)
	h.mu.Lock()
	t.Logf("at most %d, at the end %d of %d bytes", h.most, h.sum, lentBytes)
	if h.most < lentBytes*9/10 {
		t.Errorf("never more than %d of %d bytes were used", h.most, lentBytes)
	}

	h.mu.Unlock()
	h.checkEnd()
}

// checkEnd checks that only items that do not fit are refused, and that the usage figures
// are correct.
func (h *quotaTest) checkEnd() {
	used := uint64(0)
	booked := h.Stats().Used
	for p, err := range h.node.Pins(context.Background()) {
		if err != nil {
			h.t.Fatal(err)
		}
		if ledger.PinPrefix(testMark).Matches(p.Name) {
			size, err := h.node.DAGSize(context.Background(), p.CID, p.Mode)
			if err != nil {
				h.t.Fatal(err)
			}
			used += size.Bytes
		}
	}

	if used > booked {
		h.t.Errorf("the pins hold %d bytes, and only %d are booked", used, booked)
	}
	for l, err := range h.All(context.Background()) {
		if err != nil {
			h.t.Fatal(err)
		}
		if size, ok := h.world.SimulatedDAG(l.CID); ok && l.Status != pinset.StatusPinned && size.Bytes+booked+pinset.MaxBlock <= lentBytes {
			h.t.Errorf("%s: %s (%s), and it has %d bytes where %d of %d are used", l.CID, l.Status, l.Error, size.Bytes, booked, lentBytes)
		}
	}
}
