package follow

import (
	"errors"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

func TestAcceptedFilesLeaveTheReserveFree(t *testing.T) {
	dir := t.TempDir()
	free := memberstest.Value(disk.Free(dir))
	in := &inbox{source: source{Follower: &Follower{cfg: Config{Reserve: free / 2}}, at: location{Path: dir}}}

	third := free / 3
	fit, err := in.fitting([]InboxFile{{Path: "lies", Size: 1<<64 - 1}, {Path: "first", Size: third}, {Path: "second", Size: third}, {Path: "small", Size: 1}})
	if len(fit) != 2 || fit[0].Path != "first" || fit[1].Path != "small" || !errors.Is(err, pinset.ErrNoSpace) {
		t.Errorf("%v fit, with the error %v", fit, err)
	}
}
