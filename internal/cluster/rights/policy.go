package rights

import (
	"slices"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// A change of rights can reach further than its author thinks: guests lose their entitlement with the
// member who let them in, and a former admin's entries count again when it gets the role back.
// So each change is first computed, and is made only if the user has answered for these effects.

func (p *plan) changePolicy(ch *changer, changes map[string]string) error {
	if err := ch.members.CheckAdmin(ch.self); err != nil {
		return err
	}
	policy, err := membership.ChangePolicy(p.now.Policy(), changes)
	if err != nil {
		return err
	}
	value, err := policy.Encode()
	p.elems = append(p.elems, identity.Element{Key: identity.PolicyKey, Value: value})
	return pinset.Wrap(pinset.KindInvalid, err, "change policy")
}

// changedRules returns the keys of a policy that differ from an earlier one.
func changedRules(before, after identity.Policy) []pinset.Rule {
	old := membership.ListPolicy(before)
	return slices.DeleteFunc(membership.ListPolicy(after), func(r pinset.Rule) bool { return slices.Contains(old, r) })
}
