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

	kindNoReceiver = health.Declare(health.Kind{
		Code: NoReceiverCode, Severity: health.Info,
		Title:   "nobody will be told of an alarm on this computer",
		Cure:    pinset.Advise("name an address of ntfy, Slack or Discord: %s", pinset.DoConfigSet.With("notify.webhook", "URL")),
		Meaning: "there is no webhook, no command and no desktop for alarms",
	})
)

// NoReceiverCode is the code of the tip that nobody will be told of an alarm.
const NoReceiverCode = "no-receiver"
