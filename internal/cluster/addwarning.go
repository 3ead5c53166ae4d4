package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const warningTime = 10 * time.Second // for comparing the versions; somebody waits for the answer

// warningFor names the files that other members have added to an item, and that its new version lacks.
// It also says if an older version gets a new number. It returns "" if there is nothing to say.
func (a *adder) warningFor(ctx context.Context, root pinset.Added) string {
	carried := a.fromDisk[pinset.V1(root.CID)].warning
	draft, err := a.drafts.of(ctx, a.drafts.nameOf(root)) // it is known by now
	if err != nil || !draft.Continues() {
		return carried
	}
	if draft.Intent.IsPartial || pinset.SameCID(draft.Item.Newest().CID, root.CID) {
		return carried
	}

	warnings := []string{carried, a.foreignFilesWarning(ctx, draft, root)}
	if was := draft.Item.NumberOf(root.CID); was > 0 {
		warnings = append(warnings, Renumbered(was, draft.Preview(a.newPin(root)).VersionNumber()))
	}
	return strings.Join(slices.DeleteFunc(warnings, func(w string) bool { return w == "" }), ". ")
}

// Renumbered says that the content of an older version has returned.
func Renumbered(was, is int) string {
	return fmt.Sprintf("this is the content of version %d, which is version %d from now on", was, is)
}

func (a *adder) foreignFilesWarning(ctx context.Context, draft *item.Draft, root pinset.Added) string {
	item := draft.Item.Item
	if !slices.ContainsFunc(item.Versions, a.c.isForeign) || a.opts.ReadingKeys != nil {
		return ""
	}

	ctx, cancel := context.WithTimeout(ctx, warningTime)
	defer cancel()
	var contributed []string // these can have other paths than in the versions that have added them
	if a.opts.Exact {
		contributed, _ = a.c.cfg.Carrier.Contributed(ctx, draft) // the comparison fails as well
	}
	paths, err := a.c.foreignPathsMissingIn(ctx, root.CID, item, contributed)
	switch {
	case err != nil:
		return fmt.Sprintf("the new version of %q could not be compared with the older ones, and may lack files that other members have added", item.Name)
	case len(paths) == 0:
		return ""
	}
	return fmt.Sprintf("the new version of %q lacks files that other members have added: %s. They stay in the older versions", item.Name, pinset.NamePaths(paths, len(paths)))
}

func (c *Cluster) isForeign(version pinset.Pin) bool {
	self := c.items.Self()
	by, _ := version.FromDisk()
	return !self.HasMade(version) && !self.IsAmong(by)
}

// foreignPathsMissingIn returns the sorted paths of the files that other members have added to an item,
// that it still has, and that next lacks.
func (c *Cluster) foreignPathsMissingIn(ctx context.Context, next cid.Cid, item pinset.Item, contributed []string) (paths []string, err error) {
	missing := map[string]bool{}
	for _, i := range append(slices.Clone(item.Conflicts), len(item.Versions)-1) {
		found, _, err := dagwalk.OnlyIn(ctx, c.TreeOf(ctx, item.Versions[i].CID), c.TreeOf(ctx, next))
		if err != nil {
			return nil, err
		}
		for _, path := range found {
			missing[path] = true
		}
	}

	for _, path := range contributed {
		if missing[path] {
			delete(missing, path)
			paths = append(paths, path)
		}
	}

	for i, v := range slices.Backward(item.Versions) {
		if len(missing) == 0 || !c.isForeign(v) {
			continue
		}
		// A version without a base has added all its files. Only those that next lacks matter, and a comparison
		// with next lists them as added.
		base := next
		for _, older := range item.Versions[:i] {
			if v.Includes(older) {
				base = older.CID
			}
		}

		d, err := dagwalk.Compare(ctx, c.TreeOf(ctx, base), c.TreeOf(ctx, v.CID))
		if err != nil {
			return nil, err
		}
		for _, f := range d.Added {
			if missing[f.Name] {
				delete(missing, f.Name)
				paths = append(paths, f.Name)
			}
		}
	}
	slices.Sort(paths)
	return paths, nil
}
