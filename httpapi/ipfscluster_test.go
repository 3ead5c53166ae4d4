package httpapi

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func TestLimitOnRemovalsIsNoFullDisk(t *testing.T) {
	err := pinset.Errorf(pinset.KindRefused, "unpin: %w", pinset.ErrMassRemoval).WithHint("wait")
	if p := api.NewProblem(err, 0); p.Status != http.StatusTooManyRequests || p.Type != "refused" {
		t.Errorf("got %+v, want the status 429 and the type refused", p)
	}
}

func TestNotesAreNoAlerts(t *testing.T) {
	s := serve(t, Config{})
	s.entries = []health.Finding{{Code: "paused", Severity: health.Info}}
	resp, err := http.Get(strings.Replace(s.tcp, "//", "//me:admin@", 1) + "/health/alerts")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); string(body) != "[]\n" {
		t.Errorf("got %s, want an empty list", body)
	}
}
