package sim_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/features/history"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// splitPin is a folder that is large enough for several parts. w.mu guards the flags.
type splitPin struct {
	contents [][]byte

	acknowledged bool // an add has succeeded
	damaged      bool // a fault has destroyed a copy of one of its blocks
}

// newFolder makes a folder that no node has yet. It begins with the given contents.
func (w *world) newFolder(contents ...[]byte) *file {
	random := rand.NewChaCha8([32]byte{byte(len(w.added)), byte(len(w.added) >> 8), 1})
	for contents = slices.Clone(contents); len(contents) < 12; {
		data := make([]byte, 25_000)
		_, _ = random.Read(data)
		contents = append(contents, data)
	}

	f := &file{name: fmt.Sprint("archive", len(w.added)), splitPin: &splitPin{contents: contents}}
	f.putOn(w, new(ipfsclienttest.World).Node())
	w.added = append(w.added, f)
	w.mu.Lock()
	defer w.mu.Unlock()

	w.files[f.cid], w.order = f, append(w.order, f)
	return f
}

// putOn stores a split pin on a node that belongs to no member.
func (f *file) putOn(w *world, node *ipfsclienttest.Fake) {
	var root pinset.Added
	for a, err := range node.Add(w.t.Context(), f.folder(nil), pinset.AddOptions{CIDVersion: 1}, "") {
		w.must(err)
		root = a
	}
	if f.blocks == nil {
		f.cid, f.size, f.blocks = root.CID, root.Size, node.Blocks(root.CID)
	}
}

// folder returns the input of an add. If halfway is not nil, reading the tenth file calls it.
func (f *file) folder(halfway func()) files.Directory {
	entries := map[string]files.Node{}
	for i, data := range f.splitPin.contents {
		file := files.NewBytesFile(data)
		if i == 9 && halfway != nil {
			file = files.NewReaderFile(io.MultiReader(callingReader(halfway), file))
		}
		entries[fmt.Sprintf("%02d", i)] = file
	}
	return files.NewMapDirectory(map[string]files.Node{f.name: files.NewMapDirectory(entries)})
}

// callingReader is an empty reader that calls a function.
type callingReader func()

func (r callingReader) Read([]byte) (int, error) { r(); return 0, io.EOF }

// options returns the parameters for two copies, and those in query.
func options(query string) url.Values {
	q, _ := url.ParseQuery(query)
	if !q.Has("raid") {
		maps.Copy(q, url.Values{"replication-min": {"2"}, "replication-max": {"2"}})
	}
	return q
}

const split, coded = "split=true", "raid=2%2B1"

// addFolder adds a folder with the parameters in query.
func (c *computer) addFolder(f *file, query string) error {
	return c.addUntil(c.w.t.Context(), c.api, f, query, nil)
}

func (c *computer) addUntil(ctx context.Context, api *client.Client, f *file, query string, halfway func()) (refused error) {
	w := c.w
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	w.mu.Lock()
	if f.adding = query == ""; f.adding {
		c.had[f.cid] = time.Now()
	}

	w.mu.Unlock()
	for _, err := range api.Add(ctx, f.folder(halfway), options("cid-version=1&"+query)) {
		refused = errors.Join(refused, err)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	f.adding, f.splitPin.acknowledged = false, f.splitPin.acknowledged || refused == nil
	w.noteLocked("%s adds %s with %q: %v", c, f.name, query, refused)
	if refused == nil && query == split && w.copiesOf(f, true) < 2 {
		w.fail("readable: the add of %s has ended, but a block has %d copies", f.name, w.copiesOf(f, true))
	}
	return refused
}

// breakOff begins an add, and calls fault when some parts have arrived. The client then ends.
func (c *computer) breakOff(f *file, query string, fault func()) {
	ctx, cancel := context.WithCancel(c.w.t.Context())
	ended, api := make(chan error), c.api
	go func() { ended <- c.addUntil(ctx, api, f, query, func() { <-ctx.Done() }) }()
	time.Sleep(10 * time.Second)
	fault()
	cancel()
	if <-ended == nil {
		c.w.t.Error("an add without its last files has succeeded")
	}
}

func (c *computer) pin(f *file, query string) error {
	ctx, cancel := context.WithTimeout(c.w.t.Context(), time.Minute)
	defer cancel()
	_, err := c.api.PinWith(ctx, f.cid.String(), options(query))
	c.w.note("%s pins %s with %q: %v", c, f.name, query, err)
	return err
}

func (c *computer) remove(f *file) error {
	c.w.mu.Lock()
	f.removed = time.Now()
	c.w.mu.Unlock()
	_, err := c.api.Unpin(c.w.t.Context(), pinset.Removal{CID: f.cid, Force: true})
	c.w.note("%s removes %s: %v", c, f.name, err)
	return err
}

func (c *computer) restorePin(f *file) {
	for _, err := range client.Stream(c.w.t.Context(), c.api, history.Restore, history.RestoreQuery{Query: history.Query{CIDs: []cid.Cid{f.cid}}}) {
		c.w.must(err)
	}
	c.w.note("%s restores %s", c, f.name)
}

// TestSplitPinsAreSafe is TestDataIsSafe with split pins, coded pins and network splits.
func TestSplitPinsAreSafe(t *testing.T) {
	for seed := range tiertest.Seeds(*dataFrom, seeds(tiertest.Pick[uint64](1, 3))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			lent := make([]uint64, 4)
			for i := range lent {
				lent[i] = mb + r.Uint64N(mb)
			}

			simulate(t, seed, lent, func(w *world) {
				s := &steps{world: w, snapshots: map[*computer]*snapshot{}}
				for range 14 {
					s.nextWithSplitPins()
					time.Sleep([]time.Duration{0, 100 * time.Millisecond, 3 * time.Second, 12 * time.Second}[w.rand.IntN(4)])
					s.running().checkCounts()
				}
			})
		})
	}
}

