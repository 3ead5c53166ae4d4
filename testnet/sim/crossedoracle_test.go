//go:build secondtier

package sim_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/kindtest"
)

// The oracle of the crossed test takes the truth from the nodes, and from docs/protocol.md for the
// format of shards. It asks the peers only to compare what they say.

// expectKept waits until all wanted blocks have their copies, and all peers say so. Meanwhile, no
// member may keep more than it lends, and no count may stay too high for longer than a report takes.
func (x *crossing) expectKept() {
	x.t.Helper()
	lastTrue := time.Now()
	x.await(settleTime, func() string {
		if text := x.overLimit(); text != "" {
			x.t.Fatal(text, "\n", x.describe())
		}

		tooHigh, tooLow := x.wrongCounts()
		if tooHigh == "" {
			lastTrue = time.Now()
		} else if time.Since(lastTrue) > reportTime {
			x.t.Fatal(tooHigh, "\n", x.describe())
		}
		return cmp.Or(x.missingCopies(crossedCopies), tooHigh, tooLow)
	})
	x.guard(x.wanted)
	x.note("all is kept")
}

// guard names the blocks whose second copy no peer may delete, not even for a moment. A look at the
// disks would miss that, because the members soon make a new copy.
func (w *world) guard(all []blocks.Block) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.guarded = all
}

func (x *crossing) overLimit() string {
	for _, c := range x.living {
		if kept := readDisk(c).bytes(); kept > c.member.lent {
			return fmt.Sprintf("limit: %s keeps %d bytes, but lends %d", c, kept, c.member.lent)
		}
	}
	return ""
}

func (x *crossing) missingCopies(minimum int) string {
	staying := slices.DeleteFunc(slices.Clone(x.living), func(c *computer) bool { return c == x.leaving })
	p := placementOn(staying)
	if p.copies(x.wanted) < minimum {
		has := map[int]int{}
		for _, b := range x.wanted {
			has[p.copies([]blocks.Block{b})]++
		}
		return fmt.Sprintf("copies: the number of wanted blocks, by their copies, is %v", has)
	}

	if x.mirror != nil && placementOn([]*computer{x.mirror}).copies(x.wanted) == 0 {
		return "copies: the mirror lacks some blocks"
	}
	return ""
}

// blocksOf returns the wanted blocks of the DAG below a CID, or nil if the CID is not part of the data.
func (x *crossing) blocksOf(k cid.Cid) (all []blocks.Block) {
	i := slices.IndexFunc(x.wanted, func(b blocks.Block) bool { return b.Cid() == k })
	if i < 0 {
		return nil
	}

	all = x.wanted[i : i+1 : i+1]
	if nd, ok := x.wanted[i].(*merkledag.ProtoNode); ok {
		for _, l := range nd.Links() {
			all = append(all, x.blocksOf(l.Cid)...)
		}
	}
	return all
}

// wrongCounts describes a claim of a peer that is better than the truth, and one that denies that
// all is kept.
func (x *crossing) wrongCounts() (tooHigh, tooLow string) {
	truth := placementOn(slices.Concat(x.living, x.dead))
	for _, c := range x.living {
		sawRoot := false
		judge := func(where string, k cid.Cid, said answer) {
			existing := x.blocksOf(k)
			if existing == nil {
				return
			}

			sawRoot = sawRoot || k == x.data.Root
			has := truth.copies(existing)
			lacks := x.lacks && k == x.data.Root
			cannotSearch := x.areFull && said.copiesOfRest >= crossedCopies
			text := fmt.Sprintf("count: the %s of %s says %+v; what exists has %d copies, and holes: %v", where, c, said, has, lacks)
			hidesHoles := lacks && (said.copies > 0 || said.safe)
			isExcused := lacks && (said.partial || cannotSearch)
			isWronglySafe := said.safe && has < crossedCopies
			switch {
			case max(said.copies, said.copiesOfRest) > has, hidesHoles, isWronglySafe:
				tooHigh = text
			case !said.safe && !isExcused:
				tooLow = text
			}
		}

		x.askAbout(c, judge)
		if !sawRoot {
			tooLow = fmt.Sprintf("count: %s does not list the data", c)
		}
	}
	return tooHigh, tooLow
}

// answer is what one view says about an item.
type answer struct {
	state        string
	copies       int
	copiesOfRest int  // of what exists of an item with holes
	safe         bool // the item has its copies
	partial      bool // what exists has its copies
}

// askAbout calls judge with all that the views of a peer say about its items.
func (x *crossing) askAbout(c *computer, judge func(where string, k cid.Cid, said answer)) {
	ctx := x.t.Context()
	for s, err := range c.api.StatusAll(ctx, nil, nil) {
		x.must(err)
		said := answer{copies: s.Copies, safe: s.Short == 0}
		if r := s.Remnant; r != nil {
			said.copiesOfRest = r.Copies
			said.partial = r.Short == 0
		}
		judge("status", dataOf(s.CID.String(), s.Path), said)
	}

	items := c.items("")
	if x.data.Way.Name == "list" {
		items = append(items, c.items(x.data.Root.String())...)
	}
	for _, it := range items {
		said := answer{state: it.State, copies: it.Copies, safe: it.State == "safe", partial: it.State == "partly_found"}
		if it.Remnant != nil {
			said.copiesOfRest = it.Remnant.Copies
		}
		if x.isLost { // what exists must have its copies all the same
			said.partial = it.State == "lost" && it.Remnant != nil && it.Remnant.Short == 0
		}
		judge("item", dataOf(it.Pin.CID, it.Path), said)
	}

	if x.data.Way.Name == "list" {
		for _, row := range viewLines[shownRow](c, "/lists/"+x.data.Name) {
			said := answer{state: row.State, copiesOfRest: row.Copies, safe: row.State == "safe", partial: row.State == "partly_found"}
			judge("list", dataOf(row.CID, nil), said)
		}
	}
}

