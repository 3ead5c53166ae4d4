//go:build secondtier

package sim_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/kindtest"
)

// event is something that happens to data. Only one that comes last can destroy more than the copies,
// or a volunteer, can make up for.
type event struct {
	name   string
	when   moment
	happen func(*crossing)
	needs  func(kindtest.Kind) bool // nil if it can happen to all kinds

	isAlarming bool // it may cause notifications, but no alarm may be left when the data has its copies again
}

type moment int

const (
	before   moment = iota // the data is handed in afterwards
	arriving               // the peer has just acknowledged the data
	settled                // the data has its copies, and its source is gone
	last                   // a week later, when no trash and no spare copy is left
)

// events has a row for each event. Those that come last are in crossedtrouble_test.go.
var events = []event{
	{name: "gc", when: settled, happen: (*crossing).collectEverywhere},
	{name: "restart", when: arriving, happen: (*crossing).killAll},
	{name: "import-interrupted", when: before, happen: (*crossing).interruptImport, needs: func(k kindtest.Kind) bool { return !k.Way.Fetched }},
	{name: "restore", when: settled, happen: (*crossing).removeAndRestore, isAlarming: true},
	{name: "dies", when: settled, happen: (*crossing).loseHolder, isAlarming: true},
	{name: "evicted", when: settled, happen: (*crossing).evictHolder, isAlarming: true},
	{name: "returns", when: settled, happen: (*crossing).returnAsMirror, isAlarming: true},
	{name: "full-adds", when: settled, happen: (*crossing).addAtFullMember, isAlarming: true},
	{name: "drains", when: settled, happen: (*crossing).drainHolder},
	{name: "full", when: before, happen: (*crossing).fillHolder, isAlarming: true},
	{name: "small-member", when: settled, happen: (*crossing).joinSmallMembers, isAlarming: true},
	{name: "mirror", when: settled, happen: (*crossing).joinMirror},
	{name: "partition", when: settled, happen: (*crossing).changeOnBothSides, isAlarming: true},
	{name: "compaction", when: settled, happen: (*crossing).compact},
	{name: "weeks", when: settled, happen: (*crossing).passWeeks},
	{name: "export", when: settled, happen: (*crossing).moveToNewCluster},
	{name: "volunteer-refills", when: settled, happen: (*crossing).refillFromVolunteer, isAlarming: true},
	{name: "volunteer-rebuilds", when: settled, happen: (*crossing).rebuildFromVolunteer, isAlarming: true},
	{name: "source-goes", when: arriving, happen: (*crossing).loseSourceEarly, needs: func(k kindtest.Kind) bool { return k.Way.Fetched }},
	{name: "turns-up", when: settled, happen: (*crossing).fillHoles, needs: func(k kindtest.Kind) bool { return k.Holes }},

	{name: "holders-sleep", when: last, happen: (*crossing).letHoldersSleep},
	{name: "holders-die", when: last, happen: (*crossing).letHoldersDie},
	{name: "alone", when: last, happen: (*crossing).leaveHolderAlone, needs: only("added-whole-complete")},
	{name: "night", when: last, happen: (*crossing).passNight, needs: only("added-split-complete", "list-whole-complete")},
	{name: "cannot-write", when: last, happen: (*crossing).fillDisk, needs: only("added-coded-complete", "list-whole-holes")},
	{name: "date", when: last, happen: (*crossing).setDate, needs: only("added-coded-complete", "row-split-complete", "list-whole-holes")},
	{name: "dropped", when: last, happen: (*crossing).dropFromNode, needs: only("added-whole-complete")},
	{name: "shrinks", when: last, happen: (*crossing).shrinkNodeSlowly, needs: only("added-whole-complete")},
	{name: "successor-never-arrives", when: last, happen: (*crossing).withholdSuccessors, needs: only("added-whole-complete")},
	{name: "unreadable", when: last, happen: (*crossing).followHalfUnreadable, needs: only("added-whole-complete", "added-coded-complete")},
	{name: "old-version", when: last, happen: (*crossing).expireOldVersion, needs: only("added-whole-complete")},
	{name: "wrong-row", when: last, happen: (*crossing).addWrongRow, needs: only("list-whole-complete")},
}

