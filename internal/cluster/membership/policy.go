package membership

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// ListPolicy returns the keys of a policy with their values and their documentation.
func ListPolicy(p identity.Policy) []pinset.Rule {
	var out []pinset.Rule
	for _, k := range policyKeys() {
		out = append(out, pinset.Rule{Key: k.name, Value: k.text(p), Doc: k.doc})
	}
	if p.Isolated {
		out = append(out, pinset.Rule{Key: "isolated", Value: "true", Doc: "CIDs and data stay among the members; this cannot change"})
	}
	return out
}

// ComparePolicy returns how the encoded policy of an export differs from the one here, or nil.
func ComparePolicy(encoded []byte, here identity.Policy) *pinset.ImportedPolicy {
	exported, err := identity.DecodePolicy(encoded)
	if err != nil { // the items can be imported all the same
		return &pinset.ImportedPolicy{Error: err.Error()}
	}

	out := &pinset.ImportedPolicy{LosesIsolation: exported.Isolated && !here.Isolated}
	for _, k := range policyKeys() {
		d := pinset.PolicyDifference{Key: k.name, Exported: k.text(exported), Here: k.text(here)}
		if d.Exported == d.Here {
			continue
		}
		out.Differences = append(out.Differences, d)
		if publishes := k.name == "public" && exported.Public; !publishes { // that cannot be undone, and concerns the other items, too
			out.Restore = append(out.Restore, d.Key+"="+d.Exported)
		}
	}
	if exported.Isolated != here.Isolated {
		out.Differences = append(out.Differences, pinset.PolicyDifference{Key: "isolated", Exported: strconv.FormatBool(exported.Isolated), Here: strconv.FormatBool(here.Isolated)})
	}

	if len(out.Differences) == 0 {
		return nil
	}
	return out
}

// ChangePolicy returns a copy of the policy with some keys changed.
func ChangePolicy(p identity.Policy, changes map[string]string) (identity.Policy, error) {
	if text, ok := changes["isolated"]; ok && text != strconv.FormatBool(p.Isolated) {
		return p, pinset.Errorf(pinset.KindConflict, "policy: whether a cluster is isolated cannot change").
			WithHint("create another cluster, with or without --isolated: %s", pinset.DoClusterNew.With("NAME"))
	}

	unknown := maps.Clone(changes)
	delete(unknown, "isolated")
	var names []string
	for _, k := range policyKeys() {
		names = append(names, k.name)
		text, ok := changes[k.name]
		if !ok {
			continue
		}
		delete(unknown, k.name)
		if err := k.set(&p, text); err != nil {
			return p, pinset.Invalid("policy: %s: %v", k.name, err)
		}
	}

	if p.Isolated && p.Public {
		return p, pinset.Isolated("be public")
	}
	if len(unknown) == 0 {
		return p, nil
	}

	name := slices.Sorted(maps.Keys(unknown))[0]
	return p, pinset.Invalid("policy: unknown key %q: the keys are %s", name, strings.Join(names, ", ")).Suggest(name, names)
}

type policyKey struct {
	name, doc string
	text      func(identity.Policy) string
	set       func(*identity.Policy, string) error
}

func policyKeys() []policyKey {
	const seconds, number = "whole seconds, as in 30s, 15m or 3d", "a whole number"
	return []policyKey{
		key("writers", "who may change items: members (all members), or list (only members with the role writer or admin)",
			"", func(s string) (identity.Writers, error) { return identity.Writers(s), nil }, // Policy.Encode checks the value
			func(p *identity.Policy) *identity.Writers { return &p.Writers }),
		key("only_admins_invite", "whether only admins may invite; otherwise writers may, too",
			"true or false", strconv.ParseBool, func(p *identity.Policy) *bool { return &p.AdminsInvite }),
		{"replication", "default replication factor, which is the number of copies of an item: a range such as 2..3, a single number, 'all' for a copy on every member, or 'per-region' for a copy in each region",
			func(p identity.Policy) string { return pinset.Replication{Min: p.Min, Max: p.Max}.String() }, setReplication},
		key("absent", "time offline after which the others can remove a member, if more than half of them agree; 0s means never",
			seconds, parseSeconds, func(p *identity.Policy) *time.Duration { return &p.Absent }),
		key("grace", "how long a member keeps an old copy after the new holders have theirs",
			seconds, parseSeconds, func(p *identity.Policy) *time.Duration { return &p.Grace }),
		key("retention", "how long the names and options of removed items are remembered; their data stays only for the time in trash",
			seconds, parseSeconds, func(p *identity.Policy) *time.Duration { return &p.Retention }),
		key("trash", "how long the holders keep the data of a removed item, so that the removal can be undone; 0s means not at all",
			seconds, parseSeconds, func(p *identity.Policy) *time.Duration { return &p.Trash }),
		key("mass_removal", "percentage of all items that one member may remove within ten minutes without --force",
			number, parseNumber, func(p *identity.Policy) *uint64 { return &p.MassRemoval }),
		key("fill_days", "number of days in which a member with a daily traffic limit must be able to fetch all data assigned to it",
			number, parseNumber, func(p *identity.Policy) *uint64 { return &p.FillDays }),
		key("public", "whether everyone on the Internet can fetch the data of the cluster; data that others have already fetched stays public",
			"true or false", strconv.ParseBool, func(p *identity.Policy) *bool { return &p.Public }),
	}
}

// key returns a policyKey for one field of the policy. want describes a valid value.
func key[T any](name, doc, want string, parse func(string) (T, error), field func(*identity.Policy) *T) policyKey {
	return policyKey{name, doc, func(p identity.Policy) string { return fmt.Sprint(*field(&p)) }, func(p *identity.Policy, s string) error {
		v, err := parse(s)
		if err != nil {
			return fmt.Errorf("%q: want %s", s, want)
		}
		*field(p) = v
		return nil
	}}
}

func parseSeconds(s string) (time.Duration, error) {
	d, err := pinset.ParseDuration(s)
	if err == nil && (d < 0 || d%time.Second != 0) {
		err = errors.New("not in whole seconds")
	}
	return d, err
}

func parseNumber(s string) (uint64, error) { return strconv.ParseUint(s, 10, 64) }

func setReplication(p *identity.Policy, s string) error {
	r, err := pinset.ParseReplication(s)
	if err != nil || r.IsDefault() {
		return fmt.Errorf("%q: want a range such as 2..3, a number of at least 1, all, or per-region", s)
	}
	p.Min, p.Max = r.Min, r.Max
	return nil
}
