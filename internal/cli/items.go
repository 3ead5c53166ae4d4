package cli

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// Several items can have the same CID. Commands that read can use any of them. Commands that change
// or remove one must know which.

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

// findItemToChange returns the pin that a name or a CID stands for. It is zero if a CID has none that the user can see.
func findItemToChange(c *cli.Context, running *restclient.Client, s selection, arg string) (pinset.Pin, error) {
	versions, err := findItem(c, running, s.toChange(arg))
	if kind := pinset.KindOf(err); parseCID(arg).Defined() && (kind == pinset.KindNotFound || kind == pinset.KindForbidden) {
		err = nil // the change itself reports that
	}
	return pinset.Item{Versions: versions}.Newest(), err
}

// pinTarget is an argument of `pinfold pin add`.
type pinTarget struct {
	path     string
	versions []pinset.Pin // the item that the user has named, and so wants to change; nil for a CID
}

// findPinTarget resolves an argument. onlyRenames says that the command has no other option of a pin than --name.
func findPinTarget(c *cli.Context, running *restclient.Client, s selection, arg string, onlyRenames bool) (pinTarget, error) {
	path, versions, err := findVersions(c, running, s.toChange(arg))
	if at, _ := pinset.ParseExactAddress(arg); at.IsURL {
		path = at.InRequest()
	}
	if err != nil || len(versions) == 0 {
		return pinTarget{path: path}, err
	}

	path = storedPath(c, running, path)
	newest := versions[len(versions)-1]
	isFollowed := newest.Type().Purpose == pinset.PurposeSource && s.owner == nil
	isWhole := !strings.Contains(path, "/")
	if isFollowed && isWhole && onlyRenames && s.version == "" {
		return pinTarget{path, versions}, nil
	}
	if isFollowed {
		fmt.Fprintf(c.App.ErrWriter, "pinfold: warning: %q follows a source, so this makes a separate item that gets no new versions\n", newest.Name)
		fmt.Fprintln(c.App.ErrWriter, inCluster(c.App, "pinfold: hint: to change the options of a source, add it again: pinfold follow add"))
	}
	if !isWhole || pinset.UserOf(newest.Owner) != pinset.UserOf(*cmp.Or(s.owner, new(""))) {
		return pinTarget{path: path}, nil
	}
	return pinTarget{path, versions}, nil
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
