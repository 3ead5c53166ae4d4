package follow

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// highWaterAfter returns the high-water marks after one scan on each day. The version of day n is ipfsclienttest.CID(n).
func highWaterAfter(renews uint32, scans ...Extent) (m HighWaterMarks) {
	for n, e := range scans {
		now := time.Date(2027, 1, 1+n, 0, 0, 0, 0, time.UTC)
		m.Observe(Scan{Extent: e, Root: ipfsclienttest.CID(uint64(n))}, Pass{Now: now, Renews: renews})
	}
	return m
}

func TestHighWaterMarkLocksTheLastScanThatWasNotShort(t *testing.T) {
	days := func(n int, size uint64) []uint64 { return slices.Repeat([]uint64{size}, n) }
	second := []cid.Cid{ipfsclienttest.CID(1)}

	for name, tc := range map[string]struct {
		sizes           []uint64
		awaited, locked []cid.Cid
	}{
		"a fifth may go":               {sizes: []uint64{100, 80}},
		"small losses add up":          {sizes: []uint64{100, 80, 79}, awaited: second},
		"it returns within the week":   {sizes: []uint64{100, 10, 80}},
		"short for six days":           {sizes: slices.Concat(days(2, 100), days(7, 10)), awaited: second},
		"short for a week":             {sizes: slices.Concat(days(2, 100), days(8, 10)), locked: second},
		"growth does not end the hold": {sizes: slices.Concat(days(2, 100), days(8, 10), days(1, 500)), locked: second},
	} {
		scans := map[string][]Extent{}
		for _, size := range tc.sizes {
			scans["files"] = append(scans["files"], Extent{Files: size, Bytes: 1})
			scans["bytes"] = append(scans["bytes"], Extent{Files: 1, Bytes: size})
		}

		for measure := range scans {
			t.Run(name+"/"+measure, func(t *testing.T) {
				m := highWaterAfter(0, scans[measure]...)
				m.lockNow(func(cid.Cid) bool { return false })
				if got, want := m.IsShort(), tc.awaited != nil; got != want {
					t.Errorf("IsShort = %t, want %t", got, want)
				}
				if got := m.awaited(); !slices.Equal(got, tc.awaited) {
					t.Errorf("awaited = %v, want %v", got, tc.awaited)
				}
				if !slices.Equal(m.ToLock, tc.locked) {
					t.Errorf("versions to lock = %v, want %v", m.ToLock, tc.locked)
				}

				m.lockNow(func(cid.Cid) bool { return true })
				if want := slices.Concat(tc.locked, tc.awaited); !slices.Equal(m.ToLock, want) {
					t.Errorf("versions to lock in a hurry = %v, want %v", m.ToLock, want)
				}
			})
		}
	}
}

func TestHighWaterMarkWithRenewsRisesOnlyAfterAWeek(t *testing.T) {
	for days, want := range map[int]uint64{0: 10, 6: 10, 7: 100} {
		grown := slices.Repeat([]Extent{{Files: 100}}, 1+days)
		m := highWaterAfter(5, append([]Extent{{Files: 10}}, grown...)...)
		if m.Files.Size != want {
			t.Errorf("%d days after the growth, the high-water mark is %d, want %d", days, m.Files.Size, want)
		}
	}
}

func TestHighWaterMarkKeepsOneLowForEachDay(t *testing.T) {
	var m highWaterMark
	for hour, size := range []uint64{30, 10, 20} {
		m.keptUp(size, time.Date(2027, 1, 1, hour, 0, 0, 0, time.UTC))
	}
	if len(m.Lows) != 1 || m.Lows[0].Size != 10 {
		t.Errorf("lows = %v, want one of the size 10", m.Lows)
	}
}

func TestHighWaterMarkOfEitherMeasureCounts(t *testing.T) {
	for _, e := range []Extent{{Files: 10}, {Bytes: 10}} {
		if e.IsMostOf(Extent{10, 10}) {
			t.Errorf("%+v is most of 10 files with 10 bytes", e)
		}

		m := highWaterAfter(0, e)
		if m.isMissing() {
			t.Errorf("the high-water marks are missing after a scan of %+v", e)
		}
		m.Reset()
		if !m.isMissing() {
			t.Errorf("the high-water marks of %+v have outlasted Reset", e)
		}
	}
}

// The sizes in a list are only declared, so they can be huge.
func TestHighWaterMarkCannotBeLoweredByAnOverflow(t *testing.T) {
	most := Extent{math.MaxUint64, math.MaxUint64}
	sum := Extent{5, 5}
	sum.Add(most)
	if sum != most {
		t.Errorf("sum = %+v, want %+v", sum, most)
	}
}

func TestStoredMarksAreCountedAgainWithoutHiddenFiles(t *testing.T) {
	for name, c := range map[string]struct {
		later contents
		want  string
	}{
		"hidden files have gone":  {contents{0: 100, 1: 100, 2: 100}, "note source-shrunk"},
		"visible files have gone": {contents{0: 100, hiddenFrom: 9000}, "warning source-shrunk"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFollowed(t, KindFolder, 100)
			full := f.scan(contents{0: 100, 1: 100, 2: 100, hiddenFrom: 9000}, false)
			f.deliver(full)
			later := f.scan(c.later, false)

			// A release that counts hidden files has compared the two versions, and stored these marks.
			old := f.pins()[0].WithNotes(func(n *pinset.Notes) { n.Compared = true })
			memberstest.Must(t, 0, f.s.commit(t.Context(), f.pins(), []pinset.Pin{old}))
			stored := memory{Next: 2}
			stored.HighWaterMarks.observe(Scan{Root: full[0], Extent: Extent{4, 9300}}, Extent{4, 9300}, f.now)
			stored.HighWaterMarks.observe(Scan{Root: later[0], Extent: Extent{3, 300}}, Extent{}, f.now)
			memberstest.Must(t, 0, f.s.local.saveMemory("x", stored))
			f.restart()

			f.live(c.later, 20)
			f.expectSays("after the upgrade", c.want)
			if marks := f.s.local.loadMemory("x").HighWaterMarks; marks.Bytes.Size > 300 || !f.keeps(full) {
				t.Errorf("the mark is %d bytes; the full version stays: %t", marks.Bytes.Size, f.keeps(full))
			}
		})
	}
}
