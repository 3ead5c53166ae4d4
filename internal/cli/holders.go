package cli

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

func timeoutFlag() cli.Flag {
	return durationFlag("timeout", progress.DownloadTimeout, "if a member with the data goes offline meanwhile, give up after this `TIME` without progress; 0 does not wait")
}

// awaitHolders lets the reads of a command with timeoutFlag wait for a member that is lost, and says so. The
// caller must call stop with its error.
func awaitHolders(c *cli.Context, running *restclient.Client) (stop func(*error)) {
	d := progress.NewDownload(c.Duration("timeout"))
	c.Context = progress.WithDownload(c.Context, d)
	ctx, cancel := context.WithCancel(c.Context)
	limit := pinset.FormatDuration(d.Timeout)

	var said atomic.Pointer[string] // nil unless the command waits
	watcher := *running
	watcher.Notify = nil
	if notify := running.Notify; notify != nil {
		running.Notify = func() {
			_ = wait.Sleep(ctx, 3*time.Second) // the peer needs a little longer to tell whom it waits for
			if said.Load() == nil && ctx.Err() == nil {
				notify()
			}
		}
	}

	var watch sync.WaitGroup
	watch.Go(func() {
		wait.Every(ctx, time.Second, func() {
			all, err := watcher.Get(ctx, api.GetWork)
			if err != nil { // the command itself reports a peer that fails
				return
			}
			i := slices.IndexFunc(all, func(w pinset.Work) bool { return w.Kind == pinset.WorkWait && w.Name == d.ID })
			if i < 0 {
				said.Store(nil)
				return
			}

			step := oneLine(all[i].Step)
			if before := said.Swap(&step); before == nil || *before != step {
				if onTerminal(c.App.ErrWriter) {
					fmt.Fprint(raw(c.App.ErrWriter), "\r\033[K") // clears a progress bar
				}
				fmt.Fprintf(c.App.ErrWriter, "%s to be online again; this goes on by itself, or gives up after %s\n", step, limit)
			}
		})
	})

	return func(err *error) {
		cancel()
		watch.Wait()
		if step := said.Load(); step != nil && *err != nil && c.Err() == nil {
			printProblem(c.App.ErrWriter, "note", fmt.Sprintf("gave up %s after %s. Run the same command when they are back; --timeout sets a longer wait", *step, limit))
		}
	}
}
