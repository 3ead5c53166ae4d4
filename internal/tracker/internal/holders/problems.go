package holders

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindKeptForGuests = health.Declare(health.Kind{
		Code: "kept-for-guests", Severity: health.Warning, For: health.TenMinutes,
		Title:   "this computer keeps copies that have moved to guests: {members}",
		Detail:  "it deletes a copy only when enough members that an admin has confirmed have the data",
		Cure:    pinset.Advise("an admin who knows them can run: %s", pinset.DoPeersConfirm.With("{member}").Elsewhere()),
		Meaning: "this computer needs the space of copies that have moved to guests",
	})
	kindRoomForGuests = kindKeptForGuests.Milder(health.Info, "the same while there is enough space")

	kindKeptForNewcomers = health.Declare(health.Kind{
		Code: "kept-for-newcomers", Severity: health.Warning, For: health.TenMinutes,
		Title:   "this computer keeps some copies that have moved to new members: {members}",
		Detail:  "that protects the files if an admin's key is stolen, and ends on {date}",
		Cure:    pinset.Advise("if you know these members, and need the space now: %s", pinset.DoPeersVouchAll),
		Meaning: "this computer needs the space of copies that have moved to new members",
	})
	kindRoomForNewcomers = kindKeptForNewcomers.Milder(health.Info, "the same while there is enough space")
)
