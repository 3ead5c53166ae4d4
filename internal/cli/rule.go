package cli

import (
	"fmt"
	"math"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func ruleCommand() *cli.Command {
	return &cli.Command{
		Name: "rule", Usage: "give items more copies by name, size, age or demand",
		Subcommands: []*cli.Command{{
			Name: "add", Usage: "add a rule, or change what you name in one", ArgsUsage: "RULE",
			Description: "An item must meet all conditions of the rule. A rule only adds copies.\n\n" +
				"Example: pinfold rule add news --name 'news/*' --younger 90d --replication 5\n" +
				"         pinfold rule add popular --reads 10 --replication 4",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "replication", Usage: "number of `COPIES`, as in 4, 3..5 or all"},
				&cli.StringFlag{Name: "name", Usage: "only items whose name matches `PATTERN`; * stands for any text"},
				&cli.StringFlag{Name: "smaller", Usage: "only items smaller than `SIZE`, as in 10MB"},
				&cli.StringFlag{Name: "larger", Usage: "only items larger than `SIZE`"},
				&cli.StringFlag{Name: "younger", Usage: "only items younger than `TIME`, as in 90d or 12h"},
				&cli.UintFlag{Name: "reads", Usage: "only items that were read `N` times in a week on one member", DefaultText: "any"},
			},
			Action: withPeer(addRule),
		}, {
			Name: "ls", Usage: "list the rules",
			Action: shows(rules.List, printCopyRules),
		}, {
			Name: "rm", Usage: "remove a rule", ArgsUsage: "RULE",
			Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
				if _, err := running.Call(c.Context, rules.Remove, rules.ByID{ID: c.Args().First()}); err != nil {
					return err
				}
				return printDone(c, "removed the rule; the members delete its extra copies after the grace time")
			}),
		}},
	}
}

func addRule(c *cli.Context, running *restclient.Client) (err error) {
	r := rules.Rule{Name: c.String("name"), Reads: uint32(min(c.Uint("reads"), math.MaxUint32))}
	if c.IsSet("replication") {
		copies, err := pinset.ParseReplication(c.String("replication"))
		if err != nil {
			return err
		}
		r.Min, r.Max = copies.Min, copies.Max
	}

	for name, size := range map[string]*uint64{"smaller": &r.Smaller, "larger": &r.Larger} {
		if c.IsSet(name) {
			if *size, err = pinset.ParseTypedSize(c.String(name)); err != nil {
				return pinset.Wrap(pinset.KindInvalid, err, "--%s", name)
			}
		}
	}

	if c.IsSet("younger") {
		if r.Younger, err = parseAge(c.String("younger")); err != nil {
			return err
		}
	}

	added, err := running.Call(c.Context, rules.Set, rules.Change{ByID: rules.ByID{ID: c.Args().First()}, Rule: r})
	if err != nil {
		return err
	}

	text := fmt.Sprintf("rule %s gives %s more copies now", added.ID, amount(added.Pins, "item", added.Bytes))
	if change := added.Change(); change != "" {
		text += "\nchanged: " + oneLine(change)
	}
	return printResult(c, added, text)
}

// parseAge returns the seconds of a time such as 12h or 90d.
func parseAge(text string) (uint32, error) {
	d, err := pinset.ParseDuration(text)
	if err != nil || d < time.Second || d/time.Second > math.MaxUint32 {
		return 0, pinset.Invalid("--younger %q: want a time such as 90d or 12h", text)
	}
	return uint32(d / time.Second), nil
}

func printCopyRules(c *cli.Context, list []rules.Listed) {
	if len(list) == 0 {
		fmt.Fprintln(c.App.Writer, inCluster(c.App, "there are no rules; to add one: pinfold rule add --help"))
		return
	}
	t := newTable(c, "RULE", "COPIES", "ITEMS", "SIZE", "CONDITIONS")
	for _, l := range list {
		t.Row(oneLine(l.ID), l.Rule.Replication().String(), fmt.Sprint(l.Pins), pinset.FormatSize(l.Bytes), oneLine(l.Rule.Conditions()))
	}
	t.Flush()
}
