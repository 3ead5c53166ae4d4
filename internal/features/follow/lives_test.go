package follow

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// moment is one scan in a generated life, and what happens around it.
type moment struct {
	has         contents
	delay       int // number of scans after which its new data arrives; negative for never
	pause       time.Duration
	restarts    bool
	losesMemory bool
}

// generateLife returns the scans of a source that changes its habits now and then.
func generateLife(seed uint64, scans int) (life []moment) {
	dice := rand.New(rand.NewPCG(seed, 90))
	has := contents{}
	made := 0
	add := func(n int) {
		for range n {
			has[made] = 1 << (10 + dice.IntN(14))
			made++
		}
	}
	oldest := func(n int) []int { return slices.Sorted(maps.Keys(has))[:min(n, len(has))] }
	lose := func(chance float64) {
		for _, i := range oldest(len(has)) {
			if dice.Float64() < chance {
				delete(has, i)
			}
		}
	}

	habits := []func(){
		func() {},                               // rest
		func() { add(dice.IntN(2)) },            // growth
		func() { lose(0.03) },                   // a slow loss
		func() { lose(0.1); add(dice.IntN(2)) }, // a faster one, which new files hide
		func() { // rotation
			for _, i := range oldest(1) {
				delete(has, i)
			}
			add(1)
		},
	}
	events := []func(){
		func() { add(10) },         // a spike, or growth
		func() { lose(0.5) },       // a sudden loss
		func() { lose(1) },         // the source is empty
		func() { lose(1); add(1) }, // it is set up anew
		func() { has = maps.Clone(life[dice.IntN(len(life))].has) }, // it returns to an earlier state
	}

	add(5 + dice.IntN(15))
	habit := habits[0]
	delay := 0
	for range scans {
		m := moment{pause: []time.Duration{time.Hour, day, day, day, 2 * day, 10 * day}[dice.IntN(6)]}
		if dice.IntN(10) == 0 {
			habit = habits[dice.IntN(len(habits))]
			delay = []int{0, 0, 0, 2, -1}[dice.IntN(5)]
		}
		habit()
		if len(life) > 0 && dice.IntN(15) == 0 {
			events[dice.IntN(len(events))]()
		}

		m.has = maps.Clone(has)
		m.delay = delay
		m.restarts = dice.IntN(10) == 0
		m.losesMemory = dice.IntN(40) == 0
		life = append(life, m)
	}
	return life
}

// pastScan is what the oracle knows of a scan.
type pastScan struct {
	Extent
	at   time.Time
	pins []cid.Cid
}

// oracle judges a life by what the test has done, and by the cluster's pins. It never reads the high-water marks.
type oracle struct {
	*followed
	scans []pastScan
	most  Extent // of the complete scans
}

func (o *oracle) isComplete(l pastScan) bool {
	return !slices.ContainsFunc(l.pins, func(k cid.Cid) bool { return !o.arrived[k] })
}

// best returns the most files, and the most bytes, of the complete scans that are stored whole.
func (o *oracle) best() (best Extent) {
	stored := map[cid.Cid]bool{}
	for _, p := range o.pins() {
		stored[p.CID] = p.ExpireAt.IsZero()
	}
	for _, l := range o.scans {
		if o.isComplete(l) && !slices.ContainsFunc(l.pins, func(k cid.Cid) bool { return !stored[k] }) {
			best = Extent{max(best.Files, l.Files), max(best.Bytes, l.Bytes)}
		}
	}
	return best
}

// run lives a life, checks invariants 1 and 2 after each scan, and returns the pins at those times.
func (o *oracle) run(life []moment) (stored [][]pinset.Pin) {
	due := map[int][]cid.Cid{} // by the number of the scan
	isKnown := map[cid.Cid]bool{}
	for n, m := range life {
		if m.losesMemory {
			_ = os.Remove(o.s.local.memoryPath(o.s.name)) // there is none before the first scan
			o.most = o.best()                             // nobody can know more than the pins show
		}
		if m.restarts || m.losesMemory {
			o.restart()
		}

		before := o.pins()
		scan := pastScan{at: o.now, pins: o.scan(m.has, false), Extent: Extent{Files: uint64(len(m.has))}}
		for _, k := range scan.pins {
			scan.Bytes += o.sizes[k]
			if !isKnown[k] && m.delay >= 0 {
				due[n+m.delay] = append(due[n+m.delay], k)
			}
			isKnown[k] = true
		}
		o.deliver(due[n])
		if len(scan.pins) > 0 || !o.def.hasVersions() {
			o.scans = append(o.scans, scan)
		}
		if o.isComplete(scan) {
			o.most = Extent{max(o.most.Files, scan.Files), max(o.most.Bytes, scan.Bytes)}
		}

		if best := o.best(); best.Files*5 < o.most.Files*4 || best.Bytes*5 < o.most.Bytes*4 {
			o.t.Fatalf("scan %d: the best scans that are stored whole have %+v, and the source had %+v", n, best, o.most)
		}
		o.checkExpiries(n, before)
		o.wait(m.pause)
		stored = append(stored, o.pins())
	}
	return stored
}

