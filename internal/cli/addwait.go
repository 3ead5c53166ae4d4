package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// copyWait is `pinfold add --wait`. It begins when all items are stored, so a timeout loses nothing.
type copyWait struct {
	query   url.Values        // parameters of the requests that wait
	options pinset.AddOptions // say which entries become items
	items   []cid.Cid
}

func newCopyWait(c *cli.Context) (*copyWait, error) {
	state := c.String("wait")
	w := &copyWait{query: url.Values{"wait": {state}}, options: pinset.AddOptions{Wrap: c.Bool("wrap-with-directory")}}
	if c.IsSet("owner") {
		w.query.Set("owner", c.String("owner"))
	}
	if state != "" && c.Bool("only-hash") {
		return nil, pinset.Invalid("--wait does not work with --only-hash, which adds nothing")
	}
	if state == "" || state == "pinned" {
		return w, nil
	}

	// The peer would refuse a wrong value only after the upload.
	copies, err := strconv.Atoi(strings.TrimPrefix(state, "pinned:"))
	if err != nil || copies < 1 || copies > pinset.MaxCopies {
		return nil, pinset.Invalid("--wait %q: want pinned, or pinned:N for N copies", state)
	}
	w.query.Set("wait", fmt.Sprint("pinned:", copies))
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
func (w *copyWait) await(c *cli.Context, running *restclient.Client) error {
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
		w.query.Set("wait-timeout", max(time.Until(end).Round(time.Second), time.Second).String()) // in Go's format
		stop := showCopies(c, running, id, func(s pinset.Summary) {
			fmt.Fprintf(notes, "%s: waiting for %s\n", summaryName(s), awaited(s))
		})
		s, err := running.StatusWith(c.Context, id, w.query)
		stop()
		if err != nil {
			return err
		}

		if !warnIfShort(c, s) {
			fmt.Fprintln(notes, summaryName(s)+": "+copyProgress(s))
		}
	}
	return nil
}

// warnIfShort follows a wait that has succeeded. It warns if the default policy has adapted to too few members, and reports whether it has.
func warnIfShort(c *cli.Context, s pinset.Summary) bool {
	isShort := c.String("wait") == "pinned" && s.Short > 0
	if isShort {
		printProblem(c.App.ErrWriter, "warning", summaryName(s)+": "+copyProgress(s)+"; no further member can hold it")
	}
	return isShort
}

// showCopies shows the progress of a CID while the peer waits for its copies, until stop is called.
// It calls tell each time that other members are awaited.
func showCopies(c *cli.Context, running *restclient.Client, id cid.Cid, tell func(pinset.Summary)) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context)
	var showing sync.WaitGroup
	showing.Go(func() {
		bar := newProgressBar(c, "", -1)
		defer bar.Clear()

		for told := ""; wait.Sleep(ctx, showInterval) == nil; {
			s, err := running.Status(ctx, id, false)
			if err != nil {
				continue
			}
			if whom := awaited(s); whom != told {
				bar.Clear()
				tell(s)
				told = whom
			}
			bar.set(copyWork(s))
		}
	})

	return func() {
		cancel()
		showing.Wait()
	}
}

// showInterval is the time between two questions of showCopies. Most waits end before the first.
const showInterval = 500 * time.Millisecond

// awaited names the members whose copies of an item are missing.
func awaited(s pinset.Summary) string {
	names := s.WaitsFor()
	if len(names) == 0 && s.Split != nil {
		return "the members that hold its parts"
	}
	return cmp.Or(someOf(names), "a further member that can hold it")
}
