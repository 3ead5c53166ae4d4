//go:build secondtier

package sim_test

import (
	"context"
	"fmt"
	"iter"
	"math/bits"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/kindtest"
)

// The events in this file end badly, or look as if they did. Each asks the views while its trouble
// lasts, and then applies the cure.

const day = 24 * time.Hour

// endTrouble records that the cure was applied. The views must follow, and nobody may be notified again.
func (x *crossing) endTrouble() {
	x.trouble = trouble{}
	x.isAlarming = true
	x.expectViews()
	x.calmSince = time.Now().Add(time.Second).Truncate(time.Second)
	x.isAlarming = false
}

// acceptRemovals does what the warning about a mass removal advises. In a cluster this small, most removals raise it.
func (x *crossing) acceptRemovals() {
	x.isAlarming = true
	time.Sleep(time.Minute) // all members see the removals
	_, err := x.steward().api.Call(x.t.Context(), history.EmptyTrash, history.EmptyQuery{All: true})
	x.must(err)
	for _, c := range x.living {
		_, err := c.api.Get(x.t.Context(), history.AcceptEmptying)
		x.must(err)
	}
}

// removeNode stops following the author's node, and removes its pins.
func (x *crossing) removeNode() {
	x.must(x.author.api.Do(x.t.Context(), follow.Remove, follow.RemoveQuery{Name: "nas", Unpin: true, Force: true}))
	x.acceptRemovals()
}

func (x *crossing) putToSleep(sleepers ...*computer) {
	for _, c := range sleepers {
		x.stop(c)
	}
	x.asleep = sleepers
}

// wakeAll starts the sleepers, and restores the order of the members.
func (x *crossing) wakeAll() {
	for _, c := range x.asleep {
		c.start()
	}
	x.living, x.asleep = append(x.living, x.asleep...), nil
	slices.SortFunc(x.living, func(a, b *computer) int { return slices.Index(x.computers, a) - slices.Index(x.computers, b) })
}

// vitalHolders returns the fewest members without whom no item of the data is complete. It invites
// members who lend nothing until two others are left, so that these still hear each other.
func (x *crossing) vitalHolders() (holders []*computer) {
	p := placementOn(x.living)
	samples := x.samples()
	breaksAll := func(lost uint) bool {
		for _, s := range samples {
			if !slices.ContainsFunc(s.blocks, func(b blocks.Block) bool { return !p.survives(string(b.Cid().Hash()), lost) }) {
				return false
			}
		}
		return true
	}

	fewest := uint(1)<<p.members - 1
	for lost := range fewest {
		if bits.OnesCount(lost) < bits.OnesCount(fewest) && breaksAll(lost) {
			fewest = lost
		}
	}
	for i, c := range x.living {
		if fewest&(1<<i) != 0 {
			holders = append(holders, c)
		}
	}

	for len(x.living)-len(holders) < 2 {
		x.invite(0)
	}
	time.Sleep(reportTime)
	return holders
}

// letHoldersSleep switches off all members that the data depends on, for some minutes and then for a day.
func (x *crossing) letHoldersSleep() {
	x.putToSleep(x.vitalHolders()...)
	x.expectViews()

	time.Sleep(time.Minute) // the members store what they have seen
	x.pause(day)
	x.isLong = true
	x.expectViews()

	x.wakeAll()
	x.endTrouble()
}

// letHoldersDie loses the data for good, and then removes its pins.
func (x *crossing) letHoldersDie() {
	x.collectEverywhere() // reading has left blocks on other nodes
	holders := x.vitalHolders()
	steward := x.steward()
	for _, c := range holders {
		if c != steward {
			x.stop(c)
		}
	}
	if slices.Contains(holders, steward) { // somebody must evict the others, so only its disk dies
		steward.shutDown()
		x.emptyNode(steward)
		steward.start()
		time.Sleep(reportTime)
	}

	x.mirror = nil
	for _, c := range holders {
		if c != steward {
			_, err := steward.tries(rights.Change{Action: rights.Evict, Member: c.id, Force: true})
			x.must(err)
		}
	}
	x.isAlarming = true
	x.expectViews()

	x.removeAll()
	x.acceptRemovals()
	x.wanted = nil
	x.endTrouble()
}

