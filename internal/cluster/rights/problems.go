package rights

import (
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// NewComputerCode is the code of the problems about a NewComputer.
const NewComputerCode = "new-computer"

// The problems that this package reports; see docs/problems.md.
var (
	kindReplaced = health.Declare(health.Kind{
		Code: "not-a-member", Severity: health.Warning, AffectsAll: true, Message: health.AtOnce,
		Title:  "other members say that a new computer has replaced this one",
		Detail: "they take no changes from it. Its files stay here",
		Cure:   pinset.Advise("if that is right, stop pinfold here. If not, warn all members at once, and see %s", membership.RemovedGuide),
	})

	kindMemberAbsent = health.Declare(health.Kind{
		Code: "member-absent", Severity: health.Note,
		Title:  "{member} has been offline for a long time",
		Detail: "{votes} of {all} members have voted to remove them; if more than half do, the member is removed, and others replace their copies",
		Cure:   pinset.Advise("if they should stay a member, start pinfold on their computer, or check the network"),
	})

	kindMemberRemoved = health.Declare(health.Kind{
		Code: "member-removed", Severity: health.Note,
		Title:  "{member} was removed, because they were offline for too long",
		Detail: "their copies no longer count",
		Cure: pinset.Advise("they return when they start pinfold. If they have a new computer: %s. If they will not be back, an admin can run: %s",
			pinset.DoInviteReplace.With("{member}"), pinset.DoPeersEvict.With("{member}")),
	})

	kindSilent = health.Declare(health.Kind{
		Code: "member-silent", Severity: health.Note,
		Title:  "{member} has not been heard for over {time}",
		Detail: "their copies no longer count",
		Cure: pinset.Advise("they count again when that computer is online. If they have a new one: %s. If they are gone for good, an admin can run: %s",
			pinset.DoInviteReplace.With("{member}"), pinset.DoPeersEvict.With("{member}")),
	})

	kindInviteOverused = health.Declare(health.Kind{
		Code: "invite-overused", Severity: health.Warning, CuredBy: health.Admins,
		Title:  "{number} members have joined with an invite for {uses}: {members}",
		Detail: "{maker} made invite {invite}, and members who could not reach each other have accepted it",
		Cure:   pinset.Advise("if one of them should not be a member: %s. If all are welcome: %s", pinset.DoPeersEvict.With("NAME"), pinset.DoInviteRm.With("{invite}")),
	})

	kindNewComputer = health.Declare(health.Kind{
		Code: NewComputerCode, Severity: health.Warning,
		Title:  "{member} has a new computer, invited by {inviter}",
		Detail: "anybody can say that, so it gets the place and the role of the old one only with your yes",
		Cure:   pinset.Advise("if you have heard this from {member} in person: %s", pinset.DoPeersReplace.With("{member}")),
	})

	kindOldComputerDrains = health.Declare(health.Kind{
		Code: "old-computer", Severity: health.Note,
		Title: "the old computer of {member} hands over its copies",
		Cure:  pinset.Advise("keep it running, and do not give it away yet. It is evicted when the others have them, and the new computer is online"),
	})

	kindOldComputerStays = health.Declare(health.Kind{
		Code: "old-computer", Severity: health.Warning, For: health.TenMinutes,
		Title: "the old computer of {member} was replaced, but its key still works",
		Cure:  pinset.Advise("if it is off, start it, so that it hands over its copies. Or lock it out now: %s", pinset.DoPeersEvict.With("{id}")),
	})

	kindOldComputerWaits = health.Declare(health.Kind{
		Code: "old-computer", Severity: health.Warning, For: health.Day,
		Title:  "the old computer of {member} was replaced, but its key still works while the new one is offline",
		Detail: "it is evicted once it has handed over its copies and the new computer is online",
		Cure: pinset.Advise("start the new computer. To call the replacement off, evict the new one: %s\nThen run this on the old one: %s",
			pinset.DoPeersEvict.With("{new}"), pinset.DoDrainStop.Elsewhere()),
	})

	kindNewSteward = health.Declare(health.Kind{
		Code: NewComputerCode, Severity: health.Warning, Message: health.AtOnce,
		Title:   kindNewComputer.Title,
		Detail:  "with your yes, it could remove anybody. Until then, this computer gets no changes from those who have said yes",
		Cure:    kindNewComputer.Cure,
		Meaning: "the same for the steward, on every computer",
	})

	kindOwnNewComputer = health.Declare(health.Kind{
		Code: NewComputerCode, Severity: health.Warning,
		Title: "this may be the new computer of {member}",
		Cure:  pinset.Advise("if it should replace the old one: %s", pinset.DoPeersReplace.With("{member}")),
	})

	kindNewComputerWaits = health.Declare(health.Kind{
		Code: NewComputerCode, Severity: health.Note,
		Title:  "a new computer, invited by {inviter}, waits to replace the old one of {member}",
		Detail: "it can read the files already",
		Cure:   pinset.Advise("an admin must say yes"),
	})

	kindSameName = health.Declare(health.Kind{
		Code: NewComputerCode, Severity: health.Warning,
		Title:  "{inviter} has invited another {member}, and the earlier one is offline",
		Detail: "it can be a new computer, or another person. It gets the place and the role of the earlier one only with your yes",
		Cure:   pinset.Advise("if both stay, rename one. If {member} has told you in person of a new computer: %s", pinset.DoPeersReplace.With("{member}")),
	})

	kindNamesakes = health.Declare(health.Kind{
		Code: NewComputerCode, Severity: health.Note,
		Title: "two computers are called {member}, and the older one is offline",
		Cure:  pinset.Advise("if both stay, rename one. If the new computer replaces the old one: %s", pinset.DoPeersReplace.With("{member}")),
	})

	kindDemotionMissed = health.Declare(health.Kind{
		Code: "decision-missed", Severity: health.Warning, Message: health.AtOnce,
		Title:  "the new computer of {member} has the role {role}, although you gave the old one the role {lower}",
		Detail: "{admin} had not heard of that when they replaced it",
		Cure:   pinset.Advise("to repeat your change: %s. To leave it as it is: %s", pinset.DoPeersRole.With("{member}", "{lower}"), pinset.DoPeersRole.With("{member}", "{role}")),
	})

	kindEvictionMissed = health.Declare(health.Kind{
		Code: "decision-missed", Severity: health.Warning, Message: health.AtOnce,
		Title:  "{member} has a new computer, although you have evicted the old one",
		Detail: "{admin} had not heard of that when they replaced it, and has kept its share links and its guests",
		Cure:   pinset.Advise("to repeat your change: %s. To leave it as it is: %s", pinset.DoPeersEvict.With("{member}"), pinset.DoPeersRole.With("{member}", "{role}")),
	})

	kindRendezvousKeyMissing = health.Declare(health.Kind{
		Code: "rendezvous-key-missing", Severity: health.Warning, For: health.Day,
		Title:  "{member} has changed the cluster's rendezvous key, but no member that is online has the new one",
		Detail: "this computer still uses the old rendezvous key, with which a former member can look up its address",
		Cure:   pinset.Advise("an admin's computer makes a new rendezvous key by itself, so make sure that one is online. To see who is an admin: %s", pinset.DoPeers),
	})

	kindRendezvousKeyExposed = health.Declare(health.Kind{
		Code: "rendezvous-key-exposed", Severity: health.Warning, For: health.Day,
		Title:  "an evicted member may know the cluster's rendezvous key",
		Detail: "they cannot join or read items with the rendezvous key, but they can look up the addresses of the members",
		Cure:   pinset.Advise("an admin's computer makes a new rendezvous key by itself, so make sure that one is online. To see who is an admin: %s", pinset.DoPeers),
	})

	kindLinkExposed = health.Declare(health.Kind{
		Code: "link-exposed", Severity: health.Warning, CuredBy: health.Admins,
		Title:  `the link "{link}" was made by an admin who has been evicted`,
		Detail: "with the link's invite, that person can still use the cluster",
		Cure:   pinset.Advise("run this as an admin: %s. If the other cluster still needs the link: %s", pinset.DoLinkRm.With("{link}"), pinset.DoLinkInvite.With("{link}")),
	})

	kindReturning = health.Declare(health.Kind{
		Code: "returning", Severity: health.Warning, For: health.TenMinutes, CuredBy: health.Admins,
		Title:   "{reason}",
		Detail:  "it may lack an eviction, so it lets nobody in, and does nothing as an admin",
		Cure:    pinset.Advise("start the other members, and remove hosts that are gone from the setting peers"),
		Meaning: "this computer has come back with an empty disk, and has not heard enough members yet",
	})

	kindSecretUnopened = health.Declare(health.Kind{
		Code: "secret-not-open", Severity: health.Warning,
		Title:  "the shared secret is not open in this cluster, so nobody can join with it",
		Detail: "this computer had its cluster before it got the secret, and a secret never moves it to another one",
		Cure:   pinset.Advise("to open it here, run this as an admin who has the same secret: %s", pinset.DoSecretRotate),
	})

	kindSecretClosed = health.Declare(health.Kind{
		Code: "secret-not-open", Severity: health.Info,
		Title:  "the shared secret is closed, so nobody can join with it",
		Detail: "each eviction closes it for good, and so does the admin who has opened it by leaving; the members stay",
		Cure:   pinset.Advise("to let further computers in, set a new secret, restart pinfold, and run this as an admin: %s", pinset.DoSecretRotate),
	})

	kindClosedSecretUsed = health.Declare(health.Kind{
		Code: "closed-secret-used", Severity: health.Warning, CuredBy: health.Admins,
		Title:  "{member} has joined with a shared secret that is closed now",
		Detail: "a member that had not heard of an eviction may have let the evicted person in again",
		Cure:   pinset.Advise("if you do not know them: %s. Otherwise: %s", pinset.DoPeersEvict.With("{id}"), pinset.DoPeersConfirm.With("{id}")),
	})

	kindLevelWaits = health.Declare(health.Kind{
		Code: "level-waits", Severity: health.Info,
		Title:  "the cluster waits for a current pinfold on {members}",
		Detail: "until then, its history is not compacted, and hosts that join with a shared secret need an admin",
		Cure:   pinset.Advise("update pinfold on those computers, and start it. If a computer is gone for good, an admin evicts it, which closes a shared secret: %s", pinset.DoPeersEvict.With("NAME")),
	})

	kindStewardClaim = health.Declare(health.Kind{
		Code: "steward-claim", Severity: health.Warning, Message: health.AtOnce,
		Title:  "{member} wants to replace {steward} as the steward, who appoints the admins",
		Detail: "this computer gets no changes from those who follow {member}",
		Cure:   pinset.Advise("ask {member} in person. Accept the claim only if it is right: %s", pinset.DoStewardAccept.With("{member}")),
	})

	kindStewardRival = health.Declare(health.Kind{
		Code: "steward-rival", Severity: health.Warning, Message: health.AtOnce,
		Title:  "some members obey {member} as the steward, but this computer obeys {steward}",
		Detail: "this computer gets no changes from those who follow {member}",
		Cure:   pinset.Advise("agree on one steward. The other side then gets an invite from that member, and runs: %s", pinset.DoJoinAgain.Elsewhere()),
	})

	kindStewardAwaited = health.Declare(health.Kind{
		Code: "steward-awaited", Severity: health.Warning, For: health.Day,
		Title:  "this computer has accepted {member} as the steward, but has not got their changes yet",
		Detail: "this computer gets no changes from those who follow {member}",
		Cure:   pinset.Advise("wait until {member} is online. If that does not help, ask them for an invite, and run: %s", pinset.DoJoinAgain),
	})

	kindStewardUnconfirmed = health.Declare(health.Kind{
		Code: "steward-unconfirmed", Severity: health.Warning, Message: health.AtOnce,
		Title:   "{rumour}",
		Detail:  "anybody can say that, so this computer cannot accept it",
		Cure:    pinset.Advise("ask {member} in person. If they have claimed the role, wait until their computer is online"),
		Meaning: "a member names another steward, who has not confirmed that",
	})

	kindStewardNotAccepted = health.Declare(health.Kind{
		Code: "steward-not-accepted", Severity: health.Warning, Message: health.AtOnce,
		Title:  "these members have not accepted {steward} as the steward: {members}",
		Detail: "they get no new changes, so the others make temporary copies of their share",
		Cure:   pinset.Advise("ask each of them to run: %s", pinset.DoStewardAccept.With("{steward}").Elsewhere()),
	})

	kindYesMissing = health.Declare(health.Kind{
		Code: "steward-not-accepted", Severity: health.Warning, Message: health.AtOnce,
		Title:  "these members have not said yes to the new computer of {steward} yet: {members}",
		Detail: kindStewardNotAccepted.Detail,
		Cure:   pinset.Advise("tell them in person. Each says yes on their page, or with: %s", pinset.DoPeersReplace.With("{steward}").Elsewhere()),
	})

	kindRefusedByMember = health.Declare(health.Kind{
		Code: "refused-by-member", Severity: health.Warning,
		Title:  "{member} refuses this computer and says that {reason}. No admin has confirmed that",
		Detail: "this computer goes on working, but that member takes no changes from it",
		Cure:   pinset.Advise("ask the steward whether that is true"),
	})

	kindStewardInDoubt = health.Declare(health.Kind{
		Code: "steward-in-doubt", Severity: health.Warning,
		Title:  "the steward, {steward}, is offline, and a new member has taken that name",
		Detail: "without the steward, nobody can appoint an admin, and the history is not compacted",
		Cure: pinset.Advise("anybody can take a name, so check that the disk is really lost. If its key was saved: stop that host once all items are safe, empty its data directory, run %q, and start it. "+
			"Otherwise, run this on one member, which leaves the shared secret open: %s", pinset.DoKeyRestore.With("FILE").Elsewhere(), claimAsHost),
	})

	kindStewardAway = health.Declare(health.Kind{
		Code: "steward-away", Severity: health.Note,
		Title:  "{steward}, who appoints the admins, has not been seen for a long time",
		Detail: "without them, nobody can change who is an admin",
		Cure: pinset.Advise("no action is needed if they will be back. If they have a new computer: %s. If they are gone for good, see %s",
			pinset.DoInviteReplace.With("{steward}"), pinset.Document("guide/computer-has-died.md#if-they-never-return")),
	})

	kindChangeVoid = health.Declare(health.Kind{
		Code: "change-void", Severity: health.Warning, Message: health.AtOnce,
		Title:  "changes by {member} do not count, because they are no longer an admin",
		Detail: "they came too late, or were undone. A thief may have made them with the member's key",
		Cure:   pinset.Advise("ask {member} whether they have made them"),
	})
	kindOldChangeVoid = kindChangeVoid.Milder(health.Note, "the same after an hour")

	kindGuest = health.Declare(health.Kind{
		Code: "guest", Severity: health.Info,
		Title:  "this computer is a guest until an admin confirms it",
		Detail: "it cannot invite others, and loses its place if {inviter} does",
		Cure:   pinset.Advise("ask an admin to run: %s", pinset.DoPeersConfirm.With("{member}").Elsewhere()),
	})

	kindGuestsWait = health.Declare(health.Kind{
		Code: "guests-wait", Severity: health.Info,
		Title:  "guests wait for an admin to confirm them: {members}",
		Detail: "until then, they cannot invite others, and no member deletes a copy because a guest has it",
		Cure:   pinset.Advise("for each one that you know: %s", pinset.DoPeersConfirm.With("NAME")),
	})

	kindFormerMember = health.Declare(health.Kind{
		Code: "former-member", Severity: health.Info,
		Title: "{member} has been gone for over {time}, and could still return with the role {role}",
		Cure:  pinset.Advise("if they will not be back: %s", pinset.DoPeersEvict.With("{id}")),
	})
)
