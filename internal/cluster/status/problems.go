package status

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindMemberDiskAway = health.Declare(health.Kind{
		Code: "member-disk-away", Severity: health.Error, For: health.Day,
		HiddenBy: []string{"copies-missing", "no-copy-online"},
		Title:    "the IPFS node or the disk of {member} does not work; their copies do not count",
		Cure:     pinset.Advise("on the computer of {member}, start the IPFS node, or mount or replace the disk"),
	})

	kindMemberCannotWrite = health.Declare(health.Kind{
		Code: "member-cannot-write", Severity: health.Warning, For: health.Day,
		HiddenBy: []string{"copies-missing"},
		Title:    "{reason}, and stores nothing new",
		Detail:   "their old copies still count",
		Cure:     pinset.Advise("on that computer, free some disk space, or check the disk"),
		Meaning:  "the disk of another member is full or read-only",
	})

	kindReport = health.Declare(health.Kind{
		Code: "report", Severity: health.Error, For: health.TenMinutes,
		HiddenBy: []string{"state-disk-full", "state-store", "ledger", "ipfs-disk-full", "ipfs-read-only", "disk-reserve"},
		Title:    "this computer cannot report to the other members which items it holds",
		Cure:     pinset.Advise("check that the disk with pinfold's directory has free space and is writable (df, mount, dmesg)"),
	})
)
