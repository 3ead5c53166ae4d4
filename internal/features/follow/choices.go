package follow

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// The local files are the working copy of a folder's patterns. Package privacy has them once more for each item, and in
// the cluster. So they outlive a new key, a new computer, and a data directory from a backup.

// catchUp must come before the patterns are read; see privacy.Service.CatchUp.
func (f *Follower) catchUp(ctx context.Context) error {
	if f.cfg.Privacy == nil {
		return nil
	}
	return f.cfg.Privacy.CatchUp(ctx)
}

func (f *Follower) allChoices() []privacy.Choices {
	if f.cfg.Privacy == nil {
		return nil
	}
	return f.cfg.Privacy.AllChoices()
}

// chosenPatterns returns the patterns of an item.
func (f *Follower) chosenPatterns(id pinset.ItemID) []string {
	if f.cfg.Privacy == nil {
		return nil
	}
	return f.cfg.Privacy.ChoicesOf(id).Ignore
}

// chosenFolders returns the patterns of the items as the file "former" has them, for the folders that it lacks.
func (f *Follower) chosenFolders() map[string]location {
	all := map[string]location{}
	for _, c := range f.allChoices() {
		if len(c.Ignore) == 0 {
			continue
		}
		if key := pathKey(string(c.Path)); f.former.get(key).Kind == "" {
			patterns := PatternChange{Ignore: c.Ignore}.over(all[key].Ignore)
			all[key] = location{Kind: KindFolder, FolderOptions: FolderOptions{Ignore: patterns}, Item: c.Item}
		}
	}
	return all
}

// Follows reports whether this computer follows the folder of some choices.
func (f *Follower) Follows(c privacy.Choices) bool {
	at := f.local.get(c.Source)
	return at.Kind == KindFolder && at.Path == string(c.Path) && !at.Unpinned.Defined()
}

// Overruled replaces the patterns of a folder by those of a newer record; see privacy.Config.
func (f *Follower) Overruled(c privacy.Choices) error {
	if len(c.Path) == 0 {
		return nil
	}
	if err := f.rememberPatterns(string(c.Path), c.Ignore); err != nil {
		return err
	}

	at := f.local.get(c.Source)
	if at.Kind != KindFolder {
		return nil
	}
	at.Ignore = c.Ignore
	defer f.watcherOf(c.Source).interrupt("the cluster has newer choices for the folder")
	return f.local.set(c.Source, at)
}

// recordPatterns gives choices to the added items whose patterns are only in the file "former", as in format 6.
func (f *Follower) recordPatterns(ctx context.Context) error {
	if err := f.catchUp(ctx); err != nil || f.cfg.Privacy == nil {
		return err
	}

	all := f.former.all()
	for _, key := range slices.Sorted(maps.Keys(all)) {
		at := all[key]
		c := f.cfg.Privacy.ChoicesOf(at.Item)
		path, isPath := strings.CutPrefix(key, "\t")
		if !isPath || at.Item == 0 || len(c.Ignore) > 0 || c.Source != "" {
			continue
		}

		it, err := pinset.FindItem(ctx, f.cfg.State, pinset.ItemKey{ID: at.Item})
		if err == nil && len(it.Versions) > 0 {
			err = f.cfg.Privacy.Choose(ctx, at.Item, it.Name, privacy.Folder{Path: path, Ignore: at.Ignore, Answers: c.Answers, IsPrivate: f.cfg.Privacy.IsPrivate(it)})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// chosenName returns the name under which the user has followed the source's folder with another computer or key, or "".
func (s source) chosenName(ctx context.Context) (string, error) {
	if s.def.kind() != KindFolder {
		return "", nil
	}
	defs, err := s.definitions(ctx)
	for _, c := range s.allChoices() {
		if c.Source == "" || guard.Resolved(string(c.Path)) != guard.Resolved(s.at.Path) {
			continue
		}
		old := s.source(c.Source, defs[c.Source])
		if isEarlier, _ := old.isEarlier(); isEarlier || old.isOfFormerKey() {
			return c.Source, err
		}
	}
	return "", err
}

// recall returns what an earlier computer has chosen for the source, or nil.
func (s source) recall(ctx context.Context) (*privacy.Recalled, error) {
	versions, err := s.pins(ctx)
	if err != nil || s.cfg.Privacy == nil || s.def.kind() != KindFolder {
		return nil, err
	}
	return s.cfg.Privacy.Recall(ctx, s.itemID(versions))
}

// withRecalledReaders returns a request that names the readers of an earlier computer, if the user has confirmed them.
func (s source) withRecalledReaders(ctx context.Context, r SourceRequest) (SourceRequest, error) {
	if !r.Confirm || r.Readers != nil {
		return r, nil
	}
	recalled, err := s.recall(ctx)
	if recalled != nil && len(recalled.Readers) > 0 {
		r.Readers = &recalled.Readers
	}
	return r, err
}
