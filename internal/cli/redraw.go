package cli

import (
	"bytes"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const watchInterval = 2 * time.Second

// redraw calls print again and again until the command is interrupted, and shows its output whenever that has
// changed. A terminal shows only the latest. An error of the first call ends the command. Later ones are shown in
// place of the output, because the peer may come back, and an old answer would be taken for a new one.
func redraw(c *cli.Context, print func() error) error {
	out, errs := c.App.Writer, c.App.ErrWriter
	defer func() { c.App.Writer, c.App.ErrWriter = out, errs }()
	isLive := onTerminal(out) && !c.Bool("json")

	shown := ""
	for isFirst := true; ; isFirst = false {
		var text, notes bytes.Buffer
		c.App.Writer, c.App.ErrWriter = plain{W: &text}, plain{W: &notes}
		began := time.Now()
		err := print()
		switch {
		case c.Context.Err() != nil:
			return nil
		case err != nil && isFirst:
			return err
		case err != nil:
			printPassingError(c, err, pinset.Message(err))
		}

		if now := text.String() + notes.String(); now != shown {
			if isLive {
				fmt.Fprint(raw(out), "\033[H\033[J")
			} else if !isFirst && !c.Bool("json") {
				fmt.Fprintln(out)
			}
			if _, err := text.WriteTo(raw(out)); err != nil {
				return err
			}
			_, _ = notes.WriteTo(raw(errs)) // there is no other place to report a failure
			shown = now
		}

		// A long list must leave the peer time for its work.
		if wait.Sleep(c.Context, max(watchInterval, 4*time.Since(began))) != nil {
			return nil
		}
	}
}
