package link

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var kindAtRisk = health.Declare(health.Kind{
	Code: "link-at-risk", Severity: health.Warning, For: health.Day,
	HiddenBy: []string{"ipfs-offline"},
	Title:    `your data may lack copies in the linked cluster "{cluster}"`,
	Detail:   `it says: "{risk}"`,
	Cure:     pinset.Advise("ask an admin of that cluster to run: %s", pinset.DoStatus.Elsewhere()),
})
