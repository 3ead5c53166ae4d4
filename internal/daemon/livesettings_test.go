package daemon

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// A peer cannot lend more than the free space and what its IPFS node already uses.
func TestLentSpaceMustExist(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct {
		give uint64
		repo pinset.RepoStat
		ok   bool
	}{
		{give: 100 * gib, repo: pinset.RepoStat{Free: 200 * gib}, ok: true},
		{give: 100 * gib, repo: pinset.RepoStat{Used: 90 * gib, Free: 10 * gib}, ok: true},
		{give: 100 * gib, repo: pinset.RepoStat{Used: 90 * gib, Free: 9 * gib}},
		{give: 100 * gib, repo: pinset.RepoStat{Used: 90 * gib}, ok: true}, // the free space is not known
	} {
		if err := checkLent(c.give, c.repo); (err == nil) != c.ok {
			t.Errorf("%d bytes lent, %+v: %v, want it accepted: %v", c.give, c.repo, err, c.ok)
		}
	}

	o := Options{Dir: datadir.Dir(t.TempDir()), Flags: map[string]string{"ipfs.node": "embedded", "give": "9000TB"}}
	free, err := disk.Free(string(o.Dir))
	if err != nil {
		t.Fatal(err)
	}

	_, err = Init(t.Context(), o, "")
	if most := pinset.FormatSize(free)[:1]; pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(err.Error(), "space for "+most) {
		t.Errorf("init with more than the disk has: %v", err)
	}
}

// The space of the cluster below changes all the time, but only lasting changes may move data.
func TestLentSpaceFollowsClusterBelowInSteps(t *testing.T) {
	s := liveSettings{nodeSpace: 2e12, measured: 2e12}
	for i, m := range []struct{ measured, lent uint64 }{
		{1.91e12, 2e12}, {2.9e12, 2e12},
		{1.7e12, 2e12}, {2.1e12, 2e12}, // only for a short time
		{1.7e12, 2e12}, {1.6e12, 1.5e12},
		{9.4e12, 1.5e12}, {9.4e12, 8e12}, {9.6e12, 8e12}, {11e12, 1e13},
		{0, 1e13}, {0, 1e6},
	} {
		if lent := s.updateLinkSpace(m.measured); lent != m.lent {
			t.Errorf("measurement %d, %d bytes: %d bytes are lent, want %d", i, m.measured, lent, m.lent)
		}
	}
}
