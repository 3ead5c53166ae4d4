package members

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/ask"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/membership"
	"github.com/pinfold/pinfold/pinset"
)

// An admin changes the secret with each eviction, so that the evicted peer no longer finds the
// members. The replicated state contains only the hash of the new secret. Each member sees
// this hash, and asks the others for the secret.

// secretRequest asks for a member's secrets; see identity.Secrets.Export.
const secretRequest ask.Kind[ask.None, [][]byte] = "secret"

// secretPatience is how long this peer asks connected members for the current secret before it
// considers the secret lost.
const secretPatience = 2 * time.Minute

// secretState is what Members needs to keep the secret up to date.
type secretState struct {
	change  sync.Mutex                    // held while this peer changes its secrets
	missing atomic.Pointer[missingSecret] // nil unless the connected members lack the current secret, too
}

type missingSecret struct {
	hash  []byte
	since time.Time
}

// RotateSecret gives the cluster a new secret, and closes the invites without limits. Only an
// admin can do this.
func (ms *Members) RotateSecret(ctx context.Context) error {
	if err := ms.CheckAdmin(ms.self); err != nil {
		return err
	}
	var closings []identity.Element
	for _, i := range ms.state.Authority().Invites() {
		if i.Unlimited() && !i.Removed {
			closings = append(closings, identity.CloseInvite(i.Key))
		}
	}
	return ms.commitWithNewSecret(ctx, closings...)
}

// commitWithNewSecret commits the given changes together with the hash of a new secret. So no
// member gets the secret from a peer that does not know these changes.
func (ms *Members) commitWithNewSecret(ctx context.Context, elems ...identity.Element) error {
	ms.secret.change.Lock()
	defer ms.secret.change.Unlock()
	after := ms.state.Authority().After(ms.self, elems...)
	secret, err := ms.cfg.Secrets.Prepare()
	if err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "change the secret")
	}

	e, err := after.SecretChange(secret)
	if err != nil {
		return err
	}
	if err := ms.commit(ctx, append(elems, e)...); err != nil {
		return err
	}

	ms.cfg.Log.Info("changed the secret of the cluster")
	return pinset.Wrap(pinset.KindUnavailable, ms.cfg.Secrets.Confirm(ms.state.Authority()), "change the secret")
}

// followSecret fetches the current secret if this peer lacks it. An admin's peer makes a new
// secret if an evicted peer may know the current one, or if no member has it.
func (ms *Members) followSecret(ctx context.Context) error {
	if !ms.IsMember(ms.self) || ms.IsEvicted() {
		return nil
	}
	if err := ms.fetchSecret(ctx); err != nil {
		return err
	}
	a := ms.state.Authority()
	isUndone := a.SecretHash() == nil && !a.IsCurrentSecret(ms.cfg.Secrets.Newest()) // its author is no admin now
	if a.IsAdmin(ms.self) && (a.SecretExposed() || isUndone || ms.lostSecret() != nil) {
		return ms.commitWithNewSecret(ctx)
	}
	return nil
}

func (ms *Members) fetchSecret(ctx context.Context) error {
	ms.secret.change.Lock()
	a := ms.state.Authority()
	err := ms.cfg.Secrets.Confirm(a) // this peer may have stopped right after it committed the hash
	has := a.SecretHash() == nil || a.IsCurrentSecret(ms.cfg.Secrets.Newest())
	ms.secret.change.Unlock()
	if err != nil || has {
		ms.secret.missing.Store(nil)
		return err
	}

	answers := AskConnected(ctx, ms, secretRequest, ask.None{})
	for _, raw := range answers {
		if theirs, err := identity.ImportSecrets(raw); err == nil && a.IsCurrentSecret(theirs[len(theirs)-1]) {
			return ms.adoptSecrets(theirs)
		}
	}

	switch m := ms.secret.missing.Load(); {
	case len(answers) == 0: // the others may well have the secret, and would not find this peer under a new one
		ms.secret.missing.Store(nil)
	case m == nil || !bytes.Equal(m.hash, a.SecretHash()):
		ms.secret.missing.Store(&missingSecret{a.SecretHash(), ms.Now()})
	}
	return nil
}

func (ms *Members) adoptSecrets(theirs []identity.Secret) error {
	ms.secret.change.Lock()
	defer ms.secret.change.Unlock()
	ms.secret.missing.Store(nil)
	return ms.cfg.Secrets.Adopt(ms.state.Authority(), theirs)
}

// lostSecret returns nil unless this peer has asked for the current secret in vain for
// secretPatience.
func (ms *Members) lostSecret() *missingSecret {
	m := ms.secret.missing.Load()
	if m == nil || ms.Now().Sub(m.since) < secretPatience || !bytes.Equal(m.hash, ms.state.Authority().SecretHash()) {
		return nil
	}
	return m
}

func (ms *Members) answerSecret(from peer.ID) ([][]byte, error) {
	a := ms.state.Authority()
	if !a.IsMember(from) {
		return nil, pinset.Forbidden("only members get the secret")
	}
	return ms.cfg.Secrets.Export(a), nil
}

func (ms *Members) checkSecret() []health.Finding {
	a := ms.state.Authority()
	if !a.IsMember(ms.self) || ms.IsEvicted() {
		return nil
	}

	advice := pinset.Advise("an admin's peer makes a new secret by itself, so make sure that one is online. To see who is an admin: %s", pinset.DoPeers)
	if lost := ms.lostSecret(); lost != nil {
		return []health.Finding{{
			Code: "secret-missing", Severity: health.Warning, Since: lost.since,
			Title:  membership.Ref(a, a.SecretAuthor()) + " has changed the cluster's secret, but no member that is online has the new one",
			Detail: "this peer still uses the old secret, with which a former member can look up its address",
			Todo:   advice,
		}}
	}
	if a.SecretExposed() {
		return []health.Finding{{
			Code: "secret-exposed", Severity: health.Warning,
			Title:  "an evicted member may know the cluster's secret",
			Detail: "they cannot join or read pins with the secret, but they can look up the addresses of the members",
			Todo:   advice,
		}}
	}
	return nil
}

// checkLinksOfEvicted reports links whose invite an evicted admin has seen. They stay, because
// another cluster may keep its data here.
func (ms *Members) checkLinksOfEvicted() (out []health.Finding) {
	a := ms.state.Authority()
	for _, l := range a.Links() {
		if a.IsEvicted(l.Author) {
			out = append(out, health.Finding{
				Code: "link-exposed", Severity: health.Warning,
				Title:  fmt.Sprintf("the link %q was made by an admin who has been evicted", l.Name),
				Detail: "with the link's invite, that person can still use the cluster",
				Todo:   pinset.Advise("run this as an admin: %s. If the other cluster still needs the link: %s", pinset.DoLinkRm.With(l.Name), pinset.DoLinkInvite.With(l.Name)),
			})
		}
	}
	return out
}