// leaveHolderAlone switches off all members but one, which has all of the data.
func (x *crossing) leaveHolderAlone() {
	holder := x.fullestHolder()
	x.putToSleep(slices.DeleteFunc(slices.Clone(x.living), func(c *computer) bool { return c == holder })...)
	x.expectViews()
	x.wakeAll()
}

// passNight switches one holder off, and adds an item that needs a copy there.
func (x *crossing) passNight() {
	x.putToSleep(x.fullestHolder())
	time.Sleep(reportTime)
	x.expectViews()

	x.pinOnAllMembers()
	time.Sleep(70 * time.Minute) // some alarms wait for an hour
	x.expectViews()
	x.pause(8 * time.Hour)
	x.expectViews()
	x.wakeAll()
}

// fillDisk lets another program take all space on a holder's disk, and adds an item that needs a copy there.
func (x *crossing) fillDisk() {
	c := x.fullestHolder()
	c.node.Occupy(x.diskSize)
	x.cannotSave = c
	x.diskIsFull = true
	x.expectViews()

	x.pinOnAllMembers()
	x.expectViews()

	c.node.Occupy(0)
	x.endTrouble()
}

// pinOnAllMembers pins a small file, whose minimum is the number of members.
func (x *crossing) pinOnAllMembers() {
	b := merkledag.NewRawNode([]byte("for everybody"))
	x.offer([]blocks.Block{b})

	n := len(x.living) + len(x.asleep)
	q := url.Values{"name": {"leaflet"}, "replication-min": {fmt.Sprint(n)}, "replication-max": {fmt.Sprint(n)}}
	_, err := x.steward().api.PinWith(x.t.Context(), b.Cid().String(), q)
	x.must(err)
	x.further[b.Cid()] = &sample{name: "the new item", blocks: []blocks.Block{b}, minimum: n}
}

// setDate lets all pins of the data expire in five days. It must stay until then, and no longer.
func (x *crossing) setDate() {
	x.until = time.Now().Add(5 * day)
	for _, p := range x.pins(x.steward()) {
		q := url.Values{"merge": {"true"}, "owner": {p.Owner}, "expire-in": {"120h"}}
		_, err := x.steward().api.PinWith(x.t.Context(), p.CID.String(), q)
		x.must(err)
	}
	x.acceptRemovals() // an earlier expiry counts as one
	x.expectViews()

	x.pause(5*day - time.Hour)
	x.collectEverywhere()
	x.expectKept()
	x.expectViews()

	x.guard(nil)
	x.pause(2 * time.Hour)
	x.wanted = nil
	x.await(settleTime, func() string {
		if n := len(x.pins(x.steward())); n > 0 {
			return fmt.Sprintf("%d pins do not expire", n)
		}
		return ""
	})
	x.acceptRemovals()
	x.expectViews()
}

// dropFromNode follows the author's node, whose owner then removes a fifth of its pins.
func (x *crossing) dropFromNode() {
	ctx := x.t.Context()
	node := x.author.node
	var pinned []cid.Cid
	for _, name := range []string{"the dropped item", "the node's first item", "the node's second item", "the node's third item", "the node's fourth item"} {
		b := merkledag.NewRawNode([]byte(name))
		x.offer([]blocks.Block{b})
		x.must(node.Pin(ctx, b.Cid(), pinset.PinOptions{Name: name}))
		x.further[b.Cid()] = &sample{name: name, blocks: []blocks.Block{b}, minimum: crossedCopies}
		pinned = append(pinned, b.Cid())
	}
	x.endSource()

	_, err := x.author.api.Call(ctx, follow.Add, api.BodyOf(follow.SourceRequest{Source: "node", Name: "nas"}))
	x.must(err)
	x.expectViews()

	node.Forget(pinned[0])
	_, err = x.author.api.Call(ctx, follow.Sync, follow.SyncQuery{Name: "nas"})
	x.must(err)
	dropped := x.further[pinned[0]]
	dropped.until = time.Now().Add(7 * day)
	dropped.isDropped = true
	x.expectViews()

	x.passWeek()
	delete(x.further, pinned[0])
	x.expectViews()

	x.removeNode()
	for _, k := range pinned[1:] {
		node.Forget(k)
		delete(x.further, k)
	}
}

