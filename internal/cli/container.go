package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// joinFromEnvironment joins the cluster of the invite in the environment, if there is one.
func joinFromEnvironment(c *cli.Context, options daemon.Options) error {
	invite := strings.TrimSpace(config.Getenv(daemon.InviteEnv))
	if invite == "" {
		return nil
	}
	return daemon.JoinOnce(c.Context, options, invite)
}

// mustIdle reports whether pinfold has left its last cluster in a container. If it ended then, the
// engine would kill the command `leave`, and restart the container for ever.
func mustIdle(dir datadir.Dir) bool {
	return config.HasOwnContainer() && len(dir.LocalClusters()) == 0 && slices.ContainsFunc(dir.PeerDirs(), datadir.Dir.HasLeft)
}

// upOrIdle is like upHere, but waits for another cluster while mustIdle reports true.
func upOrIdle(c *cli.Context, dir datadir.Dir, log *programLog) error {
	for {
		err := upHere(c, log)
		if !mustIdle(dir) {
			return err
		}
		if err != nil {
			log.Warn(pinset.Message(err))
		}
		log.Info("this computer has left its cluster, so you can remove the container", logs.Event("waiting"),
			"detail", "To join a cluster, type in it: "+dir.Do(pinset.DoJoin).String())

		for mustIdle(dir) {
			if wait.Sleep(c.Context, time.Second) != nil {
				return nil
			}
		}
		if err := dir.AwaitEnd(c.Context); err != nil { // `join` may still have the lock
			return err
		}
	}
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
