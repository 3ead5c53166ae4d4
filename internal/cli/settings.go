package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/pinset"
)

// settingFlags returns the flags for the most common settings. Users change all other
// settings with `pinfold config set`.
func settingFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "name", Usage: "`NAME` of this computer that the other members see"},
		&cli.StringFlag{Name: "give", Usage: "lend `SIZE` of disk space, as in 500GB"},
		emptiable{&cli.StringFlag{Name: "household", Usage: "`NAME` of the computer's household; copies are spread over households"}},
		emptiable{&cli.StringFlag{Name: "region", Usage: "`NAME` of the region that the computer is in; copies are spread over regions"}},
		emptiableList{&cli.StringSliceFlag{Name: "tags", Aliases: []string{"tag"}, Usage: "`TAGS` of this computer, as in ssd,eu; items can require them"}},
	}
}

// kuboFlag is for the commands that can give a peer its first cluster; see namingOptions.
func kuboFlag() cli.Flag {
	return &cli.BoolFlag{Name: "kubo", Usage: "keep the data in Kubo, which gives it to anybody who knows a CID"}
}

// givenSettings converts flags to settings.
func givenSettings(c *cli.Context, flags []cli.Flag) map[string]string {
	settings := map[string]string{}
	for _, f := range flags {
		name := f.Names()[0]
		if !c.IsSet(name) {
			continue
		}
		value := c.String(name)
		if _, list := f.(emptiableList); list {
			value = strings.Join(c.StringSlice(name), ",")
		}
		settings[name] = value
	}
	return settings
}

// keyValues parses arguments of the form KEY=VALUE. origin is for error messages.
func keyValues(origin string, args []string) (map[string]string, error) {
	out := map[string]string{}
	for _, arg := range args {
		key, value, ok := strings.Cut(arg, "=")
		if !ok || key == "" {
			return nil, pinset.Invalid("%s %q: want KEY=VALUE", origin, arg)
		}
		out[key] = value
	}
	return out, nil
}

const assignmentsUsage = "KEY=VALUE [KEY=VALUE …]"

// assignment is a key of `config set` or `policy set`, with its new value.
type assignment struct{ key, value string }

func (a assignment) String() string { return a.key + "=" + a.value }

// parseAssignments reads any mix of KEY=VALUE and KEY VALUE.
func parseAssignments(args []string) ([]assignment, error) {
	var all []assignment
	for i := 0; i < len(args); i++ {
		key, value, hasValue := strings.Cut(args[i], "=")
		if !hasValue {
			i++
			if i == len(args) {
				return nil, pinset.Invalid("%q has no value: want KEY=VALUE or KEY VALUE", key).
					WithHint("put commas between the parts of a list, and quotes around a value with spaces")
			}
			value = args[i]
		}
		all = append(all, assignment{key, value})
	}
	return all, nil
}

func isPolicyKey(key string) bool {
	rules := membership.ListPolicy(identity.Policy{Isolated: true}) // only such a policy lists all keys
	return slices.ContainsFunc(rules, func(r pinset.Rule) bool { return r.Key == key })
}

func policyKeyError(key string) *pinset.Error {
	return pinset.Invalid("%s is part of the cluster's policy, and not a setting of this computer", key)
}

func policyCommand() *cli.Command {
	change := rights.Change{Action: rights.ChangePolicy}
	return &cli.Command{
		Name: "policy", Usage: "show or change the replication factor and other rules",
		Subcommands: []*cli.Command{{
			Name: "show", Usage: "print the policy",
			Action: shows(rights.GetPolicy, printRules),
		}, {
			Name: "set", Usage: "change the policy (admins only)", ArgsUsage: assignmentsUsage,
			Description: "The change applies to all members. `pinfold policy show` lists the keys.\n" +
				"KEY VALUE works like KEY=VALUE. For this computer, see `pinfold config set`.\n\n" +
				"Example: pinfold policy set replication=2..3 grace=2d",
			Flags:  []cli.Flag{yesFlag("make the cluster public; a person is still asked about hidden files"), guestsFlag(&change.Guests), loseFlag(&change.Force)},
			Action: func(c *cli.Context) error { return setPolicy(c, change) },
		}},
	}
}

func setPolicy(c *cli.Context, change rights.Change) error {
	given, err := parseAssignments(c.Args().Slice())
	if err != nil {
		return err
	}

	change.Policy = map[string]string{}
	for _, a := range given {
		if config.CheckKey(a.key) == nil {
			return pinset.Invalid("%s is a setting of this computer, and not part of the cluster's policy", a.key).WithHint("%s", pinset.DoConfigSet.With(a))
		}
		change.Policy[a.key] = a.value
	}

	running, err := connect(c)
	if err != nil {
		return err
	}
	if err := confirmPublic(c, running, change.Policy); err != nil {
		return err
	}
	if _, err := changeRights(c, running, change); err != nil {
		return err
	}

	rules, err := running.Get(c.Context, rights.GetPolicy)
	if err != nil {
		return err
	}
	return show(c, rules, func(c *cli.Context, rules []pinset.Rule) {
		text := "The policy is saved"
		for _, r := range rules {
			if _, changed := change.Policy[r.Key]; changed {
				text += fmt.Sprintf("; %s is %s", r.Key, readableValue(r.Value))
			}
		}
		fmt.Fprintln(c.App.Writer, text+".")
	})
}

func printRules(c *cli.Context, rules []pinset.Rule) {
	t := newTable(c, "KEY", "VALUE", "MEANING")
	for _, r := range rules {
		t.Row(r.Key, readableValue(r.Value), r.Doc)
	}
	t.Flush()
}
