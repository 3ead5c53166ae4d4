package tracker

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// When a version in the middle goes, the later one gets the earlier one as its base. The usage is
// never lower than the size of the distinct blocks, also after a restart.
func TestVersionGetsAnotherBase(t *testing.T) {
	tiertest.Second(t, "days pass, in which the tracker wakes every few seconds")
	bubble(t, func(t *testing.T) {
		const size = 300_000
		r := newRig(t)
		r.world.SimulatedDAG = nil
		r.start()
		defer func() { r.stop() }()

		add := func(contents ...byte) (root cid.Cid) {
			root = r.storeFolder(size, contents...)
			p := pinAt(root, "photos")
			p.PlacementKey = 7
			r.sets.pin(p)
			settle(time.Minute)
			r.wantStatus(root, pinset.StatusPinned)
			return root
		}

		wantFiles := func(when string, n uint64) {
			t.Helper()
			totals := r.account.Totals()
			used := totals.Versions - totals.Shared // the quota also looks at the node's size, which would hide an error
			if used < n*size || used > n*size+size/10 {
				t.Errorf("%s: %d bytes count, want %d files of %d", when, used, n, size)
			}
		}

		first, middle := add('a', 'b'), add('a', 'b', 'c')
		add('a', 'c', 'd')
		wantFiles("three versions", 4)
		if report := r.Report(); report.Bytes-report.Shared < 4*size || report.Bytes-report.Shared >= 5*size {
			t.Errorf("the report has %d bytes, of which %d are shared; want 4 files of %d", report.Bytes, report.Shared, size)
		}

		r.sets.unpin(middle, "")
		settle(26 * time.Hour)
		wantFiles("without the middle one", 4)
		r.stop()
		r.start()
		settle(time.Minute)
		wantFiles("after a restart", 4)
		r.sets.unpin(first, "")
		settle(26 * time.Hour)
		wantFiles("only the last one", 3)
	})
}

// storeFolder puts a folder on the node without a pin. It has a file of the given size for each content.
func (r *rig) storeFolder(size int, contents ...byte) (root cid.Cid) {
	folder := map[string]files.Node{}
	for _, c := range contents {
		data := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{c}).Read(data) // never fails
		folder[string(c)] = files.NewBytesFile(data)
	}

	dir := files.NewMapDirectory(map[string]files.Node{"photos": files.NewMapDirectory(folder)})
	for a, err := range r.node.Add(r.t.Context(), dir, pinset.AddOptions{CIDVersion: 1, NoPin: true}, "") {
		if err != nil {
			r.t.Fatal(err)
		}
		root = a.CID
	}
	return root
}

// trustingNode takes the blocks of a base for granted, as real nodes do.
type trustingNode struct {
	*ipfsclienttest.Fake
	fetch func() // stores the missing blocks
}

func (n *trustingNode) Pin(ctx context.Context, k cid.Cid, opts pinset.PinOptions) error {
	if opts.Base.CID.Defined() {
		return n.PinAdded(ctx, k, opts.Name, opts.Base)
	}
	n.fetch()
	return n.Fake.Pin(ctx, k, opts)
}

func TestVersionDoesNotKeepABaseThatLacksABlock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 200_000 // one block
		r := newRig(t)
		r.world.SimulatedDAG = nil
		suspects := make(chan cid.Cid, 100)
		r.cfg.Checks = fakeChecks{suspects: suspects}
		r.deps = func(d *Deps) { d.Node = &trustingNode{r.node, func() { r.storeFolder(size, 'a') }} }
		r.start()
		defer func() { r.stop() }()

		pin := func(root cid.Cid) {
			p := pinAt(root, "photos")
			p.PlacementKey = 7
			r.sets.pin(p)
			settle(10 * time.Minute)
			r.wantStatus(root, pinset.StatusPinned)
		}

		base, next := r.storeFolder(size, 'a', 'b'), r.storeFolder(size, 'a', 'c')
		pin(base)
		links, _, err := r.node.LocalLinks(t.Context(), base)
		if err != nil {
			t.Fatal(err)
		}

		r.node.Lose(links[0].CID)
		pin(next)
		if len(suspects) == 0 || <-suspects != base {
			t.Error("the base was not checked")
		}
	})
}
