//go:build secondtier

package follow

import (
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

var (
	yearsPasses = flag.Int("follow.passes", 300, "approximate number of passes in TestFolderLivesForThreeYears")
	yearsSeed   = flag.Uint64("follow.seed", 1, "seed of TestFolderLivesForThreeYears")
)

// snapshot is a folder as it was at a pass that has found a change.
type snapshot struct {
	at      time.Time
	root    cid.Cid
	entries map[string]string // descriptions by path
}

func describeEntry(mode fs.FileMode, modified time.Time, data []byte) string {
	return fmt.Sprint(mode.Perm(), modified.UnixNano(), string(data))
}

func entriesOnDisk(t *testing.T, dir string) map[string]string {
	entries := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(at string, d fs.DirEntry, err error) error {
		info := memberstest.Value(os.Stat(filepath.Join(dir, at)))
		data, _ := os.ReadFile(filepath.Join(dir, at)) // a directory has none
		entries[at] = describeEntry(info.Mode(), info.ModTime(), data)
		return err
	})
	return memberstest.Must(t, entries, err)
}

func readBack(t *testing.T, at string, node files.Node, entries map[string]string) {
	var data []byte
	if dir, isDir := node.(files.Directory); isDir {
		it := dir.Entries()
		for it.Next() {
			readBack(t, path.Join(at, it.Name()), it.Node(), entries)
		}
		memberstest.Must(t, 0, it.Err())
	} else {
		data = memberstest.Value(io.ReadAll(node.(io.Reader)))
	}
	entries[at] = describeEntry(node.Mode(), node.ModTime(), data)
}

// promised is a naive twin of the default retention.
func promised(all []snapshot) []snapshot {
	out := append([]snapshot{all[0]}, all[max(0, len(all)-3):]...)
	for layout, n := range map[string]int{"2006-01-02": 7, "2006-01": 12, "2006": 1000} {
		last := map[string]snapshot{}
		for _, s := range all {
			last[s.at.Local().Format(layout)] = s
		}
		periods := slices.Sorted(maps.Keys(last))
		for _, period := range periods[max(0, len(periods)-n):] {
			out = append(out, last[period])
		}
	}
	return out
}

// changeAtRandom edits, renames or deletes a file, or changes its mode.
func changeAtRandom(dice *rand.Rand, dir string, now time.Time) {
	pick := func() string { return filepath.Join(dir, fmt.Sprint("d", dice.IntN(2)), fmt.Sprint(dice.IntN(8))) }
	file := pick()
	_ = os.MkdirAll(filepath.Dir(file), 0o750) // the test compares with whatever comes of these calls
	switch dice.IntN(8) {
	case 0:
		_ = os.Rename(file, pick())
	case 1:
		_ = os.Remove(file)
	case 2:
		_ = os.Chmod(file, 0o600|fs.FileMode(dice.IntN(0o100)))
	default:
		_ = os.WriteFile(file, fmt.Append(nil, now), 0o640)
		_ = os.Chtimes(file, now, now)
	}
}

// removeExpired does what the members do with expired pins, and returns the others.
func (m member) removeExpired(name string) (left []pinset.Pin) {
	for _, p := range memberstest.Value(m.source(name, Definition{}).pins(m.ctx)) {
		if !p.Expired(m.cfg.Clock.Now()) {
			left = append(left, p)
			continue
		}
		memberstest.Value(m.cfg.State.Commit(m.ctx, pinset.Op{Key: p.Key()}))
		memberstest.Must(m.t, 0, m.peer.Node.Unpin(m.ctx, p.CID, pinset.Recursive))
	}
	return left
}

func TestFolderLivesForThreeYears(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	for seed := range tiertest.Seeds(*yearsSeed, 1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { liveForThreeYears(t, seed) })
	}
}

func liveForThreeYears(t *testing.T, seed uint64) {
	const life, day = 3 * 365 * 24 * time.Hour, 24 * time.Hour
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "stays")
	dice := rand.New(rand.NewPCG(seed, 0))
	began := time.Date(2030, 3, 1, 12, 0, 0, 0, time.UTC)
	now := began
	m.peer.Clock = func() time.Time { return now }
	all := []snapshot{{now, m.add(dir).Versions[0].CID, entriesOnDisk(t, dir)}}
	for pass := 1; now.Sub(began) < life; pass++ {
		gap := time.Hour // half of the passes come in bursts
		if dice.IntN(2) == 0 {
			gap += time.Duration(dice.Int64N(int64(4 * life / time.Duration(*yearsPasses))))
		}
		if pass%50 == 0 { // the computer is off
			gap = 30 * day
		}

		now = now.Add(min(gap, 5*time.Minute))
		before := len(m.removeExpired("Photos"))
		now = now.Add(gap).Truncate(time.Second)
		left := m.removeExpired("Photos")
		if len(left) != before {
			t.Fatalf("%v: %d versions went without a pass", now, before-len(left))
		}

		for _, s := range promised(all) {
			if !slices.ContainsFunc(left, func(p pinset.Pin) bool { return p.CID == s.root }) {
				t.Fatalf("%v: the version of %v is gone", now, s.at)
			}
		}

		changeAtRandom(dice, dir, now)
		if pass%70 == 0 { // a mistake
			memberstest.Must(t, 0, os.RemoveAll(filepath.Join(dir, "d0")))
		}

		root := m.sync("Photos").Versions[0].CID
		entries := entriesOnDisk(t, dir)
		if last := all[len(all)-1]; root != last.root || !maps.Equal(entries, last.entries) {
			all = append(all, snapshot{now, root, entries})
		}
	}

	for _, err := range m.peer.Node.GC(m.ctx) {
		memberstest.Must(t, 0, err)
	}
	for _, s := range promised(all) {
		got := map[string]string{}
		readBack(t, ".", memberstest.Value(m.peer.Node.Open(m.ctx, "/ipfs/"+s.root.String())), got)
		if !maps.Equal(got, s.entries) {
			t.Errorf("the version of %v is\n%v, want\n%v", s.at, got, s.entries)
		}
	}

	willEnd := func(p pinset.Pin) bool { return isLocked(p) || !endOf(p).IsZero() || !p.ExpireAt.IsZero() }
	staying := slices.DeleteFunc(m.removeExpired("Photos"), willEnd)
	if len(staying) > len(promised(all)) {
		t.Errorf("%d of %d versions stay", len(staying), len(all))
	}
}
