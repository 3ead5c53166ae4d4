package cli

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// settingFlags returns the flags for the most common settings. Users change all other
// settings with `pinfold config set`.
func settingFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "name", Usage: "`NAME` of this peer that the other members see"},
		&cli.StringFlag{Name: "give", Usage: "lend `SIZE` of disk space, as in 500GB"},
		&cli.StringFlag{Name: "household", Usage: "`NAME` of the home that the peer is in; copies are spread over homes"},
		&cli.StringFlag{Name: "region", Usage: "`NAME` of the region that the peer is in; copies are spread over regions"},
		&cli.StringSliceFlag{Name: "tags", Aliases: []string{"tag"}, Usage: "`TAGS` of this peer, as in ssd,eu; pins can require them"},
	}
}

// givenSettings converts flags to settings. --traffic-day, for example, sets traffic.day.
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
		settings[strings.ReplaceAll(name, "-", ".")] = value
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

func giveCommand() *cli.Command {
	return &cli.Command{
		Name: "give", Hidden: true, Usage: "change how much disk space you lend", ArgsUsage: "SIZE",
		Description: "The change applies at once. If you lend less, your peer deletes data only after\n" +
			"other members have it.\n\nExample: pinfold give 2TB",
		Action: func(c *cli.Context) error {
			return changeConfig(c, api.ConfigChange{Set: map[string]string{"give": c.Args().First()}})
		},
	}
}

func setCommand() *cli.Command {
	flags := append(settingFlags(),
		&cli.StringFlag{Name: "traffic-day", Usage: "download at most `SIZE` a day, as in 20GB; 0 for no limit"},
		&cli.StringFlag{Name: "traffic-month", Usage: "download at most `SIZE` a month"},
		&cli.StringFlag{Name: "traffic-schedule", Aliases: []string{"schedule"}, Usage: "download large pins only during these `HOURS`, as in 22:00-07:00,12:00-13:30"})
	return &cli.Command{
		Name: "set", Hidden: true, Usage: "change this peer's name, location, tags and traffic limits",
		Description: "The changes apply at once, and also after a restart. An empty value removes a\n" +
			"setting: --region ''.\n\n" +
			"The traffic limits apply to what your IPFS node downloads for the cluster. Kubo\n" +
			"decides by itself how much it uploads.\n\n" +
			"Example: pinfold set --traffic-day 20GB --schedule 22:00-07:00",
		Flags: flags,
		Action: func(c *cli.Context) error {
			changes := givenSettings(c, flags)
			if len(changes) == 0 {
				return pinset.Invalid("set: give at least one option").WithHint("pinfold config set region fr household attic tags ssd")
			}
			return changeConfig(c, api.ConfigChange{Set: changes})
		},
	}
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
			Flags: []cli.Flag{yesFlag("do not ask before the cluster becomes public"), guestsFlag()},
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
