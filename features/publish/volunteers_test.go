package publish

import (
	"context"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/exportdag"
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
		t.Errorf("got %+v", got)
	}
	if got := Reported(lists[:2]); got != nil {
		t.Errorf("without a stand-in: %+v", got)
	}
}
