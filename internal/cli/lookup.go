package cli

import (
	"errors"
	"fmt"
	"iter"
	"net/url"
	gopath "path"
	"slices"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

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
	path, versions, err := findVersions(c, running, arg)
	if err != nil {
		return cid.Undef, nil, err
	}
	if id := parseCID(path); id.Defined() {
		return id, versions, nil
	}

	pins, err := pinsAt(c, running, arg)
	if err != nil {
		return cid.Undef, nil, err
	}
	if len(pins) == 0 {
		return cid.Undef, nil, pinset.NotFound("%s is not an item of its own", arg).WithHint("leave out the path, or find the CID with: %s", pinset.DoLs.With("--wide", pinset.Name(arg)))
	}

	isChosen := func(p pinset.Pin) bool { return p.Owner == c.String("owner") }
	p := pins[max(slices.IndexFunc(pins, isChosen), 0)]
	return p.CID, []pinset.Pin{p}, nil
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

// findPath replaces the name of a pin at the beginning of a path by its CID. Of a URL or a pinned
// address, it returns the reading that exists.
func findPath(c *cli.Context, running *restclient.Client, arg string) (string, error) {
	path, _, err := findPathAndItem(c, running, arg)
	return path, err
}

// findPathAndItem is like findPath, and also returns the item, if the argument begins with its name.
func findPathAndItem(c *cli.Context, running *restclient.Client, arg string) (string, pinset.Item, error) {
	path, versions, err := findVersions(c, running, arg)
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

// findVersions is like findPath. If the path begins with a name, it also returns the versions that
// the name stands for: the one in the option --version, or else all, the oldest first. The path
// then begins with the CID of the last one.
func findVersions(c *cli.Context, running *restclient.Client, arg string) (string, []pinset.Pin, error) {
	if isIPNS(arg) {
		return "", nil, pinset.Invalid("%s is an IPNS name, and this command needs a CID", arg).WithHint("to see what the name points to now: ipfs resolve %s", arg)
	}
	if a, err := pinset.ParseExactAddress(arg); err == nil {
		if c.IsSet("version") {
			return "", nil, pinset.Invalid("--version needs the name of an item, because a CID already stands for one version")
		}
		return a.String(), nil, nil
	}

	typed := strings.Trim(strings.TrimPrefix(arg, "/ipfs/"), "/")
	path, versions, err := findNamed(c, running, typed)
	if errors.Is(err, errNoSuchName) {
		named := func(pattern string) iter.Seq2[pinset.Pin, error] {
			return running.QueryPins(c.Context, url.Values{"name": {pattern}}, nil)
		}
		if stored := storedName(typed, named, func(p pinset.Pin) pinset.Pin { return p }); stored != typed {
			path, versions, err = findNamed(c, running, stored)
		}
	}
	if errors.Is(err, errNoSuchName) {
		err = unknownName(c, running, arg)
	}
	return path, versions, err
}

var errNoSuchName = errors.New("no item has this name")

// findNamed is findVersions for a path that begins with a name in its stored spelling.
func findNamed(c *cli.Context, running *restclient.Client, path string) (string, []pinset.Pin, error) {
	for name, below := path, ""; ; { // a name can contain slashes, so try the whole path first, and then shorter beginnings of it
		versions, err := findName(c, name, running.QueryPins(c.Context, url.Values{"name": {namePattern(name)}}, nil))
		if plain, ok := strings.CutSuffix(name, pinset.UnfinishedSuffix); ok && pinset.KindOf(err) == pinset.KindNotFound {
			versions, err = findName(c, name, running.QueryPins(c.Context, url.Values{"name": {namePattern(plain)}}, nil))
		}
		if err == nil {
			versions, err = withRenamedVersions(c, running, versions)
		}
		if err == nil {
			if versions, err = chosenVersion(c, versions); err != nil {
				return "", nil, err
			}
			return versions[len(versions)-1].CID.String() + below, versions, nil
		}
		if pinset.KindOf(err) != pinset.KindNotFound {
			return "", nil, err
		}

		at := strings.LastIndexByte(name, '/')
		if at < 0 {
			return "", nil, errNoSuchName
		}
		name = name[:at]
		below = path[at:]
	}
}

// unknownName returns the error for an argument that names no pin. It can still name a list, or an
// entry of a list that had several addresses.
func unknownName(c *cli.Context, running *restclient.Client, arg string) error {
	if path, _ := findInList(c, running, arg); path != "" { // an error only costs the better message
		list, _ := listfolder.ListOf(path)
		return pinset.NotFound("%q is a list, and this command needs the name or the address of one row", list.Name).
			WithHint("to see the rows: %s\nTo remove them all: %s", pinset.DoListShow.With(list.Name), pinset.DoListRm.With(pinset.Name(list.Name)))
	}

	var longer []string
	for p, err := range running.QueryPins(c.Context, url.Values{"name": {arg + "/*"}, "limit": {"5"}}, nil) {
		if err == nil && strings.HasPrefix(p.Name, arg+"/") {
			longer = append(longer, strconv.Quote(p.Name))
		}
	}
	slices.Sort(longer)

	hint := "list your items with: pinfold pin ls"
	if len(longer) > 0 {
		hint = "give a whole name, such as " + strings.Join(slices.Compact(longer), " or ")
	}
	return pinset.NotFound("%q is neither a CID nor the name of an item", arg).WithHint("%s", hint)
}

// findName returns the versions of the item with the given name, the oldest first. It prefers the
// owner in the option --owner. It returns an error if there is no such item, or if there are
// several whose newest versions have different CIDs. Names that are printed alike count as the same.
func findName(c *cli.Context, name string, pins iter.Seq2[pinset.Pin, error]) ([]pinset.Pin, error) {
	var named []pinset.Pin
	_, err := forEach(pins, func(p pinset.Pin) error {
		if name != "" && unescape(p.Title()) == unescape(name) { // the API treats a * at the end of the name as a wildcard, so it can also return pins with other names
			named = append(named, p)
		}
		return nil
	})

	items := pinset.GroupItems(named)
	isChosen := func(it pinset.Item) bool {
		return slices.ContainsFunc(pinsOfItem(it), func(p pinset.Pin) bool { return p.Owner == c.String("owner") })
	}
	hasNewest := func(it pinset.Item) bool { return it.Newest().CID.Defined() && it.Newest().Owner == c.String("owner") }
	for _, is := range []func(pinset.Item) bool{isChosen, hasNewest} {
		if c.IsSet("owner") && slices.ContainsFunc(items, is) {
			items = slices.DeleteFunc(items, func(it pinset.Item) bool { return !is(it) })
		}
	}

	var found []string
	var item []pinset.Pin
	for _, it := range items {
		versions := pinsOfItem(it)
		if newest := versions[len(versions)-1].CID.String(); !slices.Contains(found, newest) {
			found = append(found, newest)
		}
		if item == nil || isOwnPin(c, versions[0]) {
			item = versions
		}
	}

	switch {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, pinset.NotFound("no item has the name %q", name)
	case len(found) > 1:
		return nil, pinset.Errorf(pinset.KindConflict, "%d items have the name %q:\n  %s", len(found), name, strings.Join(found, "\n  ")).
			WithHint(`use the CID of the one you mean. To rename it: pinfold pin add CID --owner "" --name NAME`)
	}
	return item, nil
}

// pinsOfItem returns the versions of an item, or else its placeholders.
func pinsOfItem(it pinset.Item) []pinset.Pin {
	if len(it.Versions) == 0 {
		return it.Unfinished
	}
	return it.Versions
}

// withRenamedVersions completes the result of findName with the versions that have another name.
// A name that only older versions have stands for these alone. That gets a warning, because it also
// happens when somebody edits an item while another member renames it.
func withRenamedVersions(c *cli.Context, running *restclient.Client, named []pinset.Pin) ([]pinset.Pin, error) {
	last := named[len(named)-1]
	all, err := allVersionsOf(c, running, last.CID, &last.Owner)
	if err != nil {
		return nil, err
	}

	if newest := itemOf(all); newest.Name != last.Name {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("%q is the name of an older version. The newest one is %s", last.Name, pinName(newest.Newest())))
		return named, nil
	}
	return all, nil
}