// checkExpiries fails if a pin expires whose end no complete scan has seen.
func (o *oracle) checkExpiries(n int, before []pinset.Pin) {
	for _, p := range o.pins() {
		if p.ExpireAt.IsZero() {
			continue
		}
		end := endOf(before[slices.IndexFunc(before, func(b pinset.Pin) bool { return b.CID == p.CID })])
		if !slices.ContainsFunc(o.scans, func(l pastScan) bool { return !l.at.Before(end) && (o.isComplete(l) || o.def.hasVersions()) }) {
			o.t.Fatalf("scan %d: %s expires, but no scan has been complete since its end", n, p.CID)
		}
	}
}

// The invariants lock without acceptance and --renews:
//
//  1. For files and for bytes, some complete scan is stored whole, and has 80 % of the most that any had.
//  2. Nothing expires in a scan that fails. No pin of a node does in one that is not complete.
//  3. With the anomaly check on, nothing expires sooner.
func TestBackupNeverShrinksByItself(t *testing.T) {
	scans := tiertest.Pick(t, 50, 150) // 150 are about a year
	for seed := range tiertest.Seeds(uint64(0), tiertest.Pick[uint64](t, 4, 24)) {
		kind := allKinds[seed%uint64(len(allKinds))]
		t.Run(fmt.Sprint(kind, seed), func(t *testing.T) {
			t.Parallel()
			life := generateLife(seed, scans)
			unchecked := (&oracle{followed: newFollowed(t, kind, 100)}).run(life)
			checked := (&oracle{followed: newFollowed(t, kind, 20)}).run(life)

			for n := range life {
				for _, p := range unchecked[n] {
					if !slices.ContainsFunc(checked[n], func(g pinset.Pin) bool { return g.CID == p.CID }) {
						t.Fatalf("scan %d: with the anomaly check, %s has gone sooner", n, p.CID)
					}
				}
			}
		})
	}
}

// The fourth invariant: if the kept versions and a new one fit together, the backup goes on.
func TestOldVersionsNeverBlockTheBackup(t *testing.T) {
	for seed := range tiertest.Seeds(uint64(0), tiertest.Pick[uint64](t, 2, 12)) {
		dice := rand.New(rand.NewPCG(seed, 105))
		f := newFollowed(t, KindFolder, 100)
		f.def.Keep = 2
		f.isFull = true
		f.restart()
		room := 3 + dice.IntN(5) // in versions
		isOwnDisk := seed%2 == 0

		hasRoom := func() bool {
			return len(slices.DeleteFunc(f.pins(), func(p pinset.Pin) bool { return !f.arrived[p.CID] })) < room
		}
		save := func(dump int) (isSaved bool) {
			if isOwnDisk && !hasRoom() {
				f.fail(pinset.NoSpace("full"))
				return false
			}
			version := f.scan(span(dump, dump+1), false)
			if hasRoom() {
				f.deliver(version)
			}
			return f.arrived[version[0]]
		}

		last := room + dice.IntN(5)
		for dump := range last {
			save(dump)
			f.wait(time.Duration(1+dice.IntN(3)) * time.Hour)
		}
		for days := 0; !save(last); days++ {
			if days > 20 {
				t.Fatalf("seed %d: %d versions still block the new one", seed, len(f.pins()))
			}
			f.wait(day)
		}
	}
}

// fail makes a pass that ends with an error.
func (f *followed) fail(err error) {
	_ = f.s.passVersions(f.t.Context(), func(context.Context, []pinset.Pin) (content, error) { return content{}, err })
}

func TestOtherRefusalsFreeNothing(t *testing.T) {
	f := newFollowed(t, KindFolder, 100)
	for dump := range 6 {
		f.deliver(f.scan(span(dump, dump+1), false))
		f.wait(time.Minute)
	}
	for range 3 {
		f.wait(30 * day)
		f.fail(pinset.Errorf(pinset.KindRefused, "the code needs more members"))
	}
	if got := len(f.pins()); got != 6 {
		t.Errorf("%d versions are left, want 6", got)
	}
}

func TestLateVersionIsLockedUntilForceNamesIt(t *testing.T) {
	f := newFollowed(t, KindFolder, 100)
	f.live(span(0, 2), 1)
	large := f.scan(span(0, 20), false)
	f.deliver(f.scan(span(0, 3), false))
	f.deliver(large)
	f.live(span(0, 3), 9)

	freed := f.s.watchFreed(t.Context(), true)
	if !slices.ContainsFunc(f.pins(), isLockedByShrinking) {
		t.Fatal("the large version is not locked")
	}
	f.scan(span(0, 3), true)
	if got := freed(); len(got) != 1 || got[0].CID != large[0] {
		t.Errorf("freed %v, want %s", got, large[0])
	}
}
