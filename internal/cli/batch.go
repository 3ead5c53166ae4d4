package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

// readsArguments reports whether standard input has further arguments of a command. Nobody can then be asked.
func readsArguments(c *cli.Context) bool { return slices.Contains(c.Args().Slice(), "-") }

// allArguments returns the arguments of a command, with the lines of standard input in place of "-".
func allArguments(c *cli.Context) (args []string, err error) {
	lines := textfile.NewScanner(stdin(c))
	for _, arg := range c.Args().Slice() {
		if arg != "-" {
			args = append(args, arg)
			continue
		}
		for lines.Scan() {
			switch trimmed := strings.TrimSpace(lines.Text()); {
			case parseCID(trimmed).Defined():
				args = append(args, trimmed)
			case trimmed != "": // a name can begin or end with a space
				args = append(args, lines.Text())
			}
		}
	}
	return args, pinset.Wrap(pinset.KindInvalid, lines.Err(), "read standard input")
}

// pace says when the request of a task is sent.
type pace uint8

const (
	quick  pace = iota // beside many others. The peer saves requests that arrive together in one delta
	slow               // beside a few others, because it waits for the network
	inTurn             // after the tasks before it, because it depends on them, or uses the terminal
)

// The numbers of tasks that run at the same time.
const (
	parallelQuick = 250
	parallelSlow  = 32
)

// task is the work for one argument.
type task struct {
	arg   string
	pace  pace
	send  func() error // may print only at the pace inTurn
	print func() error // prints the answer after send has succeeded

	// watch, if it is set, shows what send waits for. The terminal has only one line for that, so it
	// runs only for the first task that has no answer yet.
	watch func() (stop func())
}

// await returns the result of send.
func (t task) await(result <-chan error, bar *progressBar) error {
	select {
	case err := <-result:
		return err
	case <-time.After(redrawTime):
	}

	if t.watch != nil {
		bar.Clear()
		stop := t.watch()
		defer stop()
	}
	return <-result
}

// printFailure prints the error of one task among many.
func (t task) printFailure(c *cli.Context, err error) {
	text := pinset.Message(err)
	if !strings.Contains(text, t.arg) {
		text = oneLine(t.arg) + ": " + text
	}
	printPassingError(c, err, text)
}

// printPassingError prints an error after which the command goes on. text is its message.
func printPassingError(c *cli.Context, err error, text string) {
	if !c.Bool("json") {
		printProblem(c.App.ErrWriter, "error", text)
		return
	}

	problem := api.NewProblem(err, 0)
	problem.Message = text
	_ = json.NewEncoder(c.App.ErrWriter).Encode(problem) // there is no other place to report a failure
}

// failedTask returns a task that only reports an error in its turn.
func failedTask(arg string, err error) task {
	return task{arg: arg, pace: inTurn, send: func() error { return err }}
}

// runTasks sends the ordinary request for each of many items, so that each passes the checks of a single one. It prints
// the answers in order, and a task that fails does not stop the others. step is for the progress, as in "pinning".
func runTasks(c *cli.Context, running *restclient.Client, step string, tasks []task) error {
	bar := newProgressBar(c, step, -1)
	defer bar.Clear()
	if len(tasks) > 1 {
		running.Notify = nil // the bar says that the peer is busy
	}

	results := make([]chan error, len(tasks))
	for i := range results {
		results[i] = make(chan error, 1)
	}
	for pace, limit := range map[pace]int{quick: parallelQuick, slow: parallelSlow} {
		go func() {
			var senders errgroup.Group
			senders.SetLimit(limit)
			for i, t := range tasks {
				if t.pace == pace {
					senders.Go(func() error {
						results[i] <- t.send()
						return nil
					})
				}
			}
		}()
	}

	var failed []error
	for i, t := range tasks {
		if t.pace == inTurn {
			bar.Clear()
			go func() { results[i] <- t.send() }()
		}
		err := t.await(results[i], bar)
		if err != nil && c.Context.Err() != nil && len(tasks) > 1 {
			bar.Clear()
			printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("%s got no answer. The change may have been made for some", count(len(tasks)-i, "item")))
			return c.Context.Err()
		}

		bar.makeRoom()
		if err == nil {
			err = t.print()
		}
		if err != nil {
			failed = append(failed, err)
		}
		if len(tasks) == 1 {
			break
		}

		if err != nil {
			bar.Clear()
			t.printFailure(c, err)
		}
		bar.countItems(i+1, len(tasks))
	}

	if len(failed) == 0 || len(tasks) == 1 {
		return errors.Join(failed...)
	}
	return pinset.Errorf(pinset.KindOf(failed[0]), "%s; see above", count(len(failed), "error")).WithHint("%s", pinset.TodoOf(failed[0]))
}
