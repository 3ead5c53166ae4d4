package follow

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// content is what a source with versions has now.
type content struct {
	root   cid.Cid
	record *ipfsclient.NameRecord // the IPNS record that has led to root, or nil

	readingKeys []string // nil unless the folder is private

	omitted int // see pinset.Pin.Omitted
	changed pinset.Changed
	extent  Extent // of the files that source.judged names, if reading the source has counted them; otherwise zero

	// unordered is true for a DNSLink. Members can see its old and its new value at the same time,
	// so an old value does not become the newest version again.
	unordered bool
}

// passVersions makes a pass of a source with versions. The function read receives the versions.
func (s source) passVersions(ctx context.Context, read func(context.Context, []pinset.Pin) (content, error)) error {
	s.current = Scan{}
	versions, err := s.pins(ctx)
	if err != nil {
		return err
	}

	if len(versions) == 0 {
		s.local.forgetMemory(s.name) // they are those of an earlier source
	}

	found, err := read(ctx, versions)
	if err == nil && isEmpty(found.root) {
		err = pinset.NotFound("the source is empty")
	}
	if isForWantOfSpace(err) { // the source works, and versions that no rule keeps may be what takes the space
		s.scannedAt = s.members.CorrectedNow()
		_ = s.settle(ctx) // the next attempt repeats this
	}
	if err != nil {
		return err
	}
	if versions, err = s.keepRenaming(ctx, versions); err != nil { // reading can take long, and can adopt a version
		return err
	}

	template, err := s.versionTemplate(ctx, versions)
	if err != nil {
		return err
	}

	p, changed := planVersion(versions, found, template)
	if changed {
		if err := s.commit(ctx, versions, []pinset.Pin{p}); err != nil {
			return err
		}
	}

	s.current = Scan{Root: found.root, Extent: found.extent}
	s.scannedAt = s.members.CorrectedNow()
	if s.def.Peer != "" {
		s.noteSaved(ctx, p)
	}
	return s.settle(ctx)
}

// versionTemplate returns the next version without its CID. versions are those of the source.
func (s source) versionTemplate(ctx context.Context, versions []pinset.Pin) (pinset.Pin, error) {
	p, err := s.template(s.def.kind() != KindName)
	if s.at.API != "" { // the holders must fetch the data from that node
		node, closeNode, openErr := s.openNode()
		if openErr != nil {
			return p, openErr
		}
		defer func() { _ = closeNode() }()
		p, err = s.nodeTemplate(ctx, node)
	}
	if err != nil {
		return p, err
	}
	return s.asNextVersion(ctx, p, versions)
}

// asNextVersion returns a pin that comes after the versions of the source, and after those that
// `pinfold add` has made of the same item.
func (s source) asNextVersion(ctx context.Context, p pinset.Pin, versions []pinset.Pin) (pinset.Pin, error) {
	p.Name = s.itemName(versions)
	p.PlacementKey = s.placementKey()
	p.Item = s.itemID(versions)

	// Every version begins here, so none can appear behind a link to an earlier item with this name.
	if err := s.cfg.EndStaleLinks(ctx, p.ItemKey()); err != nil {
		return p, err
	}

	// All writers watch a name, and see the same changes. It has no Peer, so it never conflicts.
	item, err := pinset.FindItem(ctx, s.cfg.State, p.ItemKey())
	return p.After(s.cfg.Pins.WithRemoved(ctx, item.Key, s.versionsToReplace(item, versions)), s.def.Peer, s.cfg.Clock.Now()), err
}

// itemID returns the ID of the item that a source with these versions continues.
func (s source) itemID(versions []pinset.Pin) pinset.ItemID {
	if len(versions) > 0 {
		return versions[len(versions)-1].ID()
	}
	return cmp.Or(s.at.Item, pinset.ItemIDFor(s.owner()))
}

