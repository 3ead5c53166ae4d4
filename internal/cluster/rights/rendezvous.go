package rights

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// An admin changes the rendezvous key with each eviction, so that the evicted peer no longer finds the
// members. The replicated state contains only the hash of the new rendezvous key. Each member sees
// this hash, and asks the others for the rendezvous key.

// keysRequest asks for a member's rendezvous keys; see identity.RendezvousKeys.Export.
const keysRequest ask.Kind[ask.None, [][]byte] = "rendezvous"

// keyTimeout is how long this peer asks connected members for the current rendezvous key before it
// considers the rendezvous key lost.
const keyTimeout = 2 * time.Minute

// rendezvous keeps this peer's rendezvous keys up to date.
type rendezvous struct {
	thisPeer
	keys *identity.RendezvousKeys

	mu      sync.Mutex                 // held while this peer changes its rendezvous keys
	missing atomic.Pointer[missingKey] // nil unless the connected members lack the current rendezvous key, too
}

type missingKey struct {
	hash  []byte
	since time.Time
}

// commitWithNewKey commits the given changes together with the hash of a new rendezvous key. So no
// member gets the rendezvous key from a peer that does not know these changes.
func (rv *rendezvous) commitWithNewKey(ctx context.Context, elems ...identity.Element) error {
	return rv.changeKey(ctx, nil, elems)
}

// changeKey is commitWithNewKey, and opens a secret in the same block, unless that is nil.
func (rv *rendezvous) changeKey(ctx context.Context, opens *identity.Secret, elems []identity.Element) error {
	rv.mu.Lock()
	defer rv.mu.Unlock()
	after := rv.state.Authority().After(rv.self, elems...)
	rendezvous, err := rv.keys.Prepare()
	if err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "change the rendezvous key")
	}

	if opens != nil {
		terms := identity.Terms{Note: SecretNote, Rendezvous: string(rendezvous.Hash())}
		invite, err := terms.Element(opens.InviteKey(after.Founding().ID()).ID())
		if err != nil {
			return err
		}
		elems = append(elems, invite)
	}

	e, err := after.RendezvousChange(rendezvous)
	if err != nil {
		return err
	}
	if err := rv.commit(ctx, append(elems, e)...); err != nil {
		return err
	}

	rv.log.Info("changed the rendezvous key of the cluster")
	return pinset.Wrap(pinset.KindUnavailable, rv.keys.Confirm(rv.state.Authority()), "change the rendezvous key")
}

// followRendezvousKey fetches the current rendezvous key if this peer lacks it. An admin's peer makes a new
// rendezvous key if an evicted peer may know the current one, or if no member has it.
func (rv *rendezvous) followRendezvousKey(ctx context.Context) error {
	if !rv.members.IsMember(rv.self) || rv.members.IsEvicted() {
		return nil
	}
	if err := rv.fetchKey(ctx); err != nil {
		return err
	}
	a := rv.state.Authority()
	isUndone := a.RendezvousHash() == nil && !a.IsCurrentRendezvousKey(rv.keys.Newest()) // its author is no admin now
	if a.IsAdmin(rv.self) && (a.RendezvousExposed() || isUndone || rv.lostKey() != nil) {
		p := newPlan(a)
		p.newKey = true
		p.ratify(rv.self)
		return rv.commitWithNewKey(ctx, p.elems...)
	}
	return nil
}

func (rv *rendezvous) fetchKey(ctx context.Context) error {
	rv.mu.Lock()
	a := rv.state.Authority()
	err := rv.keys.Confirm(a) // this peer may have stopped right after it committed the hash
	has := a.RendezvousHash() == nil || a.IsCurrentRendezvousKey(rv.keys.Newest())
	rv.mu.Unlock()
	if err != nil || has {
		rv.missing.Store(nil)
		return err
	}

	answers := rv.members.AskConnected(ctx, keysRequest, ask.None{})
	for _, raw := range answers {
		if theirs, err := identity.ImportRendezvousKeys(raw); err == nil && a.IsCurrentRendezvousKey(theirs[len(theirs)-1]) {
			return rv.adoptKeys(theirs)
		}
	}

	switch m := rv.missing.Load(); {
	case len(answers) == 0: // the others may well have the rendezvous key, and would not find this peer under a new one
		rv.missing.Store(nil)
	case m == nil || !bytes.Equal(m.hash, a.RendezvousHash()):
		rv.missing.Store(&missingKey{a.RendezvousHash(), rv.clock.Monotonic()})
	}
	return nil
}

func (rv *rendezvous) adoptKeys(theirs []identity.RendezvousKey) error {
	rv.mu.Lock()
	defer rv.mu.Unlock()
	rv.missing.Store(nil)
	return rv.keys.Adopt(rv.state.Authority(), theirs)
}

// lostKey returns nil unless this peer has asked for the current rendezvous key in vain for
// keyTimeout.
func (rv *rendezvous) lostKey() *missingKey {
	m := rv.missing.Load()
	if m == nil || rv.clock.Monotonic().Sub(m.since) < keyTimeout || !bytes.Equal(m.hash, rv.state.Authority().RendezvousHash()) {
		return nil
	}
	return m
}

func (rv *rendezvous) answerKeys(_ context.Context, from peer.ID, _ ask.None) ([][]byte, error) {
	a := rv.state.Authority()
	if !a.IsMember(from) {
		return nil, pinset.Forbidden("only members get the rendezvous key")
	}
	return rv.keys.Export(a), nil
}

func (rv *rendezvous) checkRendezvousKey() []health.Finding {
	a := rv.state.Authority()
	if !a.IsMember(rv.self) || rv.members.IsEvicted() {
		return nil
	}

	if lost := rv.lostKey(); lost != nil {
		return []health.Finding{kindRendezvousKeyMissing.Found(health.Args{"member": membership.Ref(a, a.RendezvousAuthor())}).From(lost.since)}
	}
	if a.RendezvousExposed() {
		return []health.Finding{kindRendezvousKeyExposed.Found(nil)}
	}
	return nil
}
