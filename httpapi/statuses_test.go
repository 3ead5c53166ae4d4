package httpapi

import (
	"net/http/httptest"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

func TestClientsOfIPFSClusterGetStatusesThatTheyKnow(t *testing.T) {
	for own, want := range map[pinset.Status]pinset.Status{
		pinset.StatusWaiting: pinset.StatusPinning, pinset.StatusRefused: pinset.StatusPinError, pinset.StatusPinned: pinset.StatusPinned,
	} {
		s := pinset.Summary{Holdings: make([]pinset.Holding, 1)}
		s.Holdings[0].Status = own
		c := call{r: httptest.NewRequest("GET", "/pins", nil)}
		if got := c.withKnownStatuses(s).Holdings[0].Status; got != want {
			t.Errorf("%s without an Accept header: %s, want %s", own, got, want)
		}
		c.r.Header.Set("Accept", "application/json")
		if got := c.withKnownStatuses(s).Holdings[0].Status; got != own {
			t.Errorf("%s with an Accept header: %s", own, got)
		}
	}
}
