package items

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// Version is one version of an item.
type Version struct {
	Pin     pinset.Pin          `json:"pin"`
	By      string              `json:"by,omitempty"`      // name of the member that has made it, if that is known
	Size    uint64              `json:"size"`              // size in bytes, 0 if not known
	Changes *pinset.FileChanges `json:"changes,omitempty"` // difference from the version that it was made from; missing for the first one, and if the data could not be read in time

	// Alone is the size in bytes of the blocks that no other version has, which is what removing this version frees. It is
	// an upper bound, because other items can have them, too. It is missing if the data could not be read in time.
	Alone *uint64 `json:"alone,omitempty"`

	// Conflict is true if a newer version was made at the same time, and so lacks the changes of this one.
	Conflict bool `json:"conflict,omitempty"`
}

// Cost says in words what removing the version frees.
func (v Version) Cost() string {
	if v.Alone == nil {
		return "size of its own data unknown"
	}
	return pinset.FormatAtMost(*v.Alone) + " only in this version"
}

// Versions returns all versions of the item that a pin belongs to, the oldest first. For at most q.Compare, it
// compares each version with the one before, beginning with the newest, and then with all others.
func (s *Service) Versions(ctx context.Context, q VersionQuery) ([]Version, error) {
	item, _, err := s.itemOf(ctx, q.CID, q.Owner)
	if err != nil {
		return nil, err
	}

	versions := make([]Version, len(item.Versions))
	for i, p := range item.Versions {
		size, err := s.cfg.State.Size(ctx, p.CID)
		if err != nil {
			return nil, err
		}
		versions[i] = Version{Pin: p, By: s.members.MakerOf(p), Size: cmp.Or(size, p.Size), Conflict: slices.Contains(item.Conflicts, i)}
	}

	ctx, cancel := context.WithTimeout(ctx, q.Compare)
	defer cancel()
	for i := len(versions) - 1; i > 0 && ctx.Err() == nil; i-- {
		// A version whose data is missing must leave time for the others.
		ctx, cancel := context.WithTimeout(browse.Mark(ctx, browse.Items), q.Compare/2)
		if changes, isKnown := s.changesIn(ctx, item, i); isKnown {
			versions[i].Changes = &changes
		}
		cancel()
	}
	measureVersions(ctx, s.cfg.Fetcher, versions, q.Compare)
	return versions, nil
}

// Changes counts the files in which a version differs from the one before. It returns false for
// the oldest version, and if the data could not be read.
func (s *Service) Changes(ctx context.Context, p pinset.Pin) (pinset.FileChanges, bool) {
	item, i, err := s.itemOf(ctx, p.CID, &p.Owner)
	if err != nil || i == 0 {
		return pinset.FileChanges{}, false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return s.changesIn(ctx, item, i)
}

func (s *Service) changesIn(ctx context.Context, item pinset.Item, i int) (_ pinset.FileChanges, isKnown bool) {
	changes, err := dagwalk.Diff(ctx, s.cluster.TreeOf(ctx, item.Base(i).CID), s.cluster.TreeOf(ctx, item.Versions[i].CID))
	return changes, err == nil
}

// measureVersions sets the field Alone. One version gets at most a quarter of the time.
func measureVersions(ctx context.Context, fetcher *fetch.Fetcher, versions []Version, limit time.Duration) {
	if ctx.Err() != nil || slices.ContainsFunc(versions, func(v Version) bool { return v.Pin.Mode == pinset.Direct }) {
		return
	}
	if len(versions) == 1 && versions[0].Size > 0 {
		versions[0].Alone = new(versions[0].Size)
		return
	}

	var roots []cid.Cid
	for _, v := range versions {
		roots = append(roots, v.Pin.CID)
	}
	s := cluster.NewSizer(ctx, fetcher, roots)
	for i := 0; i < len(roots) && ctx.Err() == nil; i++ {
		ctx, cancel := context.WithTimeout(ctx, limit/4)
		if bytes, err := s.Added(ctx, roots[i], slices.Concat(roots[:i], roots[i+1:])); err == nil {
			versions[i].Alone = &bytes
		}
		cancel()
	}
}
