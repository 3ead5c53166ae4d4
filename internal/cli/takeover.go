package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/takeover"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

func takeOverCommand() *cli.Command {
	return &cli.Command{
		Name: "take-over", Usage: "manage the pins that ipfs-cluster has made on Kubo", ArgsUsage: "FILE",
		Description: "Run this on each member, after you have stopped ipfs-cluster and imported its\n" +
			"export FILE. It takes over the pins that were allocated to the old peer and have\n" +
			"no name on Kubo, and lists the others. pinfold can then remove these pins, and\n" +
			"they count towards the space that you lend. It asks first. If it is\n" +
			"interrupted, run it again.\n\n" +
			"Example: pinfold state take-over --dry-run cluster.json",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "show what would change, without changing it"},
			yesFlag("do not ask"),
			&cli.StringFlag{Name: "old-dir", Usage: "`DIR` of the old peer (default: ~/.ipfs-cluster)"},
			&cli.StringFlag{Name: "old-peer", Usage: "`ID` of the old peer, if you cannot read its directory"},
			&cli.StringFlag{Name: "old-api", Usage: "`HOST:PORT` of its API (default: 127.0.0.1:9094)"},
		},
		Action: withPeer(takeOver),
	}
}

// takeOverReport is the result of `state take-over`.
type takeOverReport struct {
	DryRun bool              `json:"dry_run"`
	Taken  uint64            `json:"taken"`
	Bytes  uint64            `json:"bytes"`
	Spare  uint64            `json:"spare"` // how many of the taken pins are assigned to other members
	Ours   uint64            `json:"ours"`
	Absent uint64            `json:"absent"`
	Left   []pinset.TakeOver `json:"left"`
}

func takeOver(c *cli.Context, running *restclient.Client) error {
	q, pins, err := pinsToTakeOver(c, running)
	if err != nil {
		return err
	}

	q.DryRun = true
	report := takeOverReport{DryRun: true, Left: []pinset.TakeOver{}}
	if pins, err = report.add(c, running, q, pins); err != nil {
		return err
	}
	if report.DryRun = c.Bool("dry-run"); report.DryRun || len(pins) == 0 {
		return show(c, report, printTakeOver)
	}

	listed := 0
	if !c.Bool("yes") {
		if ok, err := confirmTakeOver(c, report); !ok {
			return err
		}
		listed = len(report.Left)
	}

	q.DryRun = false
	report.Taken = 0
	report.Spare = 0
	if _, err := report.add(c, running, q, pins); err != nil { // only the pins that the user has agreed to
		return pinset.Errorf(pinset.KindOf(err), "stopped after %s: %w", count(report.Taken, "pin"), err).WithHint("no data is lost; run the command again")
	}

	report.Left = report.Left[listed:]
	return show(c, report, printTakeOver)
}

// pinsToTakeOver returns the request without its pins, and all pins that it may take over.
func pinsToTakeOver(c *cli.Context, running *restclient.Client) (q takeover.Request, pins []pinset.PinObject, err error) {
	q.OldAPI = cmp.Or(c.String("old-api"), "127.0.0.1:9094")
	if q.Peer, err = stoppedOldPeer(c); err != nil {
		return q, nil, err
	}
	pins, err = readOldPins(c.Context, c.Args().First(), q.Peer)
	return q, pins, err
}

func confirmTakeOver(c *cli.Context, plan takeOverReport) (bool, error) {
	plan.DryRun = true
	if !c.Bool("json") {
		printTakeOver(c, plan)
	}
	if asker(c) == nil {
		return false, pinset.Invalid("nothing was changed, because pinfold cannot ask you without a terminal").WithHint("to take over %s, add --yes", count(plan.Taken, "pin"))
	}

	warning := "pinfold may then remove these pins from Kubo, even if you have also pinned the same CID yourself, without a name. ipfs-cluster must not run again."
	fmt.Fprintln(c.App.ErrWriter, wrap(warning, 0))
	return agrees(c, fmt.Sprintf("Take over %s?", count(plan.Taken, "pin"))), nil
}

