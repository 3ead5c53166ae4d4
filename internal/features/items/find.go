package items

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// FindQuery contains the parameters of FindFiles.
type FindQuery struct {
	Pattern     string  `query:"pattern" required:"true"` // parts of a name, in any case and with or without accents, the end of a path, or a pattern as in .pinfoldignore
	Item        string  `query:"item"`                    // CID of the only version to search; by default, the newest version of each item
	Owner       *string `query:"owner"`                   // search only the items of this owner
	AllVersions bool    `query:"all-versions"`            // also search the other versions of those items
	Larger      string  `query:"larger"`                  // find only files that are larger than this size, such as 100MB
}

// Found is a file or folder that a search has found, or an item that it could not search in full.
type Found struct {
	Item      string         `json:"item"`                // name of the item, or its CID if it has none
	File      *api.Link      `json:"file,omitempty"`      // its name is its path in the item, and empty if the item is this file
	FileName  string         `json:"file_name,omitempty"` // the true name of a private item that is a single file
	Unread    string         `json:"unread,omitempty"`    // in place of a file: why the versions could not be searched in full
	IsPrivate bool           `json:"private,omitempty"`   // whether that is because the caller cannot open the item
	Versions  []int          `json:"versions"`            // numbers of the searched versions that have exactly this file, the oldest first
	Pin       api.VersionRef `json:"pin"`                 // the last of these versions
	Created   time.Time      `json:"created"`             // time of the first of these versions
}

// Path returns the name of the item, and the path in it.
func (f Found) Path() string {
	if f.FileName != "" {
		return f.Item + " (" + f.FileName + ")"
	}
	if f.File == nil || f.File.Name == "" {
		return f.Item
	}
	return f.Item + "/" + f.File.Name
}

// Date returns the time of the file's last change, or that of its first version if none was stored.
func (f Found) Date() time.Time { return cmp.Or(f.File.ModTime, f.Created) }

// VersionRanges returns the numbers of the versions as a text such as "1-3,7".
func (f Found) VersionRanges() string {
	var ranges []string
	for rest := f.Versions; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[n-1]+1 {
			n++
		}
		text := fmt.Sprint(rest[0])
		if n > 1 {
			text += fmt.Sprint("-", rest[n-1])
		}
		ranges = append(ranges, text)
		rest = rest[n:]
	}
	return strings.Join(ranges, ",")
}

var errStopped = errors.New("the caller has stopped the search")

// FindFiles searches inside items, and yields what it finds at once. It keeps no index. It reads
// from the members what this peer lacks, and does not wait for data without a copy online.
func (s *Service) FindFiles(ctx context.Context, q FindQuery) iter.Seq2[Found, error] {
	var search dagwalk.Search
	var err error
	if search.Matches, err = folder.SearchPattern(q.Pattern); err == nil && q.Larger != "" {
		search.Larger, err = pinset.ParseTypedSize(q.Larger)
	}
	if err == nil {
		q.Owner, err = api.CallerOf(ctx).OnlyOwner(q.Owner)
	}
	if err != nil {
		return api.Failed[Found](err)
	}

	return func(yield func(Found, error) bool) {
		for versions, err := range s.versionsToSearch(ctx, q) {
			if err == nil {
				err = s.findInItem(ctx, versions, search, func(found Found) bool { return yield(found, nil) })
			}
			if err != nil {
				if !errors.Is(err, errStopped) {
					yield(Found{}, err)
				}
				return
			}
		}
	}
}

