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

	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/restclient"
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

	w.files[f.cid] = f
	w.order = append(w.order, f)
	return f
}

// putOn stores a file on a node that belongs to no member.
func (f *file) putOn(w *world, node *ipfsclienttest.Fake) {
	var root pinset.Added
	for a, err := range node.Add(w.t.Context(), f.upload(), pinset.AddOptions{CIDVersion: 1}, "") {
		w.must(err)
		root = a
	}
	if f.blocks == nil {
		f.cid = root.CID
		f.size = root.Size
		f.blocks = node.Blocks(root.CID)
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

func (c *computer) addUntil(ctx context.Context, api *restclient.Client, f *file, query string, halfway func()) (refused error) {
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
	f.adding = false
	f.splitPin.acknowledged = f.splitPin.acknowledged || refused == nil
	w.noteLocked("%s adds %s with %q: %v", c, f.name, query, refused)
	if refused == nil && query == split && w.copiesOf(f, true) == 0 {
		w.fail("readable: the add of %s has ended, but no member pins one of its blocks", f.name)
	}
	return refused
}

// breakOff begins an add, and calls fault when some parts have arrived. The client then ends.
func (c *computer) breakOff(f *file, query string, fault func()) {
	ctx, cancel := context.WithCancel(c.w.t.Context())
	ended := make(chan error)
	api := c.api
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
	for _, err := range c.api.Stream(c.w.t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{CIDs: []cid.Cid{f.cid}}}) {
		c.w.must(err)
	}
	c.w.note("%s restores %s", c, f.name)
}

// TestSplitPinsAreSafe is TestDataIsSafe with split pins, coded pins and network splits.
func TestSplitPinsAreSafe(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for seed := range tiertest.Seeds(*dataFrom, seeds(3)) {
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
	c := s.running()
	n := s.rand.IntN(100)
	how := pick(s.rand, []string{split, coded})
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
		f := pick(s.rand, splitPins)
		other := s.running()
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

// The adder forgets a finished split pin, and adds it again before it meets the others.
func TestAdderIsRolledBack(t *testing.T) {
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		a := w.computers[0]
		f := w.newFolder()
		before := a.snapshot()
		w.must(a.addFolder(f, split))
		w.expectSafe(f) // if the pin were only on the disk that goes back, nobody could know it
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

// One member after the other loses all that its node has.
func TestShardsAreRebuilt(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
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
