package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func queueCommand() *cli.Command {
	return &cli.Command{
		Name: "queue", Usage: "show what this computer is fetching; pause, resume or retry it",
		Description: "New items come before repairs, and items with high priority before both. If no\n" +
			"online node has the data of an item, it is retried later, or at once with\n`pinfold queue recover`.",
		Flags:       []cli.Flag{&cli.IntFlag{Name: "limit", Value: 20, Usage: "show at most `N` waiting items"}},
		Subcommands: []*cli.Command{pauseCommand(), resumeCommand(), recoverCommand()},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			q, err := running.Queue(c.Context, c.Int("limit"))
			if err != nil {
				return err
			}

			return show(c, q, func(c *cli.Context, q pinset.Queue) {
				printHealthErrors(c, running)
				printPause(c, q.PausedUntil)
				name := func(item pinset.QueueItem) string {
					id, _ := cid.Decode(item.CID)
					p, _, _ := running.PinOf(c.Context, id, item.Owner) // ignore the error, because the output shows the CID if there is no name
					if p.Type().Fragment() {
						return "part of " + cmp.Or(p.Name, "an unnamed item")
					}
					return p.Name
				}
				printQueue(c.App.Writer, q, name, c.Bool("wide"))
			})
		}),
	}
}

func recoverCommand() *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "retry failed and waiting items now", ArgsUsage: "[CID …]",
		Description: "Without a CID, retries all of them.",
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			if !c.Args().Present() {
				n, err := forEach(running.RecoverAll(c.Context), func(s pinset.Summary) error { return printSummary(c, s) })
				if n == 0 && err == nil && !c.Bool("json") {
					_, err = fmt.Fprintln(c.App.Writer, "no item has failed or is waiting")
				}
				return err
			}

			cids, err := findCIDs(c, running)
			if err != nil {
				return err
			}

			for _, id := range cids {
				sum, err := running.Recover(c.Context, id)
				if err != nil {
					return err
				}
				if isUnknown(sum) {
					return pinset.NotFound("%s is not pinned", id).WithHint("%s", pinset.DoPinAdd.With(id))
				}
				if err := printSummary(c, sum); err != nil {
					return err
				}
			}
			return nil
		}),
	}
}

func pauseCommand() *cli.Command {
	return &cli.Command{
		Name: "pause", Usage: "stop fetching for a while", ArgsUsage: "[TIME]",
		Description: "Without a TIME, the pause lasts until `pinfold queue resume`, even after a\n" +
			"restart. pinfold finishes what it is fetching now, and still serves its data.\n\n" +
			"Example: pinfold queue pause 2h",
		Action: func(c *cli.Context) error {
			var d time.Duration
			done := "This computer starts no new download until you run `pinfold queue resume`."
			if text := c.Args().First(); text != "" {
				var err error
				if d, err = pinset.ParseDuration(text); err != nil || d <= 0 {
					return pinset.Invalid("pause %q: want a time such as 90m, 2h or 3d", text).WithHint("pinfold queue pause 2h")
				}
				done = "This computer starts no new download until " + clock(time.Now().Add(d), time.Now()) + "."
			}

			running, err := connect(c)
			if err != nil {
				return err
			}
			if err := running.Pause(c.Context, d); err != nil {
				return err
			}
			return printDone(c, inCluster(c.App, done)+"\nIt finishes those that are running.")
		},
	}
}

func resumeCommand() *cli.Command {
	return &cli.Command{
		Name: "resume", Usage: "end a pause",
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			if err := running.Resume(c.Context); err != nil {
				return err
			}
			return printDone(c, "This computer fetches items again.")
		}),
	}
}

func gcCommand() *cli.Command {
	return &cli.Command{
		Name: "gc", Usage: "delete unpinned data from this computer's IPFS node",
		Description: "Keeps everything that is pinned, by the cluster or by you. The embedded IPFS\n" +
			"node does this by itself when it needs the space. There, gc also erases deleted\n" +
			"data that is still in packs.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only the CIDs of the deleted blocks"}},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			stop := showWork(c, running, pinset.WorkGC, "")
			deleted, freed, err := running.GC(c.Context)
			stop()

			if c.Bool("json") || c.Bool("quiet") {
				for _, id := range deleted { // print the deleted blocks even if an error occurred later
					if err := printResult(c, map[string]string{"cid": id.String()}, id.String()); err != nil {
						return err
					}
				}
				return err
			}
			if err != nil {
				return err
			}

			text := count(len(deleted), "block") + " deleted"
			if freed > 0 {
				text += ", " + pinset.FormatSize(freed) + " freed"
			}

			_, err = fmt.Fprintln(c.App.Writer, text)
			return err
		}),
	}
}

