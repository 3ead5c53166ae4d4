package tracker

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

var (
	modelSeeds = flag.Int("tracker.seeds", 0, "how many random lives to play; default 5, or 80 before a release")
	modelSeed  = flag.Int64("tracker.seed", 0, "play only this life")
)

// life plays random events and checks what must be true whatever their order is.
type life struct {
	*rig
	t       *testing.T
	rng     *rand.Rand
	log     []string
	owner   map[cid.Cid]pinset.NodePin // pins that the node's owner made
	plain   map[cid.Cid]pinset.NodePin // the pins that were no wrappers at the last call of nodePins
	torn    map[cid.Cid]bool           // pinfold's pins that the owner removed since the last resync
	covered bool
	noticed bool      // the others have held nothing for long enough that the tracker must have noticed
	since   time.Time // time since which covered is set, after noticed was set
	was     bool      // value of covered before the event
	away    bool
}

const lifeCIDs = 8

func (l *life) cid() cid.Cid { return testCID(uint64(l.rng.IntN(lifeCIDs))) }

func (l *life) note(format string, args ...any) {
	l.log = append(l.log, fmt.Sprintf(format, args...))
}

func (l *life) fatalf(format string, args ...any) {
	l.t.Helper()
	l.t.Fatalf("%s\nafter:\n  %s", fmt.Sprintf(format, args...), strings.Join(l.log, "\n  "))
}

// event plays one random event.
func (l *life) event() {
	c := l.cid()
	switch n := l.rng.IntN(100); {
	case n < 25:
		p := pinAt(c, []string{"a", "b"}[l.rng.IntN(2)], [][]peer.ID{{self}, {other}, {other, self}, nil}[l.rng.IntN(4)]...)
		p.Mode = pinset.Mode(l.rng.IntN(2))
		p.Owner = []string{"", "bob"}[l.rng.IntN(2)]
		l.note("pin %s %s %q for %v", c, p.Mode, p.Owner, p.Include)
		l.sets.pin(p)
	case n < 40:
		owner := []string{"", "bob"}[l.rng.IntN(2)]
		l.note("unpin %s %q", c, owner)
		l.sets.unpin(c, owner)
	case n < 52:
		l.ownerPin(c)
	case n < 60:
		l.ownerUnpin(c)
	case n < 66:
		l.note("members")
		l.sets.setMembers([][]peer.ID{{self}, {self, other}, {other}, {self, other, third}}[l.rng.IntN(4)]...)
	case n < 74:
		if l.covered = !l.covered; l.covered && l.noticed {
			l.since = time.Now()
			l.noticed = false
		}
		l.note("covered %v", l.covered)
		yes := l.covered
		l.sets.setOffline(nil) // offline members publish no new status reports
		l.sets.cover(func(pinset.Pin, peer.ID) bool { return yes })
	case n < 82:
		l.note("kill")
		l.kill()
		l.node.SetOwner(true) // a life can begin with plain pins, which are converted from now on
		l.start()
	case n < 88:
		l.away = !l.away
		l.note("node away %v", l.away)
		if l.away {
			l.node.Stop()
		} else {
			l.node.Start()
		}
	case n < 90:
		gone := []map[peer.ID]bool{nil, {other: false}, {other: true}, {other: false, third: true}}[l.rng.IntN(4)]
		l.note("away, and whether for long: %v", gone)
		l.sets.setOffline(gone)
	case n < 93:
		l.note("recover all")
		_ = l.RecoverAll(context.Background())
	default:
		l.note("an hour and a half")
		settle(90 * time.Minute)
		l.noticed = l.noticed || !l.covered && !l.away
		l.checkTemporaryCopies()
	}
}

// ownerPin pins a CID as the node's owner, like `ipfs pin add`.
func (l *life) ownerPin(c cid.Cid) {
	p := pinset.NodePin{CID: c, Mode: pinset.Mode(l.rng.IntN(2)), Name: []string{"", "mine"}[l.rng.IntN(2)]}
	if !l.node.HasOwner() {
		return
	}
	if l.account.Totals().Plain > 0 { // a conversion has no compare-and-set for the plain pin
		synctest.Wait()
	}
	err := l.node.Pin(context.Background(), c, pinset.PinOptions{Mode: p.Mode, Name: p.Name})
	l.note("owner pins %s %s %q: %v", c, p.Mode, p.Name, err)
	if err == nil {
		l.owner[c] = p
		l.torn[c] = l.torn[c] || l.account.Totals().Plain > 0 // she may have replaced a plain pin of pinfold's
	}
}

