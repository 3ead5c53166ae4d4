package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/text/shell"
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
		t.Errorf("want \"refused\" once and \"unavailable\" twice in:\n%s", text)
	}
}

func TestEachCommandEndsItsLineAndStaysWhole(t *testing.T) {
	a := app(Streams{})
	a.Metadata = map[string]any{"program": "pinfold --dir d", "home": "pinfold --dir d"}
	long := strings.Repeat("a,  (b)\u3000`c`: pinfold gc. It's ", 4)
	hostile := pinset.DoDrain.With(long)
	printed := "pinfold --dir d drain " + shell.Word(long)

	for want, todo := range map[string]pinset.Todo{
		printed: pinset.Advise("%s", hostile),
		"if so:\n" + printed + "\nOtherwise: pinfold gc":              pinset.Advise("if so: %s. Otherwise: %s", hostile, pinset.DoGC.Elsewhere()),
		"run: pinfold --dir d gc\nand: pinfold --dir d up\nthen wait": pinset.Advise("run %q and %q, then wait", pinset.DoGC, pinset.DoUp),
		"check it: pinfold --dir d health\nthen wait":                 pinset.Advise("check it (%s), then wait", pinset.DoHealth),
		`pinfold --dir d peers replace "Dr." No`:                      pinset.Advise("%s.", pinset.DoPeersReplace.With("Dr.", "No")),
	} {
		if got := wrap(layOut(a, todo), 0); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
	if got := inCluster(a, hostile.String()); got != printed {
		t.Errorf("got %s, want %s", got, printed)
	}
}
