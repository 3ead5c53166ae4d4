package members

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindAlone = health.Declare(health.Kind{
		Code: "alone", Severity: health.Note,
		Title: "this computer cannot find any other member",
		Cure:  pinset.Advise("no action is needed if they will be back. If pinfold runs there, check the network"),
	})

	kindMemberOffline = health.Declare(health.Kind{
		Code: "members-offline", Severity: health.Note, InOverview: true,
		Title: "{member} is offline",
		Cure:  pinset.Advise("no action is needed if they will be back. If pinfold runs there, check the network"),
	})

	kindMembersOffline = health.Declare(health.Kind{
		Code: "members-offline", Severity: health.Note, InOverview: true,
		Title:  "{number} of {all} members are offline",
		Detail: "offline: {members}",
		Cure:   pinset.Advise("no action is needed if they will be back. If pinfold runs there, check the network. To see all members: %s", pinset.DoPeers),
	})

	kindNoPublicNetwork = health.Declare(health.Kind{
		Code: "no-public-network", Severity: health.Note,
		Title: "no node of the public IPFS network answers",
		Cure:  pinset.Advise("check network.bootstrap and the firewall"),
	})
	kindOnlyNoPublicNetwork = kindNoPublicNetwork.Milder(health.Info, "the same in a cluster of one member")

	kindNoInternet = health.Declare(health.Kind{
		Code: "no-internet", Severity: health.Note,
		Title: "pinfold cannot reach the Internet from this computer",
		Cure:  noInternetAdvice,
	})
	kindOnlyNoInternet = kindNoInternet.Milder(health.Info, "the same in a cluster of one member")

	kindUnreachable = health.Declare(health.Kind{
		Code: "no-connection", Severity: health.Warning, For: health.TenMinutes,
		HiddenBy: []string{"not-a-member", "refused-by-member"},
		Title:    "{self} and {member} are both online, but cannot connect, and no member relays between them",
		Detail:   "neither can get copies from the other",
		Cure: pinset.Advise("ask a member who reaches both to check network.relay_for_others and their traffic limits. All three need an up-to-date pinfold, with network.relay on. For a direct connection, see %s",
			pinset.Document("guide/ports-and-routers.md")),
	})

	kindDisagreement = health.Declare(health.Kind{
		Code: "disagreement", Severity: health.Warning, For: health.TenMinutes, CuredBy: health.Anybody,
		HiddenBy: []string{"state-disk-full", "state-store", "state-version", "snapshot-lacks-rights", "snapshot-not-signed", "new-computer", "not-a-member", "steward-claim", "steward-rival", "steward-awaited", "steward-not-accepted", "refused-by-member"},
		Title:    "this computer has a different list of items than {member}",
		Detail:   "both are online, and one of them does not catch up",
		Cure:     pinset.Advise("to see why, run this on the other computer: %s", pinset.DoHealth.Elsewhere()),
	})

	kindRemoved = health.Declare(health.Kind{
		Code: "not-a-member", Severity: health.Warning, AffectsAll: true,
		Title:  "this computer was removed from the cluster",
		Detail: "{reason}; it can read the list of items, but not change it. The members no longer talk to it, so they only seem to be offline",
		Cure:   pinset.Advise("ask an admin why, and for a new invite"),
	})

	kindJoining = health.Declare(health.Kind{
		Code: "not-a-member", Severity: health.Unknown,
		Title:  "this computer is not a member of the cluster yet",
		Detail: "it cannot change the list of items, and may not have that list yet",
		Cure:   pinset.Advise("wait until the first sync is complete"),
	})

	kindNothingLent = health.Declare(health.Kind{
		Code: "nothing-lent", Severity: health.Info,
		Title: "this computer lends no disk space",
		Cure:  pinset.Advise("%s", pinset.DoConfigSetGive.With("SIZE")),
	})

	kindClock = health.Declare(health.Kind{
		Code: "clock", Severity: health.Warning, For: health.TenMinutes,
		Title:  "this computer's clock is {time} {direction} the other members' clocks",
		Detail: "the other members see wrong times in the status reports of this computer, and items may expire late",
		Cure:   pinset.Advise("synchronise the clock with a time server (NTP)"),
	})

	kindTwoClocks = health.Declare(health.Kind{
		Code: "clock", Severity: health.Warning, For: health.TenMinutes,
		Title:  "the clocks of this computer and of {member} differ by {time}",
		Detail: "no third member is online to tell which is wrong; items may expire late",
		Cure:   pinset.Advise("synchronise both clocks with a time server (NTP)"),
	})

	kindDraining = health.Declare(health.Kind{
		Code: "draining", Severity: health.Info,
		Title: "this computer is draining: it takes no new items",
		Cure:  pinset.Advise("%q works as soon as other members have its data. To stop draining: %s", pinset.DoLeave, pinset.DoDrainStop),
	})

	kindServesStrangers = health.Declare(health.Kind{
		Code: "serves-strangers", Severity: health.Info,
		Title:  "strangers who know a CID can fetch files from {members}",
		Detail: "the cluster is for members only, but only the embedded IPFS node can enforce that. Kubo gives its files to everybody who asks, and a linked cluster has its own rules",
		Cure:   pinset.Advise("no action is needed if the files are not secret. Otherwise keep them in another cluster: %s", pinset.DoClusterNew.With("NAME", "--isolated")),
	})

	kindMemberTooOld = health.Declare(health.Kind{
		Code: "member-too-old", Severity: health.Warning,
		Title:  "pinfold is too old for this cluster on {members}",
		Detail: "these members keep their data, but get no new items",
		Cure:   pinset.Advise("update pinfold on those computers"),
	})

	kindUpdate = health.Declare(health.Kind{
		Code: "update", Severity: health.Info,
		Title:  "{members} should update to pinfold {version}",
		Detail: "another member has that version. Members with different versions work together",
		Cure:   pinset.Advise("update pinfold on those computers. To see the versions: %s", pinset.DoPeersWide),
	})
)

// IsRemoval reports whether a finding says that this peer is no longer a member.
func IsRemoval(f health.Finding) bool {
	return f.Code == kindRemoved.Code && f.Subject == removedSubject
}

const removedSubject = "removed"
