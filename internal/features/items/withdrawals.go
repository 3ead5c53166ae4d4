package items

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

// Left says how far a withdrawal is out of the versions of its item.
type Left struct {
	Newest pinset.Pin   `json:"newest,omitzero"`
	Having []pinset.Pin `json:"having"`           // the versions that still have it, the oldest first; those with notes.replaced_by are about to go
	Unread []int        `json:"unread,omitempty"` // numbers of the versions that could not be read

	WaitsFor []peer.ID `json:"waits_for,omitempty"` // members whose copies of a replacement are missing
}

// Withdrawal says where withdrawn content remains.
type Withdrawal struct {
	ID       string        `json:"id"`
	Item     string        `json:"item"` // its name
	ItemID   pinset.ItemID `json:"item_id"`
	Path     string        `json:"path"`
	RawPath  []byte        `json:"raw_path,omitempty"` // only if path is not UTF-8
	By       peer.ID       `json:"by"`
	At       time.Time     `json:"at"`
	Files    int           `json:"files"`               // number of different files that are recognised under any name
	OnlyPath bool          `json:"only_path,omitempty"` // whether there were too many files to remember their content
	Kept     string        `json:"kept,omitempty"`      // names the item's other files with the same content, which its maker has kept
	Left     Left          `json:"left"`

	Replaced    []pinset.Pin `json:"replaced"`               // the versions that it has replaced, and that a member has in its trash
	Earlier     []pinset.Pin `json:"earlier"`                // versions with its content that were removed for other reasons, and that a member has in its trash
	OnlyEarlier string       `json:"only_earlier,omitempty"` // names the other files that only these have

	Holders []peer.ID `json:"holders"` // members that still have such a version, also in their trash or as garbage
	Erased  []peer.ID `json:"erased"`  // members that have answered that they have none
	Unknown []peer.ID `json:"unknown"` // all other members

	Others     []Trace `json:"others"`                // the same content in other items, at most 20
	MoreOthers int     `json:"more_others,omitempty"` // number of those that others leaves out
	Unsearched int     `json:"unsearched,omitempty"`  // number of items that could not be searched in time
	Strangers  string  `json:"strangers,omitempty"`   // says who else may have it
}

// Trace is a file that the cluster keeps.
type Trace struct {
	Item    string `json:"item"` // its name, or else its CID
	Version int    `json:"version"`
	CID     string `json:"cid"`               // of that version
	Path    string `json:"path"`              // empty if the version is that file
	Removed bool   `json:"removed,omitempty"` // whether the version is in the trash
}

const maxTraces = 20

// Withdrawals lists the withdrawals, the oldest first.
func (s *Service) Withdrawals(ctx context.Context, q WithdrawalQuery) ([]Withdrawal, error) {
	all, err := pinset.ReadWithdrawals(ctx, s.cfg.State)
	all = slices.DeleteFunc(all, func(w pinset.Withdrawal) bool { return q.Item != "" && w.Item.ID.String() != q.Item })
	if len(all) == 0 {
		return []Withdrawal{}, err
	}
	removed, err := s.removedVersions(ctx, pinset.ItemKey{})
	if err != nil {
		return nil, err
	}

	out := make([]Withdrawal, len(all))
	for i, w := range all {
		if out[i], err = s.describe(ctx, w, all.Of(w.Item), removed); err != nil {
			return nil, err
		}
	}
	return out, s.findInOthers(ctx, all, out, removed, q.Search)
}

