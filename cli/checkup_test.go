package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/cluster/overview"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/health"
)

func TestStatusSaysWhetherEverythingIsAllRight(t *testing.T) {
	const allRight = "Everything is all right."
	with := func(state overview.Safety) overview.Overview {
		return overview.Overview{State: state, Items: 3, Fewest: 2, Counts: map[overview.ItemState]int{overview.ItemLost: 1, overview.ItemFailed: 1}}
	}
	for _, tc := range []struct {
		name     string
		overview overview.Overview
		severity health.Severity // of the peer's only finding
		status   string
		health   string
	}{
		{"a note", with(overview.SafetySafe), health.Info, allRight, "info: the title"},
		{"a warning", with(overview.SafetySafe), health.Warning, "warning: the title\n\nSomething needs your attention.\nTo see what to do: pinfold health", "warning: the title"},
		{"copying", with(overview.SafetyBusy), health.Info, "still making copies", ""},
		{"too few copies", with(overview.SafetyShort), health.Info, "needs your attention", ""},
		{"no copy online", with(overview.SafetyLost), health.Warning, "no copy is online of 2 pins", ""},
		{"alone", with(overview.SafetyUnknown), health.Warning, "cannot tell whether your pins are safe", ""},
		{"starting", overview.Overview{State: overview.SafetyUnknown, Reading: true, Items: 3}, health.Info, "not known yet", "has just started"},
		{"one copy", overview.Overview{State: overview.SafetySafe, Items: 3, Fewest: 1}, health.Info, "one broken disk", "one broken disk"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			answers := map[string]any{
				"/overview": tc.overview, "/id": struct{}{}, "/agreement": struct{}{},
				"/health": api.Health{OK: true, Entries: []health.Finding{{Severity: tc.severity, Title: "the title"}}},
			}
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if answer, ok := answers[r.URL.Path]; ok {
					_ = json.NewEncoder(w).Encode(answer)
				}
			}))
			defer srv.Close()
			run := func(command string) string {
				var out strings.Builder
				Run(t.Context(), []string{"pinfold", "--api", srv.URL, command}, Streams{Out: &out, Err: &out})
				return out.String()
			}
			status := run("status")
			contains(t, "status", status, tc.status)
			contains(t, "health", run("health"), tc.health)
			if tc.status != allRight && strings.Contains(status, allRight) {
				t.Errorf("status says that all is right:\n%s", status)
			}
		})
	}
}