// only selects some kinds, for an event that depends little on the kind.
func only(kinds ...string) func(kindtest.Kind) bool {
	return func(k kindtest.Kind) bool { return slices.Contains(kinds, k.String()) }
}

func (e *event) suits(k kindtest.Kind) bool { return e.needs == nil || e.needs(k) }

// crossing is the world of one cell: four members, who keep two copies of everything.
type crossing struct {
	*world
	data   *kindtest.Data
	source *ipfsclienttest.Fake
	author *computer
	lent   uint64 // what an ordinary member lends, in bytes

	living     []*computer // the members that run; the first is the steward
	dead       []*computer // members that have stopped for good, but whose last reports still count
	authorDied time.Time   // when the author has stopped without an eviction, or zero
	leaving    *computer   // a member whose copies do not count, because it drains
	mirror     *computer
	areFull    bool // no member has space left

	wanted []blocks.Block // the blocks that must have their copies; nil once the data is gone
	lacks  bool           // some blocks of the data are not among them
	isLost bool           // the members once had those blocks
	copies int            // how many copies they need in the end

	// The following fields decide, with the disks, what the views must say.
	trouble
	until        time.Time           // when the data expires
	further      map[cid.Cid]*sample // the items that events have added
	wrongAddress string
	calmSince    time.Time // when the last trouble ended
	isAlarming   bool      // there may be notifications since then

	isSpaceShort bool // whether an event has left some member without room
}

const (
	crossedMembers = 4
	crossedCopies  = 2
)

func newCrossing(t *testing.T, k kindtest.Kind) *crossing {
	x := &crossing{world: newWorld(t, 0), data: kindtest.New(t, k, kindtest.LargeBlocks), lacks: k.Holes}
	x.further = map[cid.Cid]*sample{}
	x.diskSize = 1 << 40
	x.skipsFetchChecks = true
	x.anyPinMayHaveHoles = k.Holes
	x.settings = map[string]string{"tracker.keep": "1m", "tracker.outage": "2m", "network.heartbeat": "30s"}
	x.source = x.ipfs.Node()
	x.lent = 8 * mb
	if k.Form == kindtest.Whole {
		x.lent = 16 * mb
	}

	x.found()
	x.author = x.living[1]
	return x
}

// found starts a cluster.
func (x *crossing) found() {
	x.living = []*computer{x.joinBy("", false, x.lent)}
	x.mirror = nil
	x.copies = crossedCopies // a new cluster has no rules
	x.setPolicy("replication", fmt.Sprint(crossedCopies))
	x.fillSeats()
}

func (x *crossing) steward() *computer { return x.living[0] }

func (x *crossing) invite(lent uint64) *computer {
	c := x.joinWith(x.steward(), rights.DefaultInvite(), lent)
	x.living = append(x.living, c)
	return c
}

// fillSeats invites members until the cluster can lose one.
func (x *crossing) fillSeats() {
	isOrdinary := func(c *computer) bool { return c.member.lent == x.lent }
	for countFunc(x.living, isOrdinary) < crossedMembers {
		x.invite(x.lent)
	}
	time.Sleep(5 * time.Second)
}

func (x *crossing) setPolicy(key, value string) {
	_, err := x.steward().api.Call(x.t.Context(), rights.SetPolicy, api.BodyOf(map[string]string{key: value}))
	x.must(err)
}

// offer lets the stranger have some blocks.
func (x *crossing) offer(all []blocks.Block) {
	car := kindtest.CAR(all)
	defer car.Close()
	x.must(x.source.ImportBlocks(x.t.Context(), ipfsclient.FromCAR(car), ipfsclient.ImportOptions{}))
}

func (x *crossing) endSource() { x.collect(x.source) }

func (x *crossing) asAuthor() kindtest.Author {
	return kindtest.Author{API: x.author.api, Dial: x.author.dial, Admin: x.steward().api}
}

