package members

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/disk"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Return guards a peer that has joined by the shared secret, with an empty disk and a key that may have
// rights. It has forgotten its evictions, and an evicted host can give it the history from before. So it
// changes no rights until it has the heads of more than half of the other confirmed members.
// It is safe for concurrent use.
type Return struct {
	file   string
	self   peer.ID
	state  State
	began  time.Time
	isOver atomic.Bool
}

var errReturning = errors.New("this peer has started with an empty disk, and has not heard from enough members yet")

// OpenReturn returns a Return that lasts as long as the given file exists.
func OpenReturn(file string, self peer.ID, state State) *Return {
	r := &Return{file: file, self: self, state: state, began: time.Now()}
	r.isOver.Store(!disk.Exists(file))
	return r
}

// Check returns an error with KindUnavailable if this peer must not commit some changes yet.
func (r *Return) Check(ops []pinset.Op) error {
	changesRights := func(op pinset.Op) bool { return identity.Element{Key: op.Key, Value: op.Value}.ChangesRights() }
	if r.isOver.Load() || !slices.ContainsFunc(ops, changesRights) {
		return nil
	}
	return pinset.Errorf(pinset.KindUnavailable, "%w", errReturning).WithHint("%s", r.advice())
}

// Run ends the return once enough members were heard. They need not be online together.
func (r *Return) Run(ctx context.Context, peers func() []pinset.PeerState) error {
	heard := map[peer.ID]bool{}
	for !r.isOver.Load() && wait.Sleep(ctx, joinEvery) == nil {
		for _, s := range peers() {
			heard[s.ID] = heard[s.ID] || r.hasHeads(ctx, s.Heads)
		}
		if r.state.SigningPaused() == nil && r.isMajority(heard) {
			_ = os.Remove(r.file) // after an error, the next start waits again
			r.isOver.Store(true)
		}
	}
	return nil
}

func (r *Return) hasHeads(ctx context.Context, heads []cid.Cid) bool {
	for _, head := range heads {
		if known, err := r.state.Known(ctx, head); err != nil || !known {
			return false
		}
	}
	return len(heads) > 0
}

// isMajority reports whether more than half of the other confirmed members were heard, or there are none.
func (r *Return) isMajority(heard map[peer.ID]bool) bool {
	a := r.state.Authority()
	var others, have int
	for _, m := range a.Members() {
		if m.Peer == r.self || !a.IsConfirmed(m.Peer) {
			continue
		}
		others++
		if heard[m.Peer] {
			have++
		}
	}
	return others == 0 || 2*have > others
}

func (r *Return) advice() pinset.Todo {
	return pinset.Advise("start more than half of the other members. If they are gone for good, and %q lists nobody who was evicted, delete the file %s, and restart pinfold", pinset.DoPeers, r.file)
}

// Health reports a return that lasts.
func (r *Return) Health() []health.Finding {
	if r.isOver.Load() {
		return nil
	}

	f := health.Finding{
		Code: "returning", Severity: health.Note, Since: r.began,
		Title:  errReturning.Error(),
		Detail: "it may lack an eviction, so it lets nobody in, and does nothing as an admin",
		Todo:   r.advice(),
	}
	if r.state.Authority().IsAdmin(r.self) && time.Since(r.began) > startTime {
		f.Severity = health.Warning
	}
	return []health.Finding{f}
}
