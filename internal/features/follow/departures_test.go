package follow

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

func (f *followed) locked() int {
	return len(slices.DeleteFunc(f.pins(), func(p pinset.Pin) bool { return !isLocked(p) }))
}

// A node that loses all its pins, at once or in two steps, must not let them expire just because it gains a new
// one.
func TestWhatLeavesANode(t *testing.T) {
	moving := func(size, step, passes int) (all []contents) {
		for i := range passes {
			all = append(all, span(i*step, i*step+size))
		}
		return all
	}

	const warns, shrunk = "warning source-held", "warning source-shrunk"
	for name, tc := range map[string]struct {
		passes []contents
		every  time.Duration
		locked int
		says   string // the first finding
	}{
		"one of a few goes":             {[]contents{span(0, 4), span(1, 4)}, time.Hour, 1, shrunk},
		"the newest goes":               {[]contents{span(0, 3), span(0, 4), span(0, 3)}, time.Hour, 1, shrunk},
		"one of many goes":              {[]contents{span(0, 5), span(1, 5)}, time.Hour, 0, ""},
		"two are replaced":              {[]contents{span(0, 2), span(2, 4)}, time.Hour, 0, ""},
		"four are replaced":             {[]contents{span(0, 4), span(4, 8)}, time.Hour, 4, warns},
		"it is empty, and gets a pin":   {[]contents{span(0, 2), {}, span(2, 3)}, time.Hour, 2, shrunk},
		"it is empty, and all return":   {[]contents{span(0, 8), {}, span(0, 8)}, time.Hour, 0, ""},
		"all return after two weeks":    {[]contents{span(0, 8), {}, {}, {}, span(0, 8)}, week, 0, ""},
		"nine of ten go":                {[]contents{span(0, 10), span(9, 10)}, time.Hour, 9, warns},
		"a third goes at once":          {[]contents{span(0, 30), span(10, 30)}, time.Hour, 10, warns},
		"a few go in each hour":         {[]contents{span(0, 30), span(5, 30), span(10, 30), span(20, 30), span(28, 30)}, time.Hour, 28, warns},
		"a few go in each month":        {[]contents{span(0, 30), span(5, 30), span(9, 30), span(12, 30)}, 30 * day, 12, shrunk},
		"one pin is replaced each hour": {moving(1, 1, 30), time.Hour, 0, ""},
		"three dumps rotate":            {moving(3, 1, 20), day, 0, ""},
		"a week of dumps rotates":       {moving(7, 1, 20), day, 0, ""},
		"ten are replaced in each hour": {moving(60, 10, 4), time.Hour, 30, warns},
		"half goes twice, one comes":    {[]contents{span(0, 8), span(4, 9), span(8, 9)}, day, 8, warns},
		"packages are updated":          {moving(30, 2, 20), day, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFollowed(t, KindNode, 20)
			for _, has := range tc.passes {
				f.deliver(f.scan(has, false))
				f.wait(tc.every)
			}

			last := tc.passes[len(tc.passes)-1]
			expect := func(when string, locked, surplus int) {
				t.Helper()
				if f.locked() != locked || len(f.pins()) != len(last)+surplus {
					t.Errorf("%s, %d of %d pins are locked, want %d of %d", when, f.locked(), len(f.pins()), locked, len(last)+surplus)
				}
			}
			for range 3 {
				f.live(last, 1)
				f.wait(week)
			}
			expect("weeks later", tc.locked, tc.locked)
			if first, _, _ := strings.Cut(f.says(), ","); first != tc.says {
				t.Errorf("health has %q, want %q", f.says(), tc.says)
			}

			f.scan(last, true)
			f.wait(6 * day)
			f.live(last, 1)
			expect("six days after the loss was accepted", 0, tc.locked)
			f.expectSays("then", "")
			f.live(last, 1)
			expect("a day later", 0, 0)
		})
	}
}

