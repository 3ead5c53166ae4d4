package cluster

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var kindWrapperItems = health.Declare(health.Kind{
	Code: "wrapper-items", Severity: health.Note,
	Title: "the list has {items} that pinfold has only made to pin other data, so that data stays after its removal",
	Cure:  pinset.Advise("remove them: %s", pinset.DoPinRm.With("CID")),
})
