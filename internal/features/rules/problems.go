package rules

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindRulesFailed = health.Declare(health.Kind{
		Code: "rules-failed", Severity: health.Warning, For: health.TenMinutes,
		HiddenBy: []string{"state-disk-full", "state-store"},
		Title:    "this computer cannot apply the rules for more copies",
		Cure:     pinset.Advise("pinfold tries again every minute. To see the rules: %s", pinset.DoRuleLs),
	})
)
