package cli

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// copyWait is `pinfold add --wait`. It begins when all items are stored, so a timeout loses nothing.
type copyWait struct {
	copies  int               // 0 for as many as each item needs
	options pinset.AddOptions // say which entries become items
	items   []cid.Cid
}

func newCopyWait(c *cli.Context) (*copyWait, error) {
	w := &copyWait{options: pinset.AddOptions{Wrap: c.Bool("wrap-with-directory")}}
	state := c.String("wait")
	if state != "" && c.Bool("only-hash") {
		return nil, pinset.Invalid("--wait does not work with --only-hash, which adds nothing")
	}
	if state == "" || state == "pinned" {
		return w, nil
	}

	copies, err := strconv.Atoi(strings.TrimPrefix(state, "pinned:"))
	if err != nil || copies < 1 {
		return nil, pinset.Invalid("--wait %q: want pinned, or pinned:N for N copies", state)
	}
	w.copies = copies
	return w, nil
}

// note remembers an entry if it is an item. It always returns true.
func (w *copyWait) note(a *api.Added) bool {
	if a.CID == nil {
		return true
	}
	if id := parseCID(*a.CID); w.options.IsRoot(pinset.Added{CID: id, Path: a.Name}) {
		w.items = append(w.items, id)
	}
	return true
}

// await returns when all items have their copies, or at once without --wait.
func (w *copyWait) await(c *cli.Context, running *client.Client) error {
	if c.String("wait") == "" {
		return nil
	}

	notes := c.App.ErrWriter
	if c.Bool("quiet") || c.Bool("quieter") || c.Bool("json") {
		notes = io.Discard
	}
	fmt.Fprintln(notes, "Waiting for the copies. After Ctrl-C, the members still make them.")

	end := time.Now().Add(c.Duration("wait-timeout"))
	for _, id := range w.items {
		s, err := w.awaitItem(c, running, id, end, notes)
		if err != nil {
			return err
		}

		text := summaryName(s) + ": " + copyProgress(s)
		if w.copies == 0 && s.Short > 0 {
			printProblem(c.App.ErrWriter, "warning", text+"; no further member can hold it")
		} else {
			fmt.Fprintln(notes, text)
		}
	}
	return nil
}

// awaitItem returns the status of an item once it has its copies. It notes for whom it waits, and shows the progress.
func (w *copyWait) awaitItem(c *cli.Context, running *client.Client, id cid.Cid, end time.Time, notes io.Writer) (pinset.Summary, error) {
	bar := newProgressBar(c, "", -1)
	defer bar.Clear()

	backoff := wait.Backoff{First: 10 * time.Millisecond, Max: time.Second}
	for noted := ""; ; {
		s, err := running.Status(c.Context, id, false)
		if err != nil {
			return s, fmt.Errorf("the files are stored, but their copies cannot be counted: %w", err)
		}

		want := cmp.Or(w.copies, api.EnoughCopies(s))
		if s.Copies >= want {
			return s, nil
		}
		if time.Now().After(end) {
			details := pinset.OnlineNote(s.Copies, copiesOnline(s)) + missingCopies(s)
			return s, pinset.Errorf(pinset.KindTimeout, "%s is stored, but has only %d of %d copies so far%s. The members continue in the background", summaryName(s), s.Copies, want, details).
				WithHint("%s", pinset.DoStatus.With(id))
		}

		if whom := awaited(s); whom != noted {
			bar.Clear()
			fmt.Fprintf(notes, "%s: waiting for %s\n", summaryName(s), whom)
			noted = whom
		}
		bar.set(copyWork(s))
		if err := wait.Sleep(c.Context, backoff.Next()); err != nil {
			return s, err
		}
	}
}

// awaited names the members whose copies of an item are missing.
func awaited(s pinset.Summary) string {
	names := s.WaitsFor()
	if len(names) == 0 && s.Split != nil {
		return "the members that hold its parts"
	}
	return cmp.Or(someOf(names), "a further member that can hold it")
}
