package cli

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// settingFlags returns the flags for the most common settings. Users change all other
// settings with `pinfold config set`.
func settingFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "name", Usage: "`NAME` of this peer that the other members see"},
		&cli.StringFlag{Name: "give", Usage: "lend `SIZE` of disk space, as in 500GB"},
		&cli.StringFlag{Name: "household", Usage: "`NAME` of the peer's household; copies are spread over households"},
		&cli.StringFlag{Name: "region", Usage: "`NAME` of the region that the peer is in; copies are spread over regions"},
		&cli.StringSliceFlag{Name: "tags", Aliases: []string{"tag"}, Usage: "`TAGS` of this peer, as in ssd,eu; pins can require them"},
	}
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
		if _, list := f.(*cli.StringSliceFlag); list {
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

func policyCommand() *cli.Command {
	return &cli.Command{
		Name: "policy", Usage: "show or change the rules for the whole cluster",
		Subcommands: []*cli.Command{{
			Name: "show", Usage: "print the policy",
			Action: shows(members.GetPolicy, printRules),
		}, {
			Name: "set", Usage: "change the policy (admins only)", ArgsUsage: "KEY=VALUE [KEY=VALUE …]",
			Description: "The change applies to all members. `pinfold policy show` lists the keys.\n\n" +
				"Example: pinfold policy set replication=2..3 grace=2d",
			Flags: []cli.Flag{yesFlag("do not ask before the cluster becomes public"), guestsFlag(), loseFlag()},
			Action: func(c *cli.Context) error {
				changes, err := keyValues("policy set", c.Args().Slice())
				if err != nil {
					return err
				}

				running, err := connect(c)
				if err != nil {
					return err
				}
				if err := confirmPublic(c, running, changes); err != nil {
					return err
				}
				if _, err := changeRights(c, running, members.Change{Action: members.ChangePolicy, Policy: changes}); err != nil {
					return err
				}

				rules, err := client.Get(c.Context, running, members.GetPolicy)
				if err != nil {
					return err
				}
				return show(c, rules, printRules)
			},
		}},
	}
}

func printRules(c *cli.Context, rules []pinset.Rule) {
	t := newTable(c, "KEY", "VALUE", "MEANING")
	for _, r := range rules {
		t.Row(r.Key, readableValue(r.Value), r.Doc)
	}
	t.Flush()
}