// Pins also lists a pin of the node's owner whose data nobody can fetch, if the computer has one.
func (n watchedNode) Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		if p := n.c.unreachable.Load(); p == nil || yield(*p, nil) {
			n.Fake.Pins(ctx)(yield)
		}
	}
}

// withholdSuccessors follows the author's node, whose owner replaces its only pin each week. The new
// data never arrives. The members must keep the old, and say so.
func (x *crossing) withholdSuccessors() {
	ctx := x.t.Context()
	node := x.author.node
	first := merkledag.NewRawNode([]byte("the only dump that arrives"))
	x.offer([]blocks.Block{first})
	x.must(node.Pin(ctx, first.Cid(), pinset.PinOptions{Name: "dump"}))
	x.endSource()
	_, err := x.author.api.Call(ctx, follow.Add, api.BodyOf(follow.SourceRequest{Source: "node", Name: "nas"}))
	x.must(err)
	time.Sleep(time.Minute)

	x.isAlarming = true
	node.Forget(first.Cid())
	for week := range 3 {
		dump := merkledag.NewRawNode(fmt.Append(nil, "dump ", week))
		x.author.unreachable.Store(&pinset.NodePin{CID: dump.Cid(), Name: "dump"})
		_, err = x.author.api.Call(ctx, follow.Sync, follow.SyncQuery{Name: "nas"})
		x.must(err)
		x.passWeek()
		x.author.awaitFinding("source-waiting")
	}

	x.collectEverywhere()
	if n := placementOn(x.living).copies([]blocks.Block{first}); n < crossedCopies {
		x.t.Errorf("the only dump that has arrived has %d copies", n)
	}

	x.removeNode()
	x.author.unreachable.Store(nil)
	x.endTrouble()
}

// shrinkNodeSlowly follows the author's node, which then loses a few pins in each hour. Weeks later, the
// members must still have them all.
func (x *crossing) shrinkNodeSlowly() {
	ctx := x.t.Context()
	node := x.author.node
	var all []blocks.Block
	for i := range 24 {
		b := merkledag.NewRawNode(fmt.Append(nil, "map ", i))
		x.offer([]blocks.Block{b})
		x.must(node.Pin(ctx, b.Cid(), pinset.PinOptions{Name: fmt.Sprint("map ", i)}))
		all = append(all, b)
	}
	x.endSource()
	_, err := x.author.api.Call(ctx, follow.Add, api.BodyOf(follow.SourceRequest{Source: "node", Name: "nas"}))
	x.must(err)
	time.Sleep(time.Minute)

	x.isAlarming = true
	for some := range slices.Chunk(all[:20], 4) {
		for _, b := range some {
			node.Forget(b.Cid())
		}
		_, err = x.author.api.Call(ctx, follow.Sync, follow.SyncQuery{Name: "nas"})
		x.must(err)
		x.pause(time.Hour)
	}

	x.passWeek()
	x.passWeek()
	x.collectEverywhere()
	if n := placementOn(x.living).copies(all); n < crossedCopies {
		x.t.Errorf("what the node has lost has %d copies", n)
	}
	x.author.awaitFinding("source-held")

	before := len(x.pins(x.steward()))
	_, err = x.author.api.Call(ctx, follow.Sync, follow.SyncQuery{Name: "nas", Force: true})
	x.must(err)
	x.passWeek()
	_, err = x.author.api.Call(ctx, follow.Sync, follow.SyncQuery{Name: "nas"})
	x.must(err)
	x.passWeek()
	x.await(settleTime, func() string {
		if after := len(x.pins(x.steward())); after != before-20 {
			return fmt.Sprintf("%d of %d pins are left after the loss was accepted", after, before)
		}
		return ""
	})

	x.removeNode()
	for _, b := range all {
		node.Forget(b.Cid())
	}
	x.endTrouble()
}