func TestLossesOfANodeAreCountedInFiles(t *testing.T) {
	nightly := func(size, step, snapshots int) (passes [][]contents) {
		for night := range 12 {
			var pins []contents
			for i := night; i < night+snapshots; i++ {
				pins = append(pins, span(i*step, i*step+size))
			}
			passes = append(passes, pins)
		}
		return passes
	}
	withFilm := func(c contents) contents {
		c[1000] = 1000 * megabyte
		return c
	}

	const warns, shrunk = "warning source-held", "warning source-shrunk"
	for name, tc := range map[string]struct {
		passes [][]contents // the folders that the node has pinned, day by day
		says   string       // the first finding; with one, the first pin must stay
	}{
		"all files of the only pin are replaced": {[][]contents{{span(0, 20)}, {span(20, 40)}}, warns},
		"a quarter is replaced":                  {[][]contents{{span(0, 20)}, {span(5, 25)}}, warns},
		"a twentieth is replaced each night":     {nightly(100, 5, 1), warns},
		"few small files leave each night":       {[][]contents{{withFilm(span(0, 8))}, {withFilm(span(2, 8))}}, shrunk},
		"one file is replaced each night":        {nightly(100, 1, 1), ""},
		"a week of dumps rotates in one pin":     {nightly(7, 1, 1), ""},
		"snapshots rotate":                       {nightly(100, 1, 3), ""},
		"four pins become one":                   {[][]contents{{span(0, 5), span(5, 10), span(10, 15), span(15, 20)}, {span(0, 20)}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFollowed(t, KindNode, 20)
			first := f.scanFolders(tc.passes[0]...)
			for _, folders := range tc.passes {
				f.deliver(f.scanFolders(folders...))
				f.wait(day)
			}
			for range 4 {
				f.wait(week)
				f.restart()
				f.deliver(f.scanFolders(tc.passes[len(tc.passes)-1]...))
			}

			if got, _, _ := strings.Cut(f.says(), ","); got != tc.says {
				t.Errorf("health has %q, want %q", f.says(), tc.says)
			}
			if got, want := f.keeps(first), tc.says != ""; got != want {
				t.Errorf("a month later, the first pins are kept: %t, want %t", got, want)
			}
		})
	}
}

func TestOverwrittenFilesAreNoticedHoweverLateTheyArrive(t *testing.T) {
	f := newFollowed(t, KindNode, 20)
	good := f.scanFolders(span(0, 20))
	f.deliver(good)
	f.wait(day)
	f.scanFolders(span(20, 40))

	f.wait(3 * week)
	f.restart()
	f.deliver(f.scanFolders(span(20, 40)))
	f.wait(week)
	if !f.keeps(good) {
		t.Error("the good files are gone")
	}
	f.expectSays("when the new files have arrived", "warning source-held")
}

func TestNothingGoesWhileANodeIsAway(t *testing.T) {
	f := newFollowed(t, KindNode, 20)
	f.live(span(0, 10), 1)
	f.live(span(1, 10), 1)
	f.wait(100 * day)
	if n := len(f.pins()); n != 10 {
		t.Errorf("%d pins are left", n)
	}
}

// A node replaces its dump every two days, and the new ones never arrive. If the old ones expired, no member would
// have any.
func TestNothingExpiresUntilTheSuccessorHasArrived(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		forEachKind(t, func(t *testing.T, f *followed) {
			f.isFull = isFull
			first := f.scan(span(0, 1), false)
			f.deliver(first)
			f.wait(2 * day)

			var dump []cid.Cid
			for n := 1; n <= 12; n++ {
				dump = f.scan(span(n, n+1), false)
				f.wait(day)
				f.restart()
				f.scan(span(n, n+1), false)
				f.expectSays("after a day", "warning source-waiting")
				f.wait(day)
			}
			if !f.keeps(first) {
				t.Fatal("the only dump that has arrived is gone")
			}
			if got := f.describe(); got.State != StateWaiting || strings.Contains(got.Detail, "space") != isFull {
				t.Errorf("the source is %q: %s", got.State, got.Detail)
			}

			alarm := healthtest.Raised(t, "source-waiting", f.s.findings(t.Context()))
			f.deliver(dump)
			alarm.Ended(f.s.findings(t.Context()))
			f.expectSays("when a dump has arrived", "")
		})
	}
}

