package follow

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// followedNode is the cluster's side of a followed IPFS node.
type followedNode struct {
	now  time.Time
	pins map[string]pinset.Pin
}

// pass looks at a node that has the pins from..to-1, and then lets some time pass.
func (n *followedNode) pass(from, to int, accepts bool, then time.Duration) {
	listed := map[string]pinset.NodePin{}
	for i := from; i < to; i++ {
		listed[pinset.Key(memberstest.CID(i), "")] = pinset.NodePin{CID: memberstest.CID(i), Name: fmt.Sprint(i)}
	}

	pass := Pass{Now: n.now, Corrected: n.now, Hold: defaultHold, Percent: 20, Accepts: accepts}
	for _, p := range planNode(slices.Collect(maps.Values(n.pins)), listed, pinset.Pin{Created: n.now}, pass) {
		n.pins[p.Key()] = p
	}
	n.now = n.now.Add(then)
	maps.DeleteFunc(n.pins, func(_ string, p pinset.Pin) bool { return p.Expired(n.now) })
}

func (n *followedNode) held() int {
	return len(slices.DeleteFunc(slices.Collect(maps.Values(n.pins)), func(p pinset.Pin) bool { return !isHeld(p) }))
}

func TestWhatLeavesANode(t *testing.T) {
	const day = 24 * time.Hour
	type span struct{ from, to int }
	moving := func(size, step, passes int) (all []span) {
		for i := range passes {
			all = append(all, span{i * step, i*step + size})
		}
		return all
	}

	for name, tc := range map[string]struct {
		passes []span
		every  time.Duration
		held   int
	}{
		"one of a few goes":             {[]span{{0, 4}, {1, 4}}, time.Hour, 0},
		"four are replaced":             {[]span{{0, 4}, {4, 8}}, time.Hour, 0},
		"five are replaced":             {[]span{{0, 5}, {5, 10}}, time.Hour, 5},
		"it is empty, and gets a pin":   {[]span{{0, 2}, {}, {2, 3}}, time.Hour, 2},
		"it is empty, and all return":   {[]span{{0, 8}, {}, {0, 8}}, time.Hour, 0},
		"nine of ten go":                {[]span{{0, 10}, {9, 10}}, time.Hour, 9},
		"a third goes at once":          {[]span{{0, 30}, {10, 30}}, time.Hour, 10},
		"a few go in each hour":         {[]span{{0, 60}, {10, 60}, {20, 60}, {30, 60}, {40, 60}, {50, 60}, {57, 60}}, time.Hour, 57},
		"a few go in each month":        {[]span{{0, 60}, {10, 60}, {18, 60}, {25, 60}}, 30 * day, 0},
		"one pin is replaced each hour": {moving(1, 1, 300), time.Hour, 0},
		"three dumps rotate":            {moving(3, 1, 100), day, 0},
		"a week of dumps rotates":       {moving(7, 1, 100), day, 0},
		"a month of dumps rotates":      {moving(30, 1, 100), day, 0},
		"ten are replaced in each hour": {moving(60, 10, 4), time.Hour, 30},
		"half goes twice, one comes":    {[]span{{0, 8}, {4, 9}, {8, 9}}, day, 8},
		"packages are updated":          {moving(100, 2, 100), day, 0},
	} {
		n := followedNode{now: time.Unix(1e9, 0), pins: map[string]pinset.Pin{}}
		for _, s := range tc.passes {
			n.pass(s.from, s.to, false, tc.every)
		}

		last := tc.passes[len(tc.passes)-1]
		for range 30 {
			n.pass(last.from, last.to, false, day)
		}
		if n.held() != tc.held || len(n.pins) != tc.held+last.to-last.from {
			t.Errorf("%s: a month later, %d of %d pins are held, want %d", name, n.held(), len(n.pins), tc.held)
		}

		n.pass(last.from, last.to, true, 6*day)
		n.pass(last.from, last.to, false, day)
		if n.held() != 0 || len(n.pins) != tc.held+last.to-last.from {
			t.Errorf("%s: an accepted loss gets no time: %d of %d pins are held", name, n.held(), len(n.pins))
		}
		n.pass(last.from, last.to, false, day)
		if len(n.pins) != last.to-last.from {
			t.Errorf("%s: %d pins are left after the loss was accepted", name, len(n.pins))
		}
	}
}

func TestNothingGoesWhileANodeIsAway(t *testing.T) {
	n := followedNode{now: time.Unix(1e9, 0), pins: map[string]pinset.Pin{}}
	n.pass(0, 4, false, time.Hour)
	n.pass(1, 4, false, 100*24*time.Hour)
	if len(n.pins) != 4 {
		t.Errorf("%d pins are left", len(n.pins))
	}
}

func TestEmptyFolderIsAMassLossAtAnySize(t *testing.T) {
	for name, tc := range map[string]struct {
		then     map[string]string
		warnings string
	}{
		"the disk is mounted again": {map[string]string{"a": "photo", "b": "letter"}, ""},
		"a file was changed, too":   {map[string]string{"a": "photo", "b": "new letter"}, ""},
		"half of the files return":  {map[string]string{"a": "photo"}, "source-held"},
		"only a new file turns up":  {map[string]string{"c": "list"}, "source-held"},
	} {
		m, dir := newMember(t, clustertest.New(t, 1).Peers[0]), newFolder(t, "photo")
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
		m.sync(s.Name)
		if got := m.warnings(); got != tc.warnings {
			t.Errorf("%s: health has %q, want %q", name, got, tc.warnings)
		}
	}
}
