package lists

import "github.com/pinfold/pinfold/internal/health"

// The problems that this package reports; see docs/problems.md.
var (
	kindList = health.Declare(health.Kind{
		Code: "list", Severity: health.Info,
		Title: "list {name}: {progress}",
	})
)
