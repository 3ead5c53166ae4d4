package follow

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Patterns keep files from the other members, so they must not end with a source or a command. The
// file "former" has the patterns of each folder by its path, and the locations of removed sources by their names.
// Those that 44f8375eb has stored for a withdrawal wait there by their item, because a pin does not tell from which path it was added.

// Patterns is the endpoint with which `pinfold add` shares the patterns of a folder with later commands.
var Patterns = api.Endpoint[api.Body[PatternChange], []string]{Method: "POST", Path: "/ignore-patterns", Scope: pinset.ScopeAdmin, BeforePinset: true,
	Doc: "Change the patterns for files that a folder on this computer leaves out, and return all of them. This needs the unix socket."}

// PatternChange is the body of Patterns.
type PatternChange struct {
	Path        string   `json:"path"` // full path of the folder
	Ignore      []string `json:"ignore,omitempty"`
	Unignore    []string `json:"unignore,omitempty"`
	UnignoreAll bool     `json:"unignore_all,omitempty"`

	Name string `json:"name,omitempty"` // of the item to which the folder is added

	Continues api.VersionRef `json:"continues,omitzero"` // a version of that item, if it was added from another path, whose patterns the folder then gets
	DryRun    bool           `json:"dry_run,omitempty"`  // remember nothing
}

// over returns the changed patterns. Their order matters, so one that is given again moves to the end.
func (c PatternChange) over(old []string) []string {
	isRemoved := func(pattern string) bool {
		return c.UnignoreAll || slices.Contains(c.Unignore, pattern) || slices.Contains(c.Ignore, pattern)
	}
	return append(slices.DeleteFunc(slices.Clone(old), isRemoved), c.Ignore...)
}

// check returns an error if the change removes a pattern that does not exist, as after a typing error.
func (c PatternChange) check(old []string) error {
	for _, pattern := range c.Unignore {
		if !slices.Contains(old, pattern) {
			return pinset.Invalid("--unignore %q: the folder has no such pattern, only %q", pattern, old)
		}
	}
	return nil
}

// PatternRoute returns the endpoint Patterns with its handler.
func (f *Follower) PatternRoute() api.Route {
	return api.Handle(Patterns, func(ctx context.Context, in api.Body[PatternChange]) ([]string, error) {
		if !api.CallerOf(ctx).Local {
			return nil, pinset.Forbidden("only the commands on this computer may use its folders' patterns")
		}

		return f.changePatterns(ctx, in.Value)
	})
}

func (f *Follower) changePatterns(ctx context.Context, c PatternChange) ([]string, error) {
	_ = f.catchUp(ctx) // the add fails in the same way
	old, item, err := f.patternsFor(ctx, c)
	if err := cmp.Or(err, c.check(old)); err != nil {
		return nil, err
	}
	patterns := c.over(old)
	if c.DryRun {
		return patterns, nil
	}
	if err := f.rememberPatterns(c.Path, patterns); err != nil {
		return nil, err
	}

	at := f.former.get(pathKey(c.Path))
	if len(patterns) == 0 || item == 0 || item == at.Item {
		return patterns, nil
	}
	at.Item = item
	return patterns, f.former.set(pathKey(c.Path), at)
}

// patternsFor returns the patterns of a folder before a change, and the item that was added from it, or 0.
func (f *Follower) patternsFor(ctx context.Context, c PatternChange) (patterns []string, item pinset.ItemID, err error) {
	_, added, err := f.cfg.Pins.AddedFrom(ctx, c.Name, c.Path)
	if err != nil {
		return nil, 0, err
	}
	if added.CID.Defined() {
		err := f.adoptPatterns(added.ID(), c.Path)
		return f.patternsAt(c.Path, added.ID()), added.ID(), err
	}

	var continues pinset.Pin
	if k, noCID := cid.Decode(c.Continues.CID); noCID == nil {
		if continues, err = f.cfg.State.Pin(ctx, k, c.Continues.Owner); err != nil {
			return nil, 0, err
		}
	} else if f.former.get(pathKey(c.Path)).Kind != "" { // the user has chosen for this path
		return f.patternsOf(c.Path), 0, nil
	}
	patterns, err = f.inheritedPatterns(ctx, c.Name, c.Path, continues)
	return PatternChange{Ignore: f.patternsOf(c.Path)}.over(patterns), 0, err
}

// pathKey is the key of a folder in the file "former". No source can have such a name.
func pathKey(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	return "\t" + path
}

func itemKey(id pinset.ItemID) string { return fmt.Sprint("\t\t", id) }

// adoptPatterns gives a folder the patterns that wait for the item that was added from it.
func (f *Follower) adoptPatterns(item pinset.ItemID, path string) error {
	waiting := PatternChange{Ignore: f.former.get(itemKey(item)).Ignore}
	if len(waiting.Ignore) == 0 {
		return nil
	}

	if err := f.rememberPatterns(path, waiting.over(f.patternsOf(path))); err != nil {
		return err
	}
	return f.former.forget(itemKey(item))
}

func (f *Follower) patternsOf(path string) (patterns []string) {
	key := pathKey(path)
	if at := f.former.get(key); at.Kind != "" {
		return at.Ignore
	}
	patterns = f.chosenFolders()[key].Ignore
	for _, at := range f.local.all() {
		if at.Kind == KindFolder && len(at.Ignore) > 0 && pathKey(at.Path) == key {
			patterns = PatternChange{Ignore: at.Ignore}.over(patterns)
		}
	}
	return patterns
}

// patternsAt is patternsOf for a folder that continues an item, which can have had another path on another computer.
func (f *Follower) patternsAt(path string, item pinset.ItemID) []string {
	if f.former.get(pathKey(path)).Kind != "" {
		return f.patternsOf(path)
	}
	return PatternChange{Ignore: f.patternsOf(path)}.over(f.chosenPatterns(item))
}

func (f *Follower) rememberPatterns(path string, patterns []string) error {
	if slices.Equal(patterns, f.patternsOf(path)) && (len(patterns) == 0 || f.former.get(pathKey(path)).Kind != "") {
		return nil
	}
	return f.former.set(pathKey(path), location{Kind: KindFolder, FolderOptions: FolderOptions{Ignore: patterns}})
}

// rememberRemoved keeps the options of a source that the user removes, because its item can go on.
// Of an earlier computer's folder, it keeps the number of patterns.
func (s source) rememberRemoved() error {
	switch {
	case s.at.Kind == KindFolder:
		if err := s.rememberPatterns(s.at.Path, s.at.Ignore); err != nil {
			return err
		}
		return s.former.set(s.name, s.at)
	case s.def.Ignored > 0:
		return s.former.set(s.folderName(), location{Lacking: s.def.Ignored})
	}
	return nil
}
