package events

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindNotifications = health.Declare(health.Kind{
		Code: "notifications", Severity: health.Warning, For: health.TenMinutes,
		Title: "notifications cannot be sent",
		Cure:  pinset.Advise("check notify.webhook and notify.command: %s", pinset.DoConfigShow),
	})
)
