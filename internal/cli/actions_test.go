package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

func TestEachKindOfActionIsACommand(t *testing.T) {
	text, err := os.ReadFile("../../pinset/actions.go")
	if err != nil {
		t.Fatal(err)
	}

	a := app(Streams{})
	for _, m := range regexp.MustCompile(`ActionKind = "(.*)"`).FindAllStringSubmatch(string(text), -1) {
		words, isPinfold := strings.CutPrefix(pinset.ActionKind(m[1]).With().String(), "pinfold ")
		if isPinfold && !isCommand(a.Commands, a.Flags, strings.Fields(words)) {
			t.Errorf("there is no command pinfold %s", words)
		}
	}
}

// isCommand reports whether the words lead to a command, and to one of its options if they name one.
func isCommand(commands []*cli.Command, flags []cli.Flag, words []string) bool {
	if len(words) == 0 {
		return true
	}
	if option, ok := strings.CutPrefix(words[0], "--"); ok {
		return slices.ContainsFunc(flags, func(f cli.Flag) bool { return slices.Contains(f.Names(), option) })
	}
	if c := findCommand(commands, words[0]); c != nil {
		return isCommand(c.Subcommands, slices.Concat(flags, c.Flags), words[1:])
	}
	return len(commands) == 0 // an argument
}

func TestCommandsInHintsKeepTheDirectory(t *testing.T) {
	dir := t.TempDir()
	var out strings.Builder
	Run(t.Context(), []string{"pinfold", "--dir", dir, "queue", "pause", "soon"}, Streams{Out: &out, Err: &out})
	contains(t, "hint", out.String(), "hint: pinfold --dir "+dir+" queue pause 2h")
}

func TestQueueExplainsAStoppedNodeOnce(t *testing.T) {
	item := pinset.QueueItem{Status: pinset.StatusUnexpected.String(), Reason: pinset.ReasonNodeDown, Error: "refused"}
	var out strings.Builder
	printQueue(&out, pinset.Queue{Running: []pinset.QueueItem{item, item}}, func(pinset.QueueItem) string { return "x" }, true)
	if text := out.String(); strings.Count(text, "refused") != 1 || strings.Count(text, "unavailable") != 2 {
		t.Error(text)
	}
}
