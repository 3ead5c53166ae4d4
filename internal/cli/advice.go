package cli

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/mattn/go-runewidth"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

// People copy a command up to the end of its line. So layOut puts each one at the end of a line, and
// wrap never breaks it.

// advise is pinset.Advise for text that a command prints itself.
func advise(c *cli.Context, format string, args ...any) string {
	return layOut(c.App, pinset.Advise(format, args...))
}

// layOut returns advice for the terminal. Each command gets the user's --dir and --cluster, begins a
// line or follows a colon, and ends its line.
func layOut(a *cli.App, todo pinset.Todo) string {
	texts := todo.Split()
	out := inCluster(a, texts[0])
	for i, action := range todo.Actions {
		command := action.At(programFor(a, string(action.Kind))).String()
		after := inCluster(a, texts[i+1])
		if action.Kind == pinset.DoConfirmRole { // these are words
			out += command + after
			continue
		}

		if open := strings.LastIndex(out, " ("); open >= 0 && strings.HasPrefix(after, ")") {
			out = out[:open] + "; " + out[open+2:]
			after = after[1:]
		}

		line := strings.TrimSpace(out[strings.LastIndex(out, "\n")+1:])
		if line != "" && !strings.HasSuffix(line, ":") {
			out = strings.TrimRight(out, " ,;.") + ": "
		}

		after = strings.TrimLeft(after, " ,;.:")
		goesOn := after != "" || i+1 < len(todo.Actions)
		if goesOn && !strings.HasPrefix(after, "\n") {
			after = "\n" + after
		}
		out += command + after
	}
	return out
}

// noteCluster remembers the beginning of commands for the peer in --dir and --cluster; see programFor.
func noteCluster(c *cli.Context) {
	if clusterOption(c) == os.Getenv(clusterEnv) && c.String("dir") == os.Getenv("PINFOLD_PATH") {
		return
	}
	if dir, err := directory(c); err == nil {
		c.App.Metadata = map[string]any{"program": dir.Program(), "home": dir.Home().Command()}
	}
}

// programFor returns "pinfold" with the user's --dir and --cluster. Without them, a subcommand would
// change the default cluster.
func programFor(a *cli.App, subcommand string) string {
	first, rest, _ := strings.Cut(subcommand, " ")
	isAboutComputer := first == "join" || first == "cluster" && !strings.HasPrefix(rest, "secret")
	switch {
	case a.Metadata["program"] == nil:
		return "pinfold"
	case isAboutComputer:
		return fmt.Sprint(a.Metadata["home"])
	}
	return fmt.Sprint(a.Metadata["program"])
}

// quoted matches a text in quotes, or an escaped character, as shell.Quote writes them.
const quoted = `(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.)`

// commandInHint matches the beginning of a command. It also matches what only looks like one, so that
// this stays as it is: a name in quotes, a path that ends in "pinfold", and the value of --dir or --cluster.
var commandInHint = regexp.MustCompile(` ` + quoted + `+|--(dir|cluster) [^\s"']+|[\w./\\-]*pinfold (cluster secret|[a-z]+)`)

// inCluster adds the user's --dir and --cluster to the fixed commands that a text mentions.
func inCluster(a *cli.App, text string) string {
	return commandInHint.ReplaceAllStringFunc(text, func(found string) string {
		name, isCommand := strings.CutPrefix(found, "pinfold ")
		command, _, _ := strings.Cut(name, " ")
		if !isCommand || findCommand(a.Commands, command) == nil {
			return found
		}
		return pinset.ActionKind(name).With().At(programFor(a, name)).String()
	})
}

// wrap breaks text into lines. Commands stay on one line, so that users can copy them.
func wrap(text string, indent int) string {
	var lines []string
	for rest := range strings.SplitSeq(text, "\n") {
		for more := true; more; more = rest != "" {
			var words []string
			words, rest = wordsThroughCommand(strings.TrimSpace(rest))
			lines = append(lines, fillLines(words, width-indent)...)
		}
	}
	return strings.Join(lines, "\n"+strings.Repeat(" ", indent))
}

// fillLines joins words to at least one line. Only a single word can be longer than the limit.
func fillLines(words []string, limit int) []string {
	lines := []string{""}
	for i, word := range words {
		last := &lines[len(lines)-1]
		switch {
		case i == 0:
			*last = word
		case runewidth.StringWidth(*last+" "+word) > limit:
			lines = append(lines, word)
		default:
			*last += " " + word
		}
	}
	return lines
}

var (
	commandStart = regexp.MustCompile(`(?:^|: )(pinfold (\S+)|(?:ipfs|sudo|ss) )`)
	commandEnd   = regexp.MustCompile(`^((?:` + quoted + `|[^"'(,\\]|,\S)+?)(?:\. ([A-Z].*))?$`)
	wordInText   = regexp.MustCompile("(?:`[^`]*`|\\S)+")
)

// wordsThroughCommand returns the words of a line, with its first command as the last word. Notes and
// logs do not come from layOut, so further sentences can follow the command; these are the rest.
func wordsThroughCommand(line string) (words []string, rest string) {
	for _, at := range commandStart.FindAllStringSubmatchIndex(line, -1) {
		isProse := at[4] >= 0 && !canFollowProgram(line[at[4]:at[5]])
		if end := commandEnd.FindStringSubmatch(line[at[2]:]); end != nil && !isProse {
			return append(wordInText.FindAllString(line[:at[2]], -1), end[1]), end[2]
		}
	}
	return wordInText.FindAllString(line, -1), ""
}

// canFollowProgram reports whether a word is a flag or a subcommand, unlike that in "pinfold waits".
func canFollowProgram(word string) bool {
	return strings.HasPrefix(word, "-") || findCommand(app(Streams{}).Commands, strings.TrimSuffix(word, ".")) != nil
}
