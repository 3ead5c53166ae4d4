package members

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

// rendezvousState is what Members needs to keep the rendezvous key up to date.
type rendezvousState struct {
	change  sync.Mutex                 // held while this peer changes its rendezvous keys
	missing atomic.Pointer[missingKey] // nil unless the connected members lack the current rendezvous key, too
}

type missingKey struct {
	hash  []byte
	since time.Time
}

// commitWithNewKey commits the given changes together with the hash of a new rendezvous key. So no
// member gets the rendezvous key from a peer that does not know these changes.
func (ms *Members) commitWithNewKey(ctx context.Context, elems ...identity.Element) error {
	return ms.changeKey(ctx, nil, elems)
}

// changeKey is commitWithNewKey, and opens a secret in the same block, unless that is nil.
func (ms *Members) changeKey(ctx context.Context, opens *identity.Secret, elems []identity.Element) error {
	ms.rendezvous.change.Lock()
	defer ms.rendezvous.change.Unlock()
	after := ms.state.Authority().After(ms.self, elems...)
	rendezvous, err := ms.cfg.RendezvousKeys.Prepare()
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
	if err := ms.commit(ctx, append(elems, e)...); err != nil {
		return err
	}

	ms.cfg.Log.Info("changed the rendezvous key of the cluster")
	return pinset.Wrap(pinset.KindUnavailable, ms.cfg.RendezvousKeys.Confirm(ms.state.Authority()), "change the rendezvous key")
}

// followRendezvousKey fetches the current rendezvous key if this peer lacks it. An admin's peer makes a new
// rendezvous key if an evicted peer may know the current one, or if no member has it.
func (ms *Members) followRendezvousKey(ctx context.Context) error {
	if !ms.IsMember(ms.self) || ms.IsEvicted() {
		return nil
	}
	if err := ms.fetchKey(ctx); err != nil {
		return err
	}
	a := ms.state.Authority()
	isUndone := a.RendezvousHash() == nil && !a.IsCurrentRendezvousKey(ms.cfg.RendezvousKeys.Newest()) // its author is no admin now
	if a.IsAdmin(ms.self) && (a.RendezvousExposed() || isUndone || ms.lostKey() != nil) {
		p := newPlan(a)
		p.newKey = true
		p.ratify(ms.self)
		return ms.commitWithNewKey(ctx, p.elems...)
	}
	return nil
}

func (ms *Members) fetchKey(ctx context.Context) error {
	ms.rendezvous.change.Lock()
	a := ms.state.Authority()
	err := ms.cfg.RendezvousKeys.Confirm(a) // this peer may have stopped right after it committed the hash
	has := a.RendezvousHash() == nil || a.IsCurrentRendezvousKey(ms.cfg.RendezvousKeys.Newest())
	ms.rendezvous.change.Unlock()
	if err != nil || has {
		ms.rendezvous.missing.Store(nil)
		return err
	}

	answers := AskConnected(ctx, ms, keysRequest, ask.None{})
	for _, raw := range answers {
		if theirs, err := identity.ImportRendezvousKeys(raw); err == nil && a.IsCurrentRendezvousKey(theirs[len(theirs)-1]) {
			return ms.adoptKeys(theirs)
		}
	}

	switch m := ms.rendezvous.missing.Load(); {
	case len(answers) == 0: // the others may well have the rendezvous key, and would not find this peer under a new one
		ms.rendezvous.missing.Store(nil)
	case m == nil || !bytes.Equal(m.hash, a.RendezvousHash()):
		ms.rendezvous.missing.Store(&missingKey{a.RendezvousHash(), ms.Monotonic()})
	}
	return nil
}

func (ms *Members) adoptKeys(theirs []identity.RendezvousKey) error {
	ms.rendezvous.change.Lock()
	defer ms.rendezvous.change.Unlock()
	ms.rendezvous.missing.Store(nil)
	return ms.cfg.RendezvousKeys.Adopt(ms.state.Authority(), theirs)
}

// lostKey returns nil unless this peer has asked for the current rendezvous key in vain for
// keyTimeout.
func (ms *Members) lostKey() *missingKey {
	m := ms.rendezvous.missing.Load()
	if m == nil || ms.Monotonic().Sub(m.since) < keyTimeout || !bytes.Equal(m.hash, ms.state.Authority().RendezvousHash()) {
		return nil
	}
	return m
}

func (ms *Members) answerKeys(from peer.ID) ([][]byte, error) {
	a := ms.state.Authority()
	if !a.IsMember(from) {
		return nil, pinset.Forbidden("only members get the rendezvous key")
	}
	return ms.cfg.RendezvousKeys.Export(a), nil
}

func (ms *Members) checkRendezvousKey() []health.Finding {
	a := ms.state.Authority()
	if !a.IsMember(ms.self) || ms.IsEvicted() {
		return nil
	}

	if lost := ms.lostKey(); lost != nil {
		return []health.Finding{kindRendezvousKeyMissing.Found(health.Args{"member": membership.Ref(a, a.RendezvousAuthor())}).From(lost.since)}
	}
	if a.RendezvousExposed() {
		return []health.Finding{kindRendezvousKeyExposed.Found(nil)}
	}
	return nil
}

// checkLinksOfEvicted reports links whose invite an evicted admin has seen. They stay, because
// another cluster may keep its data here.
func (ms *Members) checkLinksOfEvicted() (out []health.Finding) {
	a := ms.state.Authority()
	for _, l := range a.Links() {
		if a.IsEvicted(l.Author) {
			out = append(out, kindLinkExposed.Found(health.Args{"link": l.Name}).About(l.Name))
		}
	}
	return out
}
