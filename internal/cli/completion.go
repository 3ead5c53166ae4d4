package cli

import (
	"context"
	"embed"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/restclient"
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
		Name: "completion", Usage: "let your shell complete commands and names with the Tab key",
		Description: "The .deb and .rpm packages have set this up already.\n\nExample: pinfold completion bash --help",
		Subcommands: []*cli.Command{
			shell("bash", "~/.bashrc", `eval "$(pinfold completion bash)"`),
			shell("zsh", "~/.zshrc, after compinit", "source <(pinfold completion zsh)"),
			shell("fish", "~/.config/fish/config.fish", "pinfold completion fish | source"),
		},
	}
}

// complete prints the commands, flags, items or members that can replace the last of the words, which is
// the one under the cursor. Each line has a choice, a tab and a description. If there are no
// lines, the shell completes file names.
func complete(ctx context.Context, out io.Writer, a *cli.App, words []string) {
	if len(words) == 0 {
		return
	}
	last := words[len(words)-1]
	offer := func(choice, description string) {
		if strings.HasPrefix(choice, last) {
			fmt.Fprintf(out, "%s\t%s\n", choice, description)
		}
	}

	line := readLine(a, words[:len(words)-1])
	if !strings.HasPrefix(last, "-") {
		for _, c := range line.commands {
			if !c.Hidden {
				offer(c.Name, c.Usage)
			}
		}
		for _, name := range line.names(ctx, a, last) {
			offer(name, string(line.kind))
		}
		return
	}

	for _, f := range line.flags {
		if doc, ok := f.(cli.DocGenerationFlag); ok {
			offer(dashed(f.Names()[0]), strings.ReplaceAll(doc.GetUsage(), "`", ""))
		}
	}
}

// openLine is a command line that the user is still typing.
type openLine struct {
	commands []*cli.Command // those that can follow
	flags    []cli.Flag     // those that can follow
	kind     nameKind       // of the argument that can follow, or ""
	global   []string       // the options that select the peer
}

// readLine reads words as reorderFlags does.
func readLine(a *cli.App, words []string) openLine {
	global := a.VisibleFlags()
	line := openLine{commands: a.Commands, flags: global}
	path := ""
	usage := ""
	for i := 0; i < len(words); i++ {
		switch word, next := words[i], findCommand(line.commands, words[i]); {
		case word == "--":
			return openLine{}
		case word == "help" && i == 0:
		case strings.HasPrefix(word, "-"):
			first := i
			if takesValue(line.flags, word) {
				i++
			}
			if i == len(words) {
				return openLine{}
			}
			if findFlag(global, word) != nil {
				line.global = append(line.global, words[first:i+1]...)
			}
		case next == nil: // an argument
			line.commands = nil
			if !strings.Contains(usage, "…") && usage != "OLD NEW" {
				line.kind = ""
			}
		default:
			own := next.VisibleFlags()
			replaced := func(f cli.Flag) bool { return findFlag(own, f.Names()[0]) != nil }
			line.commands = next.Subcommands
			line.flags = append(own, slices.DeleteFunc(slices.Clone(global), replaced)...)
			path = strings.TrimSpace(path + " " + next.Name)
			usage = next.ArgsUsage
			line.kind = kindOfArguments(path)
		}
	}

	if len(words) > 0 && words[0] == "help" {
		line.kind = ""
	}
	return line
}

// names asks the selected peer for the names that can follow. Without a running peer, there are none.
func (l openLine) names(ctx context.Context, a *cli.App, beginning string) (names []string) {
	if l.kind == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nameLookTime)
	defer cancel()

	ask := withPeer(func(_ *cli.Context, running *restclient.Client) error {
		names = l.kind.names(ctx, running, beginning+"*")
		return nil
	})
	quiet := &cli.App{Flags: a.Flags, HideHelp: true, Action: ask, Writer: io.Discard, ErrWriter: io.Discard, ExitErrHandler: a.ExitErrHandler}
	args := []string{a.Name}
	for _, word := range l.global {
		if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(word, "~/") { // the shell has not expanded it yet
			word = home + word[1:]
		}
		args = append(args, word)
	}
	_ = quiet.RunContext(ctx, args)

	// Other members have chosen these names.
	isInvisible := func(r rune) bool { return !unicode.IsGraphic(r) }
	return slices.DeleteFunc(names, func(name string) bool {
		return name == "" || name[0] == '-' || strings.ContainsFunc(name, isInvisible)
	})
}

// dashed returns the name of a flag as users type it.
func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}
