package catalog

import (
	"iter"
	"maps"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
)

// doubts are the events since a snapshot that can have taken copies away. They are far fewer than all events.
type doubts struct {
	members memberSet         // any of their copies may be gone, or out of reach
	copies  map[Key]memberSet // the members whose copy of a CID may be gone
}

// Doubtful yields the entries that may have fewer copies now, or may need more. It reads neither the pinset nor
// the Watcher, so it can run during an update. changed are the CIDs whose pins have changed since the snapshot.
// If all is true, every entry is doubtful.
func (s *Snapshot[V]) Doubtful(ms *members.Members, changed iter.Seq[cid.Cid]) (entries iter.Seq2[cid.Cid, *V], all bool) {
	d, all := doubtsSince(s.inputs, ms)
	if all {
		return nil, true
	}
	for k := range changed {
		d.copies[KeyOf(k)] = everybody
	}

	isDoubtful := func(r *entry[V]) bool {
		lost, isNamed := d.copies[r.key]
		return isNamed && lost == everybody || r.members&(d.members|lost) != 0
	}
	return func(yield func(cid.Cid, *V) bool) {
		var found Events // the doubtful entries, and the keys that they notify
		add := func(r *entry[V]) bool {
			found.touch(r.key)
			r.links.notify(&found)
			return yield(r.cid, &r.value)
		}

		var parents []*entry[V]
		for _, page := range s.pages {
			for i := range page {
				if r := &page[i]; isDoubtful(r) {
					if !add(r) {
						return
					}
				} else if r.links != nil && len(r.links.needs) > 0 {
					parents = append(parents, r)
				}
			}
		}

		// A path counts by its target, and that can count by its parts.
		for before := 0; before != len(found.keys); {
			before = len(found.keys)
			for i, r := range parents {
				if r == nil || !r.links.needsAny(found.keys) {
					continue
				}
				parents[i] = nil
				if !add(r) {
					return
				}
			}
		}
	}, false
}

// doubtsSince compares the members and their reports with earlier inputs.
func doubtsSince(then inputs, ms *members.Members) (d doubts, all bool) {
	reports := ms.Reports()
	if then.view == nil || needsMore(then.view, reports.View()) {
		return d, true
	}

	d.copies = map[Key]memberSet{}
	offline, _ := ms.OfflineSince()
	_, uncounted, _ := ms.Away()
	for id, old := range then.members {
		r := reports.Counted(id)
		_, isOffline := offline[id]
		switch {
		case !ms.IsMember(id):
			return d, true
		case r == nil: // it has had no copy that counted
		case isOffline && !old.offline, uncounted[id] && !old.uncounted, r.DiskAway && !old.diskAway, !r.Except.IsKnown():
			d.members |= old.bit
		default:
			d.addTakenBack(old, r.Except)
		}
	}

	for _, id := range newlySharing(then.view, reports.View()) {
		d.members |= then.members[id].bit
	}
	for failed := range maps.Keys(reports.Disputes()) {
		if !then.disputes[failed] {
			d.copies[keyOfHash(failed.Item)] |= then.members[failed.Member].bit
		}
	}
	return d, false
}

// addTakenBack adds the copies that a member's report newly lists as missing, or no longer lists as surplus.
func (d *doubts) addTakenBack(old member, now copies.Exceptions) {
	for _, hash := range old.except.Difference(now) {
		if now.Lacks(hash) && !old.except.Lacks(hash) || old.except.HasUnassigned(hash) && !now.HasUnassigned(hash) {
			d.copies[keyOfHash(hash)] |= old.bit
		}
	}
}

// needsMore reports whether the policy may ask for more copies than before.
func needsMore(then, now *allocation.View) bool {
	before, after := then.Replication().Min, now.Replication().Min
	return after > before || after < 0 && after != before // a negative number is pinset.Everywhere, which is more than any other
}

// newlySharing returns the members that have turned out to use the IPFS node of another one.
func newlySharing(then, now *allocation.View) (ids []peer.ID) {
	shared := map[peer.ID]bool{}
	for _, m := range then.Members() {
		shared[m.ID] = m.SharesNode
	}
	for _, m := range now.Members() {
		if m.SharesNode && !shared[m.ID] {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
