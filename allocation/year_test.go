//go:build secondtier

package allocation

import (
	"encoding/binary"
	"flag"
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// This file simulates a year of a cluster with the real allocation. Members join,
// leave by draining, change their capacity, and are offline for minutes to days. For one day, the network is split 60 to 40. Members fetch what Allocate assigns
// to them as far as it fits. They keep unassigned copies until a day after the holders
// have theirs.

const (
	yearMin, yearMax = 2, 3
	day              = 24 * 60 // minutes
	grace            = 3 * day // time in minutes after which an offline member is evicted
)

// copyOf identifies the copy of an item on a member.
type copyOf struct{ item, member int32 }

// kept is a copy on a member's disk.
type kept struct {
	member int32
	gone   int32 // minute from which the copy was no longer assigned, or 0
	stand  bool  // the copy is temporary
}

// absence is the time for which a member is offline, and whether the member was evicted.
type absence struct {
	from, until int
	evicted     bool
}

type year struct {
	*dice
	octaves int      // capacities range over this many octaves, from 32 GB
	now     int      // minutes since the start
	members []Member // in the order in which they joined
	absent  []absence
	stored  []uint64
	at      map[peer.ID]int32
	view    *View

	bytes []uint64 // size of each item
	name  []uint64
	is    [][yearMax]int32 // members to which each item is assigned, or -1
	disk  [][]kept         // copies of each item on disks
	due   []copyOf         // copies that are assigned, but not fetched yet
	gone  []copyOf         // copies on disks that are no longer assigned; some may be assigned again
	stand []copyOf         // temporary copies; some may be removed already

	tally yearTally
}

type yearTally struct {
	changes, joins, leaves, resizes, outages, evictions int
	moved, least                                        float64 // bytes
	interim, refused, thin                              int     // number of temporary copies; maximum number of refused copies at one time; maximum number of items with too few copies at one time
	splitMoves, outageMoves                             int     // copies moved by the split; copies moved by outages, among the items checked
	over                                                int     // members above their capacity, summed over all checks
}

func newYear(d *dice, members, items, octaves int, fill float64) *year {
	y := &year{dice: d, octaves: octaves, at: map[peer.ID]int32{}}
	for _, m := range d.sites(members) {
		y.join(m)
	}

	y.view = NewView(y.members, Policy{})
	for _, size := range d.sizes(items, fill*float64(y.view.Usable(yearMax))*(1<<20)) {
		y.bytes = append(y.bytes, size)
		y.name = append(y.name, d.next())
		y.is = append(y.is, [yearMax]int32{-1, -1, -1})
		y.disk = append(y.disk, nil)
	}

	y.assignAll(y.allocate())
	for range 6 {
		y.fetch()
		y.records()
		y.placementKey()
		y.now += 2 * day
		y.release()
	}

	y.tally = yearTally{}
	return y
}

func (y *year) join(m Member) {
	m.Cap = 32_000_000_000 >> 20 << y.below(y.octaves)
	m.Cap += y.next() % m.Cap
	y.at[m.ID] = int32(len(y.members))
	y.members = append(y.members, m)
	y.absent = append(y.absent, absence{})
	y.stored = append(y.stored, 0)
}

func (y *year) away(m int32) bool {
	a := y.absent[m]
	return a.from <= y.now && y.now < a.until || a.evicted
}

func (y *year) itemAt(i int32) Item {
	h := append([]byte{0x12, 0x20}, make([]byte, 32)...)
	binary.BigEndian.PutUint64(h[2:], y.name[i])
	return Item{Hash: h, Replication: pinset.Replication{Min: yearMin, Max: yearMax}, Size: y.bytes[i]}
}

// holders returns the members to which Allocate assigns an item.
func (y *year) holders(i int32) [yearMax]int32 {
	out := [yearMax]int32{-1, -1, -1}
	for n, id := range y.view.Allocate(y.itemAt(i)).Holders {
		out[n] = y.at[id]
	}
	return out
}

// allocate finds the holders of all items, using all CPU cores.
func (y *year) allocate() [][yearMax]int32 {
	out := make([][yearMax]int32, len(y.bytes))
	var wg sync.WaitGroup
	workers := runtime.GOMAXPROCS(0)
	for w := range workers {
		wg.Go(func() {
			for i := w; i < len(out); i += workers {
				out[i] = y.holders(int32(i))
			}
		})
	}
	wg.Wait()
	return out
}

// placementKey computes the placements again if the members' records have changed.
func (y *year) placementKey() {
	view := NewView(y.members, Policy{})
	if view.Digest() == y.view.Digest() {
		return
	}

	total := 0.0
	for _, b := range y.bytes {
		total += float64(b)
	}

	was := chances(y.view, yearMax)
	for id, share := range chances(view, yearMax) {
		y.tally.least += max(0, share-was[id]) * total
	}

	y.view = view
	y.tally.changes++
	y.assignAll(y.allocate())
}

// assignAll assigns all items to new holders and returns how many copies moved.
func (y *year) assignAll(all [][yearMax]int32) int {
	moves := 0
	for i, is := range all {
		moves += y.assign(int32(i), is)
	}
	return moves
}

func (y *year) assign(i int32, is [yearMax]int32) int {
	was := y.is[i]
	moves := 0
	if is == was {
		return 0
	}

	y.is[i] = is
	for _, m := range was {
		if m >= 0 && !slices.Contains(is[:], m) {
			if k := y.copy(copyOf{i, m}, false); k != nil {
				k.gone = int32(y.now)
				y.gone = append(y.gone, copyOf{i, m})
			}
		}
	}

	for _, m := range is {
		if m < 0 || slices.Contains(was[:], m) {
			continue
		}
		if k := y.copy(copyOf{i, m}, false); k != nil {
			k.gone = 0
			continue
		}
		y.tally.moved += float64(y.bytes[i])
		y.due = append(y.due, copyOf{i, m})
		moves++
	}
	return moves
}

// copy finds a copy on a disk, or returns nil. Stand selects temporary copies.
func (y *year) copy(c copyOf, stand bool) *kept {
	for n := range y.disk[c.item] {
		if k := &y.disk[c.item][n]; k.member == c.member && k.stand == stand {
			return k
		}
	}
	return nil
}

// store adds a copy to a member's disk if there is enough space.
func (y *year) store(c copyOf, stand bool) bool {
	if y.stored[c.member]+y.bytes[c.item] > y.members[c.member].Cap<<20 {
		return false
	}
	y.stored[c.member] += y.bytes[c.item]
	y.disk[c.item] = append(y.disk[c.item], kept{member: c.member, stand: stand})
	return true
}

func (y *year) drop(c copyOf, stand bool) {
	y.stored[c.member] -= y.bytes[c.item]
	y.disk[c.item] = slices.DeleteFunc(y.disk[c.item], func(k kept) bool { return k.member == c.member && k.stand == stand })
}

// fetch lets the members that are online fetch their assigned copies.
func (y *year) fetch() {
	var later []copyOf
	refused := 0
	for _, c := range y.due {
		if !slices.Contains(y.is[c.item][:], c.member) || y.copy(c, false) != nil {
			continue
		}
		if away := y.away(c.member); !away && y.store(c, false) {
			continue
		} else if !away {
			refused++
		}
		later = append(later, c)
	}

	y.due = later
	y.tally.refused = max(y.tally.refused, refused)
}

// release removes unassigned copies a day after all holders have theirs, and temporary
// copies as soon as enough holders have theirs.
func (y *year) release() {
	y.gone = slices.DeleteFunc(y.gone, func(c copyOf) bool {
		k := y.copy(c, false)
		if k == nil || k.gone == 0 {
			return true
		}
		if missing, _ := y.lacks(c.item); missing > 0 || y.now-int(k.gone) < day || y.away(c.member) {
			return false
		}
		y.drop(c, false)
		return true
	})

	y.stand = slices.DeleteFunc(y.stand, func(c copyOf) bool {
		if y.copy(c, true) == nil {
			return true
		}
		if _, held := y.lacks(c.item); held < yearMin {
			return false
		}
		y.drop(c, true)
		return true
	})
}

// lacks returns how many of the assigned members lack an item, and how many hold it.
func (y *year) lacks(i int32) (missing, held int) {
	for _, m := range y.is[i] {
		switch {
		case m < 0:
		case y.copy(copyOf{i, m}, false) != nil:
			held++
		default:
			missing++
		}
	}
	return missing, held
}

func (y *year) someone() int32 {
	for {
		if i := int32(y.below(len(y.members))); y.members[i].State == Active {
			return i
		}
	}
}

// membership simulates a week's joins, leaves and changes of capacity. A member that
// lowers its capacity keeps enough for what it stores.
func (y *year) membership() {
	for range y.below(3) {
		m := y.sites(1)[0]
		m.Domains = []string{"site-" + m.ID.String()}
		y.join(m)
		y.tally.joins++
	}

	if y.chance(75) {
		y.members[y.someone()].State = Draining
		y.tally.leaves++
	}
	if y.chance(75) {
		i := y.someone()
		m := &y.members[i]
		m.Cap = max(m.Cap/2+y.next()%(m.Cap*3/2), y.stored[i]>>20+1)
		y.tally.resizes++
	}
}

// outages makes members go offline at some time in the next days, for minutes to days
// (log-uniform).
func (y *year) outages(days int) {
	for range max(1, len(y.members)*days/70) {
		i := y.someone()
		from := y.now + y.below(days*day)
		if a := y.absent[i]; a.until <= y.now {
			y.absent[i] = absence{from: from, until: from + int(math.Exp2(1+y.uniform()*12.3))} // for at most 7 days
			y.tally.outages++
		}
	}
}

// evictions evicts members that have been offline for longer than the grace period, and
// takes back those that have returned. It returns how many records it changed.
func (y *year) evictions() int {
	n := 0
	for i := range y.members {
		m := &y.members[i]
		a := &y.absent[i]
		switch {
		case m.State == Active && y.away(int32(i)) && y.now-a.from > grace:
			m.State = Left
			a.evicted = true
			y.tally.evictions++
			n++
		case a.evicted && y.now >= a.until:
			m.State = Active
			a.evicted = false
			m.Incarnation++
			n++
		}
	}
	return n
}

// records updates the members' own records at the end of a step.
func (y *year) records() {
	assigned := make([]uint64, len(y.members))
	leaving := make([]bool, len(y.members))
	for i, is := range y.is {
		for _, m := range is {
			if m >= 0 {
				assigned[m] += y.bytes[i]
			}
		}
	}

	for _, c := range y.gone {
		leaving[c.member] = true
	}
	for i := range y.members {
		m := &y.members[i]
		switch {
		case y.away(int32(i)):
		case m.State == Draining && assigned[i] == 0 && !leaving[i]:
			m.State = Left
		}
	}
}

// pin replaces a part of the items by new ones. Members that are online keep temporary
// copies if holders are offline. Members in cut are on the other side of a split.
func (y *year) pin(part float64, cut map[peer.ID]bool) {
	away := map[peer.ID]bool{}
	for i, m := range y.members {
		if y.away(int32(i)) || cut[m.ID] {
			away[m.ID] = true
		}
	}

	for range int(part * float64(len(y.bytes))) {
		i := int32(y.below(len(y.bytes)))
		y.unpin(i)
		y.name[i] = y.next()
		y.is[i] = y.holders(i)
		for _, m := range y.is[i] {
			if m >= 0 {
				y.due = append(y.due, copyOf{i, m})
			}
		}

		for _, id := range y.view.TemporaryHolders(y.itemAt(i), away) {
			if c := (copyOf{i, y.at[id]}); y.store(c, true) {
				y.stand = append(y.stand, c)
				y.tally.interim++
			}
		}
	}
}

func (y *year) unpin(i int32) {
	for _, k := range y.disk[i] {
		y.stored[k.member] -= y.bytes[i]
	}
	y.disk[i] = y.disk[i][:0]
	y.is[i] = [yearMax]int32{-1, -1, -1}
}

// split splits the network 60 to 40 for a day in which both sides keep pinning.
func (y *year) split(pins float64) {
	side := [2]map[peer.ID]bool{{}, {}}
	for _, m := range y.members {
		side[min(1, y.below(10)/6)][m.ID] = true
	}
	y.pin(pins*0.6, side[1])
	y.pin(pins*0.4, side[0])
	y.tally.splitMoves += y.assignAll(y.allocate())
	y.now += day
}

// check checks what must be true at any time.
func (y *year) check(t testing.TB) {
	t.Helper()
	for i, m := range y.members {
		if y.stored[i] > m.Cap<<20 {
			t.Errorf("minute %d: member %d stores %d bytes and lends %d", y.now, i, y.stored[i], m.Cap<<20)
			y.tally.over++
		}
	}

	coming := make([]bool, len(y.bytes))
	for _, c := range y.due {
		coming[c.item] = true
	}

	thin := 0
	for i, disk := range y.disk {
		n := 0
		for _, k := range disk {
			if !y.absent[k.member].evicted {
				n++
			}
		}
		if n < yearMin {
			thin++
		}
		if n == 0 && !coming[i] {
			t.Fatalf("minute %d: item %d is lost", y.now, i)
		}
	}
	y.tally.thin = max(y.tally.thin, thin)
}

// sameAsBefore checks that outages alone move nothing. The digest of the members must be
// the same for the current records in another order. The holders of one in oneIn items
// must be the same as before.
func (y *year) sameAsBefore(t testing.TB, oneIn int) {
	t.Helper()
	now := NewView(shuffled(y.dice, y.members), Policy{})
	if now.Digest() != y.view.Digest() {
		t.Errorf("minute %d: outages alone change the membership's digest", y.now)
	}
	for i := y.below(oneIn); i < len(y.bytes); i += oneIn {
		for _, id := range now.Allocate(y.itemAt(int32(i))).Holders {
			if !slices.Contains(y.is[i][:], y.at[id]) {
				y.tally.outageMoves++
			}
		}
	}
}

// run simulates the given number of weeks.
func (y *year) run(t testing.TB, weeks int) {
	looked := false // whether all items were checked, which happens only once in a large cluster
	for week := range weeks {
		for _, days := range []int{2, 5} { // days until the next step
			y.release()
			y.fetch()
			if y.evictions() == 0 {
				oneIn := 1
				if len(y.bytes) > 10_000 && (looked || week < weeks/2) {
					oneIn = len(y.bytes) / 500
				}
				looked = looked || oneIn == 1
				y.sameAsBefore(t, oneIn)
			}
			if days == 2 {
				if week == weeks/2 {
					y.split(0.005)
					y.release()
				}
				y.pin(0.005, nil)
				y.membership()
			}

			y.records()
			y.placementKey()
			y.fetch()
			y.check(t)
			y.outages(days)
			y.now += days * day
		}
	}

	for range 2 { // all members come back online
		y.now += 8 * day
		y.evictions()
		y.placementKey()
		y.fetch()
		y.release()
	}
	y.check(t)
}

func (y *year) judge(t testing.TB) {
	t.Helper()
	r := y.tally
	if r.splitMoves+r.outageMoves > 0 || len(y.stand) > 0 {
		t.Errorf("%d copies moved by the split and %d by outages; %d interim copies are left", r.splitMoves, r.outageMoves, len(y.stand))
	}
	if r.outages == 0 {
		t.Errorf("the year had no outage: %+v", r)
	}
	if r.interim == 0 {
		t.Errorf("the year had no interim copy: %+v", r)
	}
	if r.evictions == 0 {
		t.Errorf("the year had no eviction: %+v", r)
	}
	if r.leaves == 0 {
		t.Errorf("no member left in the year: %+v", r)
	}
	if r.moved == 0 {
		t.Errorf("no copy moved in the year: %+v", r)
	}
}

func TestAYear(t *testing.T) {
	tiertest.Second(t, "allocates very many pins")
	d := dice(2026)
	y := newYear(&d, 50, 2_000, 2, 0.92)
	y.run(t, amount(t, 26, 52, 520))
	y.judge(t)
	if y.tally.refused == 0 {
		t.Error("nobody was ever full")
	}
	t.Logf("%d items, moved/minimum %.3f: %+v", len(y.bytes), y.tally.moved/y.tally.least, y.tally)
}

var yearWeeks = flag.Int("year.weeks", 52, "weeks that BenchmarkYear plays")

// BenchmarkYear is like TestAYear, but with a thousand members. It runs with some hundred
// thousand items on small members, and with a million items on members of 32 GB to 2 TB.
// The latter takes half an hour of CPU time.
func BenchmarkYear(b *testing.B) {
	for _, c := range []struct {
		name          string
		pins, octaves int
	}{{"small", 100_000, 1}, {"million", 800_000, 6}} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				d := dice(2026)
				y := newYear(&d, 1000, c.pins, c.octaves, 0.7)
				y.run(b, *yearWeeks)
				y.judge(b)
				b.ReportMetric(y.tally.moved/y.tally.least, "moved/minimum")
				b.ReportMetric(float64(y.tally.outageMoves), "moved-by-outages")
				b.ReportMetric(float64(y.tally.over), "above-lent")
				b.ReportMetric(float64(y.tally.refused), "refused-at-once")
				b.ReportMetric(float64(y.tally.thin), "thin-at-once")
				b.Logf("%d items: %+v", len(y.bytes), y.tally)
			}
		})
	}
}
