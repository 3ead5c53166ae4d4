package split

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// PartWaitsCode is the code of the finding that says for whom a handover waits.
const PartWaitsCode = "part-waits"

// The problems that this package reports; see docs/problems.md.
var (
	kindSplitStalled = health.Declare(health.Kind{
		Code: "split-stalled", Severity: health.Warning, For: health.Day,
		Title: "the parts of {item} do not reach the members",
		Cure:  pinset.Advise("see which members are offline or have a problem: %s", pinset.DoPeers),
	})

	kindPartWaits = health.Declare(health.Kind{
		Code: PartWaitsCode, Severity: health.Info,
		Title: "a part of {item} waits for a member that is offline or has paused",
	})

	kindSplitFailed = health.Declare(health.Kind{
		Code: "split-failed", Severity: health.Warning, For: health.TenMinutes,
		Title: "cannot keep {item} in parts",
		Cure:  pinset.Advise("pinfold tries again by itself. To see what is missing: %s", pinset.DoStatus.With("{cid}")),
	})
)
