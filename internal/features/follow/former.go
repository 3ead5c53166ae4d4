package follow

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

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

		if err := f.adoptPatterns(ctx, in.Value.Name, in.Value.Path); err != nil {
			return nil, err
		}

		old := f.patternsOf(in.Value.Path)
		if err := in.Value.check(old); err != nil {
			return nil, err
		}
		patterns := in.Value.over(old)
		return patterns, f.rememberPatterns(in.Value.Path, patterns)
	})
}

// pathKey is the key of a folder in the file "former". No source can have such a name.
func pathKey(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	return "\t" + path
}

func itemKey(id pinset.ItemID) string { return fmt.Sprint("\t\t", id) }

// adoptPatterns gives a folder the patterns that wait for the item that was added from it under a name.
func (f *Follower) adoptPatterns(ctx context.Context, name, path string) error {
	_, added, err := f.cfg.Pins.AddedFrom(ctx, name, path)
	if err != nil || !added.CID.Defined() {
		return err
	}
	waiting := PatternChange{Ignore: f.former.get(itemKey(added.ID())).Ignore}
	if len(waiting.Ignore) == 0 {
		return nil
	}

	if err := f.rememberPatterns(path, waiting.over(f.patternsOf(path))); err != nil {
		return err
	}
	return f.former.forget(itemKey(added.ID()))
}

func (f *Follower) patternsOf(path string) (patterns []string) {
	key := pathKey(path)
	if at := f.former.get(key); at.Kind != "" {
		return at.Ignore
	}
	for _, at := range f.local.all() {
		if at.Kind == KindFolder && len(at.Ignore) > 0 && pathKey(at.Path) == key {
			patterns = PatternChange{Ignore: at.Ignore}.over(patterns)
		}
	}
	return patterns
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
