package audit

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// After a failed challenge, this peer does not count the copy until the member sends the block
// that was missing. Passing another challenge is not enough, because that asks for other blocks.

const retestInterval = time.Minute // shortest time between two requests for a missing block

// dispute is a block that a member could not send.
type dispute struct {
	member      peer.ID
	root, block cid.Cid
}

// rereadAfter is the time after which a repaired block is asked for once more.
const rereadAfter = 24 * time.Hour

// disputeState is what this peer knows of a block, until it has lasted for rereadAfter since its repair.
type disputeState struct {
	failed      Challenge
	since, next time.Time // when the block was found missing, and when to ask for it again
	isRepaired  bool
	isRepeated  bool // whether it was lost again after a repair
}

func (au *Auditor) openDispute(d dispute, failed Challenge) {
	au.disputing.Lock()
	defer au.disputing.Unlock()
	if old, ok := au.disputes[d]; !ok || old.isRepaired {
		au.disputes[d] = disputeState{failed: failed, since: au.cfg.Clock.Now(), isRepeated: ok}
	}
	au.reports.SetDisputed(d.member, copies.ItemHash(d.root), true)
}

// retestAlways asks for the blocks of all disputes, less often as they get older, until ctx ends.
func (au *Auditor) retestAlways(ctx context.Context) {
	for wait.Sleep(ctx, retestInterval) == nil {
		for d, state := range au.dueDisputes(au.cfg.Clock.Now()) {
			au.retest(ctx, d, state)
		}
	}
}

func (au *Auditor) dueDisputes(now time.Time) map[dispute]disputeState {
	connected := au.members.Connected()
	au.disputing.Lock()
	defer au.disputing.Unlock()
	due := map[dispute]disputeState{}
	for d, state := range au.disputes {
		wasSetBack := now.Before(state.since)
		if connected[d.member] && (!now.Before(state.next) || wasSetBack) {
			state.next = now.Add(min(now.Sub(state.since)/10, challengeInterval))
			au.disputes[d] = state
			due[d] = state
		}
	}
	return due
}

func (au *Auditor) retest(ctx context.Context, d dispute, state disputeState) {
	if a, err := au.reports.AssignmentOf(ctx, d.root); err == nil && !a.Includes(d.member) {
		au.settleDispute(d, nil)
		return
	}

	switch _, err := au.cfg.Blocks.From(ctx, d.member, d.root, d.block); {
	case err == nil && state.isRepaired:
		au.settleDispute(d, nil)
	case err == nil:
		state.isRepaired = true
		state.next = au.cfg.Clock.Now().Add(rereadAfter)
		au.settleDispute(d, &state)
	case pinset.KindOf(err) == pinset.KindNotFound:
		au.openDispute(d, state.failed)
	}
}

// settleDispute lets a copy count again, unless it lacks another block. repaired is what to remember, or nil.
func (au *Auditor) settleDispute(d dispute, repaired *disputeState) {
	au.disputing.Lock()
	defer au.disputing.Unlock()
	delete(au.disputes, d)
	if repaired != nil {
		au.disputes[d] = *repaired
	}

	for other, state := range au.disputes {
		if other.member == d.member && other.root == d.root && !state.isRepaired {
			return
		}
	}
	au.reports.SetDisputed(d.member, copies.ItemHash(d.root), false)
}

// Health reports the worst dispute of each member.
func (au *Auditor) Health() (out []health.Finding) {
	au.disputing.Lock()
	defer au.disputing.Unlock()
	kinds := []*health.Kind{kindRepairedBlock, kindFailedChallenge, kindLostAgain}
	worst := map[peer.ID]disputeState{}
	for d, state := range au.disputes {
		other, isKnown := worst[d.member]
		order := cmp.Or(slices.Index(kinds, state.kind())-slices.Index(kinds, other.kind()), state.since.Compare(other.since))
		if !isKnown || order > 0 {
			worst[d.member] = state
		}
	}

	for _, m := range au.state.Authority().Members() {
		if state, ok := worst[m.Peer]; ok {
			f := state.kind().Found(health.Args{"member": state.failed.Name}).About(m.Peer.String())
			out = append(out, f.From(state.since).Because(state.failed.Subject()+": "+state.failed.Error))
		}
	}
	return out
}

func (s disputeState) kind() *health.Kind {
	switch {
	case s.isRepeated:
		return kindLostAgain
	case s.isRepaired:
		return kindRepairedBlock
	}
	return kindFailedChallenge
}
