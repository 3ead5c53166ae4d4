package unlisted

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindUnlisted = health.Declare(health.Kind{
		Code: Code, Severity: health.Warning,
		Title: "this computer has {items} that the list of items does not have",
		Cure:  pinset.Advise("pinfold keeps this data until you decide.\nTo see it: %s\nTo pin it again: %s\nTo delete it: %s", pinset.DoUnlisted, pinset.DoUnlistedPin, pinset.DoUnlistedDelete),
	})
)
