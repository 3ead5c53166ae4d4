package cli

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

var waitsForCarol = overview.Overview{State: overview.SafetyBusy, Items: 3, Counts: map[overview.ItemState]int{overview.ItemSafe: 2},
	Words: map[overview.Word]int{overview.Safe: 2, overview.Waiting: 1}, Reasons: map[pinset.Reason]overview.Affected{pinset.ReasonOffline: {Items: 1}},
	Obstacles: []overview.Obstacle{{MissingCopy: overview.MissingCopy{Cause: overview.CauseOffline, Reason: pinset.ReasonOffline, Name: "carol"}}}}

// The only copy of a new pin may be on this laptop, in a cluster that has no finding yet.
func TestStatusNamesAnotherClusterThatLacksCopies(t *testing.T) {
	dir, err := os.MkdirTemp("", "pf") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)

	l, err := net.Listen("unix", datadir.Dir(dir).Socket())
	if err != nil {
		t.Fatal(err)
	}

	answers := map[string]any{"/overview": waitsForCarol, "/health": api.Health{OK: true}}
	srv := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(answers[r.URL.Path]) })}
	go srv.Serve(l)
	defer srv.Close()

	got := checkOtherCluster(t.Context(), api.Cluster{Name: "family", Directory: dir})
	if len(got) != 1 || !isWorthMention(got[0]) || got[0].Title != `cluster "family": 1 item is waiting` {
		t.Errorf("findings: %+v", got)
	}
}

func TestStatusMarksAPinWithNoCopyOnline(t *testing.T) {
	away := pinset.Holding{Name: "carol", Offline: true, Local: pinset.Local{Status: pinset.StatusPinned}}
	here := pinset.Holding{Name: "alice", Local: pinset.Local{Status: pinset.StatusPinned}}
	for want, holdings := range map[string][]pinset.Holding{"only.txt: 1 copy (no copy online)\n": {away}, "only.txt: 2 copies (safe)\n": {away, here}} {
		var out strings.Builder
		s := pinset.Summary{Pins: []pinset.Pin{{Name: "only.txt"}}, Copies: len(holdings), Holdings: holdings}
		writeSummary(&out, s, overview.WordFor(&s, ""), false)
		contains(t, "status", out.String(), want)
	}
}

func TestStatusSaysWhetherEverythingIsAllRight(t *testing.T) {
	const allRight = "Everything is all right."
	with := func(state overview.Safety) overview.Overview {
		return overview.Overview{State: state, Items: 3, Fewest: 2, FewestOnline: 2, Words: map[overview.Word]int{overview.Lost: 1, overview.ShortOfCopies: 1, overview.Fetching: 1}}
	}
	for _, tc := range []struct {
		name     string
		overview overview.Overview
		severity health.Severity // of the peer's only finding
		status   string
		health   string
	}{
		{"a note", with(overview.SafetySafe), health.Info, allRight, "info: the title"},
		{"a warning", with(overview.SafetySafe), health.Warning, "but something needs your attention", "warning: the title"},
		{"copying", with(overview.SafetyBusy), health.Info, "Members are fetching 1 item", ""},
		{"a holder is offline", waitsForCarol, health.Info, "1 item: carol is offline", ""},
		{"too few copies", with(overview.SafetyShort), health.Info, "1 item is short of copies", ""},
		{"lost", with(overview.SafetyLost), health.Warning, "1 item is lost", ""},
		{"alone", with(overview.SafetyUnknown), health.Warning, "cannot tell whether your items are safe", ""},
		{"counting", overview.Overview{State: overview.SafetyUnknown, Counting: true, Items: 3}, health.Info, "Counting the copies", "is counting the copies"},
		{"starting", overview.Overview{State: overview.SafetyUnknown, Reading: true, Items: 3}, health.Info, "not known yet", "has just started"},
		{"one copy", overview.Overview{State: overview.SafetySafe, Items: 3, Fewest: 1}, health.Info, "single member", "single member"},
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

func TestStatusIsNotCalmWhileTheNodeHangs(t *testing.T) {
	answers := map[string]any{
		"/overview":  overview.Overview{State: overview.SafetySafe, Items: 3, Fewest: 2, FewestOnline: 2},
		"/id":        map[string]any{"ipfs": map[string]string{"error": "it took too long"}},
		"/agreement": struct{}{},
		"/health":    api.Health{OK: true},
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if answer, ok := answers[r.URL.Path]; ok {
			_ = json.NewEncoder(w).Encode(answer)
		}
	}))
	defer srv.Close()

	var out strings.Builder
	Run(t.Context(), []string{"pinfold", "--api", srv.URL, "status"}, Streams{Out: &out, Err: &out})
	contains(t, "status", out.String(), "needs your attention")
	contains(t, "status", out.String(), "it took too long")
}
