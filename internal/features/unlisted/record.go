package unlisted

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	labelBatch = 1000            // number of names that are recorded together
	lastRecord = 2 * time.Second // how long a peer that stops may still record changes
	retryTime  = time.Minute
)

// keepRecording records the changes of the pinset next to the blocks.
func (fd *Finder) keepRecording(ctx context.Context) error {
	var recorded []pinset.Pin // the split pins that were in the pinset at the last success
	for changes := (pinset.Changes{Rescan: true}); ; {
		began := time.Now()
		err := errors.Join(fd.recordNames(ctx, changes), fd.recordSplitPins(ctx, &recorded))
		wait.Signal(fd.changed)
		if err == nil {
			_ = wait.Sleep(ctx, min(pauseFactor*time.Since(began), time.Second))
			changes, err = fd.cfg.Feed.Next(ctx)
		}
		if ctx.Err() != nil {
			fd.recordLast(ctx, changes, &recorded)
			return ctx.Err()
		}
		if err != nil {
			fd.cfg.Log.Debug("cannot record the names of the pins next to the blocks, will retry", "err", err)
			_ = wait.Sleep(ctx, retryTime)
		}
	}
}

// recordLast records the changes that are left when ctx has ended. The next start makes up for errors.
func (fd *Finder) recordLast(ended context.Context, changes pinset.Changes, recorded *[]pinset.Pin) {
	more := fd.cfg.Feed.Pending()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ended), lastRecord)
	defer cancel()
	_ = fd.recordSplitPins(ctx, recorded)
	_ = fd.recordNames(ctx, pinset.Changes{CIDs: slices.Concat(changes.CIDs, more.CIDs)})
}

// recordNames tells the embedded node the names of the changed pins.
func (fd *Finder) recordNames(ctx context.Context, changes pinset.Changes) error {
	if fd.cfg.Folder == nil {
		return nil
	}
	pins := fd.cfg.State.Pins(ctx, "")
	if !changes.Rescan {
		pins = func(yield func(pinset.Pin, error) bool) { fd.yieldPinsOf(ctx, changes.CIDs, yield) }
	}

	names := map[cid.Cid]string{}
	for p, err := range pins {
		if err != nil {
			return err
		}
		c := pinset.V1(p.CID)
		if p.Name == "" || !p.Type().KeepsDAG() || names[c] != "" {
			continue
		}
		if len(names) == labelBatch {
			if err := fd.cfg.Folder.Label(ctx, names); err != nil {
				return err
			}
			clear(names)
		}
		names[c] = p.Name
	}
	return fd.cfg.Folder.Label(ctx, names)
}

func (fd *Finder) yieldPinsOf(ctx context.Context, cids []cid.Cid, yield func(pinset.Pin, error) bool) {
	for _, c := range cids {
		pins, err := fd.cfg.State.PinsOf(ctx, c)
		if err != nil {
			yield(pinset.Pin{}, err)
			return
		}
		for _, p := range pins {
			if !yield(p, nil) {
				return
			}
		}
	}
}

// recordSplitPins writes the finished split pins to the disk, unless they are the same as in
// recorded. A pin that is missing from the pinset stays there while the node has its manifest.
func (fd *Finder) recordSplitPins(ctx context.Context, recorded *[]pinset.Pin) error {
	current, err := fd.cfg.SplitPins(ctx)
	current = slices.DeleteFunc(current, func(p pinset.Pin) bool { return p.Manifest == "" })
	slices.SortFunc(current, func(a, b pinset.Pin) int { return strings.Compare(a.Key(), b.Key()) })
	if err != nil || slices.EqualFunc(current, *recorded, func(a, b pinset.Pin) bool { return reflect.DeepEqual(a, b) }) {
		return err
	}

	byManifest := map[string]pinset.Pin{}
	earlier, err := blockdir.ReadSplitPins(fd.cfg.Dir)
	if _, isUnreadable := errors.AsType[*fs.PathError](err); isUnreadable { // a damaged file is replaced, but not one that the disk may read later
		return err
	}

	for _, p := range earlier {
		if fd.mayHaveManifest(ctx, p) {
			byManifest[p.Manifest] = p
		}
	}

	for _, p := range current {
		byManifest[p.Manifest] = p
	}
	all := slices.SortedFunc(maps.Values(byManifest), func(a, b pinset.Pin) int { return strings.Compare(a.Manifest, b.Manifest) })
	if err := blockdir.WriteSplitPins(fd.cfg.Dir, all); err != nil {
		return err
	}

	*recorded = current
	return nil
}

func (fd *Finder) mayHaveManifest(ctx context.Context, p pinset.Pin) bool {
	manifest, err := cid.Decode(p.Manifest)
	if err != nil {
		return false
	}
	_, err = fd.cfg.Node.LocalBlock(ctx, manifest)
	return err == nil || pinset.KindOf(err) != pinset.KindNotFound
}
