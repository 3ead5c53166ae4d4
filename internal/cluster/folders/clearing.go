package folders

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/pinset"
)

// A withdrawal finishes by itself: each member searches the versions that it holds, and a writer replaces them.
// All writers get the same CID, and so one version. The follower of a source does that in package follow.

const clearingRetry = time.Minute // a version arrives some time after its pin

var kindWithdrawnStays = health.Declare(health.Kind{
	Code: "withdrawn-stays", Severity: health.Warning,
	Title:   "{versions} {state} content that was withdrawn",
	Cure:    pinset.Advise("pinfold replaces such a version when enough members are online, unless it was pinned by its CID. Then withdraw the path again. To see what is left: %s", pinset.DoWithdraw),
	Meaning: "a version still has a withdrawn file, or cannot be searched for one",
})

// KeepClear finishes withdrawals until ctx ends.
func (f *Folders) KeepClear(ctx context.Context, feed cluster.Feed) error {
	defer feed.Close()
	report := logs.Retrying(f.cfg.Log, "take withdrawn files out of versions")
	for {
		all, err := f.items.Withdrawals(ctx, item.Owner)
		if err == nil && f.members.CheckWriter() == nil {
			err = f.items.DeleteEnded(ctx)
		}
		var findings []health.Finding
		for i, w := range all {
			if len(all[:i].Of(w.Item)) == 0 {
				found, itemErr := f.keepAnyItemClear(ctx, all.Of(w.Item))
				findings, err = append(findings, found...), cmp.Or(err, itemErr)
			}
		}
		report(ctx, err)
		f.findings.Store(&findings)

		// The maker waits for the old versions to go, which they do as soon as their replacements have their copies.
		idle := time.Hour
		if len(all) > 0 || err != nil {
			idle = clearingRetry
		}
		if len(findings) > 0 && f.items.Self().Is(all[len(all)-1].By) {
			_ = f.cluster.FinishReplacements(ctx) // the cluster's own loop reports the error
			idle = min(max(f.cfg.Clock.Now().Sub(all[len(all)-1].At).Abs()/8, 200*time.Millisecond), idle)
		}
		if err := f.awaitWork(ctx, feed, all, idle); err != nil {
			return err
		}
	}
}

// awaitWork returns when a withdrawal or one of its items may have changed, or after some time.
func (f *Folders) awaitWork(ctx context.Context, feed cluster.Feed, all pinset.Withdrawals, idle time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, idle)
	defer cancel()

	for {
		changes, err := feed.Next(limited)
		switch {
		case limited.Err() != nil:
			return ctx.Err()
		case err != nil:
			return pinset.Wrap(pinset.KindInternal, err, "read changes of the list of items")
		case changes.Records || changes.Rescan:
			return nil
		case len(all) == 0:
			continue
		}
		for _, k := range changes.CIDs {
			pins, _ := f.cfg.State.PinsOf(ctx, k) // after an error, it is time to look
			if len(pins) == 0 || slices.ContainsFunc(pins, func(p pinset.Pin) bool { return len(all.For(p)) > 0 }) {
				return nil
			}
		}
	}
}

// keepAnyItemClear opens a private item only for its owner's own records. Its error can reach the log, so it names no file.
func (f *Folders) keepAnyItemClear(ctx context.Context, all pinset.Withdrawals) ([]health.Finding, error) {
	own := slices.DeleteFunc(slices.Clone(all), func(w pinset.Withdrawal) bool { return !w.IsPrivate() })
	if len(own) == 0 {
		return f.keepItemClear(ctx, all)
	}
	findings, err := f.keepItemClear(f.items.As(ctx, item.Owner), own)
	if err != nil {
		err = pinset.Errorf(pinset.KindOf(err), "a version of the private item %q could not be replaced", own[0].Name)
	}
	return findings, err
}

