package items

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

// Ref names an item, or one of its versions, as a person does.
type Ref struct {
	Name    string  `query:"name" json:"name" required:"true"` // a name, a CID, or an address that was pinned; in GET /resolve, a path can follow a name
	Version string  `query:"version" json:"version,omitempty"` // after a name: the number or the CID of one version; by default, all
	Owner   *string `query:"owner" json:"owner,omitempty"`     // chooses among the items with this name or CID

	AllVersions bool `json:"all_versions,omitempty"` // in an act, a CID stands for all versions of its item, and removing several raises no question
	IsNewest    bool `json:"is_newest,omitempty"`    // an act fails unless this is still the newest version of its item
}

// ResolveQuery contains the parameters of Resolve.
type ResolveQuery struct {
	Ref
	ToChange bool `query:"to-change"` // fail if it can also stand for another item with the same data
	Removed  bool `query:"removed"`   // look among the removed pins instead
}

// Resolved is what a Ref stands for.
type Resolved struct {
	Versions []pinset.Pin `json:"versions"`          // the oldest first
	Path     []byte       `json:"path,omitempty"`    // what follows the name, with its slash, in base64
	Warning  string       `json:"warning,omitempty"` // why the user may mean something else
}

// Resolve finds the pins that a Ref stands for. The error has KindNotFound if there are none.
func (s *Service) Resolve(ctx context.Context, q ResolveQuery) (found Resolved, err error) {
	at, noAddress := pinset.ParseExactAddress(q.Name)
	switch {
	case strings.HasPrefix(pinset.ContentPath(q.Name), "/ipns/"):
		return found, pinset.Invalid("%s is an IPNS name, and this command needs a CID", q.Name).WithHint("to see what the name points to now: ipfs resolve %s", q.Name)
	case noAddress == nil && q.Version != "":
		return found, pinset.Invalid("--version needs the name of an item, because a CID already stands for one version")
	case q.Removed:
		found.Versions, err = s.removedNamed(ctx, q.Ref, false)
	case noAddress != nil:
		found, err = s.resolveName(ctx, q.Ref)
		if err == nil && q.ToChange {
			err = s.checkOnlyItem(ctx, found.Versions[len(found.Versions)-1], q.Owner)
		}
	default:
		found.Versions = make([]pinset.Pin, 1)
		found.Versions[0], err = s.pinAt(ctx, at, q.Ref)
	}
	return found, err
}

// pinsMatching returns the pins that a query selects, and that the caller may see.
func (s *Service) pinsMatching(ctx context.Context, q pinset.PinQuery) (pins []pinset.Pin, err error) {
	q.Owner, q.Owned = api.CallerOf(ctx).Bound()
	for p, err := range s.cluster.QueryPins(ctx, q) {
		if err != nil {
			return nil, err
		}
		pins = append(pins, p)
	}
	return pins, nil
}

// pinAt returns the pin of a CID, or the one that was made of an address with a path. Without an owner, a CID
// stands for the caller's pin, or else for that of a source or a list.
func (s *Service) pinAt(ctx context.Context, at pinset.Address, ref Ref) (pinset.Pin, error) {
	by := api.CallerOf(ctx)
	owner := *cmp.Or(ref.Owner, &by.Owner)
	if at.Path != "" {
		pins, err := s.pinsMatching(ctx, pinset.PinQuery{Address: at.String(), Kind: pinset.AddressPins})
		if len(pins) == 0 {
			return pinset.Pin{}, cmp.Or[error](err, pinset.NotFound("%s is not an item of its own", ref.Name).
				WithHint("leave out the path, or find the CID with: %s", pinset.DoLs.With("--wide", pinset.Name(ref.Name))))
		}
		return pins[max(slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Owner == owner }), 0)], nil
	}

	pins, err := s.cluster.PinsOf(ctx, at.Root)
	_, _, forbidden := by.Listed(ref.Owner)
	if err := cmp.Or(err, forbidden); err != nil {
		return pinset.Pin{}, err
	}
	if ref.Owner == nil && owner == "" {
		own := pinset.DefaultPins(pins)
		if len(own) > 1 {
			return pinset.Pin{}, severalItems(own)
		}
		if found := append(own, slices.DeleteFunc(pins, func(p pinset.Pin) bool { return !isOfSourceOrList(p) })...); len(found) > 0 {
			return found[0], nil
		}
	}
	return s.cluster.PinOrTarget(ctx, at.Root, owner)
}