// nextWithSplitPins makes a random step. Errors are allowed, because members are offline or full.
func (s *steps) nextWithSplitPins() {
	c, n, how := s.running(), s.rand.IntN(100), pick(s.rand, []string{split, coded})
	splitPins := slices.DeleteFunc(slices.Clone(s.added), func(f *file) bool { return f.splitPin == nil })
	switch {
	case n < 12 || len(splitPins) == 0:
		_ = c.addFolder(s.newFolder(), how)
	case n < 20:
		f := s.newFolder()
		if c.addFolder(f, "") != nil {
			time.Sleep(time.Second) // the peer undoes the add, which it has not acknowledged
		}
		time.Sleep(pick(s.rand, []time.Duration{0, 5 * time.Second}))
		_ = s.running().pin(f, "merge=true&"+how)
	case n < 26:
		f := s.newFolder()
		c.breakOff(f, how, pick(s.rand, []func(){func() {}, c.shutDown}))
		c.start()
		_ = c.addFolder(f, how)
	case n < 34:
		_ = c.pin(pick(s.rand, splitPins), "merge=true")
	case n < 42:
		f, other := pick(s.rand, splitPins), s.running()
		s.divide(c)
		time.Sleep(pick(s.rand, []time.Duration{0, time.Minute}))
		_ = c.remove(f)
		_ = other.pin(f, "merge=true")
		s.removed = append(s.removed, f.cid)
	case n < 47:
		s.divide(c, s.running())
	case n < 60:
		s.divide()
	default:
		s.next()
	}
}

// withSplit runs a scenario on four members, of whom the first has added a split pin.
func withSplit(t *testing.T, scenario func(w *world, f *file, a, b *computer)) {
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		f := w.newFolder()
		w.must(w.computers[0].addFolder(f, split))
		w.expectSafe(f)
		scenario(w, f, w.computers[0], w.computers[1])
	})
}

// Some parts are only on the side that removes the split pin. They must stay, even if that side has
// not noticed the split yet.
func TestSplitPinIsRemovedAndPinnedInNetworkSplit(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	for _, unnoticed := range []time.Duration{0, 2 * time.Minute} {
		t.Run(unnoticed.String(), func(t *testing.T) {
			withSplit(t, func(w *world, f *file, a, d *computer) {
				w.divide(d)
				time.Sleep(unnoticed)
				w.must(errors.Join(a.remove(f), d.pin(f, "merge=true")))
				time.Sleep(unnoticed*5 + time.Minute)
				a.expectParts()
				w.divide()
				time.Sleep(time.Minute)
				w.expectSafe(f)
				a.expectOnly(f)
			})
		})
	}
}

func TestWholePinIsSplitLater(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	for _, how := range []string{split, coded} {
		t.Run(how, func(t *testing.T) { splitLater(t, how) })
	}
}

func splitLater(t *testing.T, how string) {
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		a, f := w.computers[0], w.newFolder()
		w.must(a.addFolder(f, ""))
		time.Sleep(20 * time.Second)
		w.must(w.computers[1].pin(f, "merge=true&"+how))
		w.expectSafe(f)
		time.Sleep(3 * time.Minute)
		for _, c := range w.computers {
			if c.node.Holds(f.cid) {
				w.t.Errorf("%s still has a whole copy", c)
			}
		}
		a.expectOnly(f)
	})
}

// A member that has not heard of a split pin pins its CID whole, and wins. Nobody can take this pin,
// so the parts are all that is left.
func TestPartsStayForWholePinThatWins(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		a, d, f := w.computers[0], w.computers[3], w.newFolder()
		w.must(a.addFolder(f, split))
		w.divide(d) // the last change is still on its way
		for i := range 5 {
			w.must(d.pin(f, fmt.Sprint("tags=nobody&name=", i)))
		}

		time.Sleep(time.Minute)
		w.divide()
		time.Sleep(12 * time.Minute)
		if p, _, err := a.api.PinOf(w.t.Context(), f.cid, ""); err != nil || p.Split {
			w.t.Fatalf("the whole pin has not won: %v", err)
		}

		a.expectParts()
		w.must(a.pin(f, "merge=true&tags="))
	})
}

