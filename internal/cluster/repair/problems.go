package repair

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindCheckStalled = health.Declare(health.Kind{
		Code: "check-stalled", Severity: health.Warning, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-offline", "disk-away", "wrong-ipfs-node"},
		Title:    "a check or a repair of the copies on this computer has stopped",
		Cure:     pinset.Advise("check the disk and its cable, and restart the IPFS node"),
	})

	kindRepairBlocked = health.Declare(health.Kind{
		Code: "repair-blocked", Severity: health.Warning,
		Title: "Kubo has damaged data that no member can replace, and a repair of pinfold's copies would delete it",
		Cure: pinset.Advise("check the disk, and save what you can with %q. Then let Kubo delete all damaged blocks, and pinfold repairs its copies: %s",
			pinset.DoOtherProgram.With("ipfs", "get", "CID"), pinset.DoOtherProgram.With("ipfs", "repo", "verify", "--drop")),
	})

	kindRepairedCopies = health.Declare(health.Kind{
		Code: "repaired-copies", Severity: health.Info,
		Title: "data on this computer was damaged or missing, and has been repaired",
		Cure:  pinset.Advise("check the disk, for example with smartctl. Then check all blocks: %s", pinset.DoVerify),
	})

	kindDamagedCopies = health.Declare(health.Kind{
		Code: "damaged-copies", Severity: health.Warning, For: health.Day,
		HiddenBy: []string{"ipfs-offline", "disk-away", "wrong-ipfs-node", "lost", "copies-missing"},
		Title:    "copies on this computer are damaged, and do not count until pinfold has fetched the lost data again",
		Detail:   "number of damaged copies: {number}; the queue lists them",
		Cure:     pinset.Advise("check the disk, for example with smartctl. Then check all blocks: %s", pinset.DoVerify),
	})
)