func isOfSourceOrList(p pinset.Pin) bool {
	return p.Type().Purpose == pinset.PurposeSource || p.Type().Purpose == pinset.PurposeList
}

// checkOnlyItem returns an error if several items have the name and the CID of a pin, and no owner is chosen.
func (s *Service) checkOnlyItem(ctx context.Context, p pinset.Pin, owner *string) error {
	pins, err := s.cluster.PinsOf(ctx, p.CID)
	same := slices.DeleteFunc(pinset.DefaultPins(api.CallerOf(ctx).VisiblePins(pins)), func(o pinset.Pin) bool { return o.Name != p.Name })
	if owner == nil && len(same) > 1 {
		return severalItems(same)
	}
	return err
}

func severalItems(pins []pinset.Pin) error {
	var lines strings.Builder
	for _, p := range pins {
		how := "pinned by its CID or by a program"
		if p.IsPersonal() {
			how = "added from files"
		}
		fmt.Fprintf(&lines, "\n  %q, %s on %s: --owner %q", p.Title(), how, p.Created.Local().Format("2006-01-02 15:04"), p.Owner)
	}
	return pinset.Errorf(pinset.KindConflict, "nothing was changed: %d items have the same data:%s", len(pins), lines.String()).
		WithHint("run the command again with the --owner of the one you mean, or with its name if that differs")
}

// maxTypedName is the size in bytes above which a text is no name, even if all of it is escaped.
const maxTypedName = 8 * pinset.MaxName

// resolveName resolves NAME[/PATH].
func (s *Service) resolveName(ctx context.Context, ref Ref) (found Resolved, err error) {
	matching := func(pattern string) ([]pinset.Pin, error) { return s.pinsMatching(ctx, pinset.PinQuery{Name: pattern}) }
	typed := strings.Trim(strings.TrimPrefix(ref.Name, "/ipfs/"), "/")

	// A name can contain slashes, so try the whole path first, and then shorter beginnings of it.
	var named []pinset.Pin
	for _, respell := range []bool{false, true} {
		for name := typed; name != "" && len(named) == 0; name = name[:max(strings.LastIndexByte(name, '/'), 0)] {
			if len(name) > maxTypedName {
				continue
			}
			if named, err = itemNamed(name, respell, ref.Owner, matching); err != nil {
				return found, err
			}
			found.Path = []byte(typed[len(name):])
		}
	}
	if len(named) == 0 {
		return found, s.unknownName(ctx, ref.Name)
	}

	// A name that only older versions have stands for these alone. That gets a warning, because it also
	// happens when somebody edits an item while another member renames it.
	last := named[len(named)-1]
	item, err := s.cluster.ItemWith(ctx, last)
	if err != nil {
		return found, err
	}
	if item.Name != last.Name {
		found.Warning = fmt.Sprintf("%q is the name of an older version. The newest one is %s", last.Name, cmp.Or(item.Name, "unnamed"))
		item.Versions = named
	}
	found.Versions, err = chosenVersion(item.Versions, ref.Version)
	return found, err
}

