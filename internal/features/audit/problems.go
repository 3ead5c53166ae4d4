package audit

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindFailedChallenge = health.Declare(health.Kind{
		Code: "failed-challenge", Severity: health.Warning,
		Title: "{member} could not send data that they had reported as held",
		Cure:  pinset.Advise("their computer repairs the copy by itself. Ask them to check all other data: %s", pinset.DoVerify.Elsewhere()),
	})
)