// The second owner's pin has no copies yet when the first owner's pin is removed.
func TestPartsStayForAnotherOwner(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withSplit(t, func(w *world, f *file, a, b *computer) {
		w.must(b.pin(f, "owner=bob&tags=nobody"))
		time.Sleep(5 * time.Second)
		w.must(a.remove(f))
		time.Sleep(2 * time.Minute)
		a.expectParts()
		w.must(b.pin(f, "owner=bob&merge=true&tags=&"+split))
		w.expectSafe(f)
		time.Sleep(11 * time.Minute)
		a.expectOnly(f)
	})
}

func TestAddContinues(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	for name, fault := range map[string]func(*computer, *snapshot){
		"client ends": func(*computer, *snapshot) {},
		"peer stops":  func(c *computer, _ *snapshot) { c.shutDown() },
		"rollback":    func(c *computer, s *snapshot) { c.rollBack(s, false) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
				a, f := w.computers[0], w.newFolder()
				before := a.snapshot()
				a.breakOff(f, split, func() { fault(a, before) })
				if len(w.allFiles()) < 2 {
					w.t.Error("no part has arrived")
				}

				a.start()
				time.Sleep(time.Minute)
				w.must(a.addFolder(f, split))
				w.expectSafe(f)
				a.expectOnly(f)
				parts, want, fetches := len(w.allFiles())-1, 0, 0
				for _, part := range w.allFiles()[1:] {
					if p, err := a.pinOf(w.t.Context(), a.api, part.cid); err == nil && p.IsIndex() {
						want += len(w.members)
					} else {
						want += 2
					}
				}

				w.mu.Lock()
				defer w.mu.Unlock()
				for _, c := range w.computers {
					fetches += c.fetches
				}

				if fetches > want && name == "client ends" { // otherwise, others stand in for the adder
					w.t.Errorf("%d fetches for two copies of %d parts", fetches, parts)
				}
			})
		})
	}
}

// The adder forgets a finished split pin, and adds it again before it meets the others.
func TestAdderIsRolledBack(t *testing.T) {
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		a, f := w.computers[0], w.newFolder()
		before := a.snapshot()
		w.must(a.addFolder(f, split))
		w.divide(a)
		a.rollBack(before, true)
		a.start()
		a.breakOff(f, split, func() {})
		w.divide()
		time.Sleep(time.Minute)
		w.expectSafe(f)
		w.must(a.addFolder(f, split))
		w.expectSafe(f)
		a.expectOnly(f)
	})
}

// The old version goes when the new one has its copies, and stays when it is restored.
func TestSplitPinIsUpdated(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withSplit(t, func(w *world, old *file, a, b *computer) {
		next, source := w.newFolder(old.splitPin.contents[:10]...), w.ipfs.Node()
		next.putOn(w, source)
		w.must(b.pin(next, "unpin=true&pin-update="+old.cid.String()))
		w.expectSafe(next)
		source.Stop()
		time.Sleep(time.Minute)
		w.expectSafe(next)
		a.expectOnly(next)

		b.restorePin(old)
		w.expectSafe(old)
		time.Sleep(time.Minute)
		a.expectOnly(old, next)
	})
}

// A pin that a user makes while `pin update` waits must stay.
func TestReplacedSplitPinIsPinnedAgain(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withSplit(t, func(w *world, old *file, a, b *computer) {
		next := w.newFolder()
		next.putOn(w, w.ipfs.Node())
		w.must(b.pin(next, "unpin=true&pin-update="+old.cid.String()))
		w.must(b.pin(old, "merge=true"))
		time.Sleep(12 * time.Minute) // if the update has just ended, the new pin is whole, and the old parts stay for ten minutes
		a.expectOnly(old, next)
	})
}

// One member after the other loses all that its node has.
func TestShardsAreRebuilt(t *testing.T) {
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		f := w.newFolder()
		w.must(w.computers[0].addFolder(f, coded))
		for _, c := range w.computers[:3] {
			for _, part := range slices.DeleteFunc(w.allFiles(), func(f *file) bool { return !c.node.Holds(f.cid) }) {
				c.lose(part)
				for hash := range part.blocks {
					c.node.Lose(cid.NewCidV1(cid.Raw, []byte(hash)))
				}
			}
			_, err := c.api.Verify(w.t.Context())
			w.must(err)
			time.Sleep(90 * time.Second)
			w.expectSafe(f)
		}
	})
}

func TestSplitPinIsRestored(t *testing.T) {
	withSplit(t, func(w *world, f *file, a, b *computer) {
		w.must(b.remove(f))
		time.Sleep(2 * time.Minute)
		a.expectOnly()
		a.restorePin(f)
		w.expectSafe(f)
		a.expectOnly(f)
	})
}
