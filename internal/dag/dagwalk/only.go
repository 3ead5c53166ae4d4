package dagwalk

import (
	"context"
	"maps"
	"slices"
)

// OnlyIn returns the sorted paths of the files whose content none of the other trees has. Those in edited have other
// content at the same path of some tree, and those in added do not. The path is "" if the tree is that file.
func OnlyIn(ctx context.Context, t Tree, others ...Tree) (added, edited []string, err error) {
	var isEdited map[string]bool // has a key for each file that no tree has had so far
	for _, other := range others {
		d, err := Compare(ctx, other, t)
		if err != nil {
			return nil, nil, err
		}

		moved := Contents{}
		moved.Add(d.Removed)
		left := map[string]bool{}
		for i, f := range slices.Concat(d.Added, d.Changed) {
			wasEdited, isLeft := isEdited[f.Name]
			if (isLeft || isEdited == nil) && !moved.Take(f) {
				left[f.Name] = wasEdited || i >= len(d.Added) || f.Name == ""
			}
		}
		isEdited = left
		if len(left) == 0 {
			break
		}
	}

	for _, path := range slices.Sorted(maps.Keys(isEdited)) {
		if isEdited[path] {
			edited = append(edited, path)
		} else {
			added = append(added, path)
		}
	}
	return added, edited, nil
}
