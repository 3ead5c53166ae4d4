package publish

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindStewardDoesNotPublish = health.Declare(health.Kind{
		Code: "publishers-missing", Severity: health.Warning, CuredBy: health.Admins,
		Title:  "the steward {steward} does not publish the list",
		Detail: "Only the steward's list tells volunteers reliably who the admins are.",
		Cure:   pinset.Advise("on {steward}: %s", pinset.DoStatePublish.Elsewhere()),
	})

	kindOnePublisher = health.Declare(health.Kind{
		Code: "publishers-missing", Severity: health.Note,
		Title:  "only {steward} publishes the list",
		Detail: "If that computer is lost, volunteers get no new items.",
		Cure:   pinset.Advise("have a second admin, and on that computer: %s", pinset.DoStatePublish.Elsewhere()),
	})

	kindPublishFailed = health.Declare(health.Kind{
		Code: "publish-failed", Severity: health.Warning, For: health.Day,
		HiddenBy: []string{"ipfs-offline", "disk-away", "wrong-ipfs-node", "state-disk-full", "state-store"},
		Title:    "the published list of items is out of date",
		Cure:     pinset.Advise("pinfold tries again by itself. To stop: %s", pinset.DoStatePublish.With("--stop")),
	})
)
