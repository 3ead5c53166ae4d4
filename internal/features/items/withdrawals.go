package items

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

// Left says how far a withdrawal is out of the versions of its item.
type Left struct {
	Newest pinset.Pin   `json:"newest,omitzero"`
	Having []pinset.Pin `json:"having"`           // the versions that still have it, the oldest first; those with notes.replaced_by are about to go
	Unread []int        `json:"unread,omitempty"` // numbers of the versions that could not be read

	WaitsFor []peer.ID `json:"waits_for,omitempty"` // members whose copies of a replacement are missing

	// A version in parts gets no replacement.
	InParts   []int        `json:"in_parts,omitempty"`   // numbers of such versions among those that have it
	Removable []pinset.Pin `json:"removable,omitempty"`  // the same versions, once a later one without it is safe
	OnlyThere string       `json:"only_there,omitempty"` // names the other files that only the removable ones have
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
	all, err := s.cfg.Items.Withdrawals(ctx, item.Caller)
	all = slices.DeleteFunc(all, func(w pinset.Withdrawal) bool { return q.Item != "" && w.Item.ID.String() != q.Item })
	if len(all) == 0 {
		return []Withdrawal{}, err
	}
	removed, err := s.removedVersions(ctx, pinset.ItemKey{})
	if err != nil {
		return nil, err
	}

	out := make([]Withdrawal, len(all))
	suspects := make([][]cid.Cid, len(all))
	surveys := map[pinset.ItemKey]*survey{}
	for i, w := range all {
		if surveys[w.Item] == nil {
			it, err := pinset.FindItem(ctx, s.cfg.State, w.Item)
			if err != nil {
				return nil, err
			}
			surveys[w.Item] = s.survey(ctx, it, all.Of(w.Item), removed)
		}
		out[i], suspects[i] = surveys[w.Item].describe(ctx, w)
	}

	leftovers := s.cfg.History.AskAbout(ctx, slices.Concat(suspects...))
	for i := range out {
		out[i].noteMembers(s.members.IDs(), leftovers, suspects[i])
	}
	return out, s.findInOthers(ctx, all, out, removed, q.Search)
}

// noteMembers says who still has one of the versions that can have the content.
func (d *Withdrawal) noteMembers(members []peer.ID, leftovers history.Leftovers, suspects []cid.Cid) {
	d.Holders, d.Erased = leftovers.Of(suspects)
	if len(d.Left.Having)+len(d.Left.Unread) > 0 {
		d.Erased = []peer.ID{}
	}
	d.Unknown = slices.DeleteFunc(append([]peer.ID{}, members...), func(id peer.ID) bool { return slices.Contains(d.Holders, id) || slices.Contains(d.Erased, id) })
}

// LeftAt describes the versions of an item that have a path.
func (s *Service) LeftAt(ctx context.Context, at api.FolderChange) (Left, error) {
	item, _, err := s.cluster.FindVersion(ctx, at.CID, &at.Owner)
	if err != nil {
		return Left{}, err
	}
	if s.cfg.Privacy.IsPrivate(item) { // the results of earlier searches would tell which paths it has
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
	return s.survey(ctx, item, pinset.Withdrawals{pinset.Withdrawal{Item: key, Path: path}.Knowing(item.Versions)}, nil).left(ctx, ""), ctx.Err()
}

// findInOthers fills in the fields about other items, which it searches for at most some time.
func (s *Service) findInOthers(ctx context.Context, all pinset.Withdrawals, out []Withdrawal, removed []history.Removed, most time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	search := func(item pinset.Item, isRemoved bool) {
		versions := slices.DeleteFunc(item.Versions, func(v pinset.Pin) bool { return v.Withdrawal() != "" })
		found := []folders.Traces{{Err: cmp.Or[error](limited.Err(), pinset.ErrPrivate)}}
		if limited.Err() == nil && !s.cfg.Privacy.IsPrivate(item) {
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
	isUnread := func(t folders.Traces) bool { return t.Err != nil && !errors.Is(t.Err, pinset.ErrPrivate) } // a private item reveals nothing
	if slices.ContainsFunc(found, isUnread) {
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
	say(len(left.InParts) > len(left.Removable), "what is kept in parts cannot be changed, and can be removed when a version without it is safe")
	say(len(left.Removable) > 0, "a later version without it is safe, so what is kept in parts can be removed")
	say(left.OnlyThere != "", "no other version has %s", left.OnlyThere)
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