func (x *crossing) handIn() {
	if x.data.Way.Fetched {
		x.offer(x.data.Living)
	}

	ctx, cancel := context.WithTimeout(x.t.Context(), settleTime)
	defer cancel()
	x.must(x.data.HandIn(ctx, x.asAuthor()))
	x.wanted = x.data.Living
	if x.data.Way.Name == "CAR" && x.data.Form != kindtest.Coded {
		x.copies = kindtest.RuleCopies
	}
	x.note("%s has acknowledged the data", x.author)
}

// pins returns the pins that the members list, without those of the published list.
func (x *crossing) pins(c *computer) (all []pinset.Pin) {
	for p, err := range c.api.Pins(x.t.Context()) {
		x.must(err)
		if p.Type().Purpose != pinset.PurposeState {
			all = append(all, p)
		}
	}
	return all
}

// collectEverywhere lets pinfold collect garbage, and then the owners of the nodes.
func (x *crossing) collectEverywhere() {
	for _, c := range x.living {
		_, _, err := c.api.GC(x.t.Context())
		x.must(err)
		x.collect(c.node)
	}
}

// interruptImport kills all peers in the middle of a first attempt to hand the data in.
func (x *crossing) interruptImport() {
	ctx, cancel := context.WithCancel(x.t.Context())
	defer cancel()
	author := x.asAuthor()
	x.author.node.SlowImports(20 * time.Second)
	result := make(chan error)
	go func() { result <- x.data.HandIn(ctx, author) }()

	if x.data.Form == kindtest.Whole { // parts do not pass through the author's node
		time.Sleep(90 * time.Second) // until there is a checkpoint
	}
	x.killAll()
	x.author.node.SlowImports(0)
	cancel()
	if <-result == nil {
		x.t.Fatal("the import has ended before it was interrupted")
	}
}

// killAll starts all peers again with what was on their disks at one moment.
func (x *crossing) killAll() {
	time.Sleep(20 * time.Millisecond)
	var disks []*snapshot
	for _, c := range x.living {
		disks = append(disks, c.snapshot())
	}

	// A peer that stops would tell the others, and finish its work on the node.
	for _, c := range x.living {
		c.node.Stop()
	}
	for _, c := range x.living {
		c.shutDown()
	}

	for i, c := range x.living {
		c.restore(disks[i], true)
		c.start()
	}
}

// remove removes the data as a user would, at the steward.
func (x *crossing) remove() {
	x.guard(nil)
	ctx := x.t.Context()
	admin := x.steward().api
	if x.data.Way.Name == "list" && x.wanted != nil {
		_, err := admin.Call(ctx, lists.Remove, lists.RemoveQuery{ByName: lists.ByName{Name: x.data.Name}, Force: true})
		x.must(err)
	}
	x.unpin(x.steward(), slices.DeleteFunc(x.pins(x.steward()), isBallast))
}

func (x *crossing) unpin(c *computer, pins []pinset.Pin) {
	for _, p := range pins {
		_, err := c.api.Unpin(x.t.Context(), pinset.Removal{CID: p.CID, Owner: p.Owner, Force: true})
		if pinset.KindOf(err) != pinset.KindNotFound { // another member can have removed it
			x.must(err)
		}
	}
	x.note("%s removes %d pins", c, len(pins))
}

// removeAll removes all pins, and stops all that would make new ones.
func (x *crossing) removeAll() {
	ctx := x.t.Context()
	admin := x.steward().api
	sources, err := admin.Get(ctx, follow.List)
	x.must(err)
	for _, s := range sources {
		x.must(admin.Do(ctx, follow.Remove, follow.RemoveQuery{Name: s.Name, Unpin: true, Force: true}))
	}
	x.must(admin.Do(ctx, publish.Stop, api.None{}))

	x.remove()
	x.unpin(x.steward(), x.pins(x.steward()))
}

// removeAndRestore undoes a removal after some minutes. Nobody may have an original of a rescue, so
// that must work even if other pins wait for its space.
func (x *crossing) removeAndRestore() {
	if x.data.IsRescue() {
		for _, c := range x.living {
			x.pinBallast(c, c.member.lent)
		}
		time.Sleep(30 * time.Second)
	}

	began := time.Now().Add(-time.Second)
	x.remove()
	time.Sleep(3 * time.Minute)
	x.collectEverywhere()
	x.must(kindtest.Errors(x.steward().api.Stream(x.t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{Since: began}})))
	x.note("the pins are restored")

	if !x.data.IsRescue() {
		return
	}
	time.Sleep(time.Minute)

	x.areFull = true
	x.expectKept()
	x.areFull = false
	x.dropBallast()
}

