package ipfsnode

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindGarbageKept = health.Declare(health.Kind{
		Code: "garbage-kept", Severity: health.Warning, For: health.Day,
		HiddenBy: []string{"damaged-copies", "lost"},
		Title:    "removed data stays on the disk, because a damaged copy may still need it",
		Detail:   "{cid} has lost a block that lists other blocks",
		Cure:     pinset.Advise("this ends when pinfold has fetched the block from another member. If nobody has it, stop pinfold, save the files with %q, and then remove the damaged item", pinset.DoGet.With("--all", "--disk", "DIR", "-o", "OUT")),
	})

	kindPinsRebuilt = health.Declare(health.Kind{
		Code: "node-database-rebuilt", Severity: health.Warning,
		Title:  "the database of the IPFS node was damaged, so pinfold has made a new one, and kept all data",
		Detail: "the damaged file is {file}",
		Cure:   pinset.Advise("check the disk, and delete the damaged file. Then check all blocks: %s", pinset.DoVerify),
	})

	kindConverting = health.Declare(health.Kind{
		Code: "converting-blocks", Severity: health.Note,
		Title: "pinfold is moving its data into packs, which the disk reads faster: {moved} of {all}",
		Cure:  pinset.Advise("you need not do anything, and can stop pinfold at any time"),
	})

	kindRebuilding = health.Declare(health.Kind{
		Code: "rebuilding-index", Severity: health.Warning, For: health.Day,
		Title: "pinfold is reading its packs to make a new index, and {left} are left; until then, the copies on this computer do not count",
		Cure:  pinset.Advise("let pinfold run. It deletes nothing meanwhile"),
	})

	kindUnreadablePacks = health.Declare(health.Kind{
		Code: "unreadable-packs", Severity: health.Warning,
		Title: "pinfold cannot read {files} with data; all other files count",
		Cure:  pinset.Advise("give the files to the user who runs pinfold, or check the disk, and then restart pinfold. It fetches what other members have. If %q lists such a file, you can give it up: %s", pinset.DoUnlisted, pinset.DoUnlistedDelete.With("FILE.car")),
	})

	kindSpaceNotFreed = health.Declare(health.Kind{
		Code: "space-not-freed", Severity: health.Warning,
		Title:  "removed data stays on the disk, because deleting files there frees no space",
		Detail: "the likely cause are snapshots of {dir}",
		Cure:   pinset.Advise("delete old snapshots, or free other space on that disk. pinfold then continues by itself"),
	})

	kindDamagedBlocks = health.Declare(health.Kind{
		Code: "damaged-blocks", Severity: health.Note,
		Title:  "damaged data was found on the disk of the IPFS node; pinfold fetches it again",
		Detail: "number of damaged blocks: {number}",
		Cure:   pinset.Advise("check the disk, for example with smartctl. Then check all blocks: %s", pinset.DoVerify),
	})
)
