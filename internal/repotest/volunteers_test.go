package repotest

import (
	"regexp"
	"slices"
	"testing"
)

// volunteersReport matches the ways to read what volunteers say that they have.
var volunteersReport = regexp.MustCompile(`\.Volunteers\b|\bVolunteerSums\b|\bReportedCopy\b|\.ListCopies\b`)

func TestReportsOfVolunteersAreOnlyShown(t *testing.T) {
	mayRead := []string{"internal/features/volunteer", "internal/features/publish", "pinset/notes.go", "internal/cli/reported.go", "internal/frontend/web/reported.go", "internal/frontend/web/overview.go"}
	for _, s := range sources(t) {
		if s.test || slices.Contains(mayRead, s.dir) || slices.Contains(mayRead, s.path) {
			continue
		}
		if use := volunteersReport.Find(s.text); use != nil {
			t.Errorf("%s has %q: anybody can lie about a copy, so \"safe\" and deletions must not see these reports", s.path, use)
		}
	}
}
