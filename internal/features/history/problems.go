package history

import (
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md.
var (
	kindUnsharedPins = health.Declare(health.Kind{
		Code: "unshared-pins", Severity: health.Warning,
		Title:  "the items that you added last may exist only here",
		Detail: "the other members no longer accept changes from this computer",
		Cure:   pinset.Advise("before you leave, save the list of items with %q, and files that nobody else has with %q", pinset.DoStateExport.With("FILE"), pinset.DoGet.With("CID")),
	})

	kindLateChange = health.Declare(health.Kind{
		Code: LateChangeCode, Severity: health.Warning, Message: health.AtOnce,
		Title:  "changes by {member} have arrived, although they are no longer a writer",
		Detail: "the computers of writers restore what they have removed or changed. What they have added stays",
		Cure:   pinset.Advise("see what they have done: %s\nIf items stay removed, a writer can run: %s", pinset.DoEvents, pinset.DoPinRestore.With("--by", "{id}", "--since", "{time}")),
	})

	kindMassRemoval = health.Declare(health.Kind{
		Code: MassRemovalCode, Severity: health.Warning, CountsLosses: true,
		Title:   "{member} has {removed} {number} of {items}",
		Cure:    pinset.Advise("to undo this: %s\nIf it was intended, and the data may stay in the trash: %s\nAn admin can also delete the data for good: %s", pinset.DoPinRestore.With("--by", "{id}", "--since", "{time}"), pinset.DoHealthMute.With(MassRemovalCode, "{member}"), pinset.DoTrashEmpty),
		Meaning: "a member has removed many items, or put them at risk",
	})

	kindPolicyLowered = health.Declare(health.Kind{
		Code: MassRemovalCode, Severity: health.Warning,
		Title: "an admin has changed the policy, so that items need only one copy",
		Cure:  pinset.Advise("an admin can undo this: %s\nIf it was intended, and the data may stay in the trash: %s\nAn admin can also delete the data for good: %s", pinset.DoPolicySetReplication.With("{copies}"), pinset.DoHealthMute.With(MassRemovalCode, policySubject), pinset.DoTrashEmpty),
	})
)
