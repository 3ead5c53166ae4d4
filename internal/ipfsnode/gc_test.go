package ipfsnode

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// hookReader calls hook once, when so many bytes were read.
type hookReader struct {
	r    io.Reader
	at   int
	hook func()
}

func (w *hookReader) Read(b []byte) (int, error) {
	w.at -= len(b)
	if w.at <= 0 && w.hook != nil {
		w.hook()
		w.hook = nil
	}
	return w.r.Read(b)
}

func TestGCKeepsBlocksOfARunningAdd(t *testing.T) {
	n := testNode(t)
	data := noise(20, 8<<20)

	// The first half is on disk already, as garbage. The add does not write it again.
	add(t, n, file(data[:4<<20]), pinset.AddOptions{CIDVersion: 1}, "")
	add(t, n, file(noise(21, 1<<20)), pinset.AddOptions{CIDVersion: 1}, "")
	r := &hookReader{r: bytes.NewReader(data), at: 6 << 20, hook: func() {
		if got := collect(t, n); got < 5 {
			t.Errorf("collected %d blocks, want at least those of the other add", got)
		}
	}}

	dir := files.NewSliceDirectory([]files.DirEntry{files.FileEntry("f", files.NewReaderFile(r))})
	root := add(t, n, dir, pinset.AddOptions{CIDVersion: 1}, "kept")
	collect(t, n)
	if !bytes.Equal(read(t, n, root.String()), data) {
		t.Error("read something else")
	}
	if _, err := n.DAGSize(t.Context(), root, pinset.Recursive); err != nil {
		t.Error(err)
	}
}

func TestGCKeepsBlocksOfARunningCopy(t *testing.T) {
	n := testNode(t)
	block := merkledag.NewRawNode([]byte("copied"))
	keep, end := n.Keep()
	keep(block.Cid())
	if err := n.Import(t.Context(), func(dag ipld.DAGService) error { return dag.Add(t.Context(), block) }); err != nil {
		t.Fatal(err)
	}

	collect(t, n)
	if _, err := n.LocalBlock(t.Context(), block.Cid()); err != nil {
		t.Fatal(err)
	}

	end()
	collect(t, n)
	if _, err := n.LocalBlock(t.Context(), block.Cid()); err == nil {
		t.Error("the block has stayed after the copy")
	}
}