func TestBusyNodeCompletesItsScans(t *testing.T) {
	f := newFollowed(t, KindNode, 20)
	var onTheWay []cid.Cid
	for n := range 20 {
		next := f.scan(span(n, n+10), false)
		f.deliver(onTheWay)
		onTheWay = next
		f.wait(day)
	}
	if n := len(f.pins()); n > 19 {
		t.Errorf("%d pins stay, because the newest one is always on its way", n)
	}
}

func TestForceExcusesPinsThatNeverArrive(t *testing.T) {
	f := newFollowed(t, KindNode, 20)
	f.deliver(f.scan(span(0, 11), false)[:10])
	for range 3 {
		f.wait(week)
		f.scan(span(1, 11), false)
	}
	if got := f.describe(); got.Kept == nil || got.Kept.Bytes != megabyte || !strings.Contains(got.Detail, `"file 10"`) {
		t.Fatalf("the source says %q, and keeps %+v", got.Detail, got.Kept)
	}

	f.scan(span(1, 11), true)
	for range 3 {
		f.restart()
		f.wait(week)
		f.scan(span(2, 11), false)
	}
	if n := len(f.pins()); n != 9 {
		t.Errorf("%d pins are left, want 9", n)
	}
	f.expectSays("then", "")
}

// A node with a few large pins is set up anew. That looks like their removal, but must not let them expire.
func TestShrunkSourceIsKeptUntilItIsAccepted(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *followed) {
		f.s.def.Keep = 1
		full := f.scan(contents{0: 9 * megabyte, 1: 20 * megabyte}, false)
		f.deliver(full)
		f.wait(day)

		f.live(contents{1: 20 * megabyte}, 1)
		if f.def.kind() != KindName { // its version is locked at once
			f.expectSays("at once", "note source-shrunk")
		}
		for range 3 {
			f.wait(week)
			f.live(contents{1: 20 * megabyte}, 1)
		}

		grown := contents{1: 20 * megabyte, 2: 99 * megabyte}
		f.live(grown, 9)
		got := f.describe()
		if !f.keeps(full) {
			t.Fatal("growth has ended the retention lock")
		}
		if k := got.Kept; k == nil || k.Bytes != 9*megabyte || !strings.Contains(k.Advice, `follow sync --force "x"`) {
			t.Errorf("the source keeps %+v", k)
		}
		if slices.ContainsFunc(got.Versions, func(v SourceVersion) bool { return v.LastGood }) {
			t.Error("the advice is to restore the locked version")
		}
		f.expectSays("after weeks", "warning source-shrunk")

		f.scan(grown, true)
		f.expectSays("when that is accepted", "")
		f.live(grown, 9)
		if f.keeps(full) {
			t.Error("the accepted loss is still kept")
		}
	})
}

// Files that are overwritten at the same size change neither the count nor the size of their folder.
func TestOverwrittenFilesRaiseAnAlarm(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *followed) {
		f.live(span(0, 20), 1)
		f.live(span(17, 37), 1)
		f.expectSays("after 17 of 20", "warning source-held")
		if advice := f.describe().Advice; strings.Contains(advice, "--renews") {
			t.Errorf("a first alarm offers to ignore such losses: %s", advice)
		}

		alarm := healthtest.Raised(t, "source-held", f.s.findings(t.Context()))
		f.scan(span(17, 37), true)
		alarm.Ended(f.s.findings(t.Context()))
		f.wait(day)
		f.live(span(34, 54), 1)
		if advice := f.describe().Advice; !strings.Contains(advice, "--renews 34") {
			t.Errorf("a second alarm does not offer --renews 34: %s", advice)
		}
	})
}

func TestRotatingDumpsRaiseNoAlarm(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *followed) {
		for night := range 12 {
			f.live(span(night, night+7), 1)
			f.wait(time.Duration(night%3-1) * time.Hour)
			f.expectSays("with the last 7 dumps", "")
		}
	})
}

func TestOverwrittenDatabasesAlarmOnce(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *followed) {
		f.live(span(0, 5), 1)
		f.live(span(5, 10), 1)
		if advice := f.describe().Advice; !strings.Contains(advice, `follow sync --force --renews 10 "x"`) {
			t.Fatalf("the advice is: %s", advice)
		}

		f.s.def.Renews = 10
		f.scan(span(5, 10), true)
		for night := 2; night < 12; night++ {
			dumps := span(5*night, 5*night+5)
			if night == 6 {
				dumps[5*night] = 100 * megabyte
			}
			f.live(dumps, 1)
			f.expectSays("with --renews", "")
		}
	})
}

