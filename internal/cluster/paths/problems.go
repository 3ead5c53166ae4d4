package paths

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindPathsFailed = health.Declare(health.Kind{
		Code: "paths-failed", Severity: health.Warning, For: health.TenMinutes,
		HiddenBy: []string{"state-disk-full", "state-store"},
		Title:    "some addresses with a path cannot be pinned",
		Cure:     pinset.Advise("this computer tries again each minute. To see which: %s", pinset.DoStatusFilterShort),
	})
)
