package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// TestDocumentsNameRealCommands checks the commands and options in all guides, also within
// sentences. Package testnet/commands runs the commands of the guides for everyday tasks.
func TestDocumentsNameRealCommands(t *testing.T) {
	guides, _ := filepath.Glob("../../docs/guide/*.md")
	mention := regexp.MustCompile("(?m)`pinfold ([^`]+)`|^ {4,}(?:\\$ |sudo )?pinfold (.+)")
	shell := regexp.MustCompile(`"[^"]*"|'[^']*'|\$\(.*\)| [#|<>&].*`)
	for _, file := range append(guides, "../../README.md") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range mention.FindAllStringSubmatch(string(text), -1) {
			if word := unknownWord(strings.Fields(shell.ReplaceAllString(m[1]+m[2], " X"))); word != "" {
				t.Errorf("%s: pinfold %s: there is no %s", file, m[1]+m[2], word)
			}
		}
	}
}

// unknownWord returns the first command or option that does not exist, or "".
func unknownWord(words []string) string {
	a := app(Streams{})
	command := &cli.Command{Subcommands: a.Commands}
	for i := 0; i < len(words); i++ {
		word := words[i]
		flags := append(command.Flags, a.Flags...)
		switch sub := findCommand(command.Subcommands, word); {
		case sub != nil:
			command = sub
		case strings.HasPrefix(word, "--") && findFlag(flags, word) == nil && word != "--version":
			return word
		case word[0] == '-':
			if takesValue(flags, word) {
				i++
			}
		case word != strings.ToUpper(word) && len(command.Subcommands) > 0 && command.ArgsUsage == "":
			return word
		}
	}
	return ""
}

func TestShortHelpHasTheCommandsOfTheReadme(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}

	var help strings.Builder
	printProgramHelp(&help, app(Streams{}))
	for _, m := range regexp.MustCompile("(?:`|    |\\$ )pinfold ([a-z]+)").FindAllStringSubmatch(string(readme), -1) {
		if !regexp.MustCompile(`(?m)(^.{8}|such as.* )` + m[1] + `\b`).MatchString(help.String()) {
			t.Errorf("the short help lacks %s", m[1])
		}
	}
}
