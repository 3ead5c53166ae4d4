package audit

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/wait"
)

// After a failed challenge, this peer does not count the copy until the member sends the block
// that was missing. Passing another challenge is not enough, because that asks for other blocks.

const retestInterval = time.Minute // shortest time between two requests for a missing block

// dispute is a block that a member could not send.
type dispute struct {
	member      peer.ID
	root, block cid.Cid
}

// disputeTimes says when a dispute began, and when to ask for its block again.
type disputeTimes struct{ since, next time.Time }

func (au *Auditor) openDispute(d dispute) {
	au.disputing.Lock()
	defer au.disputing.Unlock()
	if _, ok := au.disputes[d]; !ok {
		au.disputes[d] = disputeTimes{since: time.Now()}
	}
	au.reports.SetDisputed(d.member, copies.ItemHash(d.root), true)
}

// retestAlways asks for the blocks of all disputes, less often as they get older, until ctx ends.
func (au *Auditor) retestAlways(ctx context.Context) {
	for wait.Sleep(ctx, retestInterval) == nil {
		for _, d := range au.dueDisputes(time.Now()) {
			if au.isSettled(ctx, d) {
				au.closeDispute(d)
			}
		}
	}
}

func (au *Auditor) dueDisputes(now time.Time) (due []dispute) {
	connected := au.members.Connected()
	au.disputing.Lock()
	defer au.disputing.Unlock()
	for d, at := range au.disputes {
		if connected[d.member] && !now.Before(at.next) {
			due = append(due, d)
			au.disputes[d] = disputeTimes{at.since, now.Add(min(now.Sub(at.since)/10, challengeInterval))}
		}
	}
	return due
}

// isSettled reports whether the member now sends the block, or no longer has to hold the item.
func (au *Auditor) isSettled(ctx context.Context, d dispute) bool {
	if a, err := au.reports.AssignmentOf(ctx, d.root); err == nil && !a.Includes(d.member) {
		return true
	}
	_, err := au.cfg.Blocks.From(ctx, d.member, d.root, d.block)
	return err == nil
}

func (au *Auditor) closeDispute(d dispute) {
	au.disputing.Lock()
	defer au.disputing.Unlock()
	delete(au.disputes, d)
	for other := range au.disputes {
		if other.member == d.member && other.root == d.root {
			return
		}
	}
	au.reports.SetDisputed(d.member, copies.ItemHash(d.root), false)
	if last, ok := au.failures.Load(d.member); ok && last.(failure).CID == d.root.String() {
		au.failures.Delete(d.member)
	}
}
