package tracker

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// When a version in the middle goes, the later one gets the earlier one as its base. The usage is
// never lower than the size of the distinct blocks, also after a restart.
func TestVersionGetsAnotherBase(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 300_000
		r := newRig(t)
		r.world.SimulatedDAG = nil
		r.start()
		defer func() { r.stop() }()
		add := func(contents ...byte) (root cid.Cid) {
			folder := map[string]files.Node{}
			for _, c := range contents {
				data := make([]byte, size)
				_, _ = rand.NewChaCha8([32]byte{c}).Read(data) // never fails
				folder[string(c)] = files.NewBytesFile(data)
			}
			dir := files.NewMapDirectory(map[string]files.Node{"photos": files.NewMapDirectory(folder)})
			for a, err := range r.node.Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1, NoPin: true}, "") {
				if err != nil {
					t.Fatal(err)
				}
				root = a.CID
			}
			p := pinAt(root, "photos")
			p.Place = 7
			r.sets.pin(p)
			settle(time.Minute)
			r.wantStatus(root, pinset.StatusPinned)
			return root
		}
		wantFiles := func(when string, n uint64) {
			t.Helper()
			totals := r.usage.Totals()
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
