package daemon

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindIPFSSilent = health.Declare(health.Kind{
		Code: "ipfs-silent", Severity: health.Warning,
		Title:  "Kubo announces none of the cluster's files",
		Detail: "the cluster is public, but strangers cannot find the copies on this computer",
		Cure:   pinset.Advise("run this, and then restart Kubo: %s", pinset.DoOtherProgram.With("ipfs", "config", "--json", "{key}", "null")),
	})

	kindOtherCluster = health.Declare(health.Kind{
		Code: "other-cluster", Severity: health.Warning, For: health.TenMinutes,
		Title: "another cluster of this computer does not run",
		Cure:  pinset.Advise("to see which one, and why: %s", pinset.DoClusterLs),
	})

	kindKeyNotFromSeed = health.Declare(health.Kind{
		Code: "key-not-from-seed", Severity: health.Note,
		Title:  "this computer's key does not follow from its key seed and its name",
		Detail: "with an empty disk, this host would be a new member",
		Cure:   pinset.Advise("if you have changed the name or the seed, change it back. If the key is older than the seed, save it on another disk: %s", pinset.DoKeySave.With("FILE")),
	})

	kindWrongSecrets = health.Declare(health.Kind{
		Code: "wrong-passwords", Severity: health.Note,
		Title:  "somebody may be guessing a password or token of this computer",
		Detail: "it has refused at least {count} different ones within a day",
		Cure:   pinset.Advise("tokens that pinfold has made cannot be guessed. If you have chosen a password or token yourself, replace it by a random one"),
	})

	kindKuboUnchecked = health.Declare(health.Kind{
		Code: codeKuboUnchecked, Severity: health.Unknown, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-offline"},
		Title:    "the settings of Kubo are not checked yet, because it has not answered",
		Cure:     pinset.Advise("start Kubo; pinfold then checks them by itself"),
	})

	kindKuboRestricted = health.Declare(health.Kind{
		Code: codeKuboUnchecked, Severity: health.Note,
		Title: "Kubo does not show its settings, so pinfold cannot check whether they endanger your data",
		Cure:  pinset.Advise("let pinfold call config/show in Kubo's API.Authorizations"),
	})

	kindIPFSCluster = health.Declare(health.Kind{
		Code: "ipfs-cluster", Severity: health.Warning,
		Title: "the IPFS node is an ipfs-cluster, where pinfold cannot remove data or limit its size",
		Cure:  pinset.Advise("use one of the cluster's Kubo nodes as the IPFS node. To do this, type: %s", pinset.DoConfigSet.With("ipfs.api", "/ip4/…/tcp/5001")),
	})

	kindIPFSSync = health.Declare(health.Kind{
		Code: "ipfs-sync", Severity: health.Note,
		Title: "a power cut on the IPFS node's computer can destroy new files, so they count as copies only after a minute",
		Cure:  pinset.Advise(`on that computer, set "sync" to true in Datastore.Spec, and restart Kubo. To edit its settings: %s`, pinset.DoOtherProgram.With("ipfs", "config", "edit")),
	})

	kindIPFSDisk = health.Declare(health.Kind{
		Code: "ipfs-disk", Severity: health.Info,
		Title: "pinfold cannot see Kubo's blocks, so it watches the free space of {folder} on Kubo's computer",
		Cure:  pinset.Advise("if the blocks are on another disk, that one can fill up. Name Kubo's repository as this computer sees it: %s", pinset.DoConfigSet.With("ipfs.repo", "DIR")),
	})

	kindHashOnRead = health.Declare(health.Kind{
		Code: "ipfs-hash-on-read", Severity: health.Info,
		Title: "pinfold checks its own copies, but Kubo gives damaged data to other programs unchecked",
		Cure:  pinset.Advise("run this, and then restart Kubo: %s", pinset.DoOtherProgram.With("ipfs", "config", "--bool", "Datastore.HashOnRead", "true")),
	})

	kindGiveUnknown = health.Declare(health.Kind{
		Code: "give-unknown", Severity: health.Warning, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-offline"},
		Title:    "this computer does not know yet how much of Kubo's disk it can lend",
		Cure:     pinset.Advise("pinfold chooses when Kubo reports free space. To choose yourself: %s", pinset.DoConfigSetGive.With("SIZE")),
	})

	kindCommandIgnored = health.Declare(health.Kind{
		Code: "command-ignored", Severity: health.Warning,
		Title: "notify.command is ignored, because other users can write to config.toml",
		Cure:  pinset.Advise("check the settings in that file. Then run this, and restart pinfold: %s", pinset.DoOtherProgram.With("chmod", "go-w", "{file}")),
	})

	kindBrokenCertificate = health.Declare(health.Kind{
		Code: "certificate-broken", Severity: health.Warning,
		Title: "the files of the TLS certificate are broken, so pinfold keeps using the last good one",
		Cure:  pinset.Advise("restore or renew both files; pinfold then uses them by itself. Do that before you restart pinfold, which cannot start with them"),
	})

	kindPaused = health.Declare(health.Kind{
		Code: "paused", Severity: health.Info,
		Title:   "fetching is paused{until}",
		Cure:    pinset.Advise("to continue: %s", pinset.DoQueueResume),
		Meaning: "fetching is paused",
	})

	kindOwnPins = health.Declare(health.Kind{
		Code: CodeOwnPins, Severity: health.Info,
		Title: "your Kubo has {pins} of its own, which the cluster does not keep",
		Cure:  pinset.Advise("to let the members see and copy your pins: %s", pinset.DoFollowAdd.With("node")),
	})

	kindLostBatches = health.Declare(health.Kind{
		Code: "lost-batches", Severity: health.Note,
		Title: "Kubo still pins {batches} ({size}) of unfinished imports, probably from a pinfold directory that was lost",
		Detail: "another pinfold may share this Kubo, so pinfold does not remove them. " +
			"This leaves out the batches of the peers in this pinfold's directory, and those first seen less than a week ago",
		Cure: removeBatches("ipfs", "pin", "rm", "CID…"),
	})

	kindRestartNeeded = health.Declare(health.Kind{
		Code: "restart-needed", Severity: health.Note,
		Title:  "the running pinfold is older than the installed program",
		Detail: "the program file was replaced while pinfold was running",
		Cure:   pinset.Advise("restart pinfold: type %q, and then %q", pinset.DoDown, pinset.DoWeb),
	})

	kindKeyNotSaved = health.Declare(health.Kind{
		Code: "key-not-saved", Severity: health.Info,
		Title:  "only you can appoint admins, and your key has no copy",
		Detail: "whoever has it can hand over your role. Without it, every member must say yes when you have a new computer",
		Cure:   pinset.Advise("print your sheet: %s\nOr save it on another disk: %s", pinset.DoKeyPrint, pinset.DoKeySave.With("FILE")),
	})

	kindOnlyAdmin = health.Declare(health.Kind{
		Code: "only-admin", Severity: health.Info,
		Title:  "you are the only admin",
		Detail: "while this computer is off, nobody can confirm or remove a member",
		Cure:   pinset.Advise("appoint a second admin: %s", pinset.DoPeersRole.With("NAME", "admin")),
	})

	kindNoClusterYet = health.Declare(health.Kind{
		Code: "no-cluster-yet", Severity: health.Warning,
		Title:   "waiting for the hosts",
		Cure:    pinset.Advise("wait a moment"),
		Meaning: "this computer has a shared secret, and waits for the listed hosts",
	})

	kindLentTooMuch = health.Declare(health.Kind{
		Code: "lent-too-much", Severity: health.Warning, For: health.TenMinutes,
		HiddenBy: []string{"ipfs-disk-full", "ipfs-read-only", "disk-reserve"},
		Title:    "the clusters of this computer are lent {lent} together, but their disk has space for {space}",
		Cure:     pinset.Advise("free some disk space, or lend less: %s", pinset.DoConfigSetGive.With("SIZE")),
	})
)
