package cli

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"iter"
	"os"
	"reflect"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

func printJSON(c *cli.Context, v any) error {
	text, err := api.Marshal(v)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(raw(c.App.Writer), escapeBidi(string(text)))
	return err
}

func printResult(c *cli.Context, v any, text string) error {
	if c.Bool("json") {
		return printJSON(c, v)
	}
	_, err := fmt.Fprintln(c.App.Writer, text)
	return err
}

func printDone(c *cli.Context, text string, warnings ...string) error {
	if !c.Bool("json") {
		for _, w := range warnings {
			printProblem(c.App.ErrWriter, "warning", w)
		}
	}
	return printResult(c, map[string]any{"done": true, "warnings": append([]string{}, warnings...)}, text)
}

// show prints a value with the given function. With --json, it prints JSON instead, one
// line for each element of a list.
func show[T any](c *cli.Context, v T, text func(*cli.Context, T)) error {
	if !c.Bool("json") {
		text(c, v)
		return nil
	}

	list := reflect.ValueOf(v)
	if list.Kind() != reflect.Slice {
		return printJSON(c, v)
	}

	for i := range list.Len() {
		if err := printJSON(c, list.Index(i).Interface()); err != nil {
			return err
		}
	}
	return nil
}

// forEach calls do for each element until an error occurs. It returns the number of
// successful calls.
func forEach[T any](list iter.Seq2[T, error], do func(T) error) (n int, err error) {
	for v, err := range list {
		if err == nil {
			err = do(v)
		}
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func newTable(c *cli.Context, titles ...string) *table {
	t := tableTo(c.App.Writer, titles...)
	t.Wide = c.Bool("wide")
	return t
}

// asker returns a function that asks a yes-or-no question, or nil without a terminal. Enter means
// yes, so a question about a removal or a publication needs agrees or insist.
func asker(c *cli.Context) func(question string) bool {
	if c.Bool("json") || readsArguments(c) || !onTerminal(c.App.Reader) || !onTerminal(c.App.ErrWriter) {
		return nil
	}
	return func(question string) bool { return askYesOrNo(c, question) }
}

// askYesOrNo takes an empty line for yes, and asks again after an answer that it does not know.
func askYesOrNo(c *cli.Context, question string) bool {
	for {
		fmt.Fprintf(c.App.ErrWriter, "%s [Y/n] ", question)
		text, ok := readAnswer(c)
		switch strings.ToLower(text) {
		case "", "y", "yes":
			return ok
		case "n", "no":
			return false
		}
		question = "Type yes or no."
	}
}

// textAsker returns the function for daemon.Options.AskText, or nil without a terminal.
func textAsker(c *cli.Context) func(question, suggestion string) string {
	if asker(c) == nil {
		return nil
	}
	return func(question, suggestion string) string {
		if c.Context.Err() != nil {
			return suggestion
		}
		fmt.Fprintf(c.App.ErrWriter, "%s [%s]: ", question, suggestion)
		text, _ := readAnswer(c)
		return cmp.Or(text, suggestion)
	}
}

// readAnswer reads a line from the terminal. It returns false if the user presses Ctrl-C or Ctrl-D.
func readAnswer(c *cli.Context) (string, bool) {
	line, err := bufio.NewReader(stdin(c)).ReadString('\n')
	if err != nil {
		return "", false
	}
	return strings.TrimSpace(line), true
}

// stdin returns the standard input, whose reads end when the command is interrupted.
func stdin(c *cli.Context) io.Reader { return wait.Reader(c.Context, c.App.Reader) }

func onTerminal(stream any) bool {
	if p, ok := stream.(plain); ok {
		stream = p.W
	}
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func amount(n uint64, noun string, bytes uint64) string {
	text := count(n, noun)
	if bytes > 0 {
		text += ", " + pinset.FormatSize(bytes)
	}
	return text
}

func unsized(pins uint64) string {
	if pins == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d of unknown size)", pins)
}

func percent(share float64) string { return strconv.FormatFloat(100*share, 'f', 1, 64) + " %" }

func shortCID(cid string) string {
	if len(cid) < 20 {
		return cid
	}
	return cid[:8] + "…" + cid[len(cid)-6:]
}

func size(n uint64) string {
	if n == 0 {
		return ""
	}
	return pinset.FormatSize(n)
}