const ballastName = "ballast"

func isBallast(p pinset.Pin) bool { return p.Name == ballastName }

// pinBallast pins so many bytes of other data on one member.
func (x *crossing) pinBallast(c *computer, bytes uint64) {
	for range bytes / (mb / 2) {
		data := make([]byte, mb/2)
		_, _ = rand.NewChaCha8([32]byte{byte(x.rand.Uint32()), byte(x.rand.Uint32()), byte(x.rand.Uint32()), byte(x.rand.Uint32())}).Read(data)
		b := merkledag.NewRawNode(data)
		x.offer([]blocks.Block{b})

		q := url.Values{"name": {ballastName}, "replication-min": {"1"}, "replication-max": {"1"}, "user-allocations": {c.id.String()}}
		_, err := x.steward().api.PinWith(x.t.Context(), b.Cid().String(), q)
		x.must(err)
	}
}

// dropBallast frees the space that the ballast takes.
func (x *crossing) dropBallast() {
	x.unpin(x.steward(), slices.DeleteFunc(x.pins(x.steward()), func(p pinset.Pin) bool { return !isBallast(p) }))
	time.Sleep(30 * time.Second) // until the holders have it in their trash

	_, err := x.steward().api.Call(x.t.Context(), history.EmptyTrash, history.EmptyQuery{Query: history.Query{Name: ballastName}})
	x.must(err)
	time.Sleep(5 * time.Second)
	for _, c := range x.living {
		_, err := c.api.Get(x.t.Context(), history.AcceptEmptying)
		x.must(err)
	}
	x.endSource()
}

// fillHolder fills a member that would otherwise get a share.
func (x *crossing) fillHolder() {
	x.isSpaceShort = true
	c := x.living[2]
	x.pinBallast(c, c.member.lent)
	x.await(settleTime, func() string {
		if kept := readDisk(c).bytes(); kept+mb <= c.member.lent {
			return fmt.Sprintf("%s has only %d bytes of ballast", c, kept)
		}
		return ""
	})
	time.Sleep(10 * time.Second)
}

// fullestHolder returns the member with most of the data, except for the steward and the mirror.
func (x *crossing) fullestHolder() *computer {
	x.fillSeats()
	share := func(c *computer) int {
		if c == x.mirror {
			return -1
		}
		d := readDisk(c)
		return countFunc(x.wanted, d.has)
	}
	return slices.MaxFunc(x.living[1:], func(a, b *computer) int { return share(a) - share(b) })
}

// stop ends a member for good.
func (x *crossing) stop(c *computer) {
	c.shutDown()
	x.living = slices.DeleteFunc(x.living, func(other *computer) bool { return other == c })
}

// loseHolder ends a member without telling the others, who wait for less than the usual three days.
func (x *crossing) loseHolder() {
	c := x.fullestHolder()
	if c == x.author {
		x.authorDied = time.Now()
	}
	x.awaitRemoval(c)
}

func (x *crossing) awaitRemoval(c *computer) {
	x.setPolicy("absent", "5m")
	x.stop(c)
	x.dead = append(x.dead, c)

	x.expectKept()
	x.await(settleTime, func() string {
		for p, err := range x.steward().api.Peers(x.t.Context()) {
			if err != nil || p.ID == c.id {
				return fmt.Sprintf("%s is still a member: %v", c, err)
			}
		}
		return ""
	})
	x.dead = nil
	x.setPolicy("absent", "72h")
}

