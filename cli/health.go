package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/features/events"
	"github.com/pinfold/pinfold/features/follow"
	"github.com/pinfold/pinfold/features/history"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func healthCommand() *cli.Command {
	return &cli.Command{
		Name: "health", Usage: "show problems and how to solve them",
		Description: "The exit code is 7 if you need to do something.",
		Flags:       []cli.Flag{&cli.BoolFlag{Name: "alive", Usage: "fail only if the peer does not answer; for the health check of a container"}},
		Action: withPeer(func(c *cli.Context, running *client.Client) error {
			if c.Bool("alive") {
				_, findings, err := running.Health(c.Context)
				if err != nil {
					return err
				}
				return show(c, findings, printAlive)
			}

			result, err := checkComputer(c, running)
			if err != nil {
				return err
			}
			if err := show(c, result.findings, printFindings); err != nil || result.ok {
				return err
			}
			return healthError(result.findings)
		}),
	}
}

// healthError says who has to act on findings of which at least one is an error.
func healthError(findings []health.Finding) error {
	if slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Severity == health.Error && f.Peer == "" }) {
		return pinset.Errorf(pinset.KindUnavailable, "this peer has a problem that you need to solve")
	}
	return pinset.Errorf(pinset.KindUnavailable, "another member has a problem; tell its owner")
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
		Action: withPeer(func(c *cli.Context, running *client.Client) error {
			query := events.Query{Last: c.Int("limit"), Severity: health.Severity(c.String("severity"))}
			if c.Bool("follow") {
				return followEvents(c, running, query)
			}
			n, err := forEach(client.Stream(c.Context, running, events.List, query), func(e health.Event) error { return show(c, e, printEvent) })
			if n == 0 && err == nil && !c.Bool("json") {
				_, err = fmt.Fprintln(c.App.Writer, "no events")
			}
			return err
		}),
	}
}

// followEvents prints each event as it happens, until the user stops the command. If the
// peer restarts in the meantime, no event is left out or printed twice.
func followEvents(c *cli.Context, running *client.Client, query events.Query) error {
	query.Follow = true
	for hasSaid := false; ; {
		n, err := forEach(client.Stream(c.Context, running, events.List, query), func(e health.Event) error {
			query.After, query.Last = int(e.ID), 0
			return show(c, e, printEvent)
		})
		mayReturn := err == nil || pinset.KindOf(err) == pinset.KindUnavailable && query.After > 0
		if c.Context.Err() != nil || !mayReturn {
			return err
		}
		if n > 0 || !hasSaid {
			fmt.Fprintln(c.App.ErrWriter, "the peer has stopped; waiting until it runs again")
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
		if since := since(f.Since, time.Now()); since != "" {
			label += ", " + since
		}
		fmt.Fprintln(out, wrap(fmt.Sprintf("%s: %s (%s)", f.Severity, f.Title, label), 2))
		if f.Detail != "" {
			fmt.Fprintf(out, "  %s\n", wrap(f.Detail, 2))
		}
		if f.Advice != "" {
			fmt.Fprintf(out, "  to do: %s\n", wrap(adviceInCluster(c.App, f.Todo), 9))
		}
	}
}

func printHealthErrors(c *cli.Context, running *client.Client) {
	_, findings, _ := running.Health(c.Context) // after an error, the command shows what it can
	for _, f := range findings {
		looksWell := f.Code == history.MassRemovalCode || follow.IsAlarm(f) // the pins that are left can have all their copies
		if f.Severity == health.Error || looksWell {
			fmt.Fprintln(c.App.Writer, wrap(string(f.Severity)+": "+f.Title+inCluster(c.App, " (see `pinfold health`)"), 2))
		}
	}
}