// itemNamed returns the pins of the item with a name, the oldest first, or none. It prefers an owner. It returns an error if
// there are several whose newest versions have different CIDs. Names that are printed alike count as the same.
// With respell, it looks for another spelling of the accents; see spelling.Names.
func itemNamed(name string, respell bool, owner *string, matching func(pattern string) ([]pinset.Pin, error)) ([]pinset.Pin, error) {
	pattern := spelling.NamePattern(name)
	switch plain, isUnfinished := strings.CutSuffix(pattern, pinset.UnfinishedSuffix); {
	case respell && !spelling.CanVary(name):
		return nil, nil
	case respell:
		pattern = spelling.FixedPrefix(spelling.Unescape(name)) + "*"
	case isUnfinished:
		pattern = plain + "*"
	}
	pins, err := matching(pattern)
	if respell {
		stored := spelling.Names{}
		for _, p := range pins {
			stored.Add(p.Title())
		}
		name = stored.Find(name)
	}

	all := pinset.GroupItems(slices.DeleteFunc(pins, func(p pinset.Pin) bool { return spelling.Unescape(p.Title()) != spelling.Unescape(name) }))
	isChosen := func(p pinset.Pin) bool { return owner != nil && p.Owner == *owner }
	hasChosen := func(it pinset.Item) bool { return slices.ContainsFunc(pinsOfItem(it), isChosen) }
	endsInChosen := func(it pinset.Item) bool { return len(it.Versions) > 0 && isChosen(it.Newest()) }
	for _, is := range []func(pinset.Item) bool{hasChosen, endsInChosen} {
		if slices.ContainsFunc(all, is) {
			all = slices.DeleteFunc(all, func(it pinset.Item) bool { return !is(it) })
		}
	}

	var cids []string
	var chosen []pinset.Pin
	for _, it := range all {
		versions := pinsOfItem(it)
		if newest := versions[len(versions)-1].CID.String(); !slices.Contains(cids, newest) {
			cids = append(cids, newest)
		}
		if chosen == nil || pinset.UserOf(versions[0].Owner) == pinset.UserOf(*cmp.Or(owner, new(""))) {
			chosen = versions
		}
	}
	if len(cids) > 1 {
		return nil, pinset.Errorf(pinset.KindConflict, "%d items have the name %q:\n  %s", len(cids), name, strings.Join(cids, "\n  ")).
			WithHint("use the CID of the one you mean. To rename it: %s", pinset.DoPinAdd.With("CID", "--owner", shell.Text(`""`), "--name", "NAME"))
	}
	return chosen, err
}

// pinsOfItem returns the versions of an item, or else its placeholders.
func pinsOfItem(it pinset.Item) []pinset.Pin {
	if len(it.Versions) == 0 {
		return it.Unfinished
	}
	return it.Versions
}

// chosenVersion returns only the version with a number or a CID, or all for "".
func chosenVersion(versions []pinset.Pin, which string) ([]pinset.Pin, error) {
	if which == "" {
		return versions, nil
	}
	k, _ := cid.Decode(which) // no version has an invalid CID
	chosen := slices.DeleteFunc(slices.Clone(versions), func(v pinset.Pin) bool { return strconv.Itoa(v.VersionNumber()) != which && !pinset.SameCID(v.CID, k) })

	name := versions[0].Name
	hint := pinset.DoPinVersions.With(pinset.Name(name))
	switch len(chosen) {
	case 0:
		return nil, pinset.NotFound("%q has no version %s", name, which).WithHint("%s", hint)
	case 1:
		return chosen, nil
	}
	return nil, pinset.Errorf(pinset.KindConflict, "%q has %d versions with the number %s", name, len(chosen), which).WithHint("name one by its CID. To list them: %s", hint)
}

// unknownName returns the error for a name that no pin has. It can still be that of a list, or of an
// entry of a list that had several addresses. An error of the search only costs the better message.
func (s *Service) unknownName(ctx context.Context, name string) error {
	first, _, _ := strings.Cut(name, "/")
	list, _ := pinset.PurposeList.NameOf(first)
	_, isBound := api.CallerOf(ctx).Bound()
	for _, err := range s.cluster.QueryPins(ctx, pinset.PinQuery{Owner: pinset.ListOwner + list, Owned: true}) {
		if err == nil && !isBound {
			return pinset.NotFound("%q is a list, and this command needs the name or the address of one row", list).
				WithHint("to see the rows: %s\nTo remove them all: %s", pinset.DoListShow.With(list), pinset.DoListRm.With(pinset.Name(list)))
		}
	}

	var longer []string
	pins, _ := s.pinsMatching(ctx, pinset.PinQuery{Prefix: name + "/"})
	for _, p := range pins[:min(len(pins), 5)] {
		longer = append(longer, strconv.Quote(p.Name))
	}
	slices.Sort(longer)

	hint := pinset.Advise("list your items with: %s", pinset.DoPinLs)
	if len(longer) > 0 {
		hint = pinset.Advise("give a whole name, such as %s", strings.Join(slices.Compact(longer), " or "))
	}
	return pinset.NotFound("%q is neither a CID nor the name of an item", name).WithHint("%s", hint)
}