// endSpareCopies lets time pass until the nodes keep only what the cluster wants from them. Trash
// and temporary copies would otherwise hide that a pin or a holder is missing.
func (x *crossing) endSpareCopies() {
	x.t.Helper()
	if x.data.Way.Name == "followed" && slices.Contains(x.living, x.author) {
		// Only a pass decides which versions expire.
		_, err := x.author.api.Call(x.t.Context(), follow.Sync, follow.SyncQuery{Name: x.data.Name})
		x.must(err)
	}

	var spare string
	for range 3 { // as in expectFree
		x.passWeek()
		if spare = x.spareCopy(); spare == "" {
			break
		}
		x.note("%s", spare)
		time.Sleep(10 * time.Minute)
	}
	if spare != "" {
		x.t.Fatal(spare, "\n", x.describe())
	}

	x.await(settleTime, func() string { return x.missingCopies(x.copies) })
}

// spareCopy describes a copy that will go: it is in the trash, has a date, or is one too many.
func (x *crossing) spareCopy() string {
	for _, p := range x.pins(x.steward()) {
		if !p.ExpireAt.IsZero() {
			return fmt.Sprintf("spare: %s has a date, although nobody has asked for one", p.CID)
		}
	}

	holders := map[cid.Cid]int{}
	for _, c := range x.living {
		for _, k := range readDisk(c).pins {
			if c != x.mirror { // it also keeps shards that are not assigned to it
				holders[k]++
			}
		}
	}

	for _, s := range x.nodePins() {
		if len(s.Pins) == 0 {
			return fmt.Sprintf("spare: %d nodes keep %s, which has no pin", holders[s.CID], s.CID)
		}
		isRemnant := s.Pins[0].IsRemnant() // each member that searches for the rest keeps what it has found

		// An author keeps what it has brought until the holders have it, even if a stand-in has a copy too.
		allowed := len(s.Allocation)
		if slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Status == pinset.StatusRefused }) {
			allowed++
		}
		if holders[s.CID] > allowed && !isRemnant {
			return fmt.Sprintf("spare: %d nodes keep %s, but it is assigned to %d", holders[s.CID], s.CID, len(s.Allocation))
		}
	}
	return ""
}

// expectForm checks that the cell tests the form that it names.
func (x *crossing) expectForm() {
	x.t.Helper()
	x.expectParts(x.data.Form != kindtest.Whole)
	if isCoded := len(placementOn(x.living).stripes) > 0; isCoded != (x.data.Form == kindtest.Coded) {
		x.t.Fatalf("form: the nodes have shards: %v", isCoded)
	}
}

// expectParts waits until the data is split, or is not.
func (x *crossing) expectParts(want bool) {
	x.t.Helper()
	x.await(settleTime, func() string {
		s, err := x.steward().api.Status(x.t.Context(), x.data.Root, false)
		x.must(err)
		if hasParts := s.Split != nil && s.Split.Complete; hasParts != want {
			return fmt.Sprintf("form: the parts are %+v", s.Split)
		}
		return ""
	})
}

// expectReadable reads each file that exists under its address, at one member after the other.
func (x *crossing) expectReadable() {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(x.t.Context(), 10*time.Minute)
	defer cancel()
	for i, f := range x.data.Files {
		if f.Dead && x.lacks {
			continue
		}
		c := x.living[i%len(x.living)]
		if err := f.Check(ctx, c.api.Read); err != nil {
			x.t.Fatalf("readable: %s: %v\n%s", c, err, x.describe())
		}
	}
}

// expectQuota checks that the token is told the truth, and gets no more than its quota.
func (x *crossing) expectQuota() {
	x.t.Helper()
	if !x.data.Way.Token || x.wanted == nil || !slices.Contains(x.living, x.author) { // a token works only at its own peer
		return
	}
	hasStatus := func(k cid.Cid, want func(string) bool) func() string {
		return func() string {
			status, err := x.data.RequestStatus(x.t.Context(), x.asAuthor(), k)
			x.must(err)
			if !want(status) {
				return fmt.Sprintf("quota: the request for %s is %q", k, status)
			}
			return ""
		}
	}
	x.await(reportTime, hasStatus(x.data.Root, func(status string) bool { return (status == "pinned") != x.lacks && status != "failed" }))

	// The further data would fit if what the members keep for the token did not count.
	kept := uint64(0)
	for _, b := range x.wanted {
		kept += uint64(len(b.RawData()))
	}
	further := kindtest.Filler(x.data.Quota() - kept + mb/4)
	x.offer(further)
	err := x.data.Request(x.t.Context(), x.asAuthor(), further[0].Cid())
	if !errors.Is(err, kindtest.ErrOverQuota) {
		x.must(err)
		x.await(settleTime, hasStatus(further[0].Cid(), func(status string) bool { return status == "failed" }))
	}
}

// expectFree checks that the nodes keep nothing once the trash has ended.
func (x *crossing) expectFree() {
	x.t.Helper()
	keeps := func(c *computer) bool { return len(readDisk(c).pins) > 0 }
	time.Sleep(10 * time.Second)
	for range 3 { // derived pins can go only after their parent, and then begin their own time in the trash
		x.passWeek()
		if !slices.ContainsFunc(x.living, keeps) {
			return
		}
		time.Sleep(10 * time.Minute)
	}
	x.t.Fatal("free: the nodes still have pins\n", x.describe())
}
