package httpapi

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindIgnoredParameters = health.Declare(health.Kind{
		Code: "ignored-parameters", Severity: health.Info,
		Title: "a client sends parameters that have no effect, as in ipfs-cluster",
		Cure:  pinset.Advise("if it means an option of pinfold, put %q before the name", ownPrefix),
	})
)