func TestHighWaterMarksFromABackupCatchUp(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *followed) {
		f.s.def.Keep = 1
		f.live(span(0, 4), 1)
		backup := f.s.local.loadMemory("x")
		grown := f.scan(span(0, 6), false)
		f.deliver(grown)
		f.wait(day)

		memberstest.Must(t, 0, f.s.local.saveMemory("x", backup))
		f.live(span(2, 6), 16)
		if !f.keeps(grown) {
			t.Error("a third has expired")
		}
	})
}

func TestOnlyVersionSetsTheHighWaterMark(t *testing.T) {
	f := newFollowed(t, KindFolder, 20)
	first := f.scan(span(0, 4), false)
	f.deliver(first)
	delete(f.arrived, first[0]) // as when it lacks a copy at a new member
	f.wait(day)
	f.live(span(2, 4), 1)
	f.expectSays("when half is gone", "note source-shrunk")
}

func TestSlowEditsBesideAnOldVersionRaiseNoAlarm(t *testing.T) {
	f := newFollowed(t, KindFolder, 20)
	f.s.def.Keep = 1
	f.s.def.Hold = 3600
	f.s.def.Schedule = Schedule{Monthly: 12}
	for n := range 12 {
		f.live(span(n, n+20), 2)
		f.expectSays("after one edit in two days", "")
	}
}

func TestAddingAgainKeepsRenews(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "dump")
	name := m.add(dir).Name
	memberstest.Value(m.SyncSource(m.ctx, SyncQuery{Name: name, Force: true, Renews: 10}))
	if got := m.add(dir).Renews; got != 10 {
		t.Errorf("renews = %d, want 10", got)
	}
}

func TestOtherWatcherOfANameLearnsOfTheAcceptance(t *testing.T) {
	f := newFollowed(t, KindName, 20)
	f.live(span(0, 4), 1)
	f.live(span(1, 4), 1)
	own := f.dir

	f.dir = t.TempDir()
	f.restart()
	f.scan(span(1, 4), true)

	f.dir = own
	f.restart()
	f.live(span(1, 4), 9)
	f.expectSays("after another watcher has accepted the loss", "")
}

func TestNameIsLockedBeforeAnOldWatcherCanEndIt(t *testing.T) {
	f := newFollowed(t, KindName, 20)
	f.s.def.Keep = 1
	f.live(span(0, 4), 1)
	f.deliver(f.scan(span(1, 4), false))
	if first := f.pins()[0]; !isLockedByShrinking(first) || !endOf(first).IsZero() {
		t.Errorf("the larger version has the notes %+v", first.Noted())
	}
}

// One new file in an emptied folder must not let its last full version expire, however small the folder is.
func TestEmptyFolderKeepsItsLastVersion(t *testing.T) {
	for name, tc := range map[string]struct {
		then    map[string]string
		isShort bool
	}{
		"the disk is mounted again": {map[string]string{"a": "photo", "b": "letter"}, false},
		"a file was changed, too":   {map[string]string{"a": "photo", "b": "new letter"}, false},
		"half of the files return":  {map[string]string{"a": "photo"}, true},
		"only a new file turns up":  {map[string]string{"c": "list"}, true},
	} {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		dir := newFolder(t, "photo")
		write := func(file, text string) {
			memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
		}
		write("b", "letter")
		s := m.add(dir)

		memberstest.Must(t, 0, os.RemoveAll(dir))
		memberstest.Must(t, 0, os.Mkdir(dir, 0o700))
		if _, err := m.SyncSource(m.ctx, SyncQuery{Name: s.Name}); err == nil {
			t.Errorf("%s: an empty folder is no error", name)
		}

		for file, text := range tc.then {
			write(file, text)
		}
		if kept := m.sync(s.Name).Kept; (kept != nil) != tc.isShort {
			t.Errorf("%s: beyond the source, the cluster keeps %+v", name, kept)
		}
	}
}