// album is a small folder that the author follows, in the form of the cell's data.
type album struct {
	x      *crossing
	dir    string
	files  []blocks.Block
	newest cid.Cid
}

const albumName = "album"

// write adds a file, and returns its block.
func (a *album) write(path string) blocks.Block {
	content := []byte("the photo " + path)
	a.x.must(os.MkdirAll(filepath.Join(a.dir, filepath.Dir(path)), 0o700))
	a.x.must(os.WriteFile(filepath.Join(a.dir, path), content, 0o600))
	return merkledag.NewRawNode(content)
}

// follow saves the first version. Only the newest one is kept for good.
func (a *album) follow() {
	r := a.x.data.FollowRequest(a.dir, albumName)
	r.Keep = 1
	a.noteVersion(a.x.author.api.Call(a.x.t.Context(), follow.Add, api.BodyOf(r)))
}

func (a *album) sync() {
	a.noteVersion(a.x.author.api.Call(a.x.t.Context(), follow.Sync, follow.SyncQuery{Name: albumName}))
}

func (a *album) noteVersion(s follow.Source, err error) {
	a.x.must(err)
	if older := a.x.further[a.newest]; older != nil {
		older.name = "the older album"
		older.isOlder = true
	}
	a.newest = s.Versions[0].CID
	a.x.further[a.newest] = &sample{name: "the album", blocks: slices.Clone(a.files), minimum: crossedCopies}
}

// followHalfUnreadable follows a folder with two entries, of which the author cannot read one.
func (x *crossing) followHalfUnreadable() {
	a := &album{x: x, dir: x.t.TempDir()}
	a.files = []blocks.Block{a.write("spring/1")}
	unreadable := a.write("summer/1")

	// Permissions do not stop root. But no peer reads a folder whose rules it cannot read.
	obstacle := filepath.Join(a.dir, "summer", folder.IgnoreFile)
	x.must(os.Mkdir(obstacle, 0o700))
	a.follow()
	x.further[a.newest].omitted = 1
	x.cannotSave = x.author
	x.expectViews()

	x.pause(time.Minute) // what is missing must be known after a restart, too
	x.expectViews()

	x.must(os.Remove(obstacle))
	a.files = append(a.files, unreadable)
	a.sync()
	x.endTrouble()
}

// expireOldVersion lets a version of a followed folder expire, which is no news.
func (x *crossing) expireOldVersion() {
	a := &album{x: x, dir: x.t.TempDir()}
	a.files = []blocks.Block{a.write("1")}
	a.follow()
	older := a.newest
	x.expectViews()

	a.files = append(a.files, a.write("2"))
	a.sync()
	x.expectViews()

	delete(x.further, older)
	x.passWeek()
	x.await(settleTime, func() string {
		if slices.ContainsFunc(x.pins(x.steward()), func(p pinset.Pin) bool { return p.CID == older }) {
			return "the older version does not expire"
		}
		return ""
	})
}

// addWrongRow adds an address to the list whose last name does not exist.
func (x *crossing) addWrongRow() {
	x.wrongAddress = x.data.WrongAddress()
	r := lists.AddRequest{ByName: lists.ByName{Name: x.data.Name}, Entries: lists.Entries{{Address: x.wrongAddress}}}
	x.must(kindtest.Errors(x.author.api.Stream(x.t.Context(), lists.Add, r)))
	x.further[cid.Undef] = &sample{name: "the wrong row", isRow: true}
}
