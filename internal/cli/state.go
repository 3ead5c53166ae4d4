package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func stateCommand() *cli.Command {
	return &cli.Command{
		Name: "state", Usage: "export, import or compact the pinset",
		Subcommands: []*cli.Command{{
			Name: "export", Usage: "save the pinset", ArgsUsage: "[FILE]",
			Description: "Writes a new FILE, or to standard output. The format is JSON lines, signed by\n" +
				"this computer, which ipfs-cluster can also import. The data is not exported.\n" +
				"It also works while pinfold is stopped.\n\n" +
				"Example: pinfold state export pins.jsonl",
			Flags:  []cli.Flag{&cli.BoolFlag{Name: "car", Usage: "write a CAR file instead"}},
			Action: stateExport,
		}, {
			Name: "publish", Usage: "keep the pinset under an IPNS name (admins only)",
			Description: shownToStrangers() + "\n" +
				"This computer publishes again each hour after a change. The cluster must\n" +
				"be public: pinfold policy set public=true",
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "stop", Usage: "stop publishing"},
				yesFlag("do not ask"),
			},
			Action: withPeer(statePublish),
		}, {
			Name: "import", Usage: "add the items of an export from pinfold or ipfs-cluster", ArgsUsage: "FILE",
			Description: "Checks the whole FILE first, and changes nothing if a line is wrong. Existing\n" +
				"items keep their options. If it is interrupted, you can run it again. With -,\n" +
				"reads standard input, and skips wrong lines. FILE can also be the\n" +
				"/ipns/ name or the CID of a published list.\n\n" +
				"Pins from ipfs-cluster stay on the Kubos that have them. The members say which\n" +
				"old peer each one was. If one cannot, name it with --old-peer.\n\n" +
				"Example: pinfold state import --dry-run pins.jsonl",
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "dry-run", Usage: "show what would change, without changing it"},
				&cli.BoolFlag{Name: "replace", Usage: "overwrite the options of existing items"},
				&cli.BoolFlag{Name: "partial", Usage: "skip invalid lines and import the others"},
				&cli.StringSliceFlag{Name: "old-peer", Usage: "`ID=MEMBER` says who has the Kubo of a peer of ipfs-cluster, and ID=none that it is gone; can be repeated"},
				fromFlag(),
			},
			Action: stateImport,
		}, takeOverCommand(), {
			Name: "info", Usage: "show the heads and the history of the pinset's CRDT",
			Action: withPeer(stateInfo),
		}, {
			Name: "compact", Usage: "replace the history by a snapshot of the pinset",
			Description: "This needs an answer from every member and from the steward, even if the steward\n" +
				"has been away for long. Nobody has to stop working.\n" +
				"`pinfold state info` shows who has not answered. If a member will not return, an\n" +
				"admin can remove it with `pinfold peers evict NAME`.",
			Action: withPeer(stateCompact),
		}},
	}
}

func stateInfo(c *cli.Context, running *restclient.Client) error {
	info, err := running.Get(c.Context, api.GetState)
	if err != nil {
		return err
	}

	var steward rights.Steward
	if info.Next != nil {
		if steward, err = running.Get(c.Context, rights.GetSteward); err != nil {
			return err
		}
	}
	return show(c, info, func(c *cli.Context, info pinset.StateInfo) { printState(c.App.Writer, info, steward) })
}

func printState(out io.Writer, info pinset.StateInfo, steward rights.Steward) {
	t := tableTo(out)
	t.Row("items", fmt.Sprint(info.Pins))
	t.Row("digest", pinset.ShortDigest(info.Digest))
	history := count(info.Blocks, "change")
	if info.Epoch > 0 {
		history += " since the last snapshot"
	}

	label := "heads"
	for _, head := range info.Heads {
		t.Row(label, head.String())
		label = ""
	}
	t.Row("history", history)
	t.Row("disk space", pinset.FormatSize(info.Bytes))
	t.Row("snapshots", fmt.Sprint(info.Epoch))
	if info.Next == nil {
		t.Row("compaction", nextCompaction(info.Compacting))
		t.Flush()
		return
	}

	t.Row("compaction", "started; confirmed by "+count(len(info.Next.Acknowledged), "member"))
	var waiting []string
	for _, m := range info.Next.Waiting {
		name := cmp.Or(m.Name, m.ID)
		if m.ID == steward.ID.String() {
			name += ", the steward"
		}
		waiting = append(waiting, name)
	}

	if len(waiting) > 0 {
		t.Row("waiting for", strings.Join(waiting, "; "))
	}
	if info.Next.Problem != "" {
		t.Row("problem", info.Next.Problem)
	}
	t.Flush()
}
