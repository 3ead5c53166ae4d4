package reclaimer

import (
	"context"
	"slices"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/reconciler"
)

// HasOverflow reports whether the lent space is exceeded, and some copies count only because the node's owner
// has removed a pin of the same data.
func (r *Reclaimer) HasOverflow() bool {
	return r.account.Totals().Inherited > 0 && r.account.AfterCollection().Over(0)
}

// DropOverflow gives up such copies until the rest fits, so that the owner can free the disk. Others must confirm the
// minimum of a pin, and for a removed one, that they have it in their trash.
func (r *Reclaimer) DropOverflow(ctx context.Context) error {
	if !r.HasOverflow() || !r.holders.IsMember() {
		return nil
	}
	if err := r.begin(ctx); err != nil {
		return err
	}
	defer r.end()

	for it, err := range r.account.All(ctx) {
		if err == nil && it.Entry.Inherited {
			err = r.dropInherited(ctx, it)
		}
		if err != nil || !r.HasOverflow() {
			return err
		}
	}
	return nil
}

func (r *Reclaimer) dropInherited(ctx context.Context, it ledger.Replica) error {
	isRemoved := it.Entry.InTrash() && !it.Entry.Retention.IsCut()
	if isRemoved && r.cfg.TrashKeepers != nil && slices.ContainsFunc(r.cfg.TrashKeepers(ctx, it.CID), r.holders.IsConfirmedMember) {
		return r.reconciler.TryReconcile(ctx, it.CID, reconciler.Elsewhere)
	}

	c, err := r.asExcess(ctx, it, unassigned, needed)
	if c != nil && r.holders.IsCovered(ctx, c.required) {
		r.reclaimExcess(ctx, r.confirmedNow(ctx, []Candidate{*c}))
	}
	return err
}
