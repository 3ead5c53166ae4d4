package folders

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/pinset"
)

// If all sides of a conflict have only added files, under different names, a merge has one right
// result. Every writer that holds the versions makes it. They all get the same CID, and so one version.

const (
	mergeRetry   = 10 * time.Second // time between two attempts while a version is still on its way
	mergeTimeout = 10 * time.Minute // for one item
)

// errNeedsPerson means that a merge could bring back a deleted file, or would have to rename one.
var errNeedsPerson = errors.New("the versions have not only added files")

// MergeAdditions merges concurrent additions to folders until ctx ends. It leaves all other conflicts alone.
func (f *Folders) MergeAdditions(ctx context.Context, feed cluster.Feed) error {
	defer feed.Close()
	m := merger{folders: f, watched: map[pinset.ItemKey]string{}}
	report := logs.Retrying(f.cfg.Log, "merge the files that members have added at the same time")

	for changes := (pinset.Changes{Rescan: true}); ctx.Err() == nil; {
		readErr := m.watch(ctx, changes)
		waits, err := m.mergeWatched(ctx)
		report(ctx, errors.Join(readErr, err))

		idle := time.Hour
		if waits || readErr != nil {
			idle = mergeRetry
		}
		limited, cancel := context.WithTimeout(ctx, idle)
		changes, err = feed.Next(limited)
		isClosed := err != nil && limited.Err() == nil
		cancel()
		if isClosed {
			return pinset.Wrap(pinset.KindInternal, err, "read changes of the list of items")
		}
		changes.Rescan = changes.Rescan || readErr != nil
	}
	return ctx.Err()
}

// merger is the state of MergeAdditions.
type merger struct {
	folders *Folders
	// watched has the items that may have conflicts. The value describes the conflict that was found to
	// need a person, so that its versions are compared only once.
	watched map[pinset.ItemKey]string
}

// watch notes the items that have got a version.
func (m merger) watch(ctx context.Context, changes pinset.Changes) error {
	state := m.folders.cfg.State
	note := func(p pinset.Pin) {
		if len(p.Seen) > 0 && m.watched[p.ItemKey()] == "" {
			m.watched[p.ItemKey()] = ""
		}
	}

	if changes.Rescan {
		for p, err := range state.Pins(ctx, "") {
			if err != nil {
				return err
			}
			note(p)
		}
	}
	for _, k := range changes.CIDs {
		pins, err := state.PinsOf(ctx, k)
		if err != nil {
			return err
		}
		for _, p := range pins {
			note(p)
		}
	}
	return nil
}

// mergeWatched merges what it can. waits is true if another attempt may merge more.
func (m merger) mergeWatched(ctx context.Context) (waits bool, failed error) {
	for key, refused := range m.watched {
		item, err := pinset.FindItem(ctx, m.folders.cfg.State, key)
		if err != nil {
			return true, err
		}
		if len(item.Conflicts) == 0 {
			delete(m.watched, key)
			continue
		}
		conflict := fmt.Sprint(len(item.Versions), item.Conflicts, item.Newest().CID)
		if conflict == refused {
			continue
		}

		if err := m.folders.mergeIfHeld(ctx, item); errors.Is(err, errNeedsPerson) {
			m.watched[key] = conflict
		} else {
			waits = true
			failed = errors.Join(failed, err)
		}
	}
	return waits, failed
}

// mergeIfHeld merges the additions to an item if this peer may write, and holds all sides. For its user's own folder, it fetches them.
func (f *Folders) mergeIfHeld(ctx context.Context, seen pinset.Item) error {
	last := seen.Newest()
	// A client that has pinned CIDs would not know the new one, and never remove it.
	if !last.IsUploaded() || CheckChangeable(last, last.Owner) != nil {
		return errNeedsPerson
	}
	_, missedDisk := splitAt(seen, f.items.Of(seen, item.Access{}).LastFromDisk())
	isElsewhere := func(v pinset.Pin) bool {
		if f.cluster.HasCopy(ctx, v.CID) || len(missedDisk) == 0 {
			return !f.cluster.HasCopy(ctx, v.CID)
		}
		sources, _ := f.cfg.Fetcher.CopySources(ctx, v.CID, pinset.PinOptions{}, f.cluster.Allocate(v)) // no other peer can merge this
		return len(sources) == 0
	}
	if f.members.CheckWriter() != nil || slices.ContainsFunc(seen.Sides(), isElsewhere) {
		return nil
	}

	ctx, cancel := context.WithTimeout(item.FromMembers.Context(ctx), mergeTimeout)
	defer cancel()
	it, unlock, err := f.lockItem(ctx, api.Caller{Owner: last.Owner}, version{last.CID, last.Owner})
	if err != nil {
		return err
	}
	defer unlock()
	if len(it.Conflicts) == 0 || slices.ContainsFunc(it.Sides(), isElsewhere) { // it has changed since it was seen
		return nil
	}

	uploads := new(pinset.PendingUploads)
	_, size, err := f.applyEdit(ctx, uploads, it, f.mergeOnlyAdditions)
	if errors.Is(err, errNeedsPerson) {
		_, size, err = f.applyEdit(ctx, uploads, it, f.mergeOntoDisk)
	}
	uploads.Done(size)
	if errors.Is(err, item.ErrOvertaken) {
		return nil
	}
	return err
}

// mergeOnlyAdditions is like mergeConflicts, but returns errNeedsPerson unless all sides have only added files.
func (f *Folders) mergeOnlyAdditions(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error) {
	sides := item.Sides()
	for i, side := range sides {
		for _, other := range slices.Concat(sides[:i], sides[i+1:]) {
			bases := item.Bases(side, other)
			if len(bases) == 0 {
				return cid.Undef, errNeedsPerson
			}

			for _, base := range bases {
				if err := f.checkOnlyAdded(ctx, base, side); err != nil {
					return cid.Undef, err
				}
			}
		}
	}

	root, err := mergeConflicts(ctx, e, item)
	if pinset.KindOf(err) == pinset.KindInvalid || len(e.Renamed) > 0 {
		return cid.Undef, errNeedsPerson
	}

	// The result decides: nobody is there to miss a file. applyEdit then takes out only withdrawn content.
	for _, side := range sides {
		if err != nil {
			break
		}
		var d dagwalk.Difference
		d, err = dagwalk.Compare(ctx, f.cluster.TreeOf(ctx, side.CID), dagwalk.Tree{DAG: e.DAG(), Root: root})
		if len(d.Removed)+len(d.Changed) > 0 {
			return cid.Undef, errNeedsPerson
		}
	}
	return root, err
}

// checkOnlyAdded returns errNeedsPerson unless a side has all that an earlier version has.
func (f *Folders) checkOnlyAdded(ctx context.Context, base, side pinset.Pin) error {
	d, err := dagwalk.Compare(ctx, f.cluster.TreeOf(ctx, base.CID), f.cluster.TreeOf(ctx, side.CID))
	if pinset.KindOf(err) == pinset.KindInvalid || len(d.Removed)+len(d.Changed)+len(d.RemovedFolders) > 0 {
		return errNeedsPerson
	}
	if err != nil {
		return fmt.Errorf("compare the versions of %q: %w", side.Name, err)
	}
	return nil
}
