//go:build secondtier

package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/remnants"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/kindtest"
)

// withHoles is like simulate, but leaves out the final checks, which expect complete parts.
func withHoles(t *testing.T, members int, lent uint64, scenario func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		w.skipsFetchChecks = true
		defer w.end()
		for range members {
			w.join(lent)
		}
		time.Sleep(5 * time.Second)
		scenario(w)
	})
}

// awaitGaps waits until every peer says that the parts of an item have their copies, and lack only these files.
func (w *world) awaitGaps(h *holeyItem, names ...string) {
	w.t.Helper()
	w.awaitNoComplaint(func() string {
		for _, c := range w.computers {
			s, err := c.api.Status(w.t.Context(), h.cid, false)
			w.must(err)
			if s.Split == nil || s.Split.Short > 0 || (s.Copies > 0) != (len(names) == 0) {
				return fmt.Sprintf("%s counts %d copies, with the parts %+v", c, s.Copies, s.Split)
			}

			var missing []string
			for f, err := range c.api.Stream(w.t.Context(), remnants.ListMissing, api.ByCID{CID: h.cid}) {
				if err == nil {
					missing = append(missing, f.Path)
				}
			}
			if !slices.Equal(missing, names) {
				return fmt.Sprintf("%s misses %q, want %q", c, missing, names)
			}
		}
		return ""
	})
}

// expectSurvivors lets all that has no pin vanish, and checks that so many nodes still have some blocks.
func (w *world) expectSurvivors(h *holeyItem, blocks []ipld.Node, copies int) {
	w.t.Helper()
	w.emptyTrash()
	time.Sleep(time.Minute)
	w.collectEverywhere(h)
	for i, b := range blocks {
		lacks := func(c *computer) bool { return len(c.node.Blocks(b.Cid())) == 0 }
		if n := len(slices.DeleteFunc(slices.Clone(w.computers), lacks)); n < copies {
			w.t.Errorf("%d nodes have block %d, want %d", n, i, copies)
		}
	}
}

// The item is split after its source has gone, so its remnant is all that the parts can be made from.
// The split must not drop the remnant, or stop at the first hole.
func TestSplittingKeepsWhatExists(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for how, copies := range map[string]int{split: 2, coded: 1} {
		t.Run(how, func(t *testing.T) {
			withHoles(t, 3, 20*mb, func(w *world) {
				a := w.computers[0]
				h := w.newHoleyItem(12, 100_000)
				living := h.leaves[2:]
				w.offer(h, living)
				w.must(a.pin(h.file, ""))
				w.awaitKept(h, len(living))
				w.collectEverywhere(h)
				whole, err := a.api.Status(w.t.Context(), h.cid, false)
				w.must(err)

				w.must(a.pin(h.file, how))
				w.awaitGaps(h, "0", "1")
				w.awaitNoComplaint(func() string {
					if s, err := a.api.Status(w.t.Context(), cid.MustParse(whole.Remnant.CID), true); err != nil || len(s.Pins) > 0 {
						return fmt.Sprint("the item's own remnant is still pinned: ", err)
					}
					return ""
				})
				w.expectSurvivors(h, living, copies)

				began := time.Now()
				if _, _, err := a.api.Read(w.t.Context(), h.cid.String()+"/0"); err == nil || time.Since(began) > time.Second {
					t.Errorf("reading a hole takes %s, and returns %v", time.Since(began), err)
				}
			})
		})
	}
}

// Each side of a partition finds other files. One cut loses the merge, or never gets its manifest.
func TestCutsWithDifferentHolesAreJoined(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for _, crashes := range []bool{false, true} {
		t.Run(fmt.Sprint("crash=", crashes), func(t *testing.T) {
			withHoles(t, 3, 20*mb, func(w *world) {
				a := w.computers[0]
				b := w.computers[1]
				h := w.newHoleyItem(9, 100_000)
				w.put(a.node, h, h.leaves[1:5])
				w.put(b.node, h, h.leaves[5:])
				w.divide(b)
				w.must(a.pin(h.file, coded))
				w.must(b.pin(h.file, split))
				time.Sleep(15 * time.Minute)
				if crashes {
					a.shutDown()
					a.start()
				}

				w.divide()
				w.awaitGaps(h, "0")
				time.Sleep(15 * time.Minute) // the other cut goes
				w.expectSurvivors(h, h.leaves[1:], 1)
			})
		})
	}
}

func TestHoleThatFitsNobodyIsCutWhenItTurnsUp(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	withHoles(t, 4, 7*mb, func(w *world) {
		a := w.computers[0]
		film := w.newHoleyItem(32, mb/4)
		h := w.newHoleyItem(4, 10_000)
		dir := h.root.Copy().(*merkledag.ProtoNode)
		w.must(dir.AddNodeLink("film", film.root))
		h = &holeyItem{file: &file{cid: dir.Cid(), name: "torn"}, root: dir, leaves: h.leaves, source: h.source}
		w.offer(h, h.leaves)
		w.must(a.pin(h.file, ""))
		w.awaitGaps(h, "film")
		w.expectSurvivors(h, h.leaves, 2)

		w.offer(film, film.leaves)
		_, err := a.api.Recover(w.t.Context(), h.cid)
		w.must(err)
		w.awaitGaps(h)
		time.Sleep(15 * time.Minute) // the old manifest and the hole go
		w.expectSurvivors(film, slices.Concat(h.leaves, film.leaves), 2)
	})
}

// The old cluster is gone with its parts, and the source has since lost a file. The export has a size,
// which fits no member of the new cluster.
// The import must still get all files that the source has, also those beside the dead one.
func TestImportedPinIsCutFromItsOriginal(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for _, k := range kindtest.All() {
		if k.Way.Name != "added" {
			continue
		}
		t.Run(string(k.Form), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newCrossing(t, k)
				defer x.end()
				x.handIn()
				x.expectKept()
				time.Sleep(time.Minute) // for the sizes to be published
				export := x.export()
				for _, c := range x.living {
					c.shutDown()
				}

				isDead := func(b blocks.Block) bool { return slices.Equal(b.RawData(), x.data.Files[0].Content) }
				x.wanted = slices.DeleteFunc(slices.Clone(x.wanted), isDead)
				x.lacks = true
				x.isLost = true
				x.offer(x.wanted)
				x.lent = 4 * mb
				x.found()
				x.invite(x.lent)
				x.importPins(export)
				x.expectKept()

				x.endSource()
				x.passWeek()
				x.collectEverywhere()
				x.expectKept()
			})
		})
	}
}

func TestGapsInDataThatWasWholeAreALoss(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	withHoles(t, 3, 20*mb, func(w *world) {
		a := w.computers[0]
		h := w.newHoleyItem(12, 100_000)
		w.offer(h, h.leaves[2:])
		line := fmt.Sprintf(`{"cid":%q,"split":true,"had":true}`, h.cid)
		_, err := a.api.Import(w.t.Context(), strings.NewReader(line), pinset.ImportOptions{})
		w.must(err)

		w.awaitGaps(h, "0", "1")
		if o, err := a.api.Get(w.t.Context(), overview.Get); err != nil || o.Lost() != 1 {
			w.t.Errorf("the overview counts %v: %v", o.Counts, err)
		}
	})
}