func TestConcurrentGCAddAndPin(t *testing.T) {
	a, b := testNode(t), testNode(t)
	connect(t, b, a)
	var roots []cid.Cid
	for i := range 8 {
		roots = append(roots, add(t, a, file(noise(uint64(30+i%4), 1<<20+i/4)), pinset.AddOptions{CIDVersion: 1}, "x"))
	}

	ctx, stop := context.WithCancel(t.Context())
	b.swarm.fetcher.retryAfter = time.Second
	collected := make(chan struct{})
	go func() {
		defer close(collected)
		for ctx.Err() == nil {
			collect(t, b)
		}
	}()

	var wg sync.WaitGroup
	for w := range 3 {
		rnd := rand.New(rand.NewPCG(uint64(w), 1))
		wg.Go(func() {
			for range 25 {
				i := rnd.IntN(len(roots))
				switch rnd.IntN(4) {
				case 0:
					if err := b.Unpin(ctx, roots[i], pinset.Recursive); err != nil {
						t.Error(err)
					}
				case 1:
					for _, err := range b.Add(ctx, file(noise(uint64(30+i%4), 1<<20+i/4)), pinset.AddOptions{CIDVersion: 1}, "added") {
						if err != nil {
							t.Error(err)
						}
					}
				default:
					if err := b.Pin(ctx, roots[i], pinset.PinOptions{Name: "pinned"}); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}

	wg.Wait()
	stop()
	<-collected
	pins := checkPins(t, b)
	for p := range pins {
		c, err := cid.Decode(p)
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Unpin(t.Context(), c, pinset.Recursive); err != nil {
			t.Error(err)
		}
	}

	collect(t, b)
	if got := used(t, b); got != 0 {
		t.Errorf("%d bytes remain without any pin", got)
	}
}

func TestGCDeletesNothingIfAPinIsIncomplete(t *testing.T) {
	n := testNode(t)
	root := add(t, n, file(noise(22, 1<<20)), pinset.AddOptions{Chunker: "size-4096"}, "damaged") // the root links to blocks with links
	add(t, n, file(noise(23, 1<<20)), pinset.AddOptions{}, "")
	links, err := dagwalk.Links(root, mustGet(t, n, root))
	if err != nil {
		t.Fatal(err)
	}

	deleteFile(t, n, links[1].CID)
	before := used(t, n)
	var last error
	for c, err := range n.GC(t.Context()) {
		last = err
		if err == nil {
			t.Errorf("collected %s", c)
		}
	}

	if last == nil || used(t, n) != before {
		t.Errorf("collected garbage although a pinned block is missing: %v", last)
	}
	if err := n.checkPins(t.Context()); err != nil {
		t.Fatal(err)
	}
	if p, err := n.PinOf(t.Context(), root); err != nil || !p.Incomplete {
		t.Errorf("incomplete pin: %+v, %v", p, err)
	}
	if got := collect(t, n); got == 0 {
		t.Error("then collected no garbage")
	}
}

// deleteFile takes a block from the store, and tells the node nothing.
func deleteFile(t *testing.T, n *Node, c cid.Cid) {
	t.Helper()
	nothing := func(context.Context) (*store.BlockSet, error) { return store.NewBlockSet(), nil }
	if results, err := n.store.Remove(t.Context(), nothing, []cid.Cid{c}); err != nil || results[0] != nil {
		t.Fatal(results, err)
	}
}

func mustHash(t testing.TB, s string) multihash.Multihash {
	t.Helper()
	h, err := multihash.Sum([]byte(s), multihash.SHA2_256, -1)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func mustGet(t *testing.T, n *Node, c cid.Cid) []byte {
	t.Helper()
	b, err := n.store.Get(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return b.RawData()
}

func TestGarbageIsCollectedBeforeAnAddIsRefused(t *testing.T) {
	n := testNode(t, func(c *Config) { c.StorageMax = func() uint64 { return 10 << 20 } })
	try := func(seed uint64, mib int) (root cid.Cid, err error) {
		for a, err := range n.Add(t.Context(), file(noise(seed, mib<<20)), pinset.AddOptions{CIDVersion: 1}, "x") {
			if err != nil {
				return root, err
			}
			root = a.CID
		}
		return root, nil
	}

	old, err := try(24, 6)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := try(25, 5); pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("add over the limit: %v", err)
	}
	if _, err := try(26, 3); err != nil {
		t.Errorf("add of a file that fits without the garbage of the refused one: %v", err)
	}
	if err := n.Unpin(t.Context(), old, pinset.Recursive); err != nil {
		t.Fatal(err)
	}
	if _, err := try(27, 6); err != nil {
		t.Errorf("add of a file that fits without the removed pin: %v", err)
	}
}

func TestGarbageOfAFailedWriteIsCollected(t *testing.T) {
	fill := func(dag ipld.DAGService) error { // writes until the node refuses more
		for i := range 20 {
			if err := dag.Add(t.Context(), merkledag.NewRawNode(noise(uint64(i), 1<<20))); err != nil {
				return err
			}
		}
		return nil
	}

	for name, write := range map[string]func(*Node) error{
		"import": func(n *Node) error { return n.Import(t.Context(), fill) },
		"MFS": func(n *Node) error {
			return n.UpdateMFS(t.Context(), func(dag ipld.DAGService, root ipld.Node) (ipld.Node, error) { return root, fill(dag) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := testNode(t, func(c *Config) { c.StorageMax = func() uint64 { return 10 << 20 } })
			if err := write(n); pinset.KindOf(err) != pinset.KindRefused {
				t.Errorf("write over the limit: %v", err)
			}
			add(t, n, file(noise(28, 5<<20)), pinset.AddOptions{CIDVersion: 1}, "fits without the garbage")
		})
	}
}

// Followed folders, edits and the proxy import their blocks without Add.
func TestEveryUploadAsksForRoom(t *testing.T) {
	block := merkledag.NewRawNode(noise(1, 200_000))
	importBlock := func(n *Node) error {
		return n.Import(t.Context(), func(dag ipld.DAGService) error { return dag.Add(t.Context(), block) })
	}
	importCAR := func(opts ipfsclient.ImportOptions) func(*Node) error {
		return func(n *Node) error {
			car := ipfsclient.EncodeCAR(block.Cid(), func(yield func(blocks.Block, error) bool) { yield(block, nil) })
			defer car.Close()
			return n.ImportBlocks(t.Context(), ipfsclient.FromCAR(car), opts)
		}
	}

	for _, tc := range []struct {
		name  string
		store func(*Node) error
		asks  bool
	}{
		{"single block", importBlock, true},
		{"CAR file", importCAR(ipfsclient.ImportOptions{}), true},
		{"CAR file that is not an upload", importCAR(ipfsclient.ImportOptions{NotUpload: true}), false},
	} {
		var asked atomic.Bool
		n := testNode(t, func(c *Config) {
			c.StorageMax = func() uint64 { return 100_000 }
			c.Tracker = fakeTracker{makeRoom: func() { asked.Store(true) }}
		})

		if err := tc.store(n); err == nil || asked.Load() != tc.asks {
			t.Errorf("%s: asked for room: %t; %v", tc.name, asked.Load(), err)
		}
	}
}
