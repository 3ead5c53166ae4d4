package httpapi

import (
	"net/http"
	"testing"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/pinset"
)

func TestLimitOnRemovalsIsNoFullDisk(t *testing.T) {
	err := pinset.Errorf(pinset.KindRefused, "unpin: %w", pinset.ErrMassRemoval).WithHint("wait")
	if p := api.NewProblem(err, 0); p.Status != http.StatusTooManyRequests || p.Type != "refused" {
		t.Errorf("got %+v, want the status 429 and the type refused", p)
	}
}
