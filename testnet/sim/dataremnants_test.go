package sim_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/remnants"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// holeyItem is a stranger's folder, whose files come and go.
type holeyItem struct {
	*file
	root   ipld.Node
	leaves []ipld.Node
	source *ipfsclienttest.Fake
	pinned bool // world.mu guards it
}

const holeyCopies = 2

func (w *world) newHoleyItem(files, size int) *holeyItem {
	dir := ft.EmptyDirNode()
	data := rand.NewChaCha8([32]byte{byte(len(w.added)), 2: 1})
	w.must(dir.SetCidBuilder(merkledag.V1CidPrefix()))
	h := &holeyItem{root: dir, source: w.ipfs.Node()}
	for i := range files {
		content := make([]byte, size)
		_, _ = data.Read(content)
		h.leaves = append(h.leaves, merkledag.NewRawNode(content))
		w.must(dir.AddNodeLink(fmt.Sprint(i), h.leaves[i]))
	}

	h.file = &file{cid: dir.Cid(), name: fmt.Sprint("holey", len(w.added)), blocks: map[string]uint64{}}
	for _, b := range append(slices.Clone(h.leaves), h.root) {
		h.blocks[string(b.Cid().Hash())] = uint64(len(b.RawData()))
		h.size += uint64(len(b.RawData()))
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.files[h.cid] = h.file
	w.order = append(w.order, h.file)
	w.added = append(w.added, h.file)
	w.holey = append(w.holey, h)
	return h
}

// withProgress makes the pin of a holey item report each block, as real nodes do. The fake reports
// only the end, but asks for the space of each block.
func (w *world) withProgress(k cid.Cid, opts pinset.PinOptions) pinset.PinOptions {
	w.mu.Lock()
	isHoley := w.anyPinMayHaveHoles || slices.ContainsFunc(w.holey, func(h *holeyItem) bool { return h.cid == k })
	w.mu.Unlock()
	if !isHoley || opts.Reserve == nil {
		return opts
	}

	reserve := opts.Reserve
	got := pinset.Progress{}
	opts.Reserve = func(bytes uint64) bool {
		if !reserve(bytes) {
			return false
		}
		got = pinset.Progress{Blocks: got.Blocks + 1, Bytes: bytes}
		opts.Progress(got)
		return true
	}
	return opts
}

// put stores the folder's own block and some of its files on a node.
func (w *world) put(node *ipfsclienttest.Fake, h *holeyItem, files []ipld.Node) {
	car := ipfsclient.EncodeCAR(h.cid, func(yield func(blocks.Block, error) bool) {
		for _, b := range append(slices.Clone(files), h.root) {
			yield(b, nil)
		}
	})
	defer car.Close()
	w.must(node.ImportBlocks(w.t.Context(), ipfsclient.FromCAR(car), ipfsclient.ImportOptions{}))
}

// offer makes the source have only the given files.
func (w *world) offer(h *holeyItem, files []ipld.Node) {
	w.collect(h.source)
	w.put(h.source, h, files)
	w.note("the source has %d files of %s", len(files), h.name)
}

func (w *world) collect(node *ipfsclienttest.Fake) {
	for _, err := range node.GC(w.t.Context()) {
		w.must(err)
	}
}

// collectEverywhere removes the source, and lets all members collect garbage.
func (w *world) collectEverywhere(h *holeyItem) {
	w.collect(h.source)
	for _, c := range w.computers {
		if c.api != nil {
			w.collect(c.node)
		}
	}
	w.note("the source is gone, and the members have collected garbage")
}

func (c *computer) pinHoley(h *holeyItem) {
	c.w.must(c.pin(h.file, fmt.Sprintf("name=%s&replication-min=%d&replication-max=%[2]d", h.name, holeyCopies)))
	c.w.setPinned(h, true)
}

func (w *world) setPinned(h *holeyItem, pinned bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h.pinned = pinned
}

// keptBlocks returns the hashes of the blocks that the node's pins keep, if the world has holey
// items. w.mu must be held.
func (c *computer) keptBlocks() map[string]uint64 {
	if len(c.w.holey) == 0 {
		return nil
	}
	kept := map[string]uint64{}
	for _, f := range c.w.order {
		if c.node.Holds(f.cid) {
			maps.Copy(kept, f.blocks)
		}
	}
	return kept
}

// checkRemnants checks that enough other members keep each block of a pinned item that the node has
// just given up. w.mu must be held.
func (c *computer) checkRemnants(before map[string]uint64) {
	after := c.keptBlocks()
	keepers := c.w.keepers()
	for _, h := range c.w.holey {
		for hash := range h.blocks {
			isGivenUp := before[hash] > 0 && after[hash] == 0
			if h.pinned && isGivenUp && keepers[hash] < holeyCopies {
				c.w.fail("remnant: %s gives up a block of %s that only %d others keep", c, h.name, keepers[hash])
				break
			}
		}
	}
}

// keepers returns for the hash of each block how many nodes keep it. w.mu must be held.
func (w *world) keepers() map[string]int {
	n := map[string]int{}
	for _, c := range w.computers {
		for hash := range c.keptBlocks() {
			n[hash]++
		}
	}
	return n
}

// awaitNoComplaint waits until a function has no complaint.
func (w *world) awaitNoComplaint(complaint func() string) {
	w.t.Helper()
	for end := time.Now().Add(settleTime); ; time.Sleep(10 * time.Second) {
		text := complaint()
		if text == "" {
			return
		}
		if time.Now().After(end) {
			w.t.Fatal(text)
		}
	}
}

// awaitKept waits until every peer says that so many files have their copies, in one remnant or in the item itself.
func (w *world) awaitKept(h *holeyItem, files int) {
	w.t.Helper()
	want := pinset.StatePartlyFound
	if files == len(h.leaves) {
		want = pinset.StateSafe
	}

	w.awaitNoComplaint(func() string {
		for _, c := range w.computers {
			page, err := c.api.Call(w.t.Context(), overview.ListItems, overview.ItemQuery{Limit: 10})
			w.must(err)
			o, err := c.api.Get(w.t.Context(), overview.Get)
			w.must(err)
			if len(page.Items) != 1 || page.Items[0].State != want || o.State != want {
				return fmt.Sprintf("%s is %s, and counts %v: %v", c, o.State, page.Counts, o.Obstacles)
			}

			kept := pinset.Kept{Have: uint64(files), Total: uint64(len(h.leaves))}
			if r := page.Items[0].Remnant; want == pinset.StatePartlyFound && r.Kept != kept {
				return fmt.Sprintf("%s says %s, want %s", c, r.Kept, kept)
			}
			if n := c.remnantPins(); n > 1 || n == 1 && want == pinset.StateSafe {
				return fmt.Sprintf("%s has %d pins of remnants", c, n)
			}
		}
		return ""
	})
}

func (c *computer) remnantPins() (n int) {
	for _, f := range c.w.allFiles() {
		s, err := c.api.Status(c.w.t.Context(), f.cid, true)
		c.w.must(err)
		if slices.ContainsFunc(s.Pins, pinset.Pin.IsRemnant) {
			n++
		}
	}
	return n
}

// expectFiles checks that enough nodes have some files, and that every peer can read them.
func (w *world) expectFiles(h *holeyItem, files []ipld.Node) {
	w.t.Helper()
	for _, f := range files {
		lacks := func(c *computer) bool { return len(c.node.Blocks(f.Cid())) == 0 }
		if n := len(slices.DeleteFunc(slices.Clone(w.computers), lacks)); n < holeyCopies {
			w.t.Fatalf("%d nodes have file %d", n, slices.Index(h.leaves, f))
		}
	}

	for _, c := range w.computers {
		body, _, err := c.api.Read(w.t.Context(), fmt.Sprint(h.cid, "/", slices.Index(h.leaves, files[0])))
		w.must(err)
		data, err := io.ReadAll(body)
		w.must(body.Close())
		if err != nil || !bytes.Equal(data, files[0].RawData()) {
			w.t.Errorf("%s reads %d bytes: %v", c, len(data), err)
		}
	}
}

// expectUsed waits until no member counts more than the item's size, with some bytes for remnants.
func (w *world) expectUsed(h *holeyItem) {
	w.t.Helper()
	time.Sleep(30 * time.Second) // until the next heartbeat
	w.awaitNoComplaint(func() string {
		for _, c := range w.computers {
			self, err := c.api.Self(w.t.Context())
			w.must(err)
			if self.Used > h.size+10_000 {
				return fmt.Sprintf("%s counts %d bytes for an item of %d", c, self.Used, h.size)
			}
		}
		return ""
	})
}

func (w *world) emptyTrash() { w.emptyTrashAt(w.computers[0]) }

// emptyTrashAt empties the trash of the members that an admin reaches.
func (w *world) emptyTrashAt(admin *computer) {
	_, err := admin.api.Call(w.t.Context(), history.EmptyTrash, history.EmptyQuery{All: true})
	w.must(err)
	for _, c := range w.computers {
		if c.api != nil {
			_, err := c.api.Get(w.t.Context(), history.AcceptEmptying)
			w.must(err)
		}
	}
	w.note("the trash is emptied")
}

// The members lend less than twice what exists. If the remnant's bytes counted beside those of the
// failed fetch, all would refuse it, and a garbage collection would delete everything.
func TestRemnantTakesOverTheBytesOfItsItem(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	simulate(t, 0, slices.Repeat([]uint64{30 * mb}, 3), func(w *world) {
		a := w.computers[0]
		h := w.newHoleyItem(20, mb)
		living := h.leaves[2:]
		w.offer(h, living)
		a.pinHoley(h)
		w.awaitKept(h, len(living))
		w.collectEverywhere(h)
		w.expectFiles(h, living)
		w.expectUsed(h)
		if text := a.warning("copies-missing"); text != "" {
			w.t.Errorf("an alarm: %s", text)
		}

		if all := a.checkCounts(); len(all) != 1 || all[0].Remnant == nil || all[0].Copies > 0 {
			w.t.Errorf("the status of all pins is %+v", all)
		}

		var missing []string
		for f, err := range a.api.Stream(w.t.Context(), remnants.ListMissing, api.ByCID{CID: h.cid}) {
			w.must(err)
			missing = append(missing, f.Path)
		}
		if !slices.Equal(missing, []string{"0", "1"}) {
			w.t.Errorf("the missing files are %q", missing)
		}
	})
}

// awaitArrival waits until enough nodes have some files, with or without a pin.
func (w *world) awaitArrival(files []ipld.Node) {
	w.t.Helper()
	lacksFile := func(c *computer) bool {
		return slices.ContainsFunc(files, func(f ipld.Node) bool { return len(c.node.Blocks(f.Cid())) == 0 })
	}
	for end := time.Now().Add(settleTime); len(slices.DeleteFunc(slices.Clone(w.computers), lacksFile)) < holeyCopies; {
		if time.Now().After(end) {
			w.t.Fatal("the files have not arrived")
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// The source vanishes as soon as the members have its files. Their first attempt then still searches for the rest.
// Without a pin during that search, a collection would delete what has arrived.
func TestFetchedBlocksSurviveTheFirstSearch(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for name, threat := range map[string]func(w *world, h *holeyItem){
		"the owners collect garbage": func(w *world, h *holeyItem) {
			time.Sleep(15 * time.Second)
			w.collectEverywhere(h)
		},
		"pinfold collects garbage": func(w *world, _ *holeyItem) {
			for _, c := range w.computers {
				_, _, err := c.api.GC(w.t.Context())
				w.must(err)
			}
		},
		"the pin is removed and restored": func(w *world, h *holeyItem) {
			a := w.computers[0]
			w.setPinned(h, false)
			w.must(a.remove(h.file))
			time.Sleep(time.Minute)
			w.collectEverywhere(h)
			for _, err := range a.api.Stream(w.t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{CIDs: []cid.Cid{h.cid}}}) {
				w.must(err)
			}
			w.setPinned(h, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, []uint64{50 * mb, 50 * mb}, func(w *world) {
				h := w.newHoleyItem(4, 10_000)
				living := h.leaves[:3]
				w.offer(h, living)
				w.computers[0].pinHoley(h)
				w.awaitArrival(living)
				w.collect(h.source)

				threat(w, h)
				w.expectFiles(h, living)
				w.awaitKept(h, len(living))
			})
		})
	}
}

func TestHolesLeaveTheSpaceToOthers(t *testing.T) {
	simulate(t, 0, []uint64{30 * mb, 30 * mb}, func(w *world) {
		a := w.computers[0]
		for range 4 {
			h := w.newHoleyItem(12, 200)
			w.offer(h, h.leaves[:2])
			a.pinHoley(h)
		}

		for _, pause := range []time.Duration{8 * time.Second, 12 * time.Second} { // before and after the first remnants
			time.Sleep(pause)
			if f := a.add(3*mb, 2, 2); f == nil || !a.node.Holds(f.cid) {
				w.t.Fatal("the file was not added")
			}
		}
	})
}

// Beside the files that exist, there is no room for a block of the maximum size.
// An item that is refused for the size of its holes would get no remnant.
func TestHoleWithoutRoomRefusesNothing(t *testing.T) {
	simulate(t, 0, []uint64{5 * mb, 5 * mb}, func(w *world) {
		h := w.newHoleyItem(8, mb/2)
		living := h.leaves[:7]
		w.offer(h, living)
		w.computers[0].pinHoley(h)
		time.Sleep(45 * time.Second)
		w.collect(h.source)
		w.awaitKept(h, len(living))
		w.collectEverywhere(h)
		w.expectFiles(h, living)
		w.expectUsed(h)
	})
}

// The only writer holds nothing, and the two keepers each have other files.
func TestRemnantsOfKeepersAreJoined(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	simulate(t, 0, []uint64{0}, func(w *world) { // with space, it would stand in for the keeper that is off
		a := w.computers[0]
		h := w.newHoleyItem(7, 10_000)
		invite := rights.DefaultInvite()
		invite.Role = "keeper"
		b, c := w.joinWith(a, invite, 50*mb), w.joinWith(a, invite, 50*mb)
		time.Sleep(10 * time.Second)

		w.put(b.node, h, h.leaves[1:4])
		w.put(c.node, h, h.leaves[4:])
		c.shutDown()
		w.must(a.pin(h.file, fmt.Sprintf("replication-min=2&replication-max=2&user-allocations=%s,%s", b.id, c.id)))
		w.setPinned(h, true)
		time.Sleep(3 * time.Minute)
		b.shutDown()
		c.start()
		time.Sleep(3 * time.Minute)
		if n := a.remnantPins(); n != 2 {
			w.t.Errorf("%d remnants are pinned, want one of each keeper", n)
		}
		if o, err := a.api.Get(w.t.Context(), overview.Get); err != nil || o.State != pinset.StateNoCopyOnline {
			w.t.Errorf("a remnant is only on an offline member, but the cluster is %s: %v", o.State, err)
		}

		w.collectEverywhere(h)
		b.start()
		w.awaitKept(h, 6)
		w.expectUsed(h)
		w.emptyTrash()
		time.Sleep(time.Minute)
		w.collectEverywhere(h)
		w.expectFiles(h, h.leaves[1:])

		b.shutDown()
		time.Sleep(3 * time.Minute)
		page, err := a.api.Call(w.t.Context(), overview.ListItems, overview.ItemQuery{Limit: 10})
		w.must(err)
		if r := page.Items[0].Remnant; r.Copies != 2 || r.Online != 1 {
			w.t.Errorf("the remnant has %d copies, %d online; want 2 and 1", r.Copies, r.Online)
		}
	})
}

// TestRemnantsAreSafe lets the files of an item come and go, while members join, stop, are cut off,
// collect garbage and empty their trash. In the end, all that any member has kept has its copies.
func TestRemnantsAreSafe(t *testing.T) {
	tiertest.Second(t, "it simulates up to five members for an hour")
	for seed := range tiertest.Seeds(*dataFrom, seeds(3)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, seed, slices.Repeat([]uint64{50 * mb}, 3), func(w *world) {
				a := w.computers[0]
				h := w.newHoleyItem(24, 20_000)
				w.offer(h, h.leaves[:3])
				a.pinHoley(h)
				w.awaitKept(h, 3)

				for range 16 {
					w.holeyStep(h)
					time.Sleep(pick(w.rand, []time.Duration{time.Second, 20 * time.Second, 2 * time.Minute}))
				}

				w.divide()
				for _, c := range w.computers {
					c.start()
				}
				w.collectEverywhere(h)
				time.Sleep(3 * time.Minute) // running attempts end

				w.mu.Lock()
				keepers := w.keepers()
				w.mu.Unlock()
				kept := slices.DeleteFunc(slices.Clone(h.leaves), func(f ipld.Node) bool { return keepers[string(f.Cid().Hash())] == 0 })
				w.awaitKept(h, len(kept))
				w.expectFiles(h, kept)
			})
		})
	}
}

// holeyStep makes a random step. The first computer keeps running.
func (w *world) holeyStep(h *holeyItem) {
	c := pick(w.rand, w.computers[1:])
	switch n := w.rand.IntN(100); {
	case n < 35:
		first := w.rand.IntN(len(h.leaves) - 4) // the last file never turns up
		w.offer(h, h.leaves[first:first+4])
		_, err := w.computers[0].api.Recover(w.t.Context(), h.cid)
		w.must(err)
	case n < 50:
		w.collectEverywhere(h)
	case n < 62:
		w.emptyTrash()
	case n < 72:
		c.shutDown()
	case n < 82:
		c.start()
	case n < 90:
		w.divide(c)
	case len(w.computers) < 5:
		w.divide()
		w.join(50 * mb)
	}
}
