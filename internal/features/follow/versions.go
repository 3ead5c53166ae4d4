package follow

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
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
	s.setAside = nil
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
	if slices.ContainsFunc(s.setAside, func(side pinset.Pin) bool { return !p.Includes(side) }) { // its name must give her folder again
		p, changed = asNewest(withEarlier(p), template), true
	}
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
	return s.numbered(ctx, p, versions)
}

// numbered returns a pin that comes after the versions of the source, and after those that `pinfold add` has made
// of the same item.
func (s source) numbered(ctx context.Context, p pinset.Pin, versions []pinset.Pin) (pinset.Pin, error) {
	p.Name = s.itemName(versions)
	p.PlacementKey = s.placementKey()
	key := pinset.ItemKey{ID: s.itemID(versions)}

	// Every version begins here, so none can appear behind a link to an earlier item with this name.
	if err := s.cfg.EndStaleLinks(ctx, key); err != nil {
		return p, err
	}

	it, err := s.cfg.Items.Open(ctx, key, item.Access{})
	if err != nil {
		return p, err
	}
	draft, err := it.Begin(ctx, s.intent(it.Item, versions))
	if err != nil {
		return p, err
	}
	return draft.Commit(ctx, p)
}

// intent says which versions the next one of the source counts as including. Nobody watches a pass, so it replaces
// no side whose files would be lost with that. Such a side stays in conflict until a person has dealt with it.
func (s source) intent(it pinset.Item, versions []pinset.Pin) item.Intent {
	hasOthersFiles := s.hasInbox() && it.Newest().Owner != s.owner()
	return item.Intent{
		Way: item.Source, IsShared: s.def.Peer == "",
		IsPartial: len(it.Conflicts) > 0 || hasOthersFiles, Heads: append(slices.Clip(s.setAside), s.lastOwnVersion(versions)),
	}
}

// itemID returns the ID of the item that a source with these versions continues.
func (s source) itemID(versions []pinset.Pin) pinset.ItemID {
	if len(versions) > 0 {
		return versions[len(versions)-1].ID()
	}
	return cmp.Or(s.at.Item, pinset.ItemIDFor(s.owner()))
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
		p = item.AtLeast(p, r.Seq)
		if len(r.Data) <= maxStoredRecord {
			p = p.WithNotes(func(n *pinset.Notes) { n.IPNS, n.Record = r.Name.String(), r.Data })
		}
	}
	return p, i < 0 || !isSame(p, versions[i])
}

// asNewest returns an older version in the position of the next one.
func asNewest(p, next pinset.Pin) pinset.Pin {
	p = withRetentionLock(p, "").WithNotes(func(n *pinset.Notes) { n.Compared, n.Loss = false, false })
	return item.Again(p, next)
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
