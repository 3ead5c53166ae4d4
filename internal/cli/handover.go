package cli

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// handoverTimeout is how long an add can stand still before it says for whom it waits.
const handoverTimeout = 15 * time.Second

// handoverProgress shows how far the members are with the parts of data that is being added.
type handoverProgress struct {
	c     *cli.Context
	bar   *progressbar.ProgressBar
	bytes uint64
	moved time.Time // when bytes last grew
	told  bool      // whether the user knows of the present wait
}

func newHandoverProgress(c *cli.Context, bar *progressbar.ProgressBar) *handoverProgress {
	if !c.Bool("quiet") && !c.Bool("quieter") && !c.Bool("json") {
		_ = bar.Clear() // errors only affect the progress bar
		fmt.Fprintln(c.App.ErrWriter, "The members keep this data in parts, and fetch them while it is read.\n"+
			"Keep this command running. If it stops, run it again: parts that have arrived\nare not sent twice.")
	}
	bar.Describe("handed over")
	return &handoverProgress{c: c, bar: bar, moved: time.Now()}
}

func (p *handoverProgress) update(h pinset.Handover) {
	if h.Bytes > p.bytes {
		_ = p.bar.Add64(int64(h.Bytes - p.bytes))
		p.moved = time.Now()
		p.told = false
	}
	p.bytes = h.Bytes
	if len(h.WaitsFor) > 0 && !p.told && time.Since(p.moved) > handoverTimeout {
		_ = p.bar.Clear()
		fmt.Fprintf(p.c.App.ErrWriter, "waiting for %s\n", oneLine(strings.Join(h.WaitsFor, ", ")))
		p.told = true
	}
}

// reportPartWaits says for whom the parts of a followed folder wait, until stop is called. The request
// that scans the folder has no place for that.
func reportPartWaits(c *cli.Context, running *client.Client) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context)
	var watch sync.WaitGroup
	watch.Go(func() {
		told := map[string]bool{}
		for wait.Sleep(ctx, handoverTimeout) == nil {
			_, findings, _ := running.Health(ctx) // the command itself reports a peer that fails
			for _, f := range findings {
				if f.Code == split.PartWaitsCode && !told[f.Title] {
					fmt.Fprintln(c.App.ErrWriter, oneLine(f.Title+": "+f.Detail))
					told[f.Title] = true
				}
			}
		}
	})

	return func() {
		cancel()
		watch.Wait()
	}
}