func verifyCommand() *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "look for damaged data on this computer's IPFS node",
		Description: "Reads all blocks, which can take hours, and fails if any are damaged or missing.\n" +
			"Such a copy does not count until pinfold has fetched the lost blocks again.",
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			stop := showWork(c, running, pinset.WorkVerify, "")
			found, err := running.Verify(c.Context)
			stop()

			err = cmp.Or(err, printVerified(c, found, err == nil))
			if err != nil || len(found.Damaged) == 0 {
				return err
			}
			hint := "pinfold repairs the cluster's data by itself; to see the result: pinfold health"
			if self, err := running.Self(c.Context); err == nil && strings.HasPrefix(self.IPFS.Agent, "kubo") {
				hint += ". To repair your own pins: ipfs repo verify --heal"
			}
			return pinset.Errorf(pinset.KindInternal, "data on this computer's IPFS node is damaged or missing").WithHint("%s", hint)
		}),
	}
}

// printVerified prints the result of verify. A check that has broken off shows only the damage.
func printVerified(c *cli.Context, v restclient.Verified, complete bool) error {
	damaged := []string{}
	lines := []string{}
	for _, id := range v.Damaged {
		damaged = append(damaged, id.String())
		lines = append(lines, "damaged: "+id.String())
	}

	fields := map[string]any{"complete": complete, "damaged": damaged}
	if complete {
		amount := ""
		if v.Bytes > 0 {
			amount = " (" + pinset.FormatSize(v.Bytes) + " on the disk)"
		}
		fields["time"] = v.Time
		fields["bytes"] = v.Bytes
		lines = append(lines, fmt.Sprintf("%s: read all blocks%s, %s damaged", v.Time.Local().Format("2006-01-02 15:04 MST"), amount, count(len(damaged), "block")))
	}
	if len(lines) == 0 {
		return nil
	}
	return printResult(c, fields, strings.Join(lines, "\n"))
}

// printPause prints pinset.Queue.PausedUntil.
func printPause(c *cli.Context, end time.Time) {
	if end.IsZero() {
		return
	}

	until := clock(end, time.Now())
	if end.Year() >= 9999 {
		until = inCluster(c.App, "you run `pinfold queue resume`")
	}
	fmt.Fprintln(c.App.Writer, "new downloads are paused until "+until)
}

func printQueue(out io.Writer, q pinset.Queue, names func(pinset.QueueItem) string, wide bool) {
	if len(q.Running)+q.Waiting+q.Delayed == 0 {
		fmt.Fprintln(out, "this computer has nothing to fetch")
		return
	}

	searching := 0
	for _, item := range q.Running {
		if item.Status == pinset.StatusWaiting.String() {
			searching++
		}
	}

	fmt.Fprintf(out, "%d fetching, ", len(q.Running)-searching)
	if searching > 0 {
		fmt.Fprintf(out, "%d searching for a provider, ", searching)
	}

	fmt.Fprintf(out, "%d waiting, %d to be checked again later\n", q.Waiting, q.Delayed)
	for _, l := range q.Lanes {
		fmt.Fprintf(out, "  %6d %s\n", l.Count, l.Name)
	}

	now := time.Now()
	titles := []string{"NAME", "STATE", "FETCHED", "SIZE", "SPEED", "LEFT", "NOTE"}
	if wide {
		titles = append([]string{"CID", "OWNER", "PRIORITY"}, titles...)
	}

	t := tableTo(out, titles...)
	t.Wide = wide
	row := func(item pinset.QueueItem, note string) {
		speed := ""
		left := ""
		if item.Rate > 0 {
			speed = pinset.FormatSize(item.Rate) + "/s"
		}
		if item.Left > 0 {
			left = pinset.FormatRoughly(item.Left)
		}

		name := oneLine(cmp.Or(names(item), shortCID(item.CID)))
		cells := []string{name, copyState(item.Status, item.Reason), size(item.Bytes), size(item.Size), speed, left, note}
		if wide {
			cells = append([]string{item.CID, item.Owner, item.Priority}, cells...)
		}
		t.Row(cells...)
	}

	said := nodeErrors{}
	why := func(item pinset.QueueItem) string { return reasonNote(item.Reason, said.once(item.Reason, item.Error)) }
	for _, item := range q.Running {
		row(item, why(item))
	}
	for _, item := range q.Ready {
		note := item.Lane
		if item.Reason.IsTrouble() {
			note = why(item)
		}
		row(item, note)
	}

	for _, item := range q.Later {
		note := why(item)
		step := "retry "
		if item.Temporary {
			note = cmp.Or(note, "temporary copy")
			step = "next check "
		}
		if item.Reason != pinset.ReasonPaused { // a pause may have no end
			note = strings.TrimPrefix(note+"; "+step+next(item.Retry, now), "; ")
		}
		row(item, note)
	}

	t.Flush()
	if more := q.Waiting + q.Delayed - len(q.Ready) - len(q.Later); more > 0 {
		fmt.Fprintf(out, "and %d more; --limit N shows them\n", more)
	}
}
