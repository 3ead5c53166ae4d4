package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

func init() { cli.HelpPrinter = printHelp }

// printHelp replaces the help templates of urfave/cli v2.27.7, which do not wrap long lines.
func printHelp(out io.Writer, _ string, of any) {
	switch of := of.(type) {
	case *cli.App:
		printProgramHelp(out, of)
	case *cli.Command:
		printCommandHelp(out, of)
	}
}

// docs/guide/troubleshooting.md explains the exitCodes.
const exitCodes = "Exit codes: 0 done, 1 failed, 2 wrong arguments, 3 not found, 4 not possible now, 5 over a limit, " +
	"6 not allowed, 7 not available, 8 not finished in time, 130 interrupted."

// firstCommands are the commands that `pinfold --help` shows. It must fit on 24 lines.
var firstCommands = []string{
	"up", "down", "web", "invite", "join", "service", "add", "follow", "pin", "withdraw", "mirror",
	"ls", "find", "get", "share", "status", "peers",
}

// furtherCommands are only named there. The two lists together have all commands of the README.
const furtherCommands = "health, list, volunteer, state, audit and testnet"

func printProgramHelp(out io.Writer, a *cli.App) {
	fmt.Fprintf(out, "%s\nUsage: pinfold COMMAND [OPTIONS]\n\n", a.Description)
	group := ""
	for _, name := range firstCommands {
		c := findCommand(a.Commands, name)
		title := ""
		if c.Category != group {
			group = c.Category
			title = group + ":"
		}
		fmt.Fprintf(out, "%-7s %-10s %s\n", title, name, c.Usage)
	}
	fmt.Fprintf(out, "There are more, such as %s.\n`pinfold help --all` lists them, and `pinfold COMMAND --help` explains one.\n", furtherCommands)
}

func helpCommand() *cli.Command {
	return &cli.Command{
		Name: "help", Aliases: []string{"h"}, Usage: "explain a command; with --all, list all commands", ArgsUsage: "[COMMAND …]",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "all", Aliases: []string{"a"}, Usage: "list all commands, and the options that they share"}},
		Action: func(c *cli.Context) error {
			switch {
			case c.Args().Present():
				return printHelpOf(c, c.Args().Slice())
			case c.Bool("all"):
				printAllCommands(c.App.Writer, c.App)
			default:
				printProgramHelp(c.App.Writer, c.App)
			}
			return nil
		},
	}
}

// printHelpOf prints the help of a command such as "pin add".
func printHelpOf(c *cli.Context, path []string) error {
	if command := topics[path[0]]; command != "" {
		path = strings.Fields(command)
	}

	found := &cli.Command{Subcommands: c.App.Commands}
	for _, name := range path {
		if found = findCommand(found.Subcommands, name); found == nil {
			return pinset.Invalid("unknown command %q", strings.Join(path, " ")).WithHint("pinfold help --all")
		}
	}
	found.HelpName = "pinfold " + strings.Join(path, " ")
	printCommandHelp(c.App.Writer, found)
	return nil
}

func printAllCommands(out io.Writer, a *cli.App) {
	fmt.Fprintf(out, "%s\n\nUsage: pinfold COMMAND [OPTIONS]\n", a.Description)
	title := ""
	for _, c := range a.Commands {
		if c.Category != title {
			title = c.Category
			fmt.Fprintf(out, "\n%s:\n", title)
		}
		fmt.Fprintf(out, "  %-9s %s\n", c.Name, c.Usage)
	}
	printOptions(out, "Options for all commands", a.VisibleFlags())
	fmt.Fprintln(out, "\n`pinfold COMMAND --help` explains a command.\nWhere a command takes a CID, you can also use the name of an item.")
	fmt.Fprintln(out, "\n"+wrap(exitCodes, 0))
}

func printCommandHelp(out io.Writer, c *cli.Command) {
	var usages []string
	for _, arguments := range argumentsOf(c) {
		usages = append(usages, strings.TrimSpace(c.HelpName+" "+arguments))
	}

	fmt.Fprintf(out, "%s - %s\n\nUsage: %s\n", c.HelpName, c.Usage, strings.Join(usages, "\n       "))
	if c.Description != "" {
		fmt.Fprintf(out, "\n%s\n", c.Description)
	}
	if len(c.Subcommands) > 0 {
		fmt.Fprintln(out, "\nCommands:")
		for _, sub := range c.Subcommands {
			if sub.Name != "help" {
				fmt.Fprintf(out, "  %-9s %s\n", sub.Name, sub.Usage)
			}
		}
	}
	printOptions(out, "Options", c.VisibleFlags())
}

// argumentsOf returns what can follow a command: its own options and arguments, or a subcommand.
func argumentsOf(c *cli.Command) (forms []string) {
	if runsAlone(c) {
		own := c.ArgsUsage
		if slices.ContainsFunc(c.VisibleFlags(), func(f cli.Flag) bool { return f != cli.HelpFlag }) {
			own = strings.TrimSpace("[OPTIONS] " + own)
		}
		forms = append(forms, own)
	}
	if len(c.Subcommands) > 0 {
		forms = append(forms, "COMMAND")
	}
	return forms
}

const optionColumn = 26

func printOptions(out io.Writer, title string, flags []cli.Flag) {
	for _, f := range flags {
		if f == cli.HelpFlag {
			continue
		}
		if title != "" {
			fmt.Fprintf(out, "\n%s:\n", title)
			title = ""
		}

		name, usage, _ := strings.Cut(f.String(), "\t")
		name, _, _ = strings.Cut(name, " [ ") // urfave/cli v2.27.7 writes the name of a repeatable flag twice
		gap := optionColumn - 2 - utf8.RuneCountInString(name)
		if gap < 2 {
			name += "\n"
			gap = optionColumn
		}
		fmt.Fprintf(out, "  %s%s%s\n", name, strings.Repeat(" ", gap), wrap(usage, optionColumn))
	}
}