// versionsToSearch yields the versions that a query selects, item by item.
func (s *Service) versionsToSearch(ctx context.Context, q FindQuery) iter.Seq2[[]pinset.Pin, error] {
	return func(yield func([]pinset.Pin, error) bool) {
		if q.Item != "" {
			k, err := pinset.ParseRoot(q.Item)
			if err != nil {
				yield(nil, pinset.Wrap(pinset.KindInvalid, err, "item"))
				return
			}
			item, i, err := s.itemOf(ctx, k, q.Owner)
			if !q.AllVersions && i < len(item.Versions)-1 {
				item = pinset.Item{Versions: item.Versions[i : i+1]}
			}
			yield(q.versionsOf(item), err)
			return
		}

		all := pinset.PinQuery{Owned: q.Owner != nil, Owner: *cmp.Or(q.Owner, new(""))}
		for item, err := range pinset.Items(s.cfg.State.QueryPins(ctx, all)) {
			if !yield(q.versionsOf(item), err) {
				return
			}
		}
	}
}

// versionsOf returns the versions of an item that the query searches. The files of a version that
// waits for a merge are current, although the newest one lacks them.
func (q FindQuery) versionsOf(item pinset.Item) (versions []pinset.Pin) {
	for i, v := range item.Versions {
		isCurrent := i == len(item.Versions)-1 || slices.Contains(item.Conflicts, i)
		keepsFiles := v.Mode == pinset.Recursive // a search must not fetch what is below a pin of a single block
		if keepsFiles && (isCurrent || q.AllVersions) {
			versions = append(versions, v)
		}
	}
	return versions
}

// findInItem searches some versions of one item. The error is errStopped if yield returns false.
func (s *Service) findInItem(ctx context.Context, versions []pinset.Pin, search dagwalk.Search, yield func(Found) bool) error {
	if len(versions) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(browse.Mark(ctx, browse.Items))
	defer cancel()
	trees, err := s.trees(ctx, versions)
	if err != nil {
		return err
	}

	newest := versions[len(versions)-1]
	search.Name = cmp.Or(newest.Title(), newest.CID.String())
	fileNames := make([]string, len(versions))
	for i, v := range versions {
		fileNames[i] = s.cfg.Items.FileName(ctx, v)
	}
	matches := search.Matches
	search.Matches = func(path string, isDir bool) bool {
		hasTrueName := func(name string) bool { return name != "" && matches(name, isDir) }
		return matches(path, isDir) || path == search.Name && slices.ContainsFunc(fileNames, hasTrueName)
	}

	report := func(found Found, isIn func(version int) bool) error {
		found.Item = search.Name
		for i, v := range versions {
			if isIn(i) {
				found.Versions = append(found.Versions, v.VersionNumber())
				found.Pin = api.RefOf(v)
				found.FileName = fileNames[i]
				found.Created = cmp.Or(found.Created, v.Created)
			}
		}
		if !yield(found) {
			return errStopped
		}
		return nil
	}

	unread, err := dagwalk.Find(ctx, trees, search, func(e *unixfs.Entry) error {
		return report(Found{File: new(api.NewLink(e.Link))}, e.In)
	})
	for i, t := range trees {
		if pinset.IsAliasCID(t.Root) {
			unread[i] = pinset.NotFound("the members have not found its address")
		}
	}
	if errors.Is(cmp.Or(unread...), pinset.ErrPrivate) && err == nil {
		return report(Found{Unread: "private, not searched", IsPrivate: true}, func(i int) bool { return unread[i] != nil })
	}
	if cause := cmp.Or(unread...); err == nil && cause != nil {
		return report(Found{Unread: pinset.Message(cause)}, func(i int) bool { return unread[i] != nil })
	}
	return err
}

// trees returns the data of some versions. An alias stands for its target, if it has one.
func (s *Service) trees(ctx context.Context, versions []pinset.Pin) (trees []dagwalk.Tree, err error) {
	for _, v := range versions {
		if v.CID, err = pinset.DataOf(ctx, s.cfg.State, v.CID); err != nil {
			return nil, err
		}
		size, err := s.cfg.State.Size(ctx, v.CID)
		if err != nil {
			return nil, err
		}
		t := s.cluster.TreeOf(ctx, v.CID)
		t.Size = cmp.Or(size, v.Size)
		trees = append(trees, t)
	}
	return trees, nil
}
