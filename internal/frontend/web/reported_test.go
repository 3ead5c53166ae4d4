//go:build secondtier

package web_test

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/pinset"
)

func TestOverviewShowsWhatVolunteersReport(t *testing.T) {
	a := harbourStreet()
	a.published = []publish.Published{{Volunteers: pinset.VolunteerSums{Count: 41, Bytes: 27e12, Once: 22.2e12, Twice: 8.4e12}}}
	b := open(t, a, "/", desktop)
	b.sees("41 volunteers report copies of 82")
	b.accessible()
	b.picture("overview-volunteers")
}

func TestItemListsItsVolunteers(t *testing.T) {
	a := harbourStreet()
	a.reported = []volunteer.ReportedCopy{{Peer: a.members[1].ID, Nickname: "<b>Ann", Bytes: 1e9, Total: 4e9, At: time.Now()}}
	b := open(t, a, "/web/items/"+a.items[0].Pin.CID.String(), desktop)
	b.sees("<b>Ann (")
	b.sees("Reports 1 GB of 4 GB")
	b.accessible()
	b.picture("item-volunteers")
}
