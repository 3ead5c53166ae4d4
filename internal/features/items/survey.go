package items

import (
	"cmp"
	"context"
	"slices"
	"unicode/utf8"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

// survey has what the withdrawals of one item find in its versions. It searches these once for all of them.
type survey struct {
	*Service
	item      pinset.Item
	withdrawn pinset.Withdrawals
	found     []folders.Traces // for each version

	removed []history.Removed
	inTrash map[string]folders.Traces // by the keys of the removed versions whose data a member has
}

// survey searches an item. removed can have the versions of other items, too.
func (s *Service) survey(ctx context.Context, it pinset.Item, withdrawn pinset.Withdrawals, removed []history.Removed) *survey {
	v := &survey{Service: s, item: it, withdrawn: withdrawn, found: s.cfg.Folders.Search(ctx, withdrawn, it.Versions), inTrash: map[string]folders.Traces{}}
	v.removed = slices.DeleteFunc(slices.Clone(removed), func(r history.Removed) bool { return !r.Pin.BelongsTo(it.Key) })

	stored := pinsOf(v.removed, (*history.Removed).IsStored)
	for i, t := range s.cfg.Folders.Search(ctx, withdrawn, stored) {
		v.inTrash[stored[i].Key()] = t
	}
	return v
}

func hasTrace(t folders.Traces, withdrawal string) bool {
	return slices.ContainsFunc(t.Found, func(trace folders.Trace) bool { return trace.Withdrawal == withdrawal })
}

// describe also returns the versions that can have the content, about which the members must be asked.
func (v *survey) describe(ctx context.Context, w pinset.Withdrawal) (d Withdrawal, suspects []cid.Cid) {
	d = Withdrawal{
		ID: w.ID, Item: cmp.Or(v.item.Name, w.Name), ItemID: w.Item.ID, Path: w.Path, By: w.By, At: w.At, Files: len(w.Files), OnlyPath: w.OnlyPath, Kept: w.Kept,
		Left: v.left(ctx, w.ID), Replaced: []pinset.Pin{}, Earlier: []pinset.Pin{}, Others: []Trace{}, Strangers: v.strangers(),
	}
	if !utf8.ValidString(w.Path) {
		d.RawPath = []byte(w.Path)
	}

	for _, p := range d.Left.Having {
		suspects = append(suspects, p.CID)
	}
	for _, r := range v.removed {
		t, wasSearched := v.inTrash[r.Pin.Key()]
		switch fateOf(r, w.ID, t, wasSearched) {
		case isClear:
			continue
		case isReplaced:
			d.Replaced = append(d.Replaced, r.Pin)
		case isEarlier:
			d.Earlier = append(d.Earlier, r.Pin)
		}
		suspects = append(suspects, r.Pin.CID)
	}

	d.OnlyEarlier = v.nameOnlyFiles(ctx, d.Earlier, slices.Concat(v.item.Versions, d.Replaced))
	return d, suspects
}

// fate says what a removed version has to do with one withdrawal.
type fate uint8

const (
	isClear    fate = iota // it lacks the content
	isSuspect              // it is in no trash here, or cannot be read. A member that is offline can have it
	isReplaced             // a withdrawal has replaced it, and a trash has it
	isEarlier              // it has the content, and was removed for another reason
)

func fateOf(r history.Removed, withdrawal string, t folders.Traces, wasSearched bool) fate {
	has := r.Pin.Withdrawal() == withdrawal || hasTrace(t, withdrawal)
	switch {
	case !has && wasSearched && t.Err == nil:
		return isClear
	case !has, len(r.Holders) == 0: // the latter is at most garbage
		return isSuspect
	case r.Pin.Withdrawal() != "":
		return isReplaced
	}
	return isEarlier
}

func (s *Service) strangers() string {
	switch {
	case s.members.Authority().Policy().Public:
		return "the cluster is public, so volunteers and strangers may have it. Volunteers let it go some time after the next published list"
	case !s.cfg.MembersOnly():
		return "strangers who knew its CID could fetch it, and may have it"
	}
	return ""
}

// nameOnlyFiles names what some versions have, others lack, and nobody has withdrawn.
func (v *survey) nameOnlyFiles(ctx context.Context, versions, others []pinset.Pin) string {
	ctx, cancel := context.WithTimeout(ctx, onlyFilesTime)
	defer cancel()
	var paths []string
	for _, version := range versions {
		added, edited, err := v.onlyWantedIn(ctx, version, others, v.withdrawn)
		if err != nil {
			return "files that could not be compared with the other versions"
		}
		paths = slices.Concat(paths, added, edited)
	}

	slices.Sort(paths)
	paths = slices.Compact(paths)
	return pinset.NamePaths(paths, len(paths))
}

// left describes the versions from which one of the withdrawals takes something.
func (v *survey) left(ctx context.Context, id string) Left {
	left := Left{Newest: v.item.Newest(), Having: []pinset.Pin{}}
	var inParts []pinset.Pin
	for i, t := range v.found {
		version := v.item.Versions[i]
		if t.Err != nil {
			left.Unread = append(left.Unread, version.VersionNumber())
		}
		if !hasTrace(t, id) {
			continue
		}

		left.Having = append(left.Having, version)
		if version.IsSplit() {
			inParts, left.InParts = append(inParts, version), append(left.InParts, version.VersionNumber())
		}
		if next, err := cid.Decode(version.ReplacedBy()); err == nil {
			status, _ := v.cfg.Status(ctx, next, false) // after an error, nobody is named
			for _, h := range status.Holdings {
				if h.Assigned && h.Status != pinset.StatusPinned && !slices.Contains(left.WaitsFor, h.Peer) {
					left.WaitsFor = append(left.WaitsFor, h.Peer)
				}
			}
		}
	}

	if left.Removable = v.removable(ctx, inParts); len(left.Removable) > 0 {
		goes := func(p pinset.Pin) bool { return pinset.Item{Versions: left.Removable}.Index(p) >= 0 }
		left.OnlyThere = v.nameOnlyFiles(ctx, left.Removable, slices.DeleteFunc(slices.Clone(v.item.Versions), goes))
	}
	return left
}

// removable returns those of some versions that the newest one includes, if that has nothing withdrawn, and is safe.
func (v *survey) removable(ctx context.Context, versions []pinset.Pin) []pinset.Pin {
	if len(versions) == 0 || !v.found[len(v.found)-1].IsClear() {
		return nil
	}
	newest := v.item.Newest()
	if answer, err := v.cfg.Answer(ctx, newest.CID, false); err != nil || answer.State != pinset.StateSafe {
		return nil
	}
	return slices.DeleteFunc(versions, func(p pinset.Pin) bool { return !newest.Includes(p) })
}
