package follow

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// A choice stays with its item when the folder gets another path. But a name does not show that
// a folder is the same one, so its files decide.

// Limits of hasMostOf.
const (
	maxSampled = 1000
	sampleTime = 20 * time.Second
)

var errSampled = errors.New("enough files were compared")

// hasMostOf reports whether a folder has most of a version's visible files, by their paths and sizes.
func (f *Follower) hasMostOf(ctx context.Context, dir string, version pinset.Pin) bool {
	ctx, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()

	var access item.Access
	if version.IsPrivate() {
		access.Who = item.Owner
	}
	all, same := 0, 0
	w := unixfs.Walk{Trees: []dagwalk.Tree{{DAG: f.cfg.Items.Show(ctx, version.CID, access), Root: version.CID}}}
	w.Want = func(entries []*unixfs.Entry) bool { return !pinset.IsHiddenPath(entries[0].Name) }
	w.Visit = func(entries []*unixfs.Entry) error {
		if e := entries[0]; !e.Dir && e.Target == "" {
			all++
			info, err := os.Stat(filepath.Join(dir, filepath.FromSlash(e.Name)))
			if err == nil && !e.Missing && uint64(info.Size()) == e.Size {
				same++
			}
		}
		if all == maxSampled {
			return errSampled
		}
		return nil
	}

	_ = w.Run(ctx) // the files that it has seen decide
	return same > all/2
}

// checkContinues returns an error that wraps pinset.ErrOtherFolder if a person must confirm that the source continues its item.
func (s source) checkContinues(ctx context.Context) error {
	versions, err := s.pins(ctx)
	if err != nil || len(versions) == 0 || s.def.kind() != KindFolder && s.def.kind() != KindMFS {
		return err
	}
	last := versions[len(versions)-1]
	for _, known := range []location{s.local.get(s.name), s.former.get(s.name)} {
		if known.Kind == s.at.Kind && pathKey(known.Path) == pathKey(s.at.Path) {
			return nil
		}
	}

	if err := s.checkTakesWithdrawals(ctx, last); err != nil {
		return err
	}

	hasLink := false
	if s.cfg.HasLatestLink != nil {
		if hasLink, err = s.cfg.HasLatestLink(ctx, last.ItemKey()); err != nil {
			return err
		}
	}
	why := "a share link shows each new version of it"
	if !hasLink {
		if s.def.kind() != KindFolder || s.hasMostOf(ctx, s.at.Path, last) {
			return nil
		}
		why = "this folder lacks most of its files, as far as the members that are online have them"
	}
	return pinset.Errorf(pinset.KindConflict, "the item %q was saved from another folder, and %s", last.Name, why).WithCause(pinset.ErrOtherFolder).
		WithHint("for a new item, choose another name with --name. To continue that one with this folder, add --new-version")
}

// inheritedPatterns returns the patterns that a folder takes from another path of its item. continues is a version
// of that item if the user has said which one it is, and otherwise zero.
func (f *Follower) inheritedPatterns(ctx context.Context, name, path string, continues pinset.Pin) (patterns []string, err error) {
	for _, locations := range []map[string]location{f.chosenFolders(), f.former.all(), f.local.all()} {
		for key, at := range locations {
			from, isPath := strings.CutPrefix(key, "\t")
			if !isPath {
				from = at.Path
			}
			if len(at.Ignore) == 0 || from == "" || pathKey(from) == pathKey(path) {
				continue
			}

			last, err := f.lastVersionOf(ctx, key, at, name)
			if err != nil {
				return nil, err
			}
			_, gone := os.Stat(from)
			switch {
			case !last.CID.Defined():
			case continues.CID.Defined() && last.ItemKey() == continues.ItemKey(),
				!continues.CID.Defined() && (last.Name == name || gone != nil) && f.hasMostOf(ctx, path, last):
				patterns = PatternChange{Ignore: at.Ignore}.over(patterns)
			}
		}
	}
	return patterns, nil
}

// lastVersionOf returns the newest version of the item that a folder or a source in the local files has made, or zero.
func (f *Follower) lastVersionOf(ctx context.Context, key string, at location, name string) (last pinset.Pin, err error) {
	path, isPath := strings.CutPrefix(key, "\t")
	switch {
	case !isPath:
		versions, err := f.source(key, at.definition(f.cfg.Self)).pins(ctx)
		return pinset.Item{Versions: versions}.Newest(), err
	case at.Item != 0:
		item, err := pinset.FindItem(ctx, f.cfg.State, pinset.ItemKey{ID: at.Item})
		return item.Newest(), err
	}

	if _, last, err = f.cfg.Pins.AddedFrom(ctx, name, path); err == nil && !last.CID.Defined() {
		_, last, err = f.cfg.Pins.AddedFrom(ctx, filepath.Base(path), path)
	}
	return last, err
}
