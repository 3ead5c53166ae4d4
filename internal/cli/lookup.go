package cli

import (
	"net/url"
	gopath "path"
	"slices"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// selection contains the options that choose among the items with a name, and among their versions.
type selection struct {
	owner   *string
	version string
}

// selectionOf returns the options --owner and --version of a command.
func selectionOf(c *cli.Context) (s selection) {
	if c.IsSet("owner") {
		s.owner = new(c.String("owner"))
	}
	if c.IsSet("version") {
		s.version = strconv.Itoa(c.Int("version"))
	}
	return s
}

// ownerFlag returns the flag --owner, which sets s.owner.
func (s *selection) ownerFlag() cli.Flag {
	f := ownerFlag()
	f.Action = func(_ *cli.Context, owner string) error {
		s.owner = &owner
		return nil
	}
	return f
}

// versionFlag returns the flag --version, which sets s.version.
func (s *selection) versionFlag() cli.Flag {
	f := versionFlag()
	f.Action = func(_ *cli.Context, n int) error {
		s.version = strconv.Itoa(n)
		return nil
	}
	return f
}

func (s selection) ref(arg string) items.Ref {
	return items.Ref{Name: arg, Version: s.version, Owner: s.owner}
}

// findVersions returns CID[/PATH] for an argument. If that begins with a name, it also returns the versions that
// the name stands for, the oldest first. The path then begins with the CID of the last one.
func findVersions(c *cli.Context, running *restclient.Client, q items.ResolveQuery) (string, []pinset.Pin, error) {
	if a, err := pinset.ParseExactAddress(q.Name); err == nil && q.Version == "" { // reading by CID needs no pinset
		return a.String(), nil, nil
	}
	found, err := resolve(c, running, q)
	if err != nil {
		return "", nil, err
	}
	return found.Versions[len(found.Versions)-1].CID.String() + string(found.Path), found.Versions, nil
}

// toRead returns the query for an item that a command reads. Of several with the same data, any will do.
func (s selection) toRead(arg string) items.ResolveQuery { return items.ResolveQuery{Ref: s.ref(arg)} }

// toChange returns the query for an item that a command changes, and so must know.
func (s selection) toChange(arg string) items.ResolveQuery {
	return items.ResolveQuery{Ref: s.ref(arg), ToChange: true}
}

// findCIDs returns the CIDs of a command's arguments; see findPinned.
func findCIDs(c *cli.Context, running *restclient.Client) ([]cid.Cid, error) {
	var out []cid.Cid
	for _, arg := range c.Args().Slice() {
		id, versions, err := findPinned(c, running, arg)
		if err != nil {
			return nil, err
		}
		warnOfConflicts(c, running, itemOf(versions))
		out = append(out, id)
	}
	return out, nil
}

// findPinned is like findVersions for a command that works on pins. An address with a path stands
// for the pin that was made of it, so nothing has to be fetched to find that.
func findPinned(c *cli.Context, running *restclient.Client, arg string) (cid.Cid, []pinset.Pin, error) {
	q := selectionOf(c).toRead(arg)
	if id := parseCID(arg); id.Defined() && q.Version == "" {
		return id, nil, nil
	}
	versions, err := findItem(c, running, q)
	if err != nil {
		return cid.Undef, nil, err
	}
	return versions[len(versions)-1].CID, versions, nil
}

// findItem returns the pins that a query without a path in an item stands for.
func findItem(c *cli.Context, running *restclient.Client, q items.ResolveQuery) ([]pinset.Pin, error) {
	found, err := resolve(c, running, q)
	if len(found.Path) > 0 {
		return nil, pinset.NotFound("%s is not an item of its own", q.Name).WithHint("leave out the path, or find the CID with: %s", pinset.DoLs.With("--wide", pinset.Name(q.Name)))
	}
	return found.Versions, err
}

func resolve(c *cli.Context, running *restclient.Client, q items.ResolveQuery) (items.Resolved, error) {
	found, err := running.Call(c.Context, items.Resolve, q)
	if found.Warning != "" {
		printProblem(c.App.ErrWriter, "warning", found.Warning)
	}
	return found, err
}

// pinsAt returns the pins that were made of an address with a path, and none for other arguments.
func pinsAt(c *cli.Context, running *restclient.Client, arg string) (pins []pinset.Pin, err error) {
	if at, err := pinset.ParseExactAddress(arg); err != nil || at.Path == "" {
		return nil, nil
	}
	_, err = forEach(running.QueryPins(c.Context, url.Values{"address": {arg}}, nil), func(p pinset.Pin) error {
		pins = append(pins, p)
		return nil
	})
	return pins, err
}

// parseCID returns the CID of an address without a path, and cid.Undef for everything else.
func parseCID(arg string) cid.Cid {
	id, _ := pinset.ParseRoot(arg)
	return id
}

// isIPNS reports whether an argument is the address of an IPNS name.
func isIPNS(arg string) bool { return strings.HasPrefix(pinset.ContentPath(arg), "/ipns/") }

// baseName returns the name under which the data of an argument is saved.
func baseName(arg string) string {
	if a, err := pinset.ParseExactAddress(arg); err == nil && strings.Contains(arg, "://") {
		name := a.String()
		if readings := a.Readings(); gopath.Ext(readings[len(readings)-1].Path) != "" { // as in 1.png#top, but not in W#5.png
			name = readings[len(readings)-1].Path
		} else if decoded, err := url.PathUnescape(name); err == nil {
			name = decoded
		}
		return gopath.Base(name)
	}
	name, _ := pinset.PurposeList.NameOf(arg)
	return gopath.Base(name)
}

// findPathAndItem replaces the name of a pin at the beginning of a path by its CID, and then also returns its item.
// Of a URL or a pinned address, it returns the reading that exists.
func findPathAndItem(c *cli.Context, running *restclient.Client, arg string) (string, pinset.Item, error) {
	path, versions, err := findVersions(c, running, selectionOf(c).toRead(arg))
	item := itemOf(versions)
	warnOfConflicts(c, running, item)
	at, _ := pinset.ParseExactAddress(arg) // a name has no further readings
	if err != nil || len(at.Readings()) == 1 {
		return storedPath(c, running, path), item, err
	}

	pins, err := pinsAt(c, running, arg)
	if pinset.KindOf(err) == pinset.KindUnavailable { // reading by CID needs no pinset
		err = nil
	}
	isStored := func(p pinset.Pin) bool { return p.At().V1() == at.V1() }
	at.IsURL = at.IsURL || slices.ContainsFunc(pins, isStored)
	at = at.Existing(func(path string) error {
		_, err := running.Stat(c.Context, path)
		return err
	})
	return storedPath(c, running, at.String()), item, err
}
