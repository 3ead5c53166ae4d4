package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// These limit the text that readInvite searches.
const (
	maxMessage      = 64 << 10 // bytes
	maxMessageLines = 500
)

// readInvite reads standard input up to the end of an invite, which may be in the middle of a message
// and have several lines. The caller explains a text without a valid invite.
func readInvite[T any](c *cli.Context, parse func(string) (T, error)) (text string, err error) {
	isPasted := onTerminal(c.App.Reader)
	if isPasted {
		fmt.Fprintln(c.App.ErrWriter, "Paste the invite and press Enter:")
	}

	in := bufio.NewReader(io.LimitReader(stdin(c), maxMessage))
	for lines := 0; err == nil && lines < maxMessageLines; lines++ {
		_, problem := parse(text)
		if !needsMoreText(problem) {
			break
		}

		var line string
		line, err = awaitLine(c, in, isPasted && text != "")
		text += line
	}
	if err != nil && err != io.EOF {
		return "", pinset.Wrap(pinset.KindInvalid, err, "read the invite")
	}

	if isPasted { // otherwise, the rest of the message would answer the next question, or run in the shell
		discardInput(c.App.Reader.(*os.File))
	}
	return text, nil
}

func needsMoreText(err error) bool {
	return errors.Is(err, identity.ErrInviteIncomplete) || errors.Is(err, identity.ErrNotInvite) || errors.Is(err, identity.ErrNotLinkInvite)
}

// awaitLine reads a line. If reminds is set, it explains a long wait.
func awaitLine(c *cli.Context, in *bufio.Reader, reminds bool) (string, error) {
	var line string
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = in.ReadString('\n')
		done <- err
	}()

	var reminder <-chan time.Time
	if reminds {
		reminder = time.After(2 * time.Second)
	}
	for {
		select {
		case err := <-done:
			return line, err
		case <-reminder:
			fmt.Fprintln(c.App.ErrWriter, "\nNo whole invite so far. Paste what is missing and press Enter, or press Ctrl-C.")
		}
	}
}
