package tracker

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindIPFSOffline = health.Declare(health.Kind{
		Code: "ipfs-offline", Severity: health.Error, For: health.TenMinutes,
		HiddenBy: []string{"rebuilding-index"},
		Title:    "the IPFS node does not work; nothing new is stored{copies}",
		Cure:     pinset.Advise("start the IPFS node; pinfold continues by itself"),
		Meaning:  "the IPFS node does not work, so nothing new is stored",
	})

	kindDiskAway = health.Declare(health.Kind{
		Code: "disk-away", Severity: health.Error, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-offline", "rebuilding-index"},
		Title:    "the disk of the IPFS node is not mounted or has failed; the copies on this computer do not count",
		Cure:     pinset.Advise("mount or replace the disk"),
	})

	kindWrongIPFSNode = health.Declare(health.Kind{
		Code: "wrong-ipfs-node", Severity: health.Error, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-offline", "disk-away"},
		Title:    "this IPFS node does not have your pins, perhaps because its disk is not mounted; nothing is fetched",
		Cure:     pinset.Advise("mount the disk, and restart the IPFS node"),
	})

	kindIPFSDiskFull = health.Declare(health.Kind{
		Code: "ipfs-disk-full", Severity: health.Error,
		HiddenBy: []string{"disk-reserve"},
		Title:    "the disk of the IPFS node is full; nothing new is stored",
		Cure:     pinset.Advise("free some disk space; pinfold continues by itself. If Kubo goes on refusing, restart it"),
	})

	kindIPFSReadOnly = health.Declare(health.Kind{
		Code: "ipfs-read-only", Severity: health.Error,
		Title: "the IPFS node cannot write to its repository; nothing new is stored",
		Cure:  pinset.Advise("check the disk and the permissions of the repository"),
	})

	kindDiskUnknown = health.Declare(health.Kind{
		Code: "disk-unknown", Severity: health.Unknown, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-offline", "disk-away", "wrong-ipfs-node"},
		Title:    "the IPFS node does not report its free disk space",
		Cure:     pinset.Advise("check the IPFS node and its disk"),
	})

	kindDiskReserve = health.Declare(health.Kind{
		Code: "disk-reserve", Severity: health.Error,
		Title: "the disk of the IPFS node is nearly full; nothing new is fetched",
		Cure:  pinset.Advise("free some disk space; pinfold continues by itself"),
	})

	kindAddWaits = health.Declare(health.Kind{
		Code: "add-waits", Severity: health.Info,
		Title: "an add waits for space",
	})

	kindLedger = health.Declare(health.Kind{
		Code: "ledger", Severity: health.Error, For: health.TenMinutes,
		HiddenBy: []string{"state-disk-full", "state-store", "ipfs-disk-full", "ipfs-read-only", "disk-reserve"},
		Title:    "pinfold cannot write its list of items; nothing new is stored",
		Cure:     pinset.Advise("check that the disk with pinfold's directory has free space and is writable: df, mount, dmesg; if the problem stays, restart pinfold"),
	})

	kindPinsetUnreadable = health.Declare(health.Kind{
		Code: "pinset-unreadable", Severity: health.Error, For: health.TenMinutes,
		Title: "the list of items cannot be read",
		Cure:  pinset.Advise("check the disk with pinfold's directory, and restart pinfold"),
	})

	kindItem = health.Declare(health.Kind{
		Code: "item", Severity: health.Unknown, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-offline", "disk-away", "wrong-ipfs-node"},
		Title:    "an item could not be checked; pinfold tries again",
		Cure:     pinset.Advise("check the IPFS node and its disk"),
	})

	kindUnexpectedlyUnpinned = health.Declare(health.Kind{
		Code: "unexpectedly-unpinned", Severity: health.Note,
		Title: "another program has removed pins from the IPFS node ({number}); pinfold fetches them again",
		Cure:  pinset.Advise("list them: %s", pinset.DoStatus.With("--filter", "unexpectedly_unpinned")),
	})

	kindOverflow = health.Declare(health.Kind{
		Code: "unpinned-but-kept", Severity: health.Warning, For: health.TenMinutes,
		Title:  "pinfold keeps {size} that you have unpinned on Kubo, beyond the space that you lend",
		Detail: "the cluster needs this data, and other members have not confirmed enough copies; pinfold unpins it once they have",
		Cure:   pinset.Advise("wait for the other members, or lend more disk space: %s\nFor removed items, an admin can empty the trash: %s", pinset.DoConfigSetGive.With("SIZE"), pinset.DoTrashEmpty),
	})

	kindExtraRefused = health.Declare(health.Kind{
		Code: "extra-refused", Severity: health.Info,
		Title: "this computer has no space for {number} extra copies; other members make the minimum",
	})

	kindRefused = health.Declare(health.Kind{
		Code: "refused", Severity: health.Note,
		Title: "this computer cannot hold {number} of its items now",
		Cure:  pinset.Advise("see the reasons: %s", pinset.DoStatus.With("--filter", "refused")),
	})

	kindTrash = health.Declare(health.Kind{
		Code: "trash", Severity: health.Note,
		Title: "this computer cannot store some items, because {size} are in the trash",
		Cure:  pinset.Advise("see what is in it: %s\nAn admin can delete that data for good: %s", pinset.DoTrash, pinset.DoTrashEmpty),
	})

	kindTrashRequest = health.Declare(health.Kind{
		Code: pinset.TrashRequestCode, Severity: health.Warning,
		Title:   "an admin asks you to delete {size} in the trash for good{cut}",
		Detail:  "if you do nothing, this computer keeps this data until it has run for {time} since the removal (tracker.keep)",
		Cure:    pinset.Advise("see what is in it: %s\nTo delete it: %s", pinset.DoTrash, pinset.DoTrashAccept),
		Meaning: "an admin asks you to delete data in the trash for good",
	})

	kindGarbage = health.Declare(health.Kind{
		Code: "garbage", Severity: health.Warning, For: health.TenMinutes,
		Title: "{size} of removed items are still on the disk of the IPFS node, and pinfold needs the space",
		Cure:  pinset.Advise("run %q, which also deletes everything that you have not pinned yourself. To let pinfold do this when it needs space, type: %s", pinset.DoOtherProgram.With("ipfs", "repo", "gc"), pinset.DoConfigSet.With("ipfs.gc", "true")),
	})

	kindTrafficUsedUp = health.Declare(health.Kind{
		Code: "traffic-used-up", Severity: health.Info,
		Title: "the traffic limit is reached; nothing new is fetched",
		Cure:  pinset.Advise("wait, or allow more: %s", pinset.DoConfigSetTrafficDay.With("50GB", "traffic.month", "800GB")),
	})

	kindQuotaExceeded = health.Declare(health.Kind{
		Code: "quota-exceeded", Severity: health.Warning, For: health.Day,
		Title:  "pinfold uses {used}, but you lend only {lent}",
		Detail: "an item that names this member stays here until it names another one, or until this member drains",
		Cure:   pinset.Advise("wait until other members have copies, or lend more disk space: %s", pinset.DoConfigSetGive.With("SIZE")),
	})

	kindMirrorFull = health.Declare(health.Kind{
		Code: "mirror-full", Severity: health.Warning, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-disk-full", "ipfs-read-only", "disk-reserve", "garbage"},
		Title:    "this computer is a mirror, but has no space for {items}",
		Cure:     pinset.Advise("lend more disk space: %s\nTo see how much is missing: %s", pinset.DoConfigSetGive.With("SIZE"), pinset.DoMirrorLs),
	})
)
