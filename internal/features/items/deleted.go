package items

import (
	"cmp"
	"context"
	"errors"
	gopath "path"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// DeletedFiles lists the files that older versions of an item have and the newest one lacks.
type DeletedFiles struct {
	Files  []DeletedFile `json:"files"`            // the latest deletions first
	Unread []int         `json:"unread,omitempty"` // numbers of the versions that could not be compared, so that the list may lack their files
}

// DeletedFile is a file as it was in the last version that had it.
type DeletedFile struct {
	File    api.Link       `json:"file"`    // its name is its path in the item
	Version int            `json:"version"` // number of that version
	Pin     api.VersionRef `json:"pin"`
	Gone    time.Time      `json:"gone"` // time of the next version that was made from that one
}

// FileVersion says what one version of an item has at a path.
type FileVersion struct {
	Version int            `json:"version"` // number of the item's version
	Pin     api.VersionRef `json:"pin"`
	Created time.Time      `json:"created"`
	Change  string         `json:"change"`         // added, changed, same, removed, absent, or unknown if the data could not be read; a new time or mode alone is no change
	File    *api.Link      `json:"file,omitempty"` // missing if the version does not have the path
}

// DeletedFiles returns the deleted files at or below a path, for the item that Versions finds.
// A file that was moved or has come back does not count. Neither does one of a version that waits
// for a merge, because nobody has deleted it.
func (s *Service) DeletedFiles(ctx context.Context, q FileQuery) (DeletedFiles, error) {
	ctx = browse.Mark(ctx, browse.Items)
	item, _, err := s.itemOf(ctx, q.CID, q.Owner)
	if err != nil {
		return DeletedFiles{Files: []DeletedFile{}}, err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out := DeletedFiles{Files: []DeletedFile{}}
	later := laterFiles{map[string]bool{}, dagwalk.Contents{}}
	versions, newest := item.Versions, item.Newest()
	path := unixfs.CleanPath(q.Path)
	newer := newest
	for i, v := range slices.Backward(versions[:len(versions)-1]) {
		if !newest.Includes(v) {
			continue
		}
		d, err := dagwalk.Compare(ctx, s.cluster.TreeOf(ctx, v.CID), s.cluster.TreeOf(ctx, newer.CID))
		if errors.Is(err, pinset.ErrPrivate) && newer.CID == newest.CID && !s.opens(ctx, newest) {
			return out, err
		}
		if err != nil {
			out.Unread = append(out.Unread, v.VersionNumber())
			continue
		}

		next := slices.IndexFunc(versions[i+1:], func(o pinset.Pin) bool { return o.Includes(v) })
		gone := versions[i+1+next].Created
		for _, f := range later.deleted(d) {
			if path == "" || strings.HasPrefix(f.Name+"/", path+"/") {
				out.Files = append(out.Files, DeletedFile{api.NewLink(f.Link), v.VersionNumber(), api.RefOf(v), gone})
			}
		}
		newer = v
	}
	return out, ctx.Err()
}

func (s *Service) opens(ctx context.Context, v pinset.Pin) bool {
	_, err := s.cluster.TreeOf(ctx, v.CID).DAG.Get(ctx, v.CID)
	return err == nil
}

// laterFiles contains what later versions have added, while the versions are read backwards.
type laterFiles struct {
	paths    map[string]bool
	contents dagwalk.Contents
}

// deleted returns the removed files of a difference that are in no later version.
func (l laterFiles) deleted(d dagwalk.Difference) []dagwalk.File {
	for _, f := range d.Added {
		l.paths[f.Name] = true
	}
	l.contents.Add(d.Added)
	l.contents.Add(d.Changed)
	return slices.DeleteFunc(d.Removed, func(f dagwalk.File) bool {
		// A file has no name if it is the whole version.
		return l.contents.Take(f) || l.paths[f.Name] || f.Name == ""
	})
}

// FileVersions says what each version has at a path, for the item that Versions finds. It compares
// a version with the one from which it was made.
func (s *Service) FileVersions(ctx context.Context, q FileQuery) ([]FileVersion, error) {
	item, _, err := s.itemOf(ctx, q.CID, q.Owner)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(browse.Mark(ctx, browse.Items))
	defer cancel()
	trees, err := s.trees(ctx, item.Versions)
	if err != nil {
		return nil, err
	}
	found, unread, err := dagwalk.FindPath(ctx, trees, unixfs.CleanPath(q.Path))
	if err != nil {
		return nil, err
	}

	out := []FileVersion{}
	contents := map[string]string{} // by the key of the version
	for i, v := range item.Versions {
		row := FileVersion{Version: v.VersionNumber(), Pin: api.RefOf(v), Created: v.Created, Change: "unknown"}
		content := ""
		if f := found[i]; f != nil {
			link := f.Link
			link.Name = gopath.Base(v.CID.String() + "/" + f.Name)
			row.File = new(api.NewLink(link))
			content = f.Content
		}

		before := ""
		if i > 0 {
			before = contents[item.Base(i).Key()]
		}
		contents[v.Key()] = before // an unreadable version counts as unchanged for the next one
		if unread[i] == nil {
			row.Change = changeOf(before, content)
			contents[v.Key()] = content
		}
		out = append(out, row)
	}
	return out, ctx.Err()
}

// changeOf compares two hashes of content. A hash is "" if there is no file.
func changeOf(before, after string) string {
	switch {
	case cmp.Or(before, after) == "":
		return "absent"
	case before == "":
		return "added"
	case after == "":
		return "removed"
	case before == after:
		return "same"
	}
	return "changed"
}