// returnAsMirror lets a mirror stay away until the others remove it. It must come back as a mirror.
func (x *crossing) returnAsMirror() {
	if x.mirror == nil {
		x.joinMirror()
		x.expectKept()
	}

	c := x.mirror
	x.mirror = nil
	x.awaitRemoval(c)
	c.start()
	x.living = append(x.living, c)
	x.mirror = c
	x.await(settleTime, func() string {
		if mirrors, err := x.steward().api.Get(x.t.Context(), cluster.ListMirrors); len(mirrors) != 1 {
			return fmt.Sprintf("%s has not returned as a mirror: %v", c, err)
		}
		return ""
	})
}

// addAtFullMember lets a holder without space try to add more than it lends. The copies that are assigned
// to it must be there soon afterwards. An author's spare copies may give way.
func (x *crossing) addAtFullMember() {
	x.isSpaceShort = true
	c := x.fullestHolder()
	before := readDisk(c)
	var assigned []cid.Cid
	for _, s := range x.nodePins() {
		isSplit := slices.ContainsFunc(s.Pins, pinset.Pin.IsSplit) // then only its parts are assigned
		if !isSplit && slices.Contains(s.Allocation, c.id) && slices.Contains(before.pins, s.CID) {
			assigned = append(assigned, s.CID)
		}
	}
	x.pinBallast(c, c.member.lent-before.bytes()-mb/2)
	time.Sleep(time.Minute)

	stream := io.LimitReader(rand.NewChaCha8([32]byte{1}), int64(c.member.lent+2*mb))
	dir := files.NewMapDirectory(map[string]files.Node{"stream": files.NewReaderFile(stream)})
	if err := kindtest.Errors(c.api.Add(x.t.Context(), dir, nil)); pinset.KindOf(err) != pinset.KindRefused {
		x.t.Fatalf("the add is not refused: %v", err)
	}

	x.await(2*time.Minute, func() string {
		pins := readDisk(c).pins
		if n := countFunc(assigned, func(k cid.Cid) bool { return slices.Contains(pins, k) }); n < len(assigned) {
			return fmt.Sprintf("%s has %d of its %d copies", c, n, len(assigned))
		}
		return ""
	})
	x.dropBallast()
}

func (x *crossing) evictHolder() {
	c := x.fullestHolder()
	x.stop(c)

	// Nobody can confirm a whole copy of data with holes, so the eviction of a holder can be refused.
	_, err := x.steward().tries(rights.Change{Action: rights.Evict, Member: c.id, Force: x.lacks})
	x.must(err)
}

// drainHolder removes a member once the others have all copies without it.
func (x *crossing) drainHolder() {
	c := x.fullestHolder()

	// The new copies take longer than tracker.keep, so only their confirmation protects the old ones.
	x.breakNodes(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(slowFetch), ipfsclienttest.OpPin)})
	x.must(x.steward().api.Do(x.t.Context(), rights.Drain, rights.ByID{ID: c.id}))
	time.Sleep(slowFetch)

	// No report shows the shards that their former holders still keep. So while all searches for them
	// time out, as they do here, the members take a coded item for lost.
	x.isAlarming = x.isAlarming || x.data.Form == kindtest.Coded
	x.breakNodes(ipfsclienttest.Faults{})

	x.leaving = c
	x.expectKept()

	x.leaving = nil
	x.stop(c)
	x.must(x.steward().api.RemovePeer(x.t.Context(), c.id))
}

const slowFetch = 2 * time.Minute

func (x *crossing) breakNodes(faults ipfsclienttest.Faults) {
	for _, c := range x.living {
		c.node.Break(faults)
	}
}

// joinSmallMembers adds two members without room for all of the data. For a while, one of them must
// hold a copy, so whole data is split.
func (x *crossing) joinSmallMembers() {
	x.isSpaceShort = true
	x.invite(4 * mb)
	x.invite(4 * mb)
	x.setPolicy("replication", fmt.Sprint(len(x.living)-1))
	x.expectParts(true)
	x.setPolicy("replication", fmt.Sprint(crossedCopies))
}

func (x *crossing) joinMirror() {
	x.mirror = x.invite(32 * mb)
	x.must(x.mirror.api.Do(x.t.Context(), members.AddMirror, members.Mirrored{Of: "*"}))
}

