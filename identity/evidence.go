package identity

import (
	"cmp"
	"slices"
	"strings"
)

// Evidence lists the members with their roles, and the policy, sorted by key. Only the member
// records are signed, so whoever signs the list vouches for the rest.
func (a *Authority) Evidence() []Entry {
	var out []Entry
	for _, m := range a.Members() {
		id := m.Peer
		out = append(out, Entry{Author: id, Key: MemberKey(id), Value: a.peers[id].record.raw})
		role := a.chosenRole(id)
		usual := RoleDefault
		if id == a.founding.founder {
			role = a.Role(id)
			usual = RoleAdmin
		}
		if role != usual {
			value, _ := role.Encode() // encoding a single string cannot fail
			out = append(out, Entry{Key: RoleKey(id), Value: value})
		}
	}

	if a.policy.raw != nil {
		out = append(out, Entry{Key: PolicyKey, Value: a.policy.raw})
	}
	slices.SortFunc(out, func(x, y Entry) int { return cmp.Compare(x.Key, y.Key) })
	return out
}

// FromEvidence returns an Authority with the members, roles and policy in a result of Evidence.
// Member records must have their Author. The Authority does not know the steward and the guests,
// and must not be used to check blocks.
func FromEvidence(f *Founding, evidence []Entry) *Authority {
	a := NewAuthority(f, slices.DeleteFunc(slices.Clone(evidence), func(e Entry) bool { return prefix(e.Key) != 'm' })...)
	a.derive(nil) // these rights are not shared, so they can be changed
	a.charter = charter{}
	if a.EverMember(f.founder) {
		a.given[f.founder] = RoleAdmin
	}

	for id := range a.peers {
		a.confirmed[id] = &grant{what: confirmation(RoleDefault)}
	}
	for _, e := range evidence {
		if strings.HasPrefix(e.Key, rolePrefix) {
			id, keyErr := parsePeerKey(e.Key, rolePrefix)
			if role, err := decodeRole(e.Value); keyErr == nil && err == nil {
				a.given[id] = role
			}
		} else if p, err := DecodePolicy(e.Value); e.Key == PolicyKey && err == nil {
			a.policy.update(p, e)
		}
	}
	return a
}
