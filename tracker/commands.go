package tracker

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// EmptyTrash acts on the copies of the given CIDs that are in the trash, or on all of them if cids
// is nil. It returns what it has found. The IPFS node unpins the freed data a moment later.
func (t *Tracker) EmptyTrash(ctx context.Context, cids []cid.Cid, choice pinset.TrashChoice) (out pinset.EmptiedTrash, err error) {
	return t.trash.EmptyTrash(ctx, cids, choice)
}

// InTrash says what this peer has of the data of a removed pin.
func (t *Tracker) InTrash(ctx context.Context, c cid.Cid) (pinset.Trashed, error) {
	return t.trash.InTrash(ctx, c)
}

// Unlisted returns the copies whose pins are missing from the pinset, although this peer has not
// seen their removal. It returns none until the peer has the complete pinset. It reads the ledger
// only if there are such copies, and Stats counts them.
func (t *Tracker) Unlisted(ctx context.Context) (out []pinset.Unlisted, err error) {
	return t.trash.Unlisted(ctx)
}

// DeleteUnlisted deletes copies that Unlisted has returned, and ignores other CIDs. Call it only
// if the person at this computer has asked for it. The IPFS node unpins the data a moment later.
func (t *Tracker) DeleteUnlisted(ctx context.Context, cids []cid.Cid) (deleted pinset.Amount, err error) {
	return t.trash.DeleteUnlisted(ctx, cids)
}
