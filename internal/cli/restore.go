package cli

import (
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// removedOptions are the options that select removed pins.
type removedOptions struct {
	selection
	name, since, by string
}

func (o *removedOptions) flags() []cli.Flag {
	return append(o.pinFlags(), &cli.StringFlag{Name: "by", Usage: "only items that the member `NAME` has removed", Destination: &o.by})
}

// pinFlags returns the flags that also select pins which are not removed.
func (o *removedOptions) pinFlags() []cli.Flag {
	return []cli.Flag{
		o.ownerFlag(),
		&cli.StringFlag{Name: "name", Usage: "only items with this `NAME`; NAME* matches the beginning", Destination: &o.name},
		&cli.StringFlag{Name: "since", Usage: "only items made (or removed) after `TIME`, as in 2h (two hours ago) or 2027-01-31T12:00:00Z", Destination: &o.since},
	}
}

// selects reports whether the options or some arguments select anything.
func (o *removedOptions) selects(args []string) bool {
	return len(args) > 0 || o.name+o.since+o.by != ""
}

// query returns the query for the removed pins that the options and some arguments select.
func (o *removedOptions) query(c *cli.Context, running *restclient.Client, args []string) (q history.Query, err error) {
	q = history.Query{Name: o.name, Owner: o.owner}
	for _, arg := range args {
		if id := parseCID(arg); id.Defined() {
			q.CIDs = append(q.CIDs, id)
			continue
		}
		found, err := resolve(c, running, items.ResolveQuery{Ref: o.ref(arg), Removed: true})
		if err != nil {
			return q, err
		}
		for _, p := range found.Versions {
			q.Keys = append(q.Keys, p.Key())
		}
	}

	if o.by != "" {
		if q.By, err = memberOrFormer(c, running, o.by); err != nil {
			return q, err
		}
	}
	if o.since != "" {
		q.Since, err = api.ParsePast(o.since, time.Now())
	}
	return q, pinset.Wrap(pinset.KindInvalid, err, "--since")
}

// restoreOptions are the options of `pinfold pin restore`.
type restoreOptions struct {
	removedOptions
	all, yes bool
}

func restoreCommand() *cli.Command {
	var o restoreOptions
	return &cli.Command{
		Name: "restore", Usage: "bring removed items back", ArgsUsage: "[CID …]",
		Description: "Restores items by CID, by name, by the time of their removal, or all. A member\n" +
			"knows the items that were removed since it joined, for the retention time in\n" +
			"`pinfold policy show`. The data stays for 7 days: see `pinfold trash`.\n" +
			"A name stands for the versions that the item's latest removal has taken.\n\n" +
			"Example: pinfold pin restore --since 2h",
		Flags: append(o.flags(), &cli.BoolFlag{Name: "all", Usage: "restore every removed item", Destination: &o.all},
			&cli.BoolFlag{Name: "yes", Usage: "do not ask if a share link opens again", Destination: &o.yes}),
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			return restore(c, running, o, c.Args().Slice())
		}),
	}
}

func restore(c *cli.Context, running *restclient.Client, o restoreOptions, args []string) (err error) {
	if o.selects(args) == o.all {
		return pinset.Invalid("pin restore: give CIDs, --name, --since, --by or --all").WithHint("list removed items with: pinfold pin ls --removed")
	}
	act := items.Act{Action: items.Restore, Removed: history.RestoreQuery{All: o.all}}
	if act.Removed.Query, err = o.query(c, running, nil); err != nil {
		return err
	}
	for _, arg := range args {
		act.Items = append(act.Items, o.ref(arg))
	}
	if _, err := planAct(c, running, &act, o.yes); err != nil {
		return err
	}

	missing := 0
	_, err = forEach(running.Stream(c.Context, items.DoAct, api.BodyOf(act)), func(r items.Done) error {
		if r.Missing {
			missing++
		}
		return printRestored(c, r)
	})
	if err == nil && missing > 0 {
		return pinset.NotFound("the data of %s is missing", count(missing, "item")).
			WithHint("pinfold fetches it if a member returns with it, or if another IPFS node has it. Otherwise add the files again. To watch: pinfold status --filter short")
	}
	return err
}

func printRestored(c *cli.Context, r items.Done) (err error) {
	p := r.Pin.Pin
	name := pinName(p)
	if r.ItemStayed {
		name = pinset.NameVersions(name, p.VersionNumber())
	}

	switch {
	case c.Bool("json"):
		err = printJSON(c, p)
	case r.Warning == "":
		_, err = fmt.Fprintf(c.App.Writer, "restored %s\n  %s\n", name, shownAddress(p))
	case !r.Missing:
		_, err = fmt.Fprintf(c.App.Writer, "restored %s\n  %s\n  %s\n", name, shownAddress(p), wrap(r.Warning, 2))
	default:
		_, err = fmt.Fprintf(c.App.Writer, "pinned %s again\n  %s\n  %s\n", name, shownAddress(p), wrap(r.Warning, 2))
	}
	return err
}
