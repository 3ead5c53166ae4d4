package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

func healthCommand() *cli.Command {
	return &cli.Command{
		Name: "health", Usage: "show problems and how to solve them",
		Description: "The exit code is 7 if you need to do something, or if it is not known whether\n" +
			"your items are safe. So scripts and monitors can use this command as their test.\n" +
			"After a start, it waits up to half a minute for the first count.\n" +
			"A problem that can end by itself is pending at first, and does not count yet.",
		Subcommands: []*cli.Command{muteCommand(), unmuteCommand()},
		Flags:       []cli.Flag{&cli.BoolFlag{Name: "alive", Usage: "fail only if pinfold does not answer; for the health check of a container"}},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			if !c.Bool("alive") {
				awaitFirstCount(c.Context, running)
			}
			h, err := running.Verdict(c.Context)
			if err != nil {
				return err
			}
			if c.Bool("alive") {
				return show(c, h, printAlive)
			}

			failure := healthError(h)
			if h.Entries, err = withOtherClusters(c, h.Entries); err != nil {
				return err
			}
			return cmp.Or(showHealth(c, h), failure)
		}),
	}
}

func muteCommand() *cli.Command {
	return &cli.Command{
		Name: "mute", Usage: "accept a problem on this computer", ArgsUsage: "CODE [SUBJECT]",
		Description: "The problem becomes a note, until it ends or gets worse. This deletes nothing,\n" +
			"and the other members keep their own alarms.\n" +
			"Example: pinfold health mute copies-missing bob --for 14d",
		Flags:  []cli.Flag{optionalDurationFlag("for", "no limit", "end the mute after this `TIME`, as in 14d")},
		Action: changeMute(overview.Mute),
	}
}

func unmuteCommand() *cli.Command {
	return &cli.Command{Name: "unmute", Usage: "make a muted problem an alarm again", ArgsUsage: "CODE [SUBJECT]", Action: changeMute(overview.Unmute)}
}

func changeMute(endpoint api.Endpoint[overview.MuteRequest, health.Finding]) cli.ActionFunc {
	return withPeer(func(c *cli.Context, running *restclient.Client) error {
		request := overview.MuteRequest{Code: c.Args().First(), Subject: c.Args().Get(1), For: c.Duration("for")}
		f, err := running.Call(c.Context, endpoint, request)
		if err != nil {
			return err
		}

		done := "not muted"
		if f.State == health.Muted {
			done = gravity(f)
		}
		return printResult(c, f, wrap(done+": "+f.Title, 2))
	})
}

// firstCountTime must be a little longer than startTime in package members, for which a new peer
// searches for the others before it calls them offline.
const firstCountTime = 32 * time.Second

// awaitFirstCount waits while a peer that has just started cannot tell yet whether its items are safe.
func awaitFirstCount(ctx context.Context, running *restclient.Client) {
	ctx, cancel := context.WithTimeout(ctx, firstCountTime)
	defer cancel()
	for o, err := range running.Stream(ctx, overview.Follow, overview.Query{Follow: true}) {
		if err != nil || !o.Reading { // the next request reports an error
			return
		}
	}
}

// healthError says why a verdict fails, or returns nil.
func healthError(h api.Health) error {
	isHere := func(f health.Finding) bool { return f.IsAlarm() && f.Peer == "" }
	text := "another member has a problem; tell its owner"
	switch {
	case h.Verdict.Passes():
		return nil
	case h.Verdict == pinset.VerdictDanger:
		text = "some items are lost, or have no copy online"
	case h.Verdict == pinset.VerdictAlone:
		text = "no other member has a copy of your items"
	case h.Verdict == pinset.VerdictUnknown:
		text = "it is not known whether everything is all right"
	case slices.ContainsFunc(h.Entries, isHere):
		text = "there is a problem that you need to solve"
	}
	return pinset.Errorf(pinset.KindUnavailable, "%s", text)
}

// showHealth prints the findings. In JSON, each has a line, and the last line has the verdict.
func showHealth(c *cli.Context, h api.Health) error {
	if !c.Bool("json") {
		printFindings(c, h.Entries)
		return nil
	}

	for _, f := range h.Entries {
		if err := printResult(c, f, ""); err != nil {
			return err
		}
	}
	return printResult(c, map[string]any{"verdict": h.Verdict, "ok": h.OK, "ready": h.Ready}, "")
}

