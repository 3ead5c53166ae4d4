package cli

import (
	"embed"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

//go:embed completion
var completionScripts embed.FS

// completeRequest is the first argument with which the completion scripts call pinfold.
const completeRequest = "__complete"

func completionCommand() *cli.Command {
	shell := func(name, file, line string) *cli.Command {
		return &cli.Command{
			Name: name, Usage: "print the script for " + name,
			Description: "Add this line to " + file + ":\n  " + line,
			Action: func(c *cli.Context) error {
				script, err := completionScripts.ReadFile("completion/pinfold." + name)
				if err != nil {
					return err
				}
				// The output of commands cannot contain tabs, like other control characters.
				text := strings.ReplaceAll(string(script), "\t", "    ")
				return printResult(c, map[string]string{"script": text}, strings.TrimSuffix(text, "\n"))
			},
		}
	}

	return &cli.Command{
		Name: "completion", Usage: "let your shell complete commands with the Tab key",
		Description: "The .deb and .rpm packages have set this up already.\n\nExample: pinfold completion bash --help",
		Subcommands: []*cli.Command{
			shell("bash", "~/.bashrc", `eval "$(pinfold completion bash)"`),
			shell("zsh", "~/.zshrc, after compinit", "source <(pinfold completion zsh)"),
			shell("fish", "~/.config/fish/config.fish", "pinfold completion fish | source"),
		},
	}
}

// complete prints the commands or flags that can replace the last of the words, which is
// the one under the cursor. Each line has a choice, a tab and a description. If there are no
// lines, the shell completes file names.
func complete(out io.Writer, a *cli.App, words []string) {
	if len(words) == 0 {
		return
	}
	last := words[len(words)-1]
	offer := func(choice, description string) {
		if strings.HasPrefix(choice, last) {
			fmt.Fprintf(out, "%s\t%s\n", choice, description)
		}
	}

	commands, flags := expectedAfter(a, words[:len(words)-1])
	if !strings.HasPrefix(last, "-") {
		for _, c := range commands {
			if !c.Hidden {
				offer(c.Name, c.Usage)
			}
		}
		return
	}

	for _, f := range flags {
		if doc, ok := f.(cli.DocGenerationFlag); ok {
			offer(dashed(f.Names()[0]), strings.ReplaceAll(doc.GetUsage(), "`", ""))
		}
	}
}

// expectedAfter returns the commands and flags that can follow the words. It reads them as
// reorderFlags does.
func expectedAfter(a *cli.App, words []string) (commands []*cli.Command, flags []cli.Flag) {
	global := a.VisibleFlags()
	commands, flags = a.Commands, global
	for i := 0; i < len(words); i++ {
		switch word, next := words[i], findCommand(commands, words[i]); {
		case word == "--":
			return nil, nil
		case word == "help" && i == 0:
		case strings.HasPrefix(word, "-"):
			if takesValue(flags, word) {
				i++
				if i == len(words) {
					return nil, nil
				}
			}
		case next == nil: // an argument
			commands = nil
		default:
			own := next.VisibleFlags()
			replaced := func(f cli.Flag) bool { return findFlag(own, f.Names()[0]) != nil }
			commands, flags = next.Subcommands, append(own, slices.DeleteFunc(slices.Clone(global), replaced)...)
		}
	}
	return commands, flags
}

// dashed returns the name of a flag as users type it.
func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}
