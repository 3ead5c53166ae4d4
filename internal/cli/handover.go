package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// handoverTimeout is how long an add can stand still before it says for whom it waits.
const handoverTimeout = 15 * time.Second

// handoverProgress shows how far the members are with the parts of data that is being added.
type handoverProgress struct {
	c     *cli.Context
	bar   *progressBar
	bytes uint64
	moved time.Time // when bytes last grew
	told  bool      // whether the user knows of the present wait
}

func newHandoverProgress(c *cli.Context, bar *progressBar) *handoverProgress {
	if !c.Bool("quiet") && !c.Bool("quieter") && !c.Bool("json") {
		bar.Clear()
		fmt.Fprintln(c.App.ErrWriter, "The members keep this data in parts, and fetch them while it is read.\n"+
			"Keep this command running. If it stops, run it again: parts that have arrived\nare not sent twice.")
	}
	bar.change(func(w *pinset.Work) { *w = pinset.Work{Step: "handed over", TotalBytes: w.TotalBytes} })
	return &handoverProgress{c: c, bar: bar, moved: time.Now()}
}

func (p *handoverProgress) update(h pinset.Handover) {
	if h.Bytes > p.bytes {
		p.bar.Add(0, int64(h.Bytes-p.bytes))
		p.moved = time.Now()
		p.told = false
	}
	p.bytes = h.Bytes
	if len(h.WaitsFor) > 0 && !p.told && time.Since(p.moved) > handoverTimeout {
		p.bar.Clear()
		fmt.Fprintf(p.c.App.ErrWriter, "waiting for %s\n", oneLine(strings.Join(h.WaitsFor, ", ")))
		p.told = true
	}
}

// reportPartWaits says for whom the parts of a followed folder wait, until ctx ends. The request
// that scans the folder has no place for that.
func reportPartWaits(ctx context.Context, c *cli.Context, running *restclient.Client, bar *progressBar) {
	told := map[string]bool{}
	for wait.Sleep(ctx, handoverTimeout) == nil {
		_, findings, _ := running.Health(ctx) // the command itself reports a peer that fails
		for _, f := range findings {
			if f.Code == split.PartWaitsCode && !told[f.Title] {
				bar.Clear()
				fmt.Fprintln(c.App.ErrWriter, oneLine(f.Title+": "+f.Detail))
				told[f.Title] = true
			}
		}
	}
}