func eventsCommand() *cli.Command {
	return &cli.Command{
		Name: "events", Usage: "show what has happened",
		Description: "Example: pinfold events --follow --severity warning",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "wait for new events"},
			&cli.StringFlag{Name: "severity", Usage: "show only events of this `SEVERITY` or a higher one: info, warning, error"},
			&cli.IntFlag{Name: "limit", Value: 50, Usage: "show the latest `N` events; 0 shows all"},
		},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			query := events.Query{Last: c.Int("limit"), Severity: health.Severity(c.String("severity"))}
			if c.Bool("follow") {
				return followEvents(c, running, query)
			}
			n, err := forEach(running.Stream(c.Context, events.List, query), func(e health.Event) error { return show(c, e, printEvent) })
			if n == 0 && err == nil && !c.Bool("json") {
				_, err = fmt.Fprintln(c.App.Writer, "no events")
			}
			return err
		}),
	}
}

// followEvents prints each event as it happens, until the user stops the command. If the
// peer restarts in the meantime, no event is left out or printed twice.
func followEvents(c *cli.Context, running *restclient.Client, query events.Query) error {
	query.Follow = true
	for hasSaid := false; ; {
		n, err := forEach(running.Stream(c.Context, events.List, query), func(e health.Event) error {
			query.After = int(e.ID)
			query.Last = 0
			return show(c, e, printEvent)
		})
		mayReturn := err == nil || pinset.KindOf(err) == pinset.KindUnavailable && query.After > 0
		if c.Context.Err() != nil || !mayReturn {
			return err
		}
		if n > 0 || !hasSaid {
			fmt.Fprintln(c.App.ErrWriter, "pinfold has stopped; waiting until it runs again")
			hasSaid = true
		}

		select {
		case <-time.After(time.Second):
		case <-c.Context.Done():
		}
	}
}

func printEvent(c *cli.Context, e health.Event) {
	text := e.Text
	if e.Severity != health.Info {
		text = string(e.Severity) + ": " + text
	}
	if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	fmt.Fprintf(c.App.Writer, "%s  %s\n", e.Time.Local().Format("2006-01-02 15:04"), wrap(text, 18))
}

func printFindings(c *cli.Context, findings []health.Finding) {
	out := c.App.Writer
	if len(findings) == 0 {
		fmt.Fprintln(out, "no problems")
	}

	for _, f := range findings {
		label := f.Code
		if f.Subject != "" && f.State != "" {
			label += " " + shell.Word(f.Subject)
		}
		if since := since(f.Since, time.Now()); since != "" {
			label += ", " + since
		}
		fmt.Fprintln(out, wrap(fmt.Sprintf("%s: %s (%s)", gravity(f), f.Title, label), 2))
		if f.Detail != "" {
			fmt.Fprintf(out, "  %s\n", wrap(f.Detail, 2))
		}
		if f.Advice != "" {
			fmt.Fprintf(out, "  to do: %s\n", wrap(layOut(c.App, f.Todo), 9))
		}
	}
}

// gravity returns the word before the title of a finding.
func gravity(f health.Finding) string {
	switch {
	case !f.MutedUntil.IsZero():
		return "muted " + pinset.FormatUntil(f.MutedUntil, time.Now())
	case f.State == health.Pending, f.State == health.Muted:
		return string(f.State)
	}
	return string(f.Severity)
}

func printHealthErrors(c *cli.Context, running *restclient.Client) {
	_, findings, _ := running.Health(c.Context) // after an error, the command shows what it can
	for _, f := range findings {
		looksWell := f.Code == history.MassRemovalCode && f.IsAlarm() || f.IsSourceAlarm() // the pins that are left can have all their copies
		if f.Severity == health.Error || looksWell || f.State == health.Pending && !f.InOverview {
			fmt.Fprintln(c.App.Writer, wrap(gravity(f)+": "+f.Title+inCluster(c.App, " (see `pinfold health`)"), 2))
		}
	}
}
