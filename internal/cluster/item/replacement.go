package item

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// replacementOf returns a version with the CID and the keys of root. All else stays as it is.
func replacementOf(old, root pinset.Pin) pinset.Pin {
	p := old.ForCID(root.CID)
	if keys := root.ReadingKeys(); keys != nil {
		p = p.AsPrivate(keys)
	}
	p.Item = old.ID()
	p.Number = old.Number
	p.Seen = old.Seen
	p.Created = old.Created
	p.PlacementKey = allocation.PlacementKeyOf(old)
	p.Notes = old.NotReplaced().Notes
	p.Rescued = false

	p = p.WithRolesOf(old).WithOmitted(old.Omitted()).WithChanged(old.ChangedFiles())
	return p.WithWithdrawn(old.Withdrawn()...).WithUploaded(true).AsRewritten()
}

// Lacking returns a replacement whose fields no longer count some paths.
func Lacking(p pinset.Pin, paths []string) pinset.Pin {
	changed := p.ChangedFiles()
	changed.Paths = slices.DeleteFunc(changed.Paths, func(other string) bool {
		return slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(other+"/", path+"/") })
	})

	drop := p.Drop()
	drop.Files -= min(drop.Files, uint64(len(paths)))
	return p.WithChanged(changed).AsDrop(drop)
}

// Merged returns the one pin for a replacement and another version of its item that have become equal. It stays
// for as long as either would have, and comes from each disk from which one of them has come.
func Merged(replacement, other pinset.Pin) pinset.Pin {
	older, newer := replacement, other
	if replacement.Number > other.Number {
		older, newer = other, replacement
	}

	p := Outlasting(newer, older).WithEarlier(append(older.Noted().Earlier, older.Created.Unix())...)
	p = p.WithWithdrawn(older.Withdrawn()...)
	p.Item = replacement.Item
	p.Seen = pinset.MergeSeen(replacement.Seen, other.Seen)

	olderBy, olderCarried := older.FromDisk()
	switch newerBy, newerCarried := newer.FromDisk(); {
	case len(olderBy) == 0:
	case len(newerBy) == 0, newerCarried == olderCarried:
		p = p.AsFromDisk(newerBy.With(olderBy), olderCarried)
	}

	o := older.Noted()
	return p.WithNotes(func(n *pinset.Notes) {
		n.Locked = cmp.Or(o.Locked, n.Locked)
		n.Damaged = n.Damaged && o.Damaged
		if endsLater := o.Ends == 0 || o.Ends > n.Ends; n.Ends != 0 && endsLater {
			n.Ends = o.Ends
		}
	}).NotReplaced()
}

// Outlasting returns the pin of a new version that has the same CID as an older one, and so takes its place. The data
// stays at least as long as before.
func Outlasting(p, older pinset.Pin) pinset.Pin {
	if p.ExpiresBefore(older) {
		p.ExpireAt = older.ExpireAt
	}
	return p
}
