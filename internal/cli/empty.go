package cli

import (
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

// An empty word usually comes from a variable that a script has not set. It must never select
// everything, or the default directory. So it is refused, except where it is declared to mean something.

// emptiable is a flag whose empty value clears an option, or names the default owner.
type emptiable struct{ *cli.StringFlag }

// emptiableList is like emptiable, for a flag that can be repeated.
type emptiableList struct{ *cli.StringSliceFlag }

// checkNotEmpty returns an error if an argument, or the value of an ordinary flag, is empty.
func checkNotEmpty(c *cli.Context) error {
	const hint = "if it comes from a variable, check that the variable is set"
	mayClear := c.Command.ArgsUsage == assignmentsUsage && c.Args().First() != "" // as in: config set region ""
	if slices.Contains(c.Args().Slice(), "") && !mayClear {
		return pinset.Invalid("%s: an argument is empty", c.Command.HelpName).WithHint(hint)
	}

	for _, level := range c.Lineage() {
		if level.Command == nil {
			continue
		}
		for _, f := range level.Command.Flags {
			if isEmptyFlag(level, f) {
				return pinset.Invalid("the value of --%s is empty", f.Names()[0]).WithHint(hint)
			}
		}
	}
	return nil
}

func isEmptyFlag(c *cli.Context, flag cli.Flag) bool {
	switch f := flag.(type) {
	case *cli.StringFlag:
		return c.IsSet(f.Name) && c.String(f.Name) == "" && !slices.ContainsFunc(f.EnvVars, isEmptyVariable)
	case *cli.StringSliceFlag:
		return slices.Contains(c.StringSlice(f.Name), "")
	case *cli.GenericFlag:
		list, isList := f.Value.(*patterns)
		return isList && slices.Contains(*list, "")
	}
	return false // the other types fail to parse an empty value
}

// isEmptyVariable reports whether a variable is set to nothing, which counts as not set.
func isEmptyVariable(name string) bool {
	value, isSet := os.LookupEnv(name)
	return isSet && value == ""
}
