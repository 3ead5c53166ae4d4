package follow

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"strconv"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// content is what a source with versions has now.
type content struct {
	root   cid.Cid
	record *ipfsclient.NameRecord // the IPNS record that has led to root, or nil

	// unordered is true for a DNSLink. Members can see its old and its new value at the same time,
	// so an old value does not become the newest version again.
	unordered bool
}

// passVersions makes a pass of a source with versions. The function read receives the versions.
func (s source) passVersions(ctx context.Context, read func(context.Context, []pinset.Pin) (content, error)) error {
	s.current = cid.Undef
	versions, err := s.pins(ctx)
	if err != nil {
		return err
	}

	found, err := read(ctx, versions)
	if err != nil {
		return err
	}
	if isEmpty(found.root) {
		return pinset.NotFound("the source is empty")
	}
	if versions, err = s.pins(ctx); err != nil { // reading can take long, and can adopt a version
		return err
	}

	template, err := s.versionTemplate(versions)
	if err != nil {
		return err
	}

	p, changed := planVersion(versions, found, template, s.members.Now())
	if changed {
		if err := s.commit(ctx, versions, []pinset.Pin{p}); err != nil {
			return err
		}
	}

	s.current = found.root
	if s.def.Peer != "" {
		s.noteSaved(ctx, p)
	}
	return s.settle(ctx)
}

func (s source) versionTemplate(versions []pinset.Pin) (pinset.Pin, error) {
	p, err := s.template(s.def.kind() != KindName)
	p.Name, p.Place = s.itemName(versions), s.place()
	return p, err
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

// planVersion returns the pin for what a source has now, and whether it must be stored.
func planVersion(versions []pinset.Pin, found content, template pinset.Pin, now time.Time) (p pinset.Pin, changed bool) {
	p = template
	p.CID = found.root
	if r := found.record; r != nil && isOutdated(*r, versions) {
		return p, false
	}

	i := slices.IndexFunc(versions, func(v pinset.Pin) bool { return v.Key() == p.Key() })
	if i >= 0 {
		p = versions[i]
	}

	p = withMeta(p, endsKey, "")
	p.ExpireAt = time.Time{}
	if i < 0 {
		p = asNewest(p, versions, now)
	} else if i < len(versions)-1 && !found.unordered {
		p = asNewest(withEarlier(p), versions, now)
	}
	if r := found.record; r != nil {
		p = withMeta(p, pinset.SeqMetadata, strconv.FormatUint(max(p.Seq(), r.Seq), 10))
		if len(r.Data) <= maxStoredRecord {
			p = withMeta(withMeta(p, nameKey, r.Name.String()), recordKey, base64.StdEncoding.EncodeToString(r.Data))
		}
	}
	return p, i < 0 || !isSame(p, versions[i])
}

// asNewest returns a copy of a pin that comes after all given versions.
func asNewest(p pinset.Pin, versions []pinset.Pin, now time.Time) pinset.Pin {
	p = withMeta(withMeta(withMeta(p, heldKey, ""), checkedKey, ""), lossKey, "")
	p.Created = now.UTC().Truncate(time.Second)
	if len(versions) == 0 {
		return p
	}
	newest := versions[len(versions)-1]
	if !p.Created.After(newest.Created) {
		p.Created = newest.Created.Add(time.Second)
	}
	return withMeta(p, pinset.SeqMetadata, newest.Metadata[pinset.SeqMetadata])
}

// adopt pins a DAG on this peer's IPFS node as a version, unless it is one already. The error is
// KindNotFound if the node lacks a block.
func (s source) adopt(ctx context.Context, root cid.Cid, versions []pinset.Pin) error {
	size, err := s.cfg.Pins.Measure(ctx, root, s.place())
	if err != nil {
		return err
	}
	template, err := s.versionTemplate(versions)
	if err != nil {
		return err
	}
	return s.cfg.Pins.Adopt(ctx, asNewest(template, versions, s.members.Now()), size)
}

// copies describes how far a version has spread.
type copies struct {
	exist   bool // a member has the version
	reached bool // its holders have it
	safe    bool // it also has as many copies as its pin asks for
}

// copiesOf finds out whether a version has reached its holders.
func (s source) copiesOf(ctx context.Context, v pinset.Pin) (copies, error) {
	status, err := s.cfg.Status(ctx, v.CID, false)
	v.Size = 0 // a version that is too large for some members has fewer holders than the others
	hasAllHolders := len(status.Allocation) >= len(s.cfg.Pins.Allocate(v))
	if slices.ContainsFunc(status.Holdings, func(h pinset.Holding) bool { return h.Assigned && h.Status != pinset.StatusPinned }) {
		hasAllHolders = false // Stored does not wait for mirrors
	}
	stored := status.Stored() && !s.members.RestsOnGuests(status)
	safe := stored && status.Short == 0
	return copies{exist: status.Copies > 0, reached: safe || stored && hasAllHolders, safe: safe}, err
}

// settle looks for large losses between versions, and lets those expire that newer ones have
// replaced. If this must wait for copies, it plans the next attempt.
func (s source) settle(ctx context.Context) error {
	s.settleAt = time.Time{}
	versions, err := s.pins(ctx)
	if err != nil || len(versions) < 2 {
		return err
	}

	spread := map[int]copies{}
	var statusErr error
	copiesOf := func(i int) copies {
		if _, known := spread[i]; !known && statusErr == nil {
			spread[i], statusErr = s.copiesOf(ctx, versions[i])
		}
		return spread[i]
	}

	next, compareErr := s.compareVersions(ctx, versions, copiesOf)
	next, waits := planExpiry(next, expiryRules{
		retention: s.def.retention(), hold: s.def.hold(), now: s.members.CorrectedNow(), copies: copiesOf,
		current: func(v pinset.Pin) bool { return isRoot(v, s.current) },
	})
	if statusErr != nil {
		return statusErr
	}

	var changed []pinset.Pin
	for i, v := range next {
		if !isSame(v, versions[i]) {
			changed = append(changed, v)
		}
	}

	if err := s.commit(ctx, versions, changed); err != nil {
		return err
	}
	if waits || slices.ContainsFunc(next[:len(next)-1], awaitsComparison) {
		now := s.members.Now()
		s.settleAt = now.Add(min(max(now.Sub(next[len(next)-1].Created)/4, 2*time.Second), 10*time.Minute))
	}
	if len(changed) > 0 {
		_, _ = s.pins(ctx) // only updates the figures
	}
	return compareErr
}

func isRoot(v pinset.Pin, root cid.Cid) bool {
	return root.Defined() && pinset.V1(v.CID) == pinset.V1(root)
}
