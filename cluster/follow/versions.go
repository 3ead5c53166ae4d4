package follow

import (
	"context"
	"encoding/base64"
	"fmt"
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
	template, err := s.versionTemplate()
	if err != nil {
		return err
	}
	if p, changed := planVersion(versions, found, template, s.members.Now()); changed {
		if err := s.commit(ctx, versions, []pinset.Pin{p}); err != nil {
			return err
		}
	}
	s.current = found.root
	return s.settle(ctx)
}

func (s source) versionTemplate() (pinset.Pin, error) {
	p, err := s.template(s.def.kind() != KindName)
	p.Name, p.Place = s.name, placeOf(s.name)
	return p, err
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
	p.ExpireAt = time.Time{}
	if i < 0 || i < len(versions)-1 && !found.unordered {
		p = asNewest(p, versions, now)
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
	p = withMeta(withMeta(p, heldKey, ""), checkedKey, "")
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
	size, err := s.cfg.Node.DAGSize(ctx, root, pinset.Recursive)
	if err != nil {
		return err
	}
	template, err := s.versionTemplate()
	if err != nil {
		return err
	}
	return s.cfg.Pins.Adopt(ctx, asNewest(template, versions, s.members.Now()), pinset.Added{CID: root, Size: size.Bytes, Distinct: size.Bytes})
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
	safe := status.Stored() && status.Short == 0
	return copies{exist: status.Copies > 0, reached: safe || status.Stored() && hasAllHolders, safe: safe}, err
}

// settle looks for sudden losses between versions, and lets those expire that newer ones have
// replaced. If this must wait for copies, it plans the next attempt.
func (s source) settle(ctx context.Context) error {
	s.settleAt = time.Time{}
	versions, err := s.pins(ctx)
	if err != nil || len(versions) < 2 {
		return err
	}
	spread := make([]copies, len(versions))
	if !isSettled(versions, s.current, s.def.keep()) {
		first := slices.IndexFunc(versions, func(v pinset.Pin) bool { return v.ExpireAt.IsZero() && !isHeld(v) || awaitsComparison(v) })
		for i := max(first, 0); i < len(versions); i++ {
			if spread[i], err = s.copiesOf(ctx, versions[i]); err != nil {
				return err
			}
		}
	}
	next, compareErr := s.compareVersions(ctx, versions, spread)
	next = planExpiry(next, spread, s.current, s.def.keep(), s.members.CorrectedNow().Add(s.def.hold()))
	var changed []pinset.Pin
	for i, v := range next {
		if !isSame(v, versions[i]) {
			changed = append(changed, v)
		}
	}
	if err := s.commit(ctx, versions, changed); err != nil {
		return err
	}
	if now := s.members.Now(); !isSettled(next, s.current, s.def.keep()) {
		s.settleAt = now.Add(min(max(now.Sub(next[len(next)-1].Created)/4, 2*time.Second), 10*time.Minute))
	}
	if len(changed) > 0 {
		_, _ = s.pins(ctx) // only updates the figures
	}
	return compareErr
}

// isSettled reports whether no version waits for the copies of newer ones.
func isSettled(versions []pinset.Pin, current cid.Cid, keep int) bool {
	for i, v := range versions[:len(versions)-1] {
		surplus := len(versions)-1-i >= keep && !isRoot(v, current)
		if v.ExpireAt.IsZero() && !isHeld(v) && surplus || awaitsComparison(v) {
			return false
		}
	}
	return true
}

// awaitsComparison reports whether a version may still turn out to be the last good one. That holds
// until it has expired, because its holders can have been offline or cut off so far.
func awaitsComparison(v pinset.Pin) bool { return !isHeld(v) && v.Metadata[checkedKey] == "" }

func isRoot(v pinset.Pin, root cid.Cid) bool {
	return root.Defined() && pinset.V1(v.CID) == pinset.V1(root)
}

// compareVersions compares each version once with the next one that a member has. It returns a
// copy of the versions, in which those before a sudden loss are held.
func (s source) compareVersions(ctx context.Context, versions []pinset.Pin, spread []copies) ([]pinset.Pin, error) {
	versions = slices.Clone(versions)
	for i, v := range versions {
		after := slices.IndexFunc(spread[i+1:], func(c copies) bool { return c.exist })
		if after < 0 || !spread[i].exist || !awaitsComparison(v) {
			continue
		}
		loss, err := s.suddenLoss(ctx, v.CID, versions[i+1+after].CID)
		if err != nil {
			return versions, fmt.Errorf("compare version %s with the next one: %w", v.CID, err)
		}
		versions[i] = withMeta(withMeta(v, checkedKey, "true"), heldKey, loss)
	}
	return versions, nil
}

// planExpiry returns a copy of the versions with the right expiry times. A version expires at the
// given time if keep newer ones have reached their holders.
func planExpiry(versions []pinset.Pin, spread []copies, current cid.Cid, keep int, at time.Time) []pinset.Pin {
	versions = slices.Clone(versions)
	reached := 0
	for i := len(versions) - 1; i >= 0; i-- {
		v, newer := &versions[i], len(versions)-1-i
		mayBeLastGood := spread[i].exist && v.Metadata[checkedKey] == ""
		switch {
		case newer < keep || isHeld(*v) || isRoot(*v, current):
			v.ExpireAt = time.Time{}
		case reached >= keep && v.ExpireAt.IsZero() && !mayBeLastGood:
			v.ExpireAt = at.Add(time.Second) // pins store whole seconds, and must not have expired when they are stored
		}
		if spread[i].reached {
			reached++
		}
	}
	return versions
}
