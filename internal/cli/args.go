package cli

import (
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/text/spelling"
)

// waitState matches the values of --wait, which is the only flag whose value is optional.
var waitState = regexp.MustCompile(`^(accepted|pinned|seen)($|[:,])`)

// reorderFlags moves all flags in front of the other arguments, as urfave/cli v2.27.7 needs them.
func reorderFlags(a *cli.App, args []string) []string {
	if len(args) == 0 {
		return args
	}
	var global, path, local, positional []string
	command := &cli.Command{Flags: a.Flags, Subcommands: a.Commands}
	for rest := args[1:]; len(rest) > 0; {
		word := rest[0]
		rest = rest[1:]
		if word == "--" {
			if command.ArgsUsage != "" {
				command.Subcommands = nil // otherwise, urfave/cli v2.27.7 takes a pin called "explain" for the subcommand
			}
			return slices.Concat(args[:1], global, path, local, []string{"--"}, positional, rest)
		}
		if len(word) < 2 || word[0] != '-' {
			words, isListing := listings[strings.Join(path, " ")]
			if next := findCommand(command.Subcommands, word); next != nil && len(positional) == 0 {
				path = append(path, word)
				command = next
			} else if word == "ls" && isListing && len(positional) == 0 {
				rest = slices.Concat(words, rest)
			} else {
				positional = append(positional, word)
			}
			continue
		}

		owner := command.Flags
		into := &local
		shared := findFlag(a.Flags, word)
		if len(path) == 0 || (findFlag(command.Flags, word) == nil && shared != nil && shared != cli.HelpFlag) { // each command has its own help
			owner = a.Flags
			into = &global
		}

		followsUnknownCommand := len(positional) > 0 && !runsAlone(command)
		if followsUnknownCommand && (shared == nil || shared == cli.HelpFlag) { // the error is then about the command
			into = &positional
		}

		hasState := len(rest) > 0 && waitState.MatchString(rest[0])
		if word == "--wait" && takesValue(owner, word) && !hasState {
			word = "--wait=pinned"
		}

		*into = append(*into, word)
		switch {
		case !takesValue(owner, word):
		case len(rest) > 0:
			*into, rest = append(*into, rest[0]), rest[1:]
		case into == &global:
			return append(args[:1:1], global...)
		default: // the value is missing, so do not put another argument in its place
			return slices.Concat(args[:1], global, path, local)
		}
	}

	asksForHelp := slices.Contains(local, "--help") || slices.Contains(local, "-h")
	if asksForHelp && command.ArgsUsage != "" && len(command.Subcommands) == 0 {
		positional = nil // otherwise, urfave/cli v2.27.7 looks for the help of a subcommand with that name
	}
	return slices.Concat(args[:1], global, path, local, positional)
}

func findCommand(commands []*cli.Command, name string) *cli.Command {
	for _, c := range commands {
		if c.HasName(name) {
			return c
		}
	}
	return nil
}

func flagName(word string) string {
	name, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
	return name
}

func findFlag(flags []cli.Flag, word string) cli.Flag {
	for _, f := range flags {
		if slices.Contains(f.Names(), flagName(word)) {
			return f
		}
	}
	return nil
}

func takesValue(flags []cli.Flag, word string) bool {
	f, ok := findFlag(flags, word).(cli.DocGenerationFlag)
	return ok && f.TakesValue() && !strings.Contains(word, "=")
}

func similarFlag(flags []cli.Flag, word string) string {
	var names []string
	for _, f := range flags {
		names = append(names, f.Names()...)
	}
	if other := otherFlags[flagName(word)]; slices.Contains(names, other) {
		return "--" + other
	}
	if near := spelling.Nearest(flagName(word), names); len(near) > 1 {
		return "--" + near
	}
	return ""
}

func similarCommand(commands []*cli.Command, given string) string {
	var names []string
	for _, cmd := range commands {
		names = append(names, cmd.Name)
	}
	return spelling.Nearest(given, names)
}