// ownerUnpin removes a pin of the owner or of pinfold, like `ipfs pin rm`.
func (l *life) ownerUnpin(c cid.Cid) {
	if _, isHers := l.owner[c]; !isHers {
		_ = l.node.Unpin(context.Background(), ledger.PinPrefix(testMark).Wrapper(c, ledger.WholeDAG), pinset.Recursive)
		l.torn[c] = true
	}
	err := l.node.Unpin(context.Background(), c, pinset.Recursive)
	l.note("owner unpins %s: %v", c, err)
	if err == nil {
		delete(l.owner, c)
	}
}

// nodePins returns the deepest pin that pinfold has of each CID, even if the node is offline for the tracker.
func (l *life) nodePins() map[cid.Cid]pinset.NodePin {
	if l.away {
		l.node.Start()
		defer l.node.Stop()
	}
	out := map[cid.Cid]pinset.NodePin{}
	l.plain = map[cid.Cid]pinset.NodePin{}
	for p, err := range l.node.Pins(context.Background()) {
		if err != nil {
			l.fatalf("list pins: %v", err)
		}
		if w, ok := wrapper.Parse(p.CID); ok {
			p.CID, p.Mode = w.Item, w.Mode
		} else {
			l.plain[p.CID] = p
		}
		if _, has := out[p.CID]; ledger.PinPrefix(testMark).Matches(p.Name) && (!has || p.Mode == pinset.Recursive) {
			out[p.CID] = p
		}
	}
	return out
}

// assigned returns how much of c is assigned to this peer, according to the allocation.
func (l *life) assigned(c cid.Cid) ledger.Depth {
	pins, _ := l.sets.PinsOf(context.Background(), c)
	x := ledger.Nothing
	for _, p := range pins {
		if slices.Contains(l.sets.View().Allocate(allocation.ItemOf(p, 0)).Holders, self) {
			x = max(x, ledger.DepthOf(p.Mode))
		}
	}
	return x
}

// short reports whether one of the pins has too few suitable members.
func (l *life) short(pins []pinset.Pin) bool {
	return slices.ContainsFunc(pins, func(p pinset.Pin) bool { return l.sets.View().Allocate(allocation.ItemOf(p, 0)).Short > 0 })
}

// check checks what must be true after each event.
func (l *life) check(before map[cid.Cid]pinset.NodePin) {
	l.t.Helper()
	now := l.nodePins()
	for c, want := range l.owner {
		if got, ok := l.plain[c]; !ok || got != want {
			l.fatalf("the owner's pin of %s is %+v, was %+v", c, got, want)
		}
	}

	for c, was := range before {
		if _, still := now[c]; still || l.torn[c] {
			continue
		}
		pins, _ := l.sets.PinsOf(context.Background(), c)
		need := false
		for _, p := range pins {
			need = need || ledger.DepthOf(p.Mode) >= ledger.DepthOf(was.Mode)
		}
		relieved := (l.covered || l.was) && time.Since(l.since) >= l.cfg.GracePeriod()
		if need && !relieved {
			e, _ := l.account.Get(context.Background(), pinset.V1(c))
			l.fatalf("the copy of %s went before others had it; covered %v for %v; pins %+v, was %+v, entry %+v, members %d", c, l.covered, time.Since(l.since), pins, was, e, len(l.sets.View().Members()))
		}
	}
}

// checkTemporaryCopies checks the temporary copies some time after the last event. If holders
// are offline and this peer is among the next members in rank order, the node must have a
// copy.
func (l *life) checkTemporaryCopies() {
	l.t.Helper()
	if l.away {
		return
	}

	now := l.nodePins()
	away, long, _ := l.sets.Away()
	for _, p := range l.sets.all() {
		it := allocation.ItemOf(p, 0)
		holders := l.sets.View().Allocate(it).Holders
		near := 0
		turn := false
		for _, id := range l.sets.View().RankedWithReserve(it) {
			has := slices.Contains(holders, id) && l.covered && !long[id] // the holder reported the pin before it went offline
			if id == self && near < max(1, p.Replication.Min) {
				turn = true
			}
			if !away[id] || has {
				near++
			}
		}

		got, there := now[p.CID]
		mustStandIn := turn && len(away) > 0
		lacks := !there || ledger.DepthOf(got.Mode) < ledger.DepthOf(p.Mode)
		if mustStandIn && !l.torn[p.CID] && lacks {
			e, _ := l.account.Get(context.Background(), pinset.V1(p.CID))
			l.fatalf("nobody stands in for %v with %+v: the node has %+v, the entry is %+v", away, p, got, e)
		}
	}
}

