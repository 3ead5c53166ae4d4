package account

import (
	"context"
	"errors"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
)

// Lent returns how many bytes pinfold may use on the node.
func (a *Account) Lent() uint64 { return a.cfg.Lent() }

// Now returns the used and the free space. Reserved space counts as used.
func (a *Account) Now() quota.Space { return a.Space(new(quota.Reservation), 0) }

// AfterCollection returns the used and the free space as they are after the next garbage collection.
func (a *Account) AfterCollection() quota.Space {
	return a.Now().Without(a.Garbage())
}

// Garbage returns the size of the unpinned data that the node has not deleted yet. It counts as used.
func (a *Account) Garbage() uint64 {
	recorded := a.Totals().Garbage
	a.mu.Lock()
	defer a.mu.Unlock()
	return recorded + a.unpinned
}

// Collectable returns how many bytes of garbage pinfold may have the node delete.
func (a *Account) Collectable() uint64 {
	if !a.cfg.MayCollect {
		return 0
	}
	return a.Garbage()
}

// LeftAfterCollection returns how many bytes of the quota are free once that garbage is gone.
func (a *Account) LeftAfterCollection() uint64 {
	return a.Now().Without(a.Collectable()).Left()
}

// FreshRoom returns how much space new data can count on, because fresh trash can be reclaimed. That leaves
// out the bytes that this trash may share with other replicas.
func (a *Account) FreshRoom(fresh, shared uint64) uint64 {
	if a.node.KeepsUnpinned() && !a.cfg.MayCollect {
		return 0 // unpinning frees nothing
	}
	return fresh - min(fresh, shared)
}

// SharedBytes returns how many bytes the sizes of the copies and of the trash count twice.
// The ledger knows that for versions. For other replicas, only the size of the node's repository shows it.
func (a *Account) SharedBytes(totals Totals) uint64 {
	held, reserved := a.Used()
	sum := totals.Bytes + totals.Trash.Bytes + a.Overhead()
	return max(totals.Shared, sum-min(sum, held+reserved))
}

// FitsStored reports whether data that the node already has fits into the disk quota.
func (a *Account) FitsStored(ctx context.Context, e ledger.Entry, bytes uint64) bool {
	if a.AwaitCount(ctx) != nil {
		return false
	}

	var r quota.Reservation
	defer a.Release(&r)
	_, ok := a.Reserve(&r, e.UsedBytes(), bytes)
	if !ok && a.RefreshDisk(ctx) == nil { // the data can share blocks with other replicas
		a.NoteStored(&r, bytes)
		_, ok = a.Reserve(&r, e.UsedBytes(), bytes)
	}
	return ok
}

// RefreshDiskIfOld asks the IPFS node for its disk space if the last answer is more than a few
// seconds old.
func (a *Account) RefreshDiskIfOld(ctx context.Context) {
	if !a.Fresh() {
		_ = a.RefreshDisk(ctx) // RefreshDisk has recorded the error
	}
}

// RefreshDisk asks the IPFS node for its disk space. An error also shows in Problems.
func (a *Account) RefreshDisk(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	err := a.Refresh(ctx, a.node)
	a.setProblem(&a.problems.Disk, err)
	return err
}

// Errors of data that does not fit.
var (
	ErrOverQuota   = errors.New("the disk space lent to pinfold is used up")
	ErrDiskReserve = errors.New("the disk of the IPFS node is nearly full")
)
