package gossip

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindInviteEnded = health.Declare(health.Kind{
		Code: "invite-ended", Severity: health.Warning,
		Title:  "this computer cannot join: {reason}",
		Detail: "an invite ends if it expires or is closed, or if the cluster's rendezvous key changes, before pinfold starts for the first time",
		Cure:   pinset.Advise("ask a member for a new invite, and run: %s", pinset.DoJoin.With("NEW-INVITE")),
	})

	kindInvalidMessage = health.Declare(health.Kind{
		Code: "invalid-message", Severity: health.Warning,
		Title: "a member sends invalid messages",
		Cure:  pinset.Advise("update pinfold on both computers"),
	})

	kindHostNotAMember = health.Declare(health.Kind{
		Code: "host-not-a-member", Severity: health.Warning, For: health.TenMinutes,
		Title:  "the listed host {host} is no member of this cluster",
		Detail: "it cannot join, or it is in another cluster. It can keep new hosts from joining",
		Cure:   pinset.Advise("if it should not be a member, remove it from the setting peers on all hosts. Otherwise run this there: %s", pinset.DoHealth.Elsewhere()),
	})

	kindSnapshotLacksRights = health.Declare(health.Kind{
		Code: "snapshot-lacks-rights", Severity: health.Error, AffectsAll: true,
		Title:  "{steward}'s list of items lacks changes to members or roles that this computer has",
		Detail: "this computer keeps its own list, and gets no changes from the members that have taken the other one",
		Cure:   pinset.Advise("ask {steward} why. To take it anyway: %s", pinset.DoJoinAgain),
	})

	kindSnapshotNotSigned = health.Declare(health.Kind{
		Code: "snapshot-not-signed", Severity: health.Warning,
		Title:  "{member} offers a list of items that the steward has not signed",
		Detail: "this computer ignores it, and gets no changes from {member}",
		Cure:   pinset.Advise("ask {member} why. The computer whose list differs from that of {steward}, the steward, gets an invite from them, and runs: %s", pinset.DoJoinAgain.Elsewhere()),
	})
)
