//go:build secondtier

package peers_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// awaitItems waits until the cluster of a peer has a copy of each item.
func awaitItems(t *testing.T, p *daemontest.Peer, what string, items []cid.Cid) {
	t.Helper()
	kubotest.Eventually(t, tiertest.Hang, what, func() error {
		for _, item := range items {
			s, err := p.Status(t.Context(), item, false)
			if err != nil || s.Copies == 0 {
				return fmt.Errorf("%s: holdings = %+v, %v; want a copy", item, s.Holdings, err)
			}
		}
		return nil
	})
}

func TestArchiveIsRebuiltFromItsVolunteer(t *testing.T) {
	t.Parallel()
	if !kubotest.InOwnNetwork(t) {
		return
	}
	ctx := t.Context()
	n := startPublicNodes(t)
	archive := &daemontest.Rig{T: t}
	member := archive.Join(n.settings("embedded"))
	added := uploader{t, member, rand.New(rand.NewPCG(1, 0))}
	items := []cid.Cid{added.add(added.folder(), "from=here"), added.add(added.folder(), "from=there&split=true")}
	privateExport, _ := member.ExportState(t)

	archive.SetPolicy("public", "true")
	var list publish.Published
	kubotest.Eventually(t, tiertest.Hang, "the name and the list are announced", func() (err error) {
		list, err = member.Get(ctx, publish.Start)
		if err != nil || list.Error != "" || !slices.Contains(n.requestsFor(cid.MustParse(list.CID)), "ADD_PROVIDER") {
			return fmt.Errorf("published = %+v, %v; want an ADD_PROVIDER for its CID", list, err)
		}
		return nil
	})

	volunteers := &daemontest.Rig{T: t}
	v := volunteers.Prepare(n.settings("embedded"))
	o := v.Options()
	o.Volunteer = list.Name
	daemontest.Must(daemon.Init(ctx, o, "volunteer"))
	volunteers.Add(v, "")
	source, _ := follow.DefaultName(list.Name)
	kubotest.Eventually(t, tiertest.Hang, "the volunteer has read the list", func() error {
		_, err := v.Call(ctx, follow.Sync, follow.SyncQuery{Name: source})
		share, _ := v.Get(ctx, volunteer.GetShare) // zero after an error
		if share.Items < len(items) {
			return fmt.Errorf("share = %+v, %v", share, err)
		}
		return nil
	})

	var share []cid.Cid
	for pin, err := range v.Daemon.State().Pins(ctx, "") {
		daemontest.NoError(t, err)
		share = append(share, pin.CID)
	}
	awaitItems(t, v, "the volunteer has its share", share)
	archive.End(member)

	// The new clusters are not public, so neither serves the other.
	heir := (&daemontest.Rig{T: t}).Join(n.settings("embedded"))
	runCommand(t, heir, "state", "import", list.Name)
	awaitItems(t, heir, "the new cluster has all items", items)

	// This cluster has the pins already, and its fetches ask only members.
	stuck := (&daemontest.Rig{T: t}).Join(n.settings("embedded"))
	stuck.ImportState(t, privateExport, pinset.ImportOptions{})
	kubotest.Eventually(t, tiertest.Hang, "a fetch searches in vain", func() error {
		l, err := stuck.Daemon.Tracker().Local(ctx, items[0])
		if err != nil || l.Status != pinset.StatusWaiting {
			return fmt.Errorf("status = %v, %v", l.Status, err)
		}
		return nil
	})

	// TestPublicImportRestartsFetchesThatAskOnlyMembers shows that this waits for no retry.
	runCommand(t, stuck, "state", "import", list.Name)
	awaitItems(t, stuck, "the second import has mended the whole item", items[:1])
	awaitItems(t, stuck, "the second import has mended the split item", items[1:])
}
