package repotest

import (
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// lastKnownUse matches the ways to get at the lenient reading of status reports.
var lastKnownUse = regexp.MustCompile(`\.LastKnown\(|\.lastKnown\.(Copies|Status|Facts|Judge)\b|\.forPeople\b|\.HasUnassigned\(|\bcopies\.Surplus\b`)

// A member may give up a copy as soon as it hears of a change, so nothing may be deleted on the word of
// LastKnown. Add a use here only if its result is shown to people, and nothing else is done with it.
func TestLastKnownCopiesAreOnlyShown(t *testing.T) {
	want := map[string]int{
		"internal/cluster/clustertest/rig.go":          1, // the overview
		"internal/cluster/status/catalog/doubts.go":    2,
		"internal/cluster/status/catalog/events.go":    1,
		"internal/cluster/status/eviction.go":          4, // only to refuse an eviction
		"internal/cluster/status/facts.go":             1, // an item is not lost while a member may have it
		"internal/cluster/status/lastknown.go":         4,
		"internal/cluster/status/overview/inspect.go":  3,
		"internal/cluster/status/overview/item.go":     2,
		"internal/cluster/status/overview/snapshot.go": 1, // the deficit
		"internal/cluster/status/reporter.go":          1,
		"internal/cluster/status/statusreport.go":      1, // writes the kind Surplus
		"internal/features/plan/comparison.go":         1,
		"internal/daemon/api.go":                       1, // status in the REST API
		"internal/daemon/components.go":                2, // the overview, and the rows of lists
	}

	got := map[string]int{}
	for _, s := range sources(t) {
		isTest := s.test || s.dir == "testnet/sim"
		if uses := lastKnownUse.FindAll(s.text, -1); len(uses) > 0 && !isTest {
			got[s.path] = len(uses)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the uses of LastKnown have changed. Whatever deletes, or lets others delete, must use Reporter (-want +got):\n%s", diff)
	}
}