// versionsToReplace returns the versions of an item that the next one of the source counts as
// including. Nobody watches a pass, so it does not end a conflict: the other side stays in conflict
// until a person has dealt with it.
func (s source) versionsToReplace(item pinset.Item, versions []pinset.Pin) []pinset.Pin {
	if len(item.Conflicts) == 0 {
		return item.Versions
	}

	own := s.lastOwnVersion(versions)
	known := slices.DeleteFunc(slices.Clone(item.Versions), func(v pinset.Pin) bool {
		isOwn := isRoot(v, own.CID) && v.Owner == own.Owner
		return !isOwn && !own.Includes(v)
	})
	return append(known, pinset.Pin{Item: item.Key.ID, Number: item.Newest().Number}) // the next version still is the newest
}

// lastOwnVersion returns the newest version that names this member as a holder, or else the newest
// one. During a network partition, two members can have had a source with the same name.
func (s source) lastOwnVersion(versions []pinset.Pin) pinset.Pin {
	for _, v := range slices.Backward(versions) {
		if slices.Contains(v.Include, s.cfg.Self) {
			return v
		}
	}
	if len(versions) == 0 {
		return pinset.Pin{}
	}
	return versions[len(versions)-1]
}

// itemName returns the name of the next version. It differs from that of the source if somebody
// has renamed the item.
func (s source) itemName(versions []pinset.Pin) string {
	if len(versions) == 0 {
		return s.name
	}
	return cmp.Or(versions[len(versions)-1].Name, s.name)
}

// maxStoredRecord is the size of the largest IPNS record that is stored with a version, in bytes.
const maxStoredRecord = 8 << 10

// planVersion returns the pin for what a source has now, and whether it must be stored. template
// is the result of versionTemplate.
func planVersion(versions []pinset.Pin, found content, template pinset.Pin) (p pinset.Pin, changed bool) {
	p = template
	p.CID = found.root
	if r := found.record; r != nil && isOutdated(*r, versions) {
		return p, false
	}

	i := slices.IndexFunc(versions, func(v pinset.Pin) bool { return v.Key() == p.Key() })
	if i >= 0 {
		p = versions[i]
	}

	if found.readingKeys != nil {
		p = p.AsPrivate(found.readingKeys)
	}
	p = p.WithOmitted(found.omitted).WithChanged(found.changed).WithNotes(func(n *pinset.Notes) { n.Ends = 0 })
	p.ExpireAt = time.Time{}
	if i == len(versions)-1 { // a stored pin can have a lock from a time when the source was empty
		p = withRetentionLock(p, "")
	}
	if i >= 0 && i < len(versions)-1 {
		isTied := p.Number == versions[len(versions)-1].Number // neither is known to be older
		if !found.unordered || isTied {
			p = asNewest(withEarlier(p), template)
		}
	}
	if r := found.record; r != nil {
		p.Number = max(p.Number, r.Seq)
		if len(r.Data) <= maxStoredRecord {
			p = p.WithNotes(func(n *pinset.Notes) { n.IPNS, n.Record = r.Name.String(), r.Data })
		}
	}
	return p, i < 0 || !isSame(p, versions[i])
}

// asNewest returns an older version in the position of the next one.
func asNewest(p, next pinset.Pin) pinset.Pin {
	p = withRetentionLock(p, "").WithNotes(func(n *pinset.Notes) { n.Compared, n.Loss = false, false })
	p.Item = next.Item
	p.Number = next.Number
	p.Seen = next.Seen
	p.Created = next.Created
	return p
}

// adopt pins a DAG on this peer's IPFS node as a version, unless it is one already. The error is
// KindNotFound if the node lacks a block.
func (s source) adopt(ctx context.Context, found content, versions []pinset.Pin) error {
	size, err := s.cfg.Pins.Measure(ctx, found.root, s.placementKey())
	if err != nil {
		return err
	}
	template, err := s.versionTemplate(ctx, versions)
	if err != nil {
		return err
	}
	template.CID = found.root
	if found.readingKeys != nil {
		template = template.AsPrivate(found.readingKeys)
	}
	return s.cfg.Pins.Adopt(ctx, template.WithChanged(found.changed), size)
}

func isRoot(v pinset.Pin, root cid.Cid) bool {
	return root.Defined() && pinset.V1(v.CID) == pinset.V1(root)
}
