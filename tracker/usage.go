package tracker

import (
	"sync"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

type usage struct {
	*quota.DiskQuota

	mu        sync.Mutex
	items     [pinset.StatusClusterError + 1]uint64
	assigned  uint64        // number of assigned items that this peer holds
	bytes     uint64        // total size in bytes of the assigned items that this peer holds
	leftovers uint64        // bytes of unpinned data that the node has not deleted yet
	trash     pinset.Amount // copies of removed pins
	requested pinset.Amount // those of them that an admin has asked to delete
	cut       uint64        // how many of those are copies of pins that still exist
	unlisted  pinset.Amount // copies whose pins are missing
	unnamed   uint64        // number of items that the node's owner has pinned without a name
	versions  versions
}

// update adjusts the numbers of items and bytes after a ledger entry has changed.
// reservation belongs to the item's running fetch, or is nil.
func (a *usage) update(reservation *quota.Reservation, c change) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.versions.set(c.CID, c.New)
	a.UpdateShared(reservation, c.Old.UsedBytes(), c.New.UsedBytes(), a.versions.shared)
	a.count(c.Old, -1)
	a.count(c.New, 1)
}

// count adds an item's ledger entry to the numbers of items and bytes if n is 1, and
// subtracts it from them if n is -1.
func (a *usage) count(e entry, n int) {
	m := uint64(n)
	if e.HasGarbage() {
		a.leftovers += m * e.Partial
	}
	if !e.Exists() {
		return
	}
	if e.InTrash() {
		if !e.Accepted { // otherwise a worker is about to unpin it
			addCopy(&a.trash, m, e)
		}
		if e.Requested && !e.Accepted {
			addCopy(&a.requested, m, e)
			if e.Cut {
				a.cut += m
			}
		}
		return
	}
	if e.IsUnlisted() {
		addCopy(&a.unlisted, m, e)
		return
	}
	a.items[e.State] += m
	if e.External > nothing && e.ExternalName == "" {
		a.unnamed += m
	}
	if e.Assigned > nothing && e.Held() >= e.Assigned {
		a.assigned += m
		a.bytes += m * e.Size
	}
}

// addCopy adds an entry to an amount if m is 1, and subtracts it if m is -1 as a uint64.
func addCopy(a *pinset.Amount, m uint64, e entry) {
	a.Copies += m
	a.Bytes += m * max(e.Size, e.Partial)
}

// Space returns the disk limits, how much all other items use, and how much of that is in the
// trash.
func (a *usage) Space(c *quota.Reservation, size uint64) quota.Space {
	s := a.DiskQuota.Space(c, size)
	a.mu.Lock()
	defer a.mu.Unlock()
	s.Trash = a.trash.Bytes
	return s
}
