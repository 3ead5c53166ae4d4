package follow

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// InboxCode is the code of the findings about files that wait in an inbox.
const InboxCode = "inbox"

// The problems that this package reports; see docs/problems.md.
var (
	kindStopped = health.Declare(health.Kind{
		Code: "source-stopped", Severity: health.Warning,
		Title:   `source "{source}" is no longer saved`,
		Cure:    pinset.Advise("add it again on the computer that has it, or remove it: %s", pinset.DoFollowRm.With("{source}")),
		Meaning: "another member has stopped or removed a source of this computer",
	})

	kindStoppedElsewhere = health.Declare(health.Kind{
		Code: "source-stopped", Severity: health.Note,
		Title:   `source "{source}" is no longer saved`,
		Meaning: "the source of another member was stopped",
	})

	kindInactive = health.Declare(health.Kind{
		Code: "source-inactive", Severity: health.Warning,
		Title:   `source "{source}" is no longer saved`,
		Cure:    pinset.Advise("add it again on the computer that has it, or remove it: %s", pinset.DoFollowRm.With("{source}")),
		Meaning: "no member watches a source any more",
	})

	kindFirstScan = health.Declare(health.Kind{
		Code: health.FirstScanCode, Severity: health.Note, IsWork: true,
		Title: `the first backup of "{source}" has not finished`,
	})

	kindFirstScanStuck = health.Declare(health.Kind{
		Code: "source-overdue", Severity: health.Warning,
		Title:  `source "{source}" is not saved yet`,
		Detail: "its first backup has not finished a further file for a day. A file that is interrupted begins again",
		Cure:   pinset.Advise("leave this computer on until the largest file is read. To watch that: %s", pinset.DoFollowSync.With("{source}")),
	})

	kindScanning = health.Declare(health.Kind{
		Code: "source-scanning", Severity: health.Note, IsWork: true,
		Title: `source "{source}" gets a new version`,
	})

	// These three are also the problems of a volunteer.
	ProblemStalled = health.Declare(health.Kind{
		Code: "source-overdue", Severity: health.Warning, For: health.Day,
		HiddenBy: []string{"ipfs-offline", "disk-away", "wrong-ipfs-node", "split-stalled"},
		Title:    `source "{source}" is not saved now, because the scan of it has stopped`,
		Cure:     pinset.Advise("check that the source can be read, that the IPFS node works, and that the members are online: %s", pinset.DoPeers),
	})

	ProblemFailed = health.Declare(health.Kind{
		Code: "source-failed", Severity: health.Error, For: health.Day,
		HiddenBy: []string{"ipfs-offline", "disk-away", "wrong-ipfs-node", "ipfs-disk-full", "ipfs-read-only", "disk-reserve", "state-disk-full", "state-store"},
		Title:    `source "{source}" cannot be followed, and its items stay as they are`,
		Cure:     pinset.Advise("to try again now: %s", pinset.DoFollowSync.With("{source}")),
	})

	ProblemLocked = health.Declare(health.Kind{
		Code: "source-held", Severity: health.Warning, CountsLosses: true,
		Title:   `source "{source}" has lost much at once{stays}`,
		Cure:    pinset.Advise("get the files back. If the loss was intended: %s", pinset.DoFollowSyncForce.With("{source}")),
		Meaning: "a source has lost much at once, and the cluster keeps that",
	})

	kindVersionRemoved = health.Declare(health.Kind{
		Code: "source-overdue", Severity: health.Warning,
		Title:  `source "{source}" is not saved now`,
		Detail: "somebody has removed its newest version. The next scan of the source saves it again",
		Cure:   pinset.Advise("to save it now: %s\nTo stop following it: %s", pinset.DoFollowSync.With("{source}"), pinset.DoFollowRm.With("{source}")),
	})

	kindUnsaved = health.Declare(health.Kind{
		Code: "source-overdue", Severity: health.Warning, For: health.TenMinutes, CuredBy: health.Anybody,
		HiddenBy: []string{"cut-off", "source-inactive"},
		Title:    `source "{source}" has not been saved for over two weeks`,
		Detail:   "what has changed since then is only on the computer of {member}",
		Cure:     pinset.Advise("on the computer of {member}, start pinfold, or check the network. If its next scan of the source does not end this, its list of problems says why"),
	})

	kindIncomplete = health.Declare(health.Kind{
		Code: "source-incomplete", Severity: health.Warning,
		Title: `source "{source}" is not saved completely`,
		Cure:  pinset.Advise("make the entries readable, or leave them out. Then: %s", pinset.DoFollowSync.With("{source}")),
	})

	kindChanging = health.Declare(health.Kind{
		Code: "source-incomplete", Severity: health.Warning, For: health.Day,
		Title:   `source "{source}" is not saved completely`,
		Cure:    pinset.Advise("close the program that writes the files, or leave them out. Then: %s", pinset.DoFollowSync.With("{source}")),
		Meaning: "files change during each scan, or only another computer knows why they are missing",
	})

	kindWaiting = health.Declare(health.Kind{
		Code: "source-waiting", Severity: health.Warning,
		Title:   `the new data of source "{source}" does not arrive{stays}`,
		Detail:  "no member has got {data}",
		Cure:    pinset.Advise("check that the source has the data, and that the members can connect to it"),
		Meaning: "the new data of a source has not arrived for a day",
	})

	kindNoSpace = health.Declare(health.Kind{
		Code: "source-waiting", Severity: health.Warning,
		Title:   `there is no space for the new data of source "{source}"{stays}`,
		Detail:  "it lacks space for {data}",
		Cure:    pinset.Advise("ask the members to lend more, or do so yourself: %s", pinset.DoConfigSetGive.With("SIZE")),
		Meaning: "the new data of a source has found no space for a day",
	})

	kindShrunkLocked = health.Declare(health.Kind{
		Code: "source-shrunk", Severity: health.Warning, CountsLosses: true,
		Title:   `source "{source}" has shrunk{stays}`,
		Cure:    pinset.Advise("get the files back. If the loss was intended: %s", pinset.DoFollowSyncForce.With("{source}")),
		Meaning: "a source has been short for a week, and the cluster keeps what it had",
	})
	kindShrunk = kindShrunkLocked.Milder(health.Note, "a source has shrunk, so nothing of it expires")

	kindLostHidden = health.Declare(health.Kind{
		Code: "source-shrunk", Severity: health.Note,
		Title:   `source "{source}" has lost many hidden files{stays}`,
		Cure:    pinset.Advise("nothing, if a program has tidied up. To let that version go: %s", pinset.DoFollowSyncForce.With("{source}")),
		Meaning: "a folder has lost many hidden files, and the cluster keeps the latest version before such a loss",
	})

	kindDiffering = health.Declare(health.Kind{
		Code: "source-shrunk", Severity: health.Note,
		Title:  `some files of source "{source}" differ from those of your earlier computer`,
		Detail: "the folder already had {files}, with other content. The version of {date} stays until you accept that",
		Cure:   pinset.Advise("to get the earlier files: %s\nIf those in the folder are right: %s", pinset.DoGet.With("{cid}"), pinset.DoFollowSyncForce.With("{source}")),
	})

	kindTakesSecrets = health.Declare(health.Kind{
		Code: "source-secrets", Severity: health.Note,
		Title:  `source "{source}" saves hidden files that can be secrets`,
		Detail: "everybody who can read the cluster gets {files}",
		Cure: pinset.Advise("if that is right, add the folder again, which ends this note: %s\nTo leave them out of later versions: %s",
			pinset.DoFollowAdd.With("{folder}"), pinset.DoFollowAdd.With("{folder}", "--no-secrets")),
	})

	kindOmitsFiles = health.Declare(health.Kind{
		Code: "source-omits-files", Severity: health.Note,
		Title:   `source "{source}" keeps the pins of its Kubo, but not its ipfs files`,
		Detail:  "IPFS Desktop keeps everything under Files there, without a pin",
		Cure:    pinset.Advise("to keep them, too: %s", pinset.DoFollowAdd.With("node", "--files")),
		Meaning: "a followed Kubo has data in its MFS, which no source follows",
	})

	kindInbox = health.Declare(health.Kind{
		Code: InboxCode, Severity: health.Note,
		Title:   `"{source}" has files in its inbox`,
		Detail:  "{waiting}",
		Cure:    pinset.Advise("to see them, and save them in your folder: %s", pinset.DoFollowAccept.With("{source}")),
		Meaning: "members have sent files for a folder that this computer follows",
	})

	kindInboxStuck = health.Declare(health.Kind{
		Code: InboxCode, Severity: health.Warning,
		Title:   `the files in the inbox of "{source}" cannot be saved`,
		Cure:    pinset.Advise("the cluster keeps them meanwhile. To try again: %s", pinset.DoFollowAccept.With("{source}")),
		Meaning: "a folder that accepts files by itself has no room for them, or cannot be written to",
	})

	kindInboxLeftOut = health.Declare(health.Kind{
		Code: "inbox-left-out", Severity: health.Note,
		Title:   `accepted files are not in the backup of "{source}"`,
		Detail:  "the scan has not found {files}: your patterns leave them out, or they were changed at once. The inbox keeps them",
		Cure:    pinset.Advise("change the patterns, or let the cluster's copies go: %s", pinset.DoFollowAccept.With("--decline", "{source}")),
		Meaning: "a file from an inbox was saved in its folder, but is in no version",
	})

	kindKeptBack = health.Declare(health.Kind{
		Code: "source-kept-back", Severity: health.Warning,
		Title:   `source "{source}" is not saved completely: pinfold has {what}`,
		Cure:    pinset.Advise("to see which, and what to do: %s", pinset.DoFollowLs),
		Meaning: "a followed folder has a key, a private or withdrawn file, or a new mount, and nobody has decided about that",
	})
	kindsOmitted = map[folder.Reason]*health.Kind{
		folder.Hidden:  omits(folder.Hidden, "hidden files"),
		folder.Secret:  omits(folder.Secret, "secrets, such as .ssh and other private hidden files"),
		folder.Link:    omits(folder.Link, "the targets of symbolic links"),
		folder.Special: omits(folder.Special, "sockets, pipes and devices"),
		folder.Own:     omits(folder.Own, "the files of pinfold or of an IPFS node"),
	}

	kindOldVersions = health.Declare(health.Kind{
		Code: "old-versions", Severity: health.Warning,
		Title:  `space is short, and old versions of "{source}" take up to {size}`,
		Detail: "it has {versions}, from {first} to {last}. pinfold removes none of them to make room",
		Cure:   pinset.Advise("lend more: %s\nOr list the versions: %s\nTo remove the oldest: %s\nAn admin then frees the space: %s", pinset.DoConfigSetGive.With("SIZE"), pinset.DoPinVersions.With("{source}"), pinset.DoPinRm.With("{source}", "--version", "{number}"), pinset.DoTrashEmpty),
	})
)

func omits(reason folder.Reason, what string) *health.Kind {
	return health.Declare(health.Kind{
		Code: "source-omits-" + string(reason), Severity: health.Info,
		Title:   `source "{source}" leaves something out`,
		Meaning: "a followed folder is saved without " + what,
	})
}
