package overview

import (
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindVersionConflict = health.Declare(health.Kind{
		Code: "version-conflict", Severity: health.Warning,
		Title:   "{summary}",
		Detail:  "the newest version lacks the changes of version {number}",
		Cure:    pinset.Advise("to keep the files of both: %s", pinset.DoPinMerge.With("CID")),
		Meaning: "two versions of an item were made at the same time",
	})

	kindOneHousehold = health.Declare(health.Kind{
		Code: CodeOneHousehold, Severity: health.Note,
		Title:   "{summary}",
		Detail:  "a fire or a burglary there could destroy them; a member elsewhere gets a further copy if it is online and has space",
		Cure:    pinset.Advise("ask a member elsewhere to lend more, or invite somebody: %s", pinset.DoInvite),
		Meaning: "items have all copies in one household",
	})

	kindUnfinishedAdd = health.Declare(health.Kind{
		Code: "unfinished-add", Severity: health.Warning, For: health.Day,
		Title: `adding "{item}" has stopped after {size}`,
		Cure:  pinset.Advise("to continue, add it again on the same member. To give up: %s", pinset.DoPinRm.With("{cid}")),
	})

	kindLost = health.Declare(health.Kind{
		Code: judge.CodeLost, Severity: health.Error, CountsLosses: true, InOverview: true,
		Title:   "{summary}",
		Detail:  "a member has had the data, and now nobody finds it; the members keep searching",
		Cure:    pinset.Advise("to see which: %s\nIf you have the files, add them again. To give one up: %s", show(pinset.StateLost), pinset.DoPinRm.With("NAME")),
		Meaning: "a member has had some items, and now nobody finds them, or only former members had them",
	})

	kindNoCopyOnline = health.Declare(health.Kind{
		Code: judge.CodeNoCopyOnline, Severity: health.Error, For: health.Day, CuredBy: health.Anybody, InOverview: true,
		HiddenBy: []string{"cut-off", "ipfs-offline", "disk-away", "wrong-ipfs-node"},
		Title:    "{summary}",
		Cure:     pinset.Advise("on the computer of {member}, start pinfold, or check the network. To see who is offline: %s", pinset.DoPeers),
		Meaning:  "only members that are offline, or whose disk is away, have some items",
	})
	kindNoServerOnline = kindNoCopyOnline.OnServers()

	kindCopiesMissing = health.Declare(health.Kind{
		Code: judge.CodeCopiesMissing, Severity: health.Warning, For: health.TenMinutes, CuredBy: health.Anybody, InOverview: true,
		HiddenBy: []string{"no-copy-online", "cut-off", "ipfs-offline", "disk-away", "wrong-ipfs-node", "ipfs-disk-full", "ipfs-read-only", "disk-reserve", "state-disk-full", "state-store", "ledger", "garbage", "mirror-full"},
		Title:    "{summary}",
		Cure:     pinset.Advise("to see which and why: %s", pinset.DoStatusFilterShort),
		Meaning:  "items have too few copies, and the members cannot make them, or make no progress",
	})
	kindCopiesComing = kindCopiesMissing.Milder(health.Info, "the members are making missing copies")

	kindOnlyMember = health.Declare(health.Kind{
		Code: judge.CodeOnlyMember, Severity: health.Warning, InOverview: true,
		Title: "you are the only member, so your items have a single copy",
		Cure:  pinset.Advise("invite a friend: %s", pinset.DoInvite),
	})

	kindOnlyFounder = health.Declare(health.Kind{
		Code: judge.CodeOnlyMember, Severity: health.Warning, Message: health.Never, InOverview: true,
		Title:   "you are the only member, so your items have a single copy",
		Cure:    pinset.Advise("invite a friend: %s", pinset.DoInvite),
		Meaning: "the same in a cluster that never had a second member",
	})

	kindOnlyLinked = health.Declare(health.Kind{
		Code: judge.CodeOnlyMember, Severity: health.Warning,
		Title: "all data is in one linked cluster, which counts as one copy here",
		Cure:  pinset.Advise("that cluster makes its own copies. If they are enough: %s", pinset.DoPolicySet.With("replication=1")),
	})

	kindNotFound = health.Declare(health.Kind{
		Code: "not-found", Severity: health.Note, InOverview: true,
		Title:   "{summary}",
		Detail:  "no member has ever had the data; the members keep searching",
		Cure:    pinset.Advise("to see which: %s", show(pinset.StateNotFound)),
		Meaning: "no member has ever found some items",
	})

	kindOneKey = health.Declare(health.Kind{
		Code: "one-key", Severity: health.Warning,
		Title:   "{summary}",
		Cure:    pinset.Advise("only on the computer that can open them, print the sheet, or type the line of the one that exists: %s\nTo see which: %s", pinset.DoKeyPrint, show(pinset.StateOneKey)),
		Meaning: "the key of a private item would be lost with one computer",
	})

	kindNoKey = health.Declare(health.Kind{
		Code: "no-key", Severity: health.Warning,
		Title:   "{summary}",
		Cure:    pinset.Advise("on its owner's new computer, give the sheet: %s\nTo see which: %s", pinset.DoKeyAdd.With("FILE"), show(pinset.StateNoKey)),
		Meaning: "no member can open a private item; its data stays",
	})

	kindPartial = health.Declare(health.Kind{
		Code: "partial", Severity: health.Note, InOverview: true,
		Title:   "{summary}",
		Detail:  "what exists has its copies; the rest is added when it turns up, or can be read",
		Cure:    pinset.Advise("to see which: %s", show(pinset.StatePartlyFound)),
		Meaning: "only a part of some items was found",
	})

	kindDropped = health.Declare(health.Kind{
		Code: "dropped", Severity: health.Note,
		Title: "sources no longer have {items}",
		Cure:  pinset.Advise("to see the dates: %s\nTo keep one for good: %s", pinset.DoPinLs, pinset.DoPinAdd.With("CID")),
	})

	kindLocked = health.Declare(health.Kind{
		Code: "held", Severity: health.Note,
		Title:  "sources have lost {items}",
		Detail: "the cluster keeps what they have lost, until somebody accepts that",
		Cure:   pinset.Advise("to see the sources: %s\nFor one that is not listed, accept the loss by adding it with --once --force", pinset.DoFollowLs),
	})

	kindOneCopy = health.Declare(health.Kind{
		Code: "one-copy", Severity: health.Note,
		Title: "some items are set to one copy, so each depends on a single member",
		Cure:  pinset.Advise("to keep more copies: %s", pinset.DoPinAdd.With("--replication", 2, "CID")),
	})

	kindNotCounted = health.Declare(health.Kind{
		Code: judge.CodeNotCounted, Severity: health.Unknown,
		Title:   "{summary}",
		Cure:    pinset.Advise("try again in half a minute"),
		Meaning: "the copies are not counted yet, or were last counted over ten minutes ago",
	})
	kindCounting = kindNotCounted.Milder(health.Note, "the copies are being counted again")

	kindCutOff = health.Declare(health.Kind{
		Code: judge.CodeCutOff, Severity: health.Unknown, For: health.ThreeDays, AffectsAll: true, InOverview: true,
		HiddenBy: []string{"not-a-member", "state-incomplete"},
		Title:    "this computer hears no other member, so it cannot tell whether your items are safe",
		Cure:     pinset.Advise("check the network, and start pinfold on the other computers. To see the members: %s", pinset.DoPeers),
	})
	kindCutOffFromServers = kindCutOff.OnServers()

	kindReportLate = health.Declare(health.Kind{
		Code: judge.CodeReportLate, Severity: health.Unknown,
		HiddenBy: []string{"disagreement", "report"},
		Title:    "there is no current status report of {members}",
		Detail:   "their copies are counted as they were at the last report",
		Cure:     pinset.Advise("to see why, run this on that computer: %s", pinset.DoHealth.Elsewhere()),
	})
)
