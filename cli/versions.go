package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func versionsCommand() *cli.Command {
	return &cli.Command{
		Name: "versions", Usage: "list the versions of an item, or of one of its files", ArgsUsage: "NAME[/PATH]",
		Description: "Adding the same file or folder again makes a new version. A name means the\n" +
			"newest one. For an older one, use its CID, or its number with --version.\n\n" +
			"Examples:\n  pinfold pin versions Photos\n  pinfold pin versions Photos/2019/a.jpg",
		Flags: []cli.Flag{ownerFlag(),
			durationFlag("compare", 30*time.Second, "spend at most this `TIME` on finding out what has changed, as in 5m")},
		Action: withPeer(listVersions),
	}
}

func versionFlag() cli.Flag {
	return &cli.IntFlag{Name: "version", Usage: "use version `N` of the name, as `pinfold pin versions` lists it", DefaultText: "none"}
}

func allVersionsFlag(usage string) cli.Flag { return &cli.BoolFlag{Name: "all-versions", Usage: usage} }

func listVersions(c *cli.Context, running *client.Client) error {
	at, err := findFileQuery(c, running)
	if err != nil {
		return err
	}
	if at.Path != "" {
		return listFileVersions(c, running, at)
	}

	q := cluster.VersionQuery{CID: at.CID, Owner: at.Owner, Compare: c.Duration("compare")}
	versions, err := client.Call(c.Context, running, cluster.ListVersions, q)
	if err != nil {
		return err
	}

	return show(c, versions, func(c *cli.Context, versions []cluster.Version) {
		for i, v := range versions {
			what := "changes unknown"
			if i == 0 {
				what = "oldest version"
			} else if v.Changes != nil {
				what = v.Changes.String()
			}

			fmt.Fprintf(c.App.Writer, "%3d  %s  %10s  %s\n     %s\n", i+1, v.Pin.Created.Local().Format("2006-01-02 15:04"), cmp.Or(size(v.Size), "-"), what, v.Pin.CID)
			if v.Apart {
				fmt.Fprintln(c.App.Writer, "     the newest version lacks these changes; to keep both, use: pinfold web")
			}
			if !v.Pin.ExpireAt.IsZero() {
				fmt.Fprintf(c.App.Writer, "     expires on %s\n", v.Pin.ExpireAt.Local().Format("2006-01-02 15:04"))
			}
		}
	})
}

const mergeHint = "to keep the files of both, open the item on the web page: pinfold web"

// warnOfApart says so if the newest of an item's versions lacks the changes of another one.
func warnOfApart(c *cli.Context, versions []pinset.Pin) {
	apart := cluster.ApartVersions(versions)
	for _, n := range apart {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("the newest version of %q lacks the changes of version %d, which was made at the same time", versions[0].Name, n))
	}
	if len(apart) > 0 {
		printProblem(c.App.ErrWriter, "hint", mergeHint)
	}
}

// checkNotApart refuses to remove any version while one is apart. That one can have the only copy
// of a file, and without the versions around it, pinfold may no longer see that it is apart.
func checkNotApart(c *cli.Context, running *client.Client, p pinset.Pin) error {
	versions, err := client.Call(c.Context, running, cluster.ListVersions, cluster.VersionQuery{CID: p.CID, Owner: &p.Owner})
	if err != nil {
		return err
	}
	for i, v := range versions {
		if v.Apart {
			return pinset.Errorf(pinset.KindConflict, "nothing was removed: the newest version of %q lacks the changes of version %d", p.Name, i+1).
				WithHint(mergeHint + ". To remove the version anyway, add --force")
		}
	}
	return nil
}

// chosenVersion returns only the version in the option --version, or all without this option.
func chosenVersion(c *cli.Context, versions []pinset.Pin) ([]pinset.Pin, error) {
	if !c.IsSet("version") {
		return versions, nil
	}
	n, name := c.Int("version"), versions[0].Name
	if n < 1 || n > len(versions) {
		return nil, pinset.NotFound("%q has %s, so there is no version %d", name, count(len(versions), "version"), n).WithHint("pinfold pin versions %q", name)
	}
	return versions[n-1 : n], nil
}

// rename gives pins the name in the option --name.
func rename(c *cli.Context, running *client.Client, pins []pinset.Pin) error {
	for _, p := range pins {
		options := url.Values{"merge": {"true"}, "name": {c.String("name")}, "owner": {p.Owner}}
		if p.Owner == "" && !c.IsSet("owner") {
			options.Del("owner")
		}
		if _, err := running.PinWith(c.Context, p.CID.String(), options); err != nil {
			return err
		}
	}
	return nil
}

// findRemovals returns the pins that an argument of `pinfold pin rm` stands for. It asks before it
// returns several versions.
func findRemovals(c *cli.Context, running *client.Client, arg string) ([]pinset.Removal, error) {
	path, versions, err := findVersions(c, running, arg)
	if err != nil {
		return nil, err
	}

	id, err := onlyCID(arg, path)
	if err != nil {
		return nil, err
	}

	owner := c.String("owner")
	if len(versions) == 0 {
		if versions, err = pinsToRemove(c, running, id); err != nil {
			return nil, err
		}
	} else if err := checkOnlyItem(c, running, versions[len(versions)-1]); err != nil {
		return nil, err
	}
	if c.IsSet("version") && !c.Bool("force") {
		if err := checkNotApart(c, running, versions[0]); err != nil {
			return nil, err
		}
	}
	if len(versions) > 1 && !c.Bool("all-versions") {
		name := versions[0].Name
		if ask := asker(c); ask == nil || !ask(fmt.Sprintf("Remove all %d versions of %q?", len(versions), name)) {
			return nil, pinset.Errorf(pinset.KindConflict, "nothing was removed: %q has %d versions", name, len(versions)).
				WithHint("add --all-versions to remove all, or --version N to remove one. To list them: pinfold pin versions %q", name)
		}
	}

	var removals []pinset.Removal
	for _, p := range versions {
		r := pinset.Removal{CID: p.CID, Owner: owner}
		if isOwnPin(c, p) || !c.IsSet("owner") && strings.HasPrefix(p.Owner, pinset.FollowOwner) {
			r.Owner = p.Owner
		}
		removals = append(removals, r)
	}
	return removals, nil
}

// pinsToRemove returns the pins that a CID stands for in `pinfold pin rm`: all versions with
// --all-versions, and otherwise one pin. That is a source's pin if nobody else has pinned the CID.
func pinsToRemove(c *cli.Context, running *client.Client, id cid.Cid) (pins []pinset.Pin, err error) {
	var owner *string
	if c.IsSet("owner") {
		owner = new(c.String("owner"))
	} else if s, err := running.Status(c.Context, id, true); err == nil && len(s.Pins) > 0 {
		items := pinset.DefaultPins(s.Pins)
		if len(items) > 1 {
			return nil, severalItems(items)
		}
		if first := append(items, s.Pins...)[0]; pinset.IsReservedOwner(first.Owner) {
			owner = &first.Owner
		}
	}
	if !c.Bool("all-versions") {
		return []pinset.Pin{{CID: id, Owner: *cmp.Or(owner, new(""))}}, nil
	}

	versions, err := client.Call(c.Context, running, cluster.ListVersions, cluster.VersionQuery{CID: id, Owner: owner})
	for _, v := range versions {
		pins = append(pins, v.Pin)
	}

	if err == nil && len(pins) == 0 {
		err = pinset.NotFound("%s is not pinned", id)
	}
	return pins, err
}

// newestOnly returns the value of the API's query parameter newest.
func newestOnly(c *cli.Context) string { return strconv.FormatBool(!c.Bool("all-versions")) }
