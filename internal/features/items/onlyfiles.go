package items

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const onlyFilesTime = 10 * time.Second // somebody waits for the answer

// OnlyFiles describes the files that one version of an item has, and others lack.
type OnlyFiles struct {
	Paths  []string `json:"paths,omitempty"`  // paths of the first files
	Count  int      `json:"count"`            // number of all files
	Unread bool     `json:"unread,omitempty"` // whether a version could not be read in time, so that the files are not known
}

// OnlyFiles returns the files of a version that no other version has, neither at the same path nor
// with the same content. An item with a single version has none.
//
// With q.Unmerged, it returns the files that the version has added or changed, and whose content the
// newest version lacks.
func (s *Service) OnlyFiles(ctx context.Context, q OnlyQuery) (OnlyFiles, error) {
	item, i, err := s.itemOf(ctx, q.CID, q.Owner)
	if err != nil {
		return OnlyFiles{}, err
	}

	others := slices.Delete(slices.Clone(item.Versions), i, i+1)
	if q.Unmerged {
		others = []pinset.Pin{item.Newest()}
		if base := item.Find(item.CommonBase(i)); base >= 0 {
			others = append(others, item.Versions[base])
		}
	}

	limited, cancel := context.WithTimeout(ctx, onlyFilesTime)
	defer cancel()
	paths, edited, err := s.onlyIn(limited, item.Versions[i], others)
	if q.Unmerged {
		paths = slices.Sorted(slices.Values(slices.Concat(paths, edited)))
		paths = slices.DeleteFunc(paths, func(path string) bool { return path == "" })
	}
	return OnlyFiles{Paths: paths[:min(len(paths), pinset.MaxNamedPaths)], Count: len(paths), Unread: err != nil}, ctx.Err()
}

// onlyIn is dagwalk.OnlyIn for versions.
func (s *Service) onlyIn(ctx context.Context, v pinset.Pin, others []pinset.Pin) (added, edited []string, err error) {
	// A neighbour most likely has the files, and then no further version is read.
	distance := func(o pinset.Pin) uint64 { return max(o.Number, v.Number) - min(o.Number, v.Number) }
	var trees []dagwalk.Tree
	for _, o := range slices.SortedFunc(slices.Values(others), func(a, b pinset.Pin) int { return cmp.Compare(distance(a), distance(b)) }) {
		trees = append(trees, s.cluster.TreeOf(ctx, o.CID))
	}
	return dagwalk.OnlyIn(ctx, s.cluster.TreeOf(ctx, v.CID), trees...)
}

// onlyWantedIn is onlyIn without what some withdrawals take out.
func (s *Service) onlyWantedIn(ctx context.Context, v pinset.Pin, others []pinset.Pin, withdrawn pinset.Withdrawals) (added, edited []string, err error) {
	added, edited, err = s.onlyIn(ctx, v, others)
	if len(added)+len(edited) == 0 {
		return nil, nil, err
	}

	var goes pinset.Withdrawals
	for _, path := range s.cfg.Folders.Search(ctx, withdrawn, []pinset.Pin{v})[0].Paths() {
		goes = append(goes, pinset.Withdrawal{Path: path})
	}
	return slices.DeleteFunc(added, goes.Covers), slices.DeleteFunc(edited, goes.Covers), err
}
