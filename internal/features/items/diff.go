package items

import (
	"cmp"
	"context"
	gopath "path"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// DiffQuery contains the parameters of DiffVersions.
type DiffQuery struct {
	FileQuery
	From string `query:"from"` // number or CID of the version before the changes; by default, the one from which the other was made
	To   string `query:"to"`   // the same for the version after them; by default, that in the path
}

// VersionDiff lists the files in which two versions of an item differ.
type VersionDiff struct {
	From   int                `json:"from"` // number of the version before the changes
	To     int                `json:"to"`   // number of the version after them
	Counts pinset.FileChanges `json:"counts"`
	Files  []FileChange       `json:"files"` // sorted by path
}

// FileChange is a file in which two versions differ.
type FileChange struct {
	Change string   `json:"change"`         // added, changed, moved or removed; a new time or mode alone is no change
	File   api.Link `json:"file"`           // as it is afterwards, or as it was before its removal; its name is its path in the item
	From   string   `json:"from,omitempty"` // the path of a moved file before the move

	With MovedFolder `json:"with,omitzero"` // the folder with which the file has moved
}

// MovedFolder is a folder that is gone from one path, and whose files are at another.
type MovedFolder struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// movedWith returns the topmost folder that has moved and taken a file along, or zero.
func movedWith(c dagwalk.Change, gone map[string]bool) (folder MovedFolder) {
	for from, to := c.From, c.Name; from != "" && gopath.Base(from) == gopath.Base(to); {
		if from, to = gopath.Dir(from), gopath.Dir(to); !gone[from] || to == "." {
			break
		}
		folder = MovedFolder{from, to}
	}
	return folder
}

// Lines returns the changes for people. The files of a moved folder are one change, whose names end in a slash.
func (d VersionDiff) Lines() (lines []FileChange) {
	lineOf := map[MovedFolder]int{}
	for _, f := range d.Files {
		switch i, isKnown := lineOf[f.With]; {
		case f.With == MovedFolder{}:
			lines = append(lines, f)
		case isKnown:
			lines[i].File.Size += f.File.Size
		default:
			lineOf[f.With] = len(lines)
			lines = append(lines, FileChange{Change: f.Change, From: f.With.From + "/", File: api.Link{Name: f.With.To + "/", Dir: true, Size: f.File.Size}})
		}
	}
	return lines
}

// DiffVersions compares two versions of the item that Versions finds.
func (s *Service) DiffVersions(ctx context.Context, q DiffQuery) (VersionDiff, error) {
	item, to, err := s.itemOf(ctx, q.CID, q.Owner)
	if err != nil {
		return VersionDiff{}, err
	}

	from, fromErr := chosenVersion(item.Versions, q.From)
	chosen, toErr := chosenVersion(item.Versions, q.To)
	if err := cmp.Or(fromErr, toErr); err != nil {
		return VersionDiff{}, err
	}
	if q.To != "" {
		to = item.Index(chosen[0])
	}

	before := from[0]
	switch {
	case q.From != "":
	case to == 0:
		return VersionDiff{}, pinset.NotFound("this is the oldest version, so there is nothing to compare it with")
	default:
		before = item.Base(to)
	}

	ctx, cancel := context.WithCancel(browse.Mark(ctx, browse.Items))
	defer cancel()
	trees, err := s.trees(ctx, []pinset.Pin{before, item.Versions[to]})
	if err != nil {
		return VersionDiff{}, err
	}
	d, err := dagwalk.Compare(ctx, trees[0], trees[1])
	if err != nil {
		return VersionDiff{}, err
	}

	path := unixfs.CleanPath(q.Path)
	isAsked := func(name string) bool { return path == "" || strings.HasPrefix(name+"/", path+"/") }
	changes := slices.DeleteFunc(d.Changes(), func(c dagwalk.Change) bool { return !isAsked(c.Name) && !isAsked(c.From) })
	if len(changes) == 0 && path != "" {
		found, unread, err := dagwalk.FindPath(ctx, trees, path)
		if cmp.Or(found...) == nil {
			return VersionDiff{}, cmp.Or[error](err, cmp.Or(unread...), pinset.NotFound("neither of these versions has %q", path))
		}
	}

	out := VersionDiff{From: before.VersionNumber(), To: item.Versions[to].VersionNumber(), Counts: dagwalk.Count(changes), Files: []FileChange{}}
	gone := map[string]bool{}
	for _, name := range d.RemovedFolders {
		gone[name] = true
	}
	for _, c := range changes {
		out.Files = append(out.Files, FileChange{Change: string(c.Kind), File: api.NewLink(c.Link), From: c.From, With: movedWith(c, gone)})
	}
	return out, nil
}
