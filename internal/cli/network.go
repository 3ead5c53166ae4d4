package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/pinset"
)

func printNetwork(a *cli.App, n pinset.Connectivity, now time.Time) {
	out := a.Writer
	fmt.Fprintln(out, wrap(n.Summary(), 0)+"\n")
	facts := tableTo(out)
	facts.Row("Internet connection", internetConnection(n))
	facts.Row("Router opens ports (UPnP)", yesNo(n.PortMapping))
	if !n.Reachable {
		facts.Row("Direct connections possible", directConnections(n))
	}
	facts.Row("Upload to other homes", n.Upload.String())
	if n.RelayedBytes > 0 {
		facts.Row("Relayed for other members", pinset.FormatSize(n.RelayedBytes)+" since the start")
	}

	facts.Flush()
	if slices.ContainsFunc(n.Members, func(p pinset.Peer) bool { return !p.Self }) {
		fmt.Fprintln(out)
		members := tableTo(out, "MEMBER", "CONNECTION", "ANSWERS IN")
		for _, p := range n.Members {
			if !p.Self {
				members.Row(p.Name, connection(p, &n, now), roundTrip(p.RoundTrip))
			}
		}
		members.Flush()
	}

	advice := "nothing, all is well"
	if n.Advice != "" {
		advice = layOut(a, n.Todo)
	}
	fmt.Fprintln(out, "\nTo do: "+wrap(advice, 7))
}

// internetConnection does not take silence for a dead line, because the nodes may be gone.
func internetConnection(n pinset.Connectivity) string {
	if !n.Online && !n.NoRoute {
		return "not known"
	}
	return yesNo(n.Online)
}

func directConnections(n pinset.Connectivity) string {
	var relayed []string
	for _, p := range n.Members {
		if p.Connection == pinset.ConnectionRelayed {
			relayed = append(relayed, p.Name)
		}
	}
	if len(relayed) > 0 {
		return "not to " + strings.Join(relayed, ", ")
	}
	return map[string]string{"works": "yes", "limited": "only to some members", "fails": "no", "": "not known yet"}[n.HolePunching]
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func connection(p pinset.Peer, n *pinset.Connectivity, now time.Time) string {
	if how := n.ConnectionTo(&p); how != "" {
		return how
	}
	if p.LastSeen.IsZero() {
		return "none"
	}
	return "none, last seen " + clock(p.LastSeen, now)
}

func networkCommand() *cli.Command {
	return &cli.Command{
		Name: "network", Usage: "show how this computer and the members are connected",
		Description: "Explains whether other members can reach this computer, and what would help.\nAlso shows how fast it sends to other homes.",
		Action: shows(cluster.GetNetwork, func(c *cli.Context, n pinset.Connectivity) {
			printNetwork(c.App, n, time.Now())
		}),
	}
}
