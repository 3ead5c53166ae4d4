package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/health"
)

// joinFromEnvironment joins the cluster of the invite in the environment, if there is one.
func joinFromEnvironment(c *cli.Context, options daemon.Options) error {
	invite := strings.TrimSpace(config.Getenv(daemon.InviteEnv))
	if invite == "" {
		return nil
	}
	options.Event = func(text string) { fmt.Fprintln(plain{W: c.App.ErrWriter}, text) }
	return daemon.JoinOnce(c.Context, options, invite)
}

// printAlive prints the result of a container's health check.
func printAlive(c *cli.Context, h api.Health) {
	findings := h.Entries
	n := map[health.Severity]int{}
	for _, f := range findings {
		n[f.Severity]++
	}
	isPending := func(f health.Finding) bool { return f.State == health.Pending }
	if h.OK && slices.ContainsFunc(h.Entries, isPending) {
		fmt.Fprintln(c.App.Writer, "alive, with a pending problem")
		printFindings(c, findings)
		return
	}
	if n[health.Error]+n[health.Warning] == 0 {
		fmt.Fprintln(c.App.Writer, "alive")
		return
	}
	fmt.Fprintf(c.App.Writer, "alive, with %s and %s\n", count(n[health.Error], "error"), count(n[health.Warning], "warning"))
	printFindings(c, findings)
}
