package audit

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindFailedChallenge = health.Declare(health.Kind{
		Code: "failed-challenge", Severity: health.Warning, For: health.TenMinutes,
		Title: "{member} could not send data that they had reported as held",
		Cure:  pinset.Advise("their computer repairs the copy by itself. Ask them to check all other data: %s", pinset.DoVerify.Elsewhere()),
	})

	kindRepairedBlock = health.Declare(health.Kind{
		Code: "failed-challenge", Severity: health.Note,
		Title:   "{member} had lost a block, and has repaired it",
		Meaning: "a member has repaired a block, which is read again a day later",
	})

	kindLostAgain = health.Declare(health.Kind{
		Code: "failed-challenge", Severity: health.Warning,
		Title: "{member} has lost a block again that they had repaired",
		Cure:  pinset.Advise("their disk may be failing. Ask them to check all other data: %s", pinset.DoVerify.Elsewhere()),
	})
)
