package tracker

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/ipfsnode"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func embeddedNode(t *testing.T) *ipfsnode.Node {
	t.Helper()
	return embeddedNodeIn(t, t.TempDir())
}

func embeddedNodeIn(t *testing.T, dir string) *ipfsnode.Node {
	t.Helper()
	n, err := ipfsnode.New(ipfsnode.Config{
		Dir: dir, Blocks: filepath.Join(dir, "blocks"), Listen: []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0")}, Allowed: func(peer.ID) bool { return true },
		StorageMax: func() uint64 { return 1 << 50 }, Public: func() bool { return false }, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return n
}

// bringIn adds a file of size random bytes.
func bringIn(t *testing.T, n *ipfsnode.Node, rng *rand.ChaCha8, size int, pinName string) (root cid.Cid) {
	t.Helper()
	raw := make([]byte, size)
	_, _ = rng.Read(raw)
	dir := files.NewSliceDirectory([]files.DirEntry{files.FileEntry("f", files.NewReaderFile(bytes.NewReader(raw)))})
	for a, err := range n.Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1}, pinName) {
		if err != nil {
			t.Error(err)
			return root
		}
		root = a.CID
	}
	return root
}

// lentNode is an embedded node to which its owner adds files too.
type lentNode struct {
	*rig
	t        *testing.T
	embedded *ipfsnode.Node
	owners   atomic.Int64 // bytes that the owner has added or is about to add
	most     atomic.Uint64
}

const embeddedLent = 6 << 20

func newLentNode(t *testing.T) *lentNode {
	l := &lentNode{rig: newRig(t), t: t, embedded: embeddedNode(t)}
	l.store = mapStore()
	l.cfg.Lent = func() uint64 { return embeddedLent }
	l.deps = func(d *Deps) { d.Node = l.embedded }
	return l
}

// look counts the bytes of all blocks in a loop. The last count is after end is closed.
func (l *lentNode) look(end <-chan struct{}) {
	for over := false; !over; {
		select {
		case <-end:
			over = true
		default:
		}
		stat, err := l.embedded.RepoStat(l.t.Context())
		limit := uint64(embeddedLent + l.owners.Load()) // read after the count, so that the limit is not too low
		if err != nil || stat.Used > limit {
			l.t.Errorf("%d bytes are there, and %d may be: %v", stat.Used, limit, err)
			return
		}
		l.most.Store(max(l.most.Load(), stat.Used))
	}
}

// A real embedded node never stores more than the disk quota plus
// what its owner adds. The test checks this continuously, with known and unknown sizes.
func TestAnEmbeddedNodeNeverHasAByteTooMuch(t *testing.T) {
	source := embeddedNode(t)
	l := newLentNode(t)
	rng := rand.NewChaCha8([32]byte{1})
	dice := rand.New(rng)
	sizes := []int{}
	var cids []cid.Cid
	for range 160 {
		size := 1000 + dice.IntN(1<<(10+dice.IntN(11)))
		sizes = append(sizes, size)
		cids = append(cids, bringIn(t, source, rng, size, "x"))
	}

	id, err := source.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := l.embedded.Connect(t.Context(), id.Addresses...); err != nil {
		t.Fatal(err)
	}

	l.start()
	defer l.stop()
	end := make(chan struct{})
	var looks sync.WaitGroup
	looks.Go(func() { l.look(end) })
	for i, c := range cids {
		p := pinAt(c, "x")
		if dice.IntN(2) == 0 {
			p.Size = uint64(sizes[i])
		}
		l.sets.pin(p)
		if dice.IntN(6) == 0 {
			size := 1 + dice.IntN(200_000)
			l.owners.Add(int64(size))
			bringIn(t, l.embedded, rng, size, "mine")
		}
	}

	at := func(s pinset.Status) uint64 { return l.Stats().Items[s] }
	until(t, "each is pinned or refused", func() bool {
		return at(pinset.StatusPinned)+at(pinset.StatusRefused) == uint64(len(cids)) && l.Stats().Fetching == 0
	})
	close(end)
	looks.Wait()
	t.Logf("at most %d bytes, %d lent, %d of the owner; %d pinned, %d refused", l.most.Load(), embeddedLent, l.owners.Load(), at(pinset.StatusPinned), at(pinset.StatusRefused))
	if at(pinset.StatusRefused) == 0 || l.most.Load() < embeddedLent*8/10 {
		t.Errorf("the line was not reached: at most %d bytes, %d refused", l.most.Load(), at(pinset.StatusRefused))
	}
}

// Two pins have lost a block, and no other node has it. The blocks that are left count
// towards the disk quota, and nothing else does.
func TestRepairOfDamagedPinsStaysWithinQuota(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	const size, lent = 10 << 20, 60 << 20
	dir := t.TempDir()
	node := embeddedNodeIn(t, dir)
	r := newRig(t)
	r.store = mapStore()
	r.cfg.Lent = func() uint64 { return lent }
	r.deps = func(d *Deps) { d.Node = node }
	r.start()
	defer r.stop()

	rng := rand.NewChaCha8([32]byte{2})
	for range 2 {
		root := bringIn(t, node, rng, size, r.PinName("x"))
		r.sets.pin(pinAt(root, "x"))
		damageLastBlock(t, node, dir, root)
	}

	until(t, "both are pinned", func() bool { return r.Stats().Items[pinset.StatusPinned] == 2 })
	for _, err := range node.Verify(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
	}

	if err := r.RecoverAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	until(t, "both are fetched or refused", func() bool { return r.Stats().Items[pinset.StatusPinned] == 0 && r.Stats().Queued == 0 })
	time.Sleep(time.Second) // the node reads the blocks that are left
	if s := r.Stats(); s.Items[pinset.StatusRefused] > 0 || s.Used < 2*size-size/10 || s.Used+s.Reserved > lent/2 {
		t.Errorf("%d bytes are used and %d reserved, status %v", s.Used, s.Reserved, s.Items)
	}
	if h := r.Health(); len(h) > 0 {
		t.Errorf("health %+v, but the node itself reports damaged blocks", h)
	}
}

func damageLastBlock(t *testing.T, n *ipfsnode.Node, dir string, root cid.Cid) {
	t.Helper()
	var last cid.Cid
	for b, err := range n.DAG(t.Context(), root) {
		if err != nil {
			t.Fatal(err)
		}
		last = b.Cid()
	}

	packstest.Flip(t, dir, last)
}
