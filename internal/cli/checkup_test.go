package cli

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// concluded returns an overview of three items with the verdict that the peer would give.
func concluded(o overview.Overview, worst pinset.State, findings ...health.Finding) overview.Overview {
	o.Items = 3
	o.Findings = findings
	o.Counts = map[pinset.State]int{pinset.StateSafe: 2}
	o.Counts[worst]++
	o.Conclude(judge.Proofs{Counted: judge.Proof{Holds: !o.Counting}, Heard: judge.Proof{Holds: !o.CutOff}, Reported: judge.Proof{Holds: true}})
	return o
}

var waitsForCarol = concluded(overview.Overview{
	Reasons:   map[pinset.Reason]overview.Affected{pinset.ReasonOffline: {Items: 1}},
	Obstacles: []overview.Obstacle{{MissingCopy: judge.MissingCopy{Cause: judge.CauseOffline, Reason: pinset.ReasonOffline, Name: "carol"}}},
}, pinset.StateWaiting)

// The only copy of a new pin may be on this laptop, in a cluster that has no finding yet.
func TestStatusNamesAnotherClusterThatLacksCopies(t *testing.T) {
	dir, err := os.MkdirTemp("", "pf") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)

	alarm := healthtest.Raised(t, "other-cluster", checkOtherCluster(t.Context(), api.Cluster{Name: "family", Directory: dir}))

	l, err := net.Listen("unix", datadir.Dir(dir).Socket())
	if err != nil {
		t.Fatal(err)
	}

	answers := map[string]any{"/overview": waitsForCarol}
	srv := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(answers[r.URL.Path]) })}
	go srv.Serve(l)
	defer srv.Close()

	got := checkOtherCluster(t.Context(), api.Cluster{Name: "family", Directory: dir})
	alarm.Ended(got)
	if len(got) != 1 || got[0].Severity != health.Note || got[0].Title != `cluster "family": 1 item is waiting` {
		t.Errorf("findings: %+v", got)
	}
}

func TestStatusOfAPinHasItsStateAndDate(t *testing.T) {
	until := time.Now().AddDate(0, 0, 7)
	for want, s := range map[string]pinset.Summary{
		"only.txt: 1 copy (no copy online)\n":                                 {Copies: 1, State: pinset.StateNoCopyOnline},
		"only.txt: 2 copies (safe)\n":                                         {Copies: 2, State: pinset.StateSafe},
		"only.txt: 2 copies (safe until " + until.Format("2 January") + ")\n": {Copies: 2, State: pinset.StateSafe, Until: until},
	} {
		var out strings.Builder
		s.Pins = []pinset.Pin{{Name: "only.txt"}}
		writeSummary(&out, s, false)
		contains(t, "status", out.String(), want)
	}
}

func TestStatusAndHealthPrintTheVerdict(t *testing.T) {
	const allRight = "Everything is all right."
	twoCopies := overview.Overview{Fewest: 2, FewestOnline: 2}
	found := func(s health.Severity) health.Finding { return health.Finding{Severity: s, Title: "the title"} }

	for _, tc := range []struct {
		name     string
		overview overview.Overview
		status   string
		health   string
		exit     int // of health
	}{
		{"all is well", concluded(twoCopies, pinset.StateSafe, found(health.Info)), allRight, "info: the title", 0},
		{"a note", concluded(twoCopies, pinset.StateSafe, found(health.Note)), "the title", "note: the title", 0},
		{"a warning", concluded(twoCopies, pinset.StateSafe, found(health.Warning)), "but something needs your attention", "warning: the title", 7},
		{"a check cannot run", concluded(twoCopies, pinset.StateSafe, found(health.Unknown)), "It is not known", "unknown: the title", 7},
		{"copying", concluded(twoCopies, pinset.StateFetching), "Members are fetching 1 item", "", 0},
		{"a holder is offline", waitsForCarol, "1 item: carol is offline", "", 0},
		{"too few copies", concluded(twoCopies, pinset.StateShortOfCopies), "1 item is short of copies", "", 7},
		{"lost", concluded(twoCopies, pinset.StateLost), "1 item is lost", "are lost", 7},
		{"cut off", concluded(overview.Overview{CutOff: true}, pinset.StateUnknown), "cannot tell whether your items are safe", "not known", 7},
		{"counting", concluded(overview.Overview{Counting: true}, pinset.StateUnknown), "It is not known", "not known", 7},
		{"starting", concluded(overview.Overview{Counting: true, Reading: true}, pinset.StateUnknown), "not known yet", "not known", 7},
	} {
		t.Run(tc.name, func(t *testing.T) {
			o := tc.overview
			answers := map[string]any{
				"/overview": o, "/id": struct{}{}, "/agreement": struct{}{},
				"/health": api.Health{OK: o.Verdict.Passes(), Ready: true, Verdict: o.Verdict, Entries: o.Findings},
			}
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if answer, ok := answers[r.URL.Path]; ok {
					_ = json.NewEncoder(w).Encode(answer)
				}
			}))
			defer srv.Close()

			run := func(wantExit int, want string, args ...string) string {
				t.Helper()
				var out strings.Builder
				if exit := Run(t.Context(), append([]string{"pinfold", "--api", srv.URL}, args...), Streams{Out: &out, Err: &out}); exit != wantExit {
					t.Errorf("%s exits with %d, want %d", args, exit, wantExit)
				}
				contains(t, args[0], out.String(), want)
				return out.String()
			}

			if status := run(0, tc.status, "status"); tc.status != allRight && strings.Contains(status, allRight) {
				t.Errorf("status says that all is right:\n%s", status)
			}
			run(tc.exit, tc.health, "health")
			run(0, `"verdict":"`+o.Verdict.String(), "--json", "status")
			run(tc.exit, `"verdict":"`+o.Verdict.String(), "--json", "health")
		})
	}
}

func TestErrorIsJSONIfTheOutputIs(t *testing.T) {
	var out, errs strings.Builder
	exit := Run(t.Context(), []string{"pinfold", "--dir", t.TempDir(), "--json", "health"}, Streams{Out: &out, Err: &errs})

	var got struct{ Message string }
	switch err := json.Unmarshal([]byte(errs.String()), &got); {
	case err != nil:
		t.Errorf("the error %q is not JSON: %v", &errs, err)
	case got.Message == "":
		t.Errorf("the error %q has no message", &errs)
	case exit == 0:
		t.Error("exit code = 0, want a failure")
	case out.Len() > 0:
		t.Errorf("output = %q, want none", &out)
	}
}

func TestCountOfCopiesSaysHowManyAreOnline(t *testing.T) {
	pinned := pinset.Local{Status: pinset.StatusPinned}
	s := pinset.Summary{
		Pins: []pinset.Pin{{Name: "letter"}}, Copies: 2, State: pinset.StateSafe,
		Holdings: []pinset.Holding{{Peer: "a", Local: pinned}, {Peer: "b", Local: pinned, Offline: true}},
	}

	var out strings.Builder
	writeSummary(&out, s, false)
	contains(t, "status", out.String(), "letter: 2 copies, 1 online (safe)")

	s.Remnant = &pinset.Remnant{Copies: 2, Online: 1, Short: 1}
	writeSummary(&out, s, false)
	contains(t, "status of a remnant", out.String(), "2 of 3 copies, 1 online")
}
