package takeover

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindOldClusterPins = health.Declare(health.Kind{
		Code: "old-cluster-pins", Severity: health.Info,
		Title: "ipfs-cluster may have made some pins on your Kubo ({number}); removing them in pinfold frees no space",
		Cure:  pinset.Advise("stop ipfs-cluster, and hand its pins over: %s", pinset.DoStateTakeOver.With("FILE")),
	})
)
