package cli

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// Several items can have the same CID. Commands that read can use any of them. Commands that change
// or remove one must know which.

// isOwnPin reports whether a pin belongs to the owner in the option --owner, or to the default owner.
func isOwnPin(c *cli.Context, p pinset.Pin) bool {
	return pinset.UserOf(p.Owner) == pinset.UserOf(c.String("owner"))
}

// itemsOf returns the default owner's pins of a CID, or else that of a source. It returns none if
// the user has chosen an owner, or if the peer does not answer.
func itemsOf(c *cli.Context, running *restclient.Client, id cid.Cid) []pinset.Pin {
	if c.IsSet("owner") {
		return nil
	}
	s, err := running.Status(c.Context, id, true)
	if err != nil || len(s.Pins) == 0 {
		return nil
	}
	items := pinset.DefaultPins(s.Pins)
	if len(items) == 0 && s.Pins[0].Type().Purpose == pinset.PurposeSource {
		return s.Pins[:1]
	}
	return items
}

// checkOnlyItem returns an error if several items have the name and the CID of a pin.
func checkOnlyItem(c *cli.Context, running *restclient.Client, p pinset.Pin) error {
	items := slices.DeleteFunc(itemsOf(c, running, p.CID), func(o pinset.Pin) bool { return o.Name != p.Name })
	if len(items) > 1 {
		return severalItems(items)
	}
	return nil
}

func severalItems(items []pinset.Pin) error {
	var lines strings.Builder
	for _, p := range items {
		how := "pinned by its CID or by a program"
		if p.IsPersonal() {
			how = "added from files"
		}
		fmt.Fprintf(&lines, "\n  %s, %s on %s: --owner %q", pinName(p), how, p.Created.Local().Format("2006-01-02 15:04"), p.Owner)
	}
	return pinset.Errorf(pinset.KindConflict, "nothing was changed: %d items have the same data:%s", len(items), lines.String()).
		WithHint("run the command again with the --owner of the one you mean, or with its name if that differs")
}

// findItemToChange returns the pin that a name or a CID stands for. It is zero if the default owner
// has no pin of the CID.
func findItemToChange(c *cli.Context, running *restclient.Client, arg string) (pinset.Pin, error) {
	id, versions, err := findPinned(c, running, arg)
	if err != nil {
		return pinset.Pin{}, err
	}
	if n := len(versions); n > 0 {
		return versions[n-1], checkOnlyItem(c, running, versions[n-1])
	}

	items := itemsOf(c, running, id)
	if len(items) > 1 {
		return pinset.Pin{}, severalItems(items)
	}
	return append(items, pinset.Pin{})[0], nil
}

// pinTarget is an argument of `pinfold pin add`.
type pinTarget struct {
	path     string
	versions []pinset.Pin // the item that the user has named, and so wants to change; nil for a CID
}

func findPinTarget(c *cli.Context, running *restclient.Client, arg string) (pinTarget, error) {
	path, versions, err := findVersions(c, running, arg)
	if at, _ := pinset.ParseExactAddress(arg); at.IsURL {
		path = at.InRequest()
	}
	if err != nil || len(versions) == 0 {
		return pinTarget{path: path}, err
	}

	path = storedPath(c, running, path)
	newest := versions[len(versions)-1]
	if newest.Type().Purpose == pinset.PurposeSource && !c.IsSet("owner") {
		fmt.Fprintf(c.App.ErrWriter, "pinfold: warning: %q follows a source, so this makes a separate item that gets no new versions\n", newest.Name)
		fmt.Fprintln(c.App.ErrWriter, inCluster(c.App, "pinfold: hint: to change the options of a source, add it again: pinfold follow add"))
	}
	if strings.Contains(path, "/") || !isOwnPin(c, newest) {
		return pinTarget{path: path}, nil
	}
	return pinTarget{path, versions}, checkOnlyItem(c, running, newest)
}

// options adds the parameters that say which pin of the CID the request is about.
func (t pinTarget) options(given url.Values) url.Values {
	options := maps.Clone(given)
	if n := len(t.versions); n > 0 && pinset.UserOf(t.versions[n-1].Owner) == "" {
		options.Del("owner")
		if owner := t.versions[n-1].Owner; owner != "" {
			options.Set("owner", owner)
		}
	} else if !options.Has("owner") {
		options.Set("separate", "true")
	}
	return options
}
