package publish

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

type noVolunteers struct{}

func (noVolunteers) Summarise(context.Context, string, string, exportdag.Contents) (pinset.VolunteerSums, []byte, error) {
	return pinset.VolunteerSums{}, nil, nil
}

func (noVolunteers) Serve(context.Context, cid.Cid, exportdag.Contents) error { return nil }
func (noVolunteers) Stop(context.Context) error                               { return nil }

func noContact() []string { return nil }

func TestSumsOfStaleListsAreNotShown(t *testing.T) {
	lists := []Published{
		{By: "dead steward", Stale: true, Volunteers: pinset.VolunteerSums{Count: 9}},
		{By: "other admin"},
		{By: "stand-in", Volunteers: pinset.VolunteerSums{Count: 7}},
	}
	if got := Reported(lists); got != &lists[2] {
		t.Errorf("Reported = %+v, want the third list", got)
	}
	if got := Reported(lists[:2]); got != nil {
		t.Errorf("without a stand-in: %+v", got)
	}
}

func TestStewardsNameLeadsToTheAdminWhoStandsIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, steward, admin := twoAdmins(t)
		first := memberstest.Value(steward.StartPublishing(t.Context()))
		memberstest.Value(admin.StartPublishing(t.Context()))
		if got := memberstest.Value(admin.Newest(t.Context(), first.Name)); got.String() != first.CID {
			t.Errorf("got %s, want the steward's list", got)
		}

		time.Sleep(4 * 24 * time.Hour)
		later := memberstest.Value(admin.StartPublishing(t.Context()))
		if got := memberstest.Value(admin.Newest(t.Context(), first.Name)); got.String() != later.CID {
			t.Errorf("got %s, want the admin's list", got)
		}
	})
}