// add sends pins to the peer, and counts the outcomes. It returns the pins that are taken over.
func (r *takeOverReport) add(c *cli.Context, running *restclient.Client, q takeover.Request, pins []pinset.PinObject) (taken []pinset.PinObject, err error) {
	done := 0
	step := "taking over"
	if q.DryRun {
		step = "checking"
	}
	bar := newProgressBar(c, step, -1)
	defer bar.Clear()
	running.Notify = nil // the bar says that the peer is busy

	for part := range slices.Chunk(pins, 50) { // the size of a request is limited
		q.Pins = slices.Clone(part)
		for i := range q.Pins {
			q.Pins[i].Name = ""
		}

		for out, err := range running.Stream(c.Context, takeover.Run, q) {
			if err != nil {
				return nil, err
			}
			switch out.Name = pins[done].Name; out.Outcome {
			case pinset.PinTaken:
				taken = append(taken, pins[done])
				r.Taken++
				r.Bytes += out.Bytes
				if out.Spare {
					r.Spare++
				}
			case pinset.PinOurs:
				r.Ours++
			case pinset.PinAbsent:
				r.Absent++
			default:
				r.Left = append(r.Left, out)
			}

			done++
			bar.countItems(done, len(pins))
		}
	}
	return taken, nil
}

// readOldPins reads the output of `ipfs-cluster-service state export` or `ipfs-cluster-ctl
// --enc=json pin ls`. It keeps only what the peer needs, and of the allocations only the old peer.
func readOldPins(ctx context.Context, path string, old peer.ID) (pins []pinset.PinObject, err error) {
	f, err := openFile(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	for in := json.NewDecoder(wait.Reader(ctx, f)); ; {
		var p pinset.PinObject
		switch err := in.Decode(&p); {
		case err == io.EOF && len(pins) > 0:
			return pins, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil, p.CID == "", p.Type == "": // pinfold's own export begins with a line without a CID
			return nil, pinset.Invalid("%s is not a list of ipfs-cluster's pins: cannot read pin number %d", path, len(pins)+1).
				WithHint("ipfs-cluster-service state export > cluster.json")
		}
		p.Allocations = slices.DeleteFunc(p.Allocations, func(id peer.ID) bool { return id != old })
		pins = append(pins, pinset.PinObject{CID: p.CID, Name: p.Name, Type: p.Type, Mode: p.Mode, Min: p.Min, Max: p.Max, Allocations: p.Allocations})
	}
}

// stoppedOldPeer returns the ID of the ipfs-cluster peer. It fails if the peer's directory shows
// that it is running.
func stoppedOldPeer(c *cli.Context) (peer.ID, error) {
	dir := cmp.Or(c.String("old-dir"), takeover.OldDir())
	lock := filepath.Join(dir, "cluster.lock")
	if _, err := os.Stat(lock); err == nil {
		return "", pinset.Errorf(pinset.KindConflict, "ipfs-cluster is still running, and could remove the pins again").
			WithHint("stop ipfs-cluster-service, and make sure that it does not start again. If it has crashed, delete %s", lock)
	}
	if text := c.String("old-peer"); text != "" {
		id, err := peer.Decode(text)
		return id, pinset.Wrap(pinset.KindInvalid, err, "--old-peer %s", text)
	}

	id, err := takeover.PeerIn(dir)
	if err != nil {
		return "", pinset.Invalid("cannot read the ID of the old peer: %v", err).WithHint("name its directory with --old-dir DIR, or its ID with --old-peer ID")
	}
	return id, nil
}

func printTakeOver(c *cli.Context, r takeOverReport) {
	out := c.App.Writer
	byReason := map[string][]pinset.TakeOver{}
	for _, p := range r.Left {
		byReason[p.Reason] = append(byReason[p.Reason], p)
	}

	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		fmt.Fprintln(out, wrap("left alone, because "+reason+":", 0))
		for _, p := range byReason[reason] {
			fmt.Fprintf(out, "  %s  %s\n", p.CID, p.Name)
		}
	}

	if r.DryRun {
		fmt.Fprintf(out, "%s would be taken over, and count towards the space that you lend\n", count(r.Taken, "pin"))
	} else {
		fmt.Fprintf(out, "%s taken over (%s)\n", count(r.Taken, "pin"), pinset.FormatSize(r.Bytes))
	}
	if r.Spare > 0 {
		fmt.Fprintf(out, "%d of them assigned to other members, and kept here until those confirm theirs\n", r.Spare)
	}
	if r.Ours > 0 {
		fmt.Fprintf(out, "%d already managed by pinfold\n", r.Ours)
	}
	if r.Absent > 0 {
		fmt.Fprintf(out, "%d not pinned on this Kubo\n", r.Absent)
	}
}