// describe searches with all withdrawals of the item, because the results for these are known already.
func (s *Service) describe(ctx context.Context, w pinset.Withdrawal, ofItem pinset.Withdrawals, removed []history.Removed) (Withdrawal, error) {
	item, err := pinset.FindItem(ctx, s.cfg.State, w.Item)
	d := Withdrawal{ID: w.ID, Item: cmp.Or(item.Name, w.Name), ItemID: w.Item.ID, Path: w.Path, By: w.By, At: w.At, Files: len(w.Files), OnlyPath: w.OnlyPath, Kept: w.Kept,
		Left: s.left(ctx, item, ofItem, w.ID), Replaced: []pinset.Pin{}, Earlier: []pinset.Pin{}, Others: []Trace{}}
	if !utf8.ValidString(w.Path) {
		d.RawPath = []byte(w.Path)
	}
	switch {
	case s.members.Authority().Policy().Public:
		d.Strangers = "the cluster is public, so volunteers and strangers may have it. Volunteers let it go some time after the next published list"
	case !s.cfg.MembersOnly():
		d.Strangers = "strangers who knew its CID could fetch it, and may have it"
	}

	// A version whose data is gone here cannot be read, and a member that is offline can have it.
	var suspects []cid.Cid
	for _, v := range d.Left.Having {
		suspects = append(suspects, v.CID)
	}
	removed = slices.DeleteFunc(slices.Clone(removed), func(r history.Removed) bool { return !r.Pin.BelongsTo(w.Item) })
	stored := pinsOf(removed, (*history.Removed).IsStored)
	found := s.cfg.Folders.Search(ctx, ofItem, stored)
	for _, r := range removed {
		i := pinset.Item{Versions: stored}.Index(r.Pin)
		switch has := i >= 0 && hasTrace(found[i], w.ID); {
		case len(r.Holders) == 0 && (has || r.Pin.Withdrawal() == w.ID): // it is at most garbage
		case r.Pin.Withdrawal() == w.ID || has && r.Pin.Withdrawal() != "":
			d.Replaced = append(d.Replaced, r.Pin)
		case has:
			d.Earlier = append(d.Earlier, r.Pin)
		case i >= 0 && found[i].Err == nil:
			continue
		}
		suspects = append(suspects, r.Pin.CID)
	}

	d.OnlyEarlier = s.nameOnlyFiles(ctx, d.Earlier, slices.Concat(item.Versions, d.Replaced), ofItem)
	d.Holders, d.Erased = s.cfg.History.AskAbout(ctx, suspects)
	if len(d.Left.Having)+len(d.Left.Unread) > 0 {
		d.Erased = []peer.ID{}
	}
	d.Unknown = slices.DeleteFunc(append([]peer.ID{}, s.members.IDs()...), func(id peer.ID) bool { return slices.Contains(d.Holders, id) || slices.Contains(d.Erased, id) })
	return d, err
}

func hasTrace(t folders.Traces, withdrawal string) bool {
	return slices.ContainsFunc(t.Found, func(trace folders.Trace) bool { return trace.Withdrawal == withdrawal })
}

// nameOnlyFiles names what some versions have, others lack, and nobody has withdrawn.
func (s *Service) nameOnlyFiles(ctx context.Context, versions, others []pinset.Pin, withdrawn pinset.Withdrawals) string {
	ctx, cancel := context.WithTimeout(ctx, onlyFilesTime)
	defer cancel()
	var paths []string
	for i, t := range s.cfg.Folders.Search(ctx, withdrawn, versions) {
		added, edited, err := s.onlyIn(ctx, versions[i], others)
		if err != nil {
			return "files that could not be compared with the other versions"
		}
		goes := t.Paths()
		paths = append(paths, slices.DeleteFunc(append(added, edited...), func(path string) bool { return withdrawn.Covers(path) || slices.Contains(goes, path) })...)
	}

	slices.Sort(paths)
	paths = slices.Compact(paths)
	return pinset.NamePaths(paths, len(paths))
}

// left describes the versions from which one of some withdrawals takes something.
func (s *Service) left(ctx context.Context, item pinset.Item, all pinset.Withdrawals, id string) Left {
	left := Left{Newest: item.Newest(), Having: []pinset.Pin{}}
	for i, t := range s.cfg.Folders.Search(ctx, all, item.Versions) {
		v := item.Versions[i]
		if t.Err != nil {
			left.Unread = append(left.Unread, v.VersionNumber())
		}
		if !hasTrace(t, id) {
			continue
		}

		left.Having = append(left.Having, v)
		if next, err := cid.Decode(v.ReplacedBy()); err == nil {
			status, _ := s.cfg.Status(ctx, next, false) // after an error, nobody is named
			for _, h := range status.Holdings {
				if h.Assigned && h.Status != pinset.StatusPinned && !slices.Contains(left.WaitsFor, h.Peer) {
					left.WaitsFor = append(left.WaitsFor, h.Peer)
				}
			}
		}
	}
	return left
}

// LeftAt describes the versions of an item that have a path.
func (s *Service) LeftAt(ctx context.Context, at api.FolderChange) (Left, error) {
	item, _, err := s.cluster.FindVersion(ctx, at.CID, &at.Owner)
	if err != nil {
		return Left{}, err
	}
	if s.cluster.Privacy().IsPrivate(item) { // the results of earlier searches would tell which paths it has
		if err := s.checkMayOpen(ctx, item); err != nil {
			return Left{}, err
		}
	}
	return s.leftAt(ctx, item.Key, at.Path)
}

func (s *Service) leftAt(ctx context.Context, key pinset.ItemKey, path string) (Left, error) {
	path, invalid := folders.PathToChange(path)
	item, err := pinset.FindItem(ctx, s.cfg.State, key)
	if err := cmp.Or(invalid, err); err != nil || path == "" {
		return Left{}, cmp.Or[error](err, pinset.Invalid("path: missing"))
	}
	return s.left(ctx, item, pinset.Withdrawals{pinset.Withdrawal{Item: key, Path: path}.Knowing(item.Versions)}, ""), ctx.Err()
}

