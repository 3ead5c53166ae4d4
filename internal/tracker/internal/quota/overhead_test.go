package quota

import (
	"context"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

type fixedRepo pinset.RepoStat

func (r fixedRepo) RepoStat(context.Context) (pinset.RepoStat, error) { return pinset.RepoStat(r), nil }

func TestOverheadCountsAgainstTheLimit(t *testing.T) {
	for _, tc := range []struct {
		name string
		repo fixedRepo
		want uint64
	}{
		{"all data is ours", fixedRepo{Used: 100, Overhead: 300, Exact: true}, 400},
		{"a third is ours", fixedRepo{Used: 300, Overhead: 300, Exact: true}, 200},
		{"Kubo counts its directories", fixedRepo{Used: 150, Dirs: 50, Overhead: 300, Exact: true}, 450},
		{"items share blocks", fixedRepo{Used: 50, Overhead: 300, Exact: true}, 350},
	} {
		q := NewDiskQuota(func() uint64 { return 1000 }, 0)
		q.UpdateUsed(nil, 0, 100)
		if err := q.Refresh(t.Context(), tc.repo); err != nil {
			t.Fatal(err)
		}
		if used, _ := q.Used(); used != tc.want || q.Left() != 1000-tc.want {
			t.Errorf("%s: %d bytes are used and %d are left, want %d used", tc.name, used, q.Left(), tc.want)
		}
		if got := q.CountsWholeNode(); got != (tc.repo.Used < 100) {
			t.Errorf("%s: the whole node counts: %v", tc.name, got)
		}
	}
}
