package history

import (
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

const (
	ann       peer.ID = "\x00\x03ann"
	trashWeek         = 7 * 24 * time.Hour
)

// family has some items of one byte, which Ann removes.
type family struct {
	*massRemovals
	t     *testing.T
	store ds.Datastore
	now   time.Time
	left  pinset.Totals
	taken int
}

func newFamily(t *testing.T, items int) *family {
	f := &family{t: t, store: ds.NewMapDatastore(), now: time.Unix(2e9, 0), left: pinset.Totals{Items: items, Bytes: uint64(items)}}
	f.restart()
	return f
}

func (f *family) restart() {
	var err error
	if f.massRemovals, err = openMassRemovals(f.t.Context(), f.store); err != nil {
		f.t.Fatal(err)
	}
}

// remove takes further items, which change can alter, and then lets some time pass.
func (f *family) remove(items int, change func(*takenPin), then time.Duration) {
	var taken []takenPin
	for range items {
		p := takenPin{Pin: crdtstatetest.Pin(f.taken), bytes: 1}
		change(&p)
		taken = append(taken, p)
		f.taken++
		f.left.Items--
		f.left.Bytes--
	}

	f.noteRemoved(ann, "", taken, uint64(f.left.Items), f.now)
	f.measure(func() (pinset.Totals, bool) { return f.left, true })
	f.now = f.now.Add(then)
	if err := f.save(f.t.Context(), f.now, 20, trashWeek); err != nil {
		f.t.Fatal(err)
	}
}

func (f *family) isWarned() bool { return len(f.runs) > 0 && f.runs[0].isMass(20) }

// A member can remove all of a few items, or 15 % every 11 minutes. Neither is much at once, but the others must
// hear of it.
func TestRemovalsAddUp(t *testing.T) {
	plain := func(*takenPin) {}
	large := func(p *takenPin) { p.bytes = 100 }
	dropped := func(p *takenPin) { p.bySource = true }
	for name, tc := range map[string]struct {
		of, items, times int
		every            time.Duration
		change           func(*takenPin)
		warns            bool
	}{
		"all four items":            {4, 4, 1, time.Minute, plain, true},
		"the only item":             {1, 1, 1, time.Minute, plain, true},
		"two small ones of three":   {3, 2, 1, time.Minute, func(p *takenPin) { p.bytes = 0 }, false},
		"three of ten":              {10, 3, 1, time.Minute, plain, true},
		"a fifth":                   {100, 20, 1, time.Minute, plain, false},
		"15 % every 11 minutes":     {100, 15, 2, 11 * time.Minute, plain, true},
		"5 % a day":                 {100, 5, 5, 24 * time.Hour, plain, true},
		"5 % a week":                {100, 5, 8, trashWeek - time.Hour, plain, false},
		"all, over a week ago":      {4, 4, 1, trashWeek + time.Hour, plain, false},
		"three with most bytes":     {100, 3, 1, time.Minute, large, true},
		"one with most bytes":       {5, 1, 1, time.Minute, large, true},
		"versions of one item":      {20, 10, 1, time.Minute, func(p *takenPin) { p.Pin = p.AsNewItem(1) }, false},
		"planned expiry":            {4, 4, 1, time.Minute, func(p *takenPin) { p.ExpireAt = time.Unix(1e9, 0) }, false},
		"own pins of today":         {4, 4, 1, time.Minute, func(p *takenPin) { p.setBy, p.Created = ann, time.Unix(2e9-3600, 0) }, false},
		"a source drops one a day":  {10, 1, 7, 24 * time.Hour, dropped, false},
		"a source drops all four":   {4, 4, 1, time.Minute, dropped, false},
		"a source drops half of 10": {10, 5, 1, time.Hour, dropped, true},
	} {
		f := newFamily(t, tc.of)
		for range tc.times {
			f.remove(tc.items, tc.change, tc.every)
			f.restart()
		}
		if f.isWarned() != tc.warns {
			t.Errorf("%s: warning = %v, want %v", name, f.isWarned(), tc.warns)
		}
	}
}

func TestOldItemsCannotHideBehindVersionsOfToday(t *testing.T) {
	f := newFamily(t, 2*fewestRemoved)
	asVersion := func(p *takenPin) { p.Pin = p.AsNewItem(pinset.ItemID(1 + f.taken%fewestRemoved)) }
	f.remove(fewestRemoved, func(p *takenPin) {
		asVersion(p)
		p.isReplaced = true
	}, time.Minute)
	if f.isWarned() {
		t.Error("replaced versions raise a warning")
	}

	f.remove(fewestRemoved, func(p *takenPin) {
		asVersion(p)
		p.setBy = ann
		p.Created = f.now
	}, time.Minute)
	if !f.isWarned() {
		t.Error("the items are gone without a warning")
	}
}

// A member that restores or rewrites old pins has not just added them, so it cannot remove them silently.
func TestOldPinsCannotBecomePinsOfToday(t *testing.T) {
	restore := pinset.LogEntry{Author: ann}
	rewrite := pinset.LogEntry{Author: ann}
	for n := range fewestRemoved {
		key := crdtstatetest.Pin(n).Key()
		restore.Added = append(restore.Added, key)
		rewrite.Replaced = append(rewrite.Replaced, pinset.ReplacedKey{Key: key})
	}

	for _, how := range []string{"restored", "restored after a restart", "rewritten"} {
		f := newFamily(t, fewestRemoved)
		entry := rewrite
		if how != "rewritten" {
			f.remove(fewestRemoved, func(*takenPin) {}, time.Minute)
			f.taken = 0
			f.left = pinset.Totals{Items: fewestRemoved, Bytes: fewestRemoved}
			entry = restore
		}
		if how == "restored after a restart" {
			f.restart()
		}

		f.noteAdded(entry, f.now)
		f.remove(fewestRemoved, func(p *takenPin) { p.setBy, p.Created = ann, f.now }, time.Minute)
		if !f.isWarned() {
			t.Errorf("%s: no warning", how)
		}
	}
}

func TestImportedPinsAreNotOfToday(t *testing.T) {
	imported := pinset.LogEntry{Author: ann}
	for n := range fewestRemoved {
		imported.Added = append(imported.Added, crdtstatetest.Pin(n).Key())
	}

	for age, isWarned := range map[time.Duration]bool{time.Minute: false, 48 * time.Hour: true} {
		f := newFamily(t, fewestRemoved)
		f.noteAdded(imported, f.now)
		f.remove(fewestRemoved, func(p *takenPin) { p.setBy, p.Created = ann, f.now.Add(-age) }, time.Minute)
		if f.isWarned() != isWarned {
			t.Errorf("pins that were created %s before their import: warned = %t, want %t", age, f.isWarned(), isWarned)
		}
	}
}