// findInOthers fills in the fields about other items, which it searches for at most some time.
func (s *Service) findInOthers(ctx context.Context, all pinset.Withdrawals, out []Withdrawal, removed []history.Removed, most time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	search := func(item pinset.Item, isRemoved bool) {
		versions := slices.DeleteFunc(item.Versions, func(v pinset.Pin) bool { return v.Withdrawal() != "" })
		found := []folders.Traces{{Err: cmp.Or[error](limited.Err(), pinset.ErrPrivate)}}
		if limited.Err() == nil && !s.cluster.Privacy().IsPrivate(item) {
			found = s.cfg.Folders.Search(limited, all, versions)
		}
		for i, w := range all {
			if w.Item != item.Key && len(w.Files) > 0 {
				out[i].noteOthers(versions, found, isRemoved)
			}
		}
	}

	for item, err := range pinset.Items(s.cfg.State.QueryPins(ctx, pinset.PinQuery{})) {
		if err != nil {
			return err
		}
		search(item, false)
	}
	for _, item := range pinset.GroupItems(pinsOf(removed, (*history.Removed).IsStored)) {
		search(item, true)
	}
	return nil
}

// noteOthers names the newest version that has each path.
func (d *Withdrawal) noteOthers(versions []pinset.Pin, found []folders.Traces, isRemoved bool) {
	if slices.ContainsFunc(found, func(t folders.Traces) bool { return t.Err != nil }) {
		d.Unsearched++
	}
	isNamed := map[string]bool{}
	for i, t := range slices.Backward(found) {
		for _, trace := range t.Found {
			switch {
			case trace.Withdrawal != d.ID || isNamed[trace.Path]:
				continue
			case len(d.Others) < maxTraces:
				d.Others = append(d.Others, Trace{versions[i].Title(), versions[i].VersionNumber(), versions[i].CID.String(), trace.Path, isRemoved})
			default:
				d.MoreOthers++
			}
			isNamed[trace.Path] = true
		}
	}
}

// Remains says in sentences without full stops what still has the content, for all front ends.
func (d Withdrawal) Remains(nameOf func(peer.ID) string) (lines []string) {
	say := func(applies bool, format string, args ...any) {
		if applies {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	names := func(ids []peer.ID) string {
		var all []string
		for _, id := range ids {
			all = append(all, nameOf(id))
		}
		return english.WordSeries(slices.Sorted(slices.Values(all)), "and")
	}
	var having []int
	for _, v := range d.Left.Having {
		having = append(having, v.VersionNumber())
	}

	item, left := strconv.Quote(d.Item), d.Left
	say(len(having)+len(left.Unread) == 0 && left.Newest.CID.Defined(), "no version of %s has %q now; the newest is version %d", item, d.Path, left.Newest.VersionNumber())
	say(len(having) > 0, "it is still in %s", pinset.NameVersions(item, having...))
	say(len(left.WaitsFor) > 0, "the old versions go when the new ones have reached %s", names(left.WaitsFor))
	say(len(left.Unread) > 0, "%s could not be read", pinset.NameVersions(item, left.Unread...))
	say(d.OnlyPath, "it had too many files, so only its path is remembered")
	say(d.Kept != "", "the same content was kept in this item as %s, so it is not remembered", d.Kept)
	for _, t := range d.Others {
		say(!t.Removed, "the same content is still in %q, version %d", path.Join(t.Item, t.Path), t.Version)
		say(t.Removed, "the same content is in the trash, in %q, version %d", path.Join(t.Item, t.Path), t.Version)
	}
	say(d.MoreOthers > 0, "it is also in %s of other items", english.Plural(d.MoreOthers, "more file", ""))
	say(d.Unsearched > 0, "%s could not be searched for the same content yet", english.Plural(d.Unsearched, "item", ""))

	say(len(d.Replaced) > 0, "the trash has it in %s", english.Plural(len(d.Replaced), "replaced version", ""))
	say(len(d.Earlier) > 0, "the trash has it in %s removed earlier", english.Plural(len(d.Earlier), "version that was", "versions that were"))
	say(d.OnlyEarlier != "", "only these have %s", d.OnlyEarlier)
	say(len(d.Holders) > 0, "the old versions are not erased by %s", names(d.Holders))
	say(len(d.Holders) > 0 && len(having)+len(d.Replaced)+len(d.Earlier) == 0, "they have left the trash, so they go with the next garbage collection")
	say(len(d.Erased) > 0, "the old versions are erased by %s", names(d.Erased))
	say(len(d.Unknown) > 0, "it is unknown whether %s erased them", names(d.Unknown))
	say(d.Strangers != "", "%s", d.Strangers)
	return lines
}
