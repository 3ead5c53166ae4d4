package web

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/features/plan"
)

func TestPlanRepeatsTheCheckOfAnEviction(t *testing.T) {
	for title, p := range map[string]plan.Plan{
		"1 item could be lost":                        {AtRisk: 1, Lost: 1, Loss: "bob has the only copy of 1 item: film"},
		"It is not known whether items would be lost": {AtRisk: 1, Loss: "pinfold cannot check whether an item would lose its only copy"},
	} {
		got := (&planData{Who: "bob", Does: "leave"}).answer(&p, &view{})
		if got.Title != title || !strings.HasPrefix(got.Text, p.Loss) {
			t.Errorf("the page says %q and %q, want %q and %q", got.Title, got.Text, title, p.Loss)
		}
	}
}
