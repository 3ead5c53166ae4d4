package rights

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
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Return guards a peer that has joined by the shared secret, with an empty disk and a key that may have
// rights. It has forgotten its evictions, and an evicted host can give it the history from before. So it
// changes no rights until it has the heads of more than half of the other confirmed members.
//
// An evicted host may have the keys of several members, so more than half of the listed hosts must be heard, too.
// While the secret is open, an evicted host could make any number of confirmed members. So a host that is no
// admin then waits only for the listed ones.
//
// It is safe for concurrent use.
type Return struct {
	file   string
	self   peer.ID
	state  State
	began  time.Time
	isOver atomic.Bool
}

var errReturning = errors.New("this computer has started with an empty disk, and has not heard from enough members yet")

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

// ReturnNetwork is what a Return needs to know about the others.
type ReturnNetwork interface {
	Peers() []pinset.PeerState
	ListedPeers(context.Context) []peer.ID // who listens at the listed hosts, with "" for each silent address
}

// The pauses between two looks at the members grow from firstLook to longestPause.
const (
	firstLook    = 200 * time.Millisecond
	longestPause = 10 * time.Second
)

// Run ends the return once enough members were heard.
func (r *Return) Run(ctx context.Context, network ReturnNetwork) error {
	heard := map[peer.ID]bool{}
	for !r.isOver.Load() && wait.Sleep(ctx, min(firstLook+time.Since(r.began)/20, longestPause)) == nil {
		for _, s := range network.Peers() {
			heard[s.ID] = heard[s.ID] || r.hasHeads(ctx, s.Heads)
		}
		if r.state.SigningPaused() != nil {
			continue
		}

		a := r.state.Authority()
		listed := slices.DeleteFunc(network.ListedPeers(ctx), a.IsEvicted)
		isPlainHost := len(listed) > 1 && a.HasSecret(r.self) && !a.IsAdmin(r.self) // most members can be dead hosts
		if isMajority(heard, listed) && (isPlainHost || isMajority(heard, r.confirmed(a))) {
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

// confirmed returns this peer and the other confirmed members.
func (r *Return) confirmed(a *identity.Authority) []peer.ID {
	ids := []peer.ID{r.self}
	for _, m := range a.Members() {
		if m.Peer != r.self && a.IsConfirmed(m.Peer) {
			ids = append(ids, m.Peer)
		}
	}
	return ids
}

// isMajority reports whether more than half of the others in a group were heard, or there are none.
// One of the group is taken to be this peer, which may not reach its own address.
func isMajority(heard map[peer.ID]bool, group []peer.ID) bool {
	have := 0
	others := len(group) - 1
	for _, id := range group {
		if heard[id] {
			have++
		}
	}
	return others <= 0 || 2*have > others
}

func (r *Return) advice() pinset.Todo {
	return pinset.Advise("start the other members, and remove hosts that are gone from the setting peers. If half of the members are gone for good, and %q lists nobody who was evicted, delete the file %s, and restart pinfold", pinset.DoPeers, r.file)
}

// Health reports a return that lasts.
func (r *Return) Health() []health.Finding {
	if r.isOver.Load() {
		return nil
	}

	f := kindReturning.Found(health.Args{"reason": errReturning.Error()}).From(r.began).WithCure(r.advice())
	return []health.Finding{f}
}
