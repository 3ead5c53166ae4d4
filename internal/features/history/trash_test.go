package history_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// A member that acted at once would find the data still pinned, and keep it for the whole time of the trash.
func TestEmptyingWaitsForAThirdMembersRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := clustertest.New(t, 3).Peers
		admin, remover, late := peers[0], peers[1], peers[2]
		remover.MustPin(pinset.Pin{CID: memberstest.CID(1)})
		late.Tracker.Trash = map[cid.Cid]time.Time{memberstest.CID(1): time.Now().Add(time.Hour)}
		late.State.Unseen = remover.ID()

		go func() {
			if _, err := admin.EmptyTrash(t.Context(), nil, true); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		if len(late.Tracker.Trash) == 0 {
			t.Fatal("the member has acted before it had the changes that the admin has")
		}

		late.State.Mu.Lock()
		late.State.Unseen = ""
		late.State.Mu.Unlock()
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if len(late.Tracker.Trash) > 0 {
			t.Error("the member has not emptied its trash")
		}
	})
}
