package follow

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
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
