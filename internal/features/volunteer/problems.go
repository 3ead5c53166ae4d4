package volunteer

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindVolunteerUnread = health.Declare(health.Kind{
		Code: "volunteer-unread", Severity: health.Info,
		Title:  "nobody has sent the list of parts of some split items",
		Detail: "you keep the parts that you have, and this computer keeps searching",
	})

	kindVolunteerNoAnswer = health.Declare(health.Kind{
		Code: "volunteer-no-answer", Severity: health.Info,
		Title:  "the archive has not said which items it needs most",
		Detail: "{reason}. You keep what you have, and fill free space at random",
	})

	kindVolunteerClosedPort = health.Declare(health.Kind{
		Code: "volunteer-closed-port", Severity: health.Info,
		Title:  "this computer seems to have no open port",
		Detail: "behind some routers, you then cannot exchange data with members who have none either",
		Cure:   pinset.Advise("turn on UPnP in your router, or forward port {port} and that of your IPFS node (TCP and UDP). The embedded node's is in ipfs.listen: %s", pinset.DoConfigShow),
	})
)
