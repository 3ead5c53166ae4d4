package cli

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindOtherClusterFails = health.Declare(health.Kind{
		Code: codeOtherCluster, Severity: health.Warning, Message: health.Never,
		Title:   `cluster "{cluster}": {problem}`,
		Cure:    pinset.Advise("to see more: %s", pinset.DoWithCluster.With("{cluster}", "status")),
		Meaning: "another cluster of this computer has an alarm, or does not answer; that leaves the verdict of this one as it is",
	})
	kindOtherClusterNote = kindOtherClusterFails.Milder(health.Note, "not everything is all right in another cluster of this computer")
)