// keepItemClear does this peer's part for the withdrawals of one item, and returns the warnings about it.
func (f *Folders) keepItemClear(ctx context.Context, all pinset.Withdrawals) (findings []health.Finding, err error) {
	item, versions, err := f.withDrops(ctx, all[0].Item)
	source, _, sourceErr := f.items.KeeperOf(ctx, item.Versions...)
	if err := cmp.Or(err, sourceErr); err != nil {
		return nil, err
	}

	// Searching what others hold costs traffic. But the maker must learn of a version that nobody can read.
	_, isAsked := f.asked.LoadAndDelete(item.Key)
	searchesAll := isAsked || slices.ContainsFunc(all, func(w pinset.Withdrawal) bool { return f.items.Self().Is(w.By) })
	versions = slices.DeleteFunc(versions, func(v pinset.Pin) bool { return !searchesAll && !f.cluster.HasCopy(ctx, v.CID) })

	var having, inParts, unread []int
	hasWork := false
	for i, t := range f.Search(ctx, all, versions) {
		switch v := versions[i]; {
		case len(t.Found) > 0 && v.IsSplit():
			inParts = append(inParts, v.VersionNumber())
		case len(t.Found) > 0:
			having = append(having, v.VersionNumber())
			hasWork = hasWork || v.ReplacedBy() == ""
		case t.Err != nil && f.cfg.Clock.Now().Sub(v.Created).Abs() > clearingRetry:
			unread = append(unread, v.VersionNumber())
		}
	}

	if hasWork && f.members.CheckWriter() == nil {
		unlock := f.cluster.LockItems(pinset.Pin{Item: item.Key.ID})
		isFollowers := func(v pinset.Pin) bool { return v.ItemKey() == item.Key && (source.Follower != "" || source.IsRunning) }
		_, err = f.clear(ctx, all, item, slices.DeleteFunc(versions, isFollowers), false)
		unlock()
	}

	return warnOfWithdrawn(item.Newest().Title(), having, inParts, unread), err
}

// warnOfWithdrawn returns at most one finding, given the numbers of an item's versions.
func warnOfWithdrawn(name string, having, inParts, unread []int) []health.Finding {
	found := func(numbers []int, state string) health.Finding {
		return kindWithdrawnStays.Found(health.Args{"versions": pinset.NameVersions(name, numbers...), "state": state})
	}

	all := slices.Sorted(slices.Values(slices.Concat(having, inParts)))
	state := english.PluralWord(len(all), "still has", "still have")
	switch {
	case len(inParts) > 0:
		return []health.Finding{found(all, state).WithCure(pinset.Advise("a version in parts cannot be changed. Add or scan the folder again, which leaves the file out. "+
			"When that version is safe, withdraw the path again, and pinfold offers to remove the older ones: %s", pinset.DoWithdraw.With("NAME/PATH")))}
	case len(having) > 0:
		return []health.Finding{found(all, state)}
	case len(unread) > 0:
		return []health.Finding{found(unread, "cannot be read, and may have")}
	}
	return nil
}

// Health warns of the versions that have withdrawn content, or cannot be read.
func (f *Folders) Health() []health.Finding {
	return *cmp.Or(f.findings.Load(), new([]health.Finding))
}

// NewestClear returns the newest of an item's versions that has no withdrawn content, or zero. After an error, the
// search goes on in the background.
func (f *Folders) NewestClear(ctx context.Context, versions []pinset.Pin) (pinset.Pin, error) {
	all, err := f.items.Withdrawals(ctx, item.Caller)
	if err != nil {
		return pinset.Pin{}, err
	}
	all = all.Of(versions[0].ItemKey())
	newest := pinset.Item{Versions: versions}.Index(pinset.NewestCleared(all.Unrecorded(versions)))

	for i := newest; i >= 0; i-- {
		switch t := f.Search(ctx, all, versions[max(i-1, 0):i+1])[min(i, 1)]; { // its neighbour shortens the search
		case t.IsClear():
			return versions[i], nil
		case len(t.Found) == 0:
			f.asked.Store(versions[i].ItemKey(), true)
			return pinset.Pin{}, t.Err
		}
	}
	return pinset.Pin{}, nil
}

// WithdrawnIn returns the paths at which a version is known to have something that was withdrawn from its item.
func (f *Folders) WithdrawnIn(ctx context.Context, v pinset.Pin) []string {
	all, _ := f.items.Withdrawals(ctx, item.Caller) // after an error, nothing is known
	t := f.Search(ctx, all.Of(v.ItemKey()), []pinset.Pin{v})[0]
	if t.Err != nil {
		f.asked.Store(v.ItemKey(), true)
	}
	return t.Paths()
}

// SearchWithdrawn returns the withdrawals that take something out of a drop, each with the path at which the drop has that.
func (f *Folders) SearchWithdrawn(ctx context.Context, drop pinset.Pin) (found pinset.Withdrawals, err error) {
	all, err := f.items.Withdrawals(ctx, item.Caller)
	t := f.Search(ctx, all.For(drop), []pinset.Pin{drop})[0]
	for _, path := range t.Paths() {
		found = append(found, pinset.Withdrawal{Path: path})
	}
	return found, cmp.Or(err, t.Err)
}
