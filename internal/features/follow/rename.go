package follow

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// The name of a source is the owner of its pins, and the key of its records, so it never changes. That of its
// item does, and then stands for the source, too.

// rename gives the item of the source a name, and adds that to some changes. The source's own name changes
// nothing, because advice repeats it.
func (s source) rename(ctx context.Context, name string, changes []Change) ([]Change, error) {
	versions, err := s.pins(ctx)
	if err != nil || name == "" || name == s.name || len(versions) == 0 || name == s.itemName(versions) {
		return changes, err
	}
	change := Change{Options{{"name", s.itemName(versions)}}.String(), Options{{"name", name}}.String()}
	return append(changes, change), s.renameItem(ctx, versions[0], name)
}

func (s source) renameItem(ctx context.Context, version pinset.Pin, name string) error {
	item, err := pinset.FindItem(ctx, s.cfg.State, version.ItemKey())
	if err == nil {
		_, err = s.cfg.Pins.Rename(ctx, item.Versions, name)
	}
	return err
}

// keepRenaming returns the versions after a scan. If somebody has renamed those from before it meanwhile,
// the scan's own version gets that name, too.
func (s source) keepRenaming(ctx context.Context, before []pinset.Pin) ([]pinset.Pin, error) {
	versions, err := s.pins(ctx)
	if err != nil || len(before) == 0 {
		return versions, err
	}
	last := before[len(before)-1]
	i := pinset.Item{Versions: versions}.Index(last)
	if i < 0 || versions[i].Name == last.Name || versions[i].Name == s.itemName(versions) {
		return versions, nil
	}

	if err := s.renameItem(ctx, last, versions[i].Name); err != nil {
		return nil, err
	}
	return s.pins(ctx)
}

// stoppedName returns the name for a new source. A stopped one goes by the name that its item has now: that
// continues it, and its first name continues it only from the same path. isChosen says that the user has typed the name.
func (s source) stoppedName(ctx context.Context, isChosen bool) (string, error) {
	defs, err := s.definitions(ctx)
	versions, pinsErr := s.pins(ctx)
	if _, isRunning := defs[s.name]; isRunning || cmp.Or(err, pinsErr) != nil {
		return s.name, cmp.Or(err, pinsErr)
	}

	if len(versions) == 0 {
		for p, err := range s.cfg.State.QueryPins(ctx, pinset.PinQuery{Name: s.name}) {
			name, isOfSource := pinset.PurposeSource.NameOf(p.Owner)
			_, isRunning := defs[name]
			if err != nil || isOfSource && !isRunning && p.Name == s.name && p.PlacementKey != 0 && (isChosen || s.wasSavedHere(ctx, p)) {
				return name, err
			}
		}
	}

	item := s.itemName(versions)
	if former := s.former.get(s.name); item != s.name && (former.Kind == "" || former.Path != s.at.Path) {
		return "", pinset.Errorf(pinset.KindConflict, "the name %q belongs to the stopped source of the item %q", s.name, item).
			WithHint("for a new item, choose another name with --name. To continue that one, add --name %s", shell.Quote(item))
	}
	return s.name, nil
}

// title returns the name of the source's item.
func (s source) title(ctx context.Context) string {
	if !s.def.hasVersions() {
		return s.name
	}
	versions, _ := s.pins(ctx) // after an error, it is that of the source
	return s.itemName(versions)
}

// SourceNamed returns the name of the source that this member means by a name.
func (f *Follower) SourceNamed(ctx context.Context, name string) string {
	defs, _ := f.definitions(ctx) // after an error, the name stays
	return f.sourceNamed(ctx, defs, name)
}

// sourceNamed is like resolveName, and also takes the name of a source's item, unless several have it.
func (f *Follower) sourceNamed(ctx context.Context, defs map[string]Definition, name string) string {
	name = f.resolveName(defs, name)
	if _, exists := defs[name]; exists || f.local.get(name).Kind != "" {
		return name
	}
	found := slices.DeleteFunc(slices.Collect(maps.Keys(defs)), func(other string) bool { return f.source(other, defs[other]).title(ctx) != name })
	if len(found) != 1 {
		return name
	}
	return found[0]
}