// checkReport checks that the report claims no item that the node lacks. Call it after
// all pending work is done.
func (l *life) checkReport() {
	l.t.Helper()
	now := l.nodePins()
	rep := l.Report()
	if !rep.Ready || rep.Vector["author"].Seq != l.sets.Vector()["author"].Seq || rep.View != l.sets.View().Digest() {
		return
	}

	missing := rep.Missing
	for i := range uint64(lifeCIDs) {
		c := testCID(i)
		p, there := now[c]
		depth := l.assigned(c)
		claimed := depth > ledger.Nothing && !slices.Contains(missing, c)
		lacks := !there || ledger.DepthOf(p.Mode) < depth
		if claimed && !l.torn[c] && lacks {
			l.fatalf("the report claims %s, and the node has %+v", c, p)
		}
	}
}

// end solves all problems, waits, and checks the final state.
func (l *life) end() {
	l.t.Helper()
	l.node.Start()
	l.away = false
	l.sets.cover(func(pinset.Pin, peer.ID) bool { return true })
	l.sets.setOffline(nil)
	l.note("the end")
	settle(8 * time.Hour)
	now := l.nodePins()
	for i := range uint64(lifeCIDs) {
		c := testCID(i)
		x := l.assigned(c)
		got, there := now[c]
		pins, _ := l.sets.PinsOf(context.Background(), c)
		if l.plain[c] != l.owner[c] && l.node.HasOwner() {
			l.fatalf("the plain pin of %s is %+v, want the owner's %+v", c, l.plain[c], l.owner[c])
		}

		switch {
		case x == ledger.Nothing && l.short(pins):
			// There are too few other members. A copy on this peer stays, but none is fetched.
			if there {
				l.wantStatus(c, pinset.StatusPinned)
			}
		case x == ledger.Nothing && there:
			l.fatalf("%s is still pinned: %+v", c, got)
		case x == ledger.Nothing && len(pins) > 0:
			l.wantStatus(c, pinset.StatusRemote)
		case x == ledger.Nothing:
			l.wantStatus(c, pinset.StatusUnpinned)
		case !there || ledger.DepthOf(got.Mode) != x || !ledger.PinPrefix(testMark).Matches(got.Name):
			l.fatalf("%s is pinned as %+v, want %s by us (%+v)", c, got, x.Mode(), l.status(c))
		default:
			l.wantStatus(c, pinset.StatusPinned)
		}
	}

	if rep := l.Report(); !rep.Ready || len(rep.Missing) > 0 {
		l.fatalf("report ready %v, exceptions %v, want none", rep.Ready, rep.Missing)
	}
	consistent(l.rig, l.t)
	if l.t.Failed() {
		for it := range l.account.All(context.Background()) {
			l.note("%s %+v", it.CID, it.Entry)
		}
		l.fatalf("see above")
	}
}

func TestRandomLives(t *testing.T) {
	seeds := tiertest.Seeds(1, int64(cmp.Or(*modelSeeds, tiertest.Pick(t, 5, 80))))
	if *modelSeed != 0 {
		seeds = tiertest.Seeds(*modelSeed, 1)
	}

	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) { play(t, seed) })
			if t.Failed() {
				t.Logf("play it again with -tracker.seed %d", seed)
			}
		})
	}
}

func play(t *testing.T, seed int64) {
	r := newRig(t, self, other)
	r.node = r.world.NodeWith(ipfsclienttest.Config{HasOwner: seed%2 == 0})
	r.cfg.GracePeriod = anHour
	r.cfg.ResyncInterval = time.Hour
	l := &life{rig: r, t: t, rng: rand.New(rand.NewPCG(uint64(seed), 0)), owner: map[cid.Cid]pinset.NodePin{}, torn: map[cid.Cid]bool{}, noticed: true}
	l.start()
	defer func() { l.stop() }()

	for range 60 {
		before := l.nodePins()
		l.was = l.covered // the copy may be about to be unpinned
		began := time.Now()
		l.event()
		l.check(before)
		if l.rng.IntN(2) == 0 {
			settle(time.Duration(l.rng.IntN(3000)) * time.Millisecond)
			l.check(before)
			l.checkReport()
		}
		if time.Since(began) > l.cfg.ResyncInterval && !l.away {
			clear(l.torn)
		}
	}
	l.end()
}

func anHour() time.Duration { return time.Hour }