// changeOnBothSides removes the pins on one side of a partition, and changes them on the other.
// A removal removes only what its author knew, so the data is still wanted afterwards.
func (x *crossing) changeOnBothSides() {
	others := x.living[len(x.living)/2:]
	x.divide(others...)
	for _, p := range x.pins(others[0]) {
		q := url.Values{"merge": {"true"}, "owner": {p.Owner}, "meta-note": {"changed"}}
		_, err := others[0].api.PinWith(x.t.Context(), p.CID.String(), q)
		x.must(err)
	}
	x.remove()

	time.Sleep(12 * time.Minute)
	x.collectEverywhere()
	x.divide()
}

// compact replaces the history by a snapshot, from which a newcomer then begins.
func (x *crossing) compact() {
	x.must(x.steward().api.Compact(x.t.Context()))
	x.invite(x.lent)
}

// passWeek lets more time pass than the trash keeps anything.
func (x *crossing) passWeek() { x.pause(8 * day) }

// pause lets time pass. Peers that run cost real time, so they run only at the end, for longer than tracker.keep.
// Expired pins may still be listed afterwards, because the members remove them after a random delay. Use await.
func (x *crossing) pause(d time.Duration) {
	for _, c := range x.living {
		c.shutDown()
	}
	time.Sleep(d)
	for _, c := range x.living {
		c.start()
	}
	time.Sleep(3 * time.Minute)
}

// passWeeks lets more time pass than removed pins are remembered.
func (x *crossing) passWeeks() {
	for range 4 {
		x.passWeek()
	}
}

// moveToNewCluster imports an export into a cluster of other computers. The old one ends when the new
// one has all copies.
func (x *crossing) moveToNewCluster() {
	export := x.export()
	old := x.living
	x.found()
	x.importPins(export)

	x.expectKept()
	for _, c := range old {
		c.shutDown()
	}
}

func (x *crossing) export() *bytes.Buffer {
	export := new(bytes.Buffer)
	for line, err := range x.steward().api.Export(x.t.Context()) {
		x.must(err)
		export.WriteString(strings.TrimSpace(string(line)) + "\n")
	}
	return export
}

func (x *crossing) importPins(export *bytes.Buffer) {
	result, err := x.steward().api.Import(x.t.Context(), export, pinset.ImportOptions{})
	x.must(err)
	x.note("the import says %+v", result)
	if result.Bad > 0 || !result.Signed {
		x.t.Errorf("import: %+v", result)
	}
}

// loseSourceEarly ends the source while the members still search, and collects garbage at once.
func (x *crossing) loseSourceEarly() {
	arrived := func(b blocks.Block) bool {
		return slices.ContainsFunc(x.living, func(c *computer) bool { return c.node.Has(b.Cid()) })
	}
	for end := time.Now().Add(settleTime); countFunc(x.wanted, arrived) < len(x.wanted); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			x.t.Fatalf("only %d of %d blocks arrive\n%s", countFunc(x.wanted, arrived), len(x.wanted), x.describe())
		}
	}

	x.endSource()
	for _, c := range x.living {
		_, _, err := c.api.GC(x.t.Context())
		x.must(err)
	}
}

// fillHoles lets a stranger offer only what was missing, until the members have it.
func (x *crossing) fillHoles() {
	x.offer(x.data.Dead)
	x.wanted = slices.Concat(x.data.Living, x.data.Dead)
	x.lacks = false
	_, err := x.steward().api.Recover(x.t.Context(), x.data.Root)
	x.must(err)

	x.expectKept()
	x.endSource()
}

// nodePins returns the status of each CID that a node has pinned.
func (x *crossing) nodePins() (all []pinset.Summary) {
	seen := cid.NewSet()
	for _, c := range x.living {
		for _, k := range readDisk(c).pins {
			if !seen.Visit(k) {
				continue
			}
			s, err := x.steward().api.Status(x.t.Context(), k, false)
			x.must(err)
			all = append(all, s)
		}
	}
	return all
}

// notePins adds all pins to those that the cell has seen.
func (x *crossing) notePins() {
	x.data.Pins = append(x.data.Pins, x.pins(x.steward())...)
	for _, s := range x.nodePins() {
		x.data.Pins = append(x.data.Pins, s.Pins...)
	}
}
