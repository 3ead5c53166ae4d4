package rights

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// SecretNote is the note of the invite for which a shared secret stands.
const SecretNote = "the shared secret"

// Rotated is the result of RotateSecret.
type Rotated struct {
	// Secret is "open" if the secret in this peer's settings was new. It is "closed" if that secret was
	// used before, or if the change has closed another one. Otherwise it is empty.
	Secret identity.SecretState `json:"secret,omitempty"`
}

// SharedSecret opens and closes the secret with which hosts join, and lets in those who have it.
type SharedSecret struct {
	thisPeer
	secret     *identity.Secret // from the settings; nil if there is none
	hasFounded bool             // whether this peer has founded the cluster as the first host

	changer    *changer
	rendezvous *rendezvous
	inviter    *Inviter
}

// RotateSecret gives the cluster a new rendezvous key, and closes the invites without limits. If
// this peer has a secret that the cluster has never had, it opens that. Only an admin can do this.
func (ss *SharedSecret) RotateSecret(ctx context.Context) (Rotated, error) {
	unlock := ss.changer.lock()
	defer unlock()
	if err := ss.members.CheckAdmin(ss.self); err != nil {
		return Rotated{}, err
	}

	a := ss.state.Authority()
	p := newPlan(a)
	p.newKey = true
	for _, i := range a.Invites() {
		if i.Unlimited() && !i.Removed {
			p.elems = append(p.elems, identity.CloseInvite(i.Key))
		}
	}
	p.ratify(ss.self)

	switch secret := ss.secret; {
	case secret != nil && a.StateOf(secret) == identity.SecretUnopened:
		return Rotated{identity.SecretOpen}, ss.rendezvous.changeKey(ctx, secret, p.elems)
	case secret != nil || a.HasOpenSecret():
		return Rotated{identity.SecretClosed}, ss.rendezvous.commitWithNewKey(ctx, p.elems...)
	}
	return Rotated{}, ss.rendezvous.commitWithNewKey(ctx, p.elems...)
}

// ratify adds the entries that keep the members as they are, if the plan closes the secret. Each block
// that takes a right, closes an invite or changes the rendezvous key can do that.
func (p *plan) ratify(self peer.ID) {
	effects := slices.Clone(p.elems)
	for _, i := range p.now.Invites() {
		if p.newKey && i.IsSecret() { // the key is not made yet, but will have this effect
			effects = append(effects, identity.CloseInvite(i.Key))
		}
	}

	after := p.now.After(self, effects...)
	p.elems = append(p.elems, p.base.Ratify(self, after)...)
}

// keepSecrets opens the secret with which this peer has founded the cluster. It also writes a
// CloseInvite for each secret that has ended without one. Such a secret would otherwise open again if
// its maker regained the right to invite.
func (ss *SharedSecret) keepSecrets(ctx context.Context) error {
	unlock := ss.changer.lock()
	defer unlock()
	a := ss.state.Authority()
	if !a.IsAdmin(ss.self) {
		return nil
	}

	isJustFounded := ss.hasFounded && a.RendezvousHash() == nil
	if isJustFounded && ss.secret != nil && a.StateOf(ss.secret) == identity.SecretUnopened {
		return ss.rendezvous.changeKey(ctx, ss.secret, nil)
	}

	var closings []identity.Element
	for _, i := range a.Invites() {
		if i.IsSecret() && i.Closed && !i.Removed {
			closings = append(closings, identity.CloseInvite(i.Key))
		}
	}
	return ss.commit(ctx, closings...)
}

// SecretInvite returns the state of this peer's secret, which must be set. If it is open, it also
// returns the text of its invite, with the given addresses for this peer. For an asker that the
// cluster knows, its key decides, and not the secret.
func (ss *SharedSecret) SecretInvite(asker peer.ID, own []ma.Multiaddr) (identity.SecretState, string, error) {
	a := ss.state.Authority()
	if ss.members.IsEvicted() || a.IsEvicted(asker) { // the state may lack this peer's eviction
		return identity.SecretClosed, "", nil
	}
	isMember := a.IsMember(asker) || a.MayReturn(asker)
	if state := a.StateOf(ss.secret); state != identity.SecretOpen && !isMember {
		return state, "", nil
	}

	self := peer.AddrInfo{ID: ss.self, Addrs: members.AddrsForInvite(own)}
	invite, err := ss.inviter.inviteWith(ss.secret.InviteKey(a.Founding().ID()), []peer.AddrInfo{self})
	return identity.SecretOpen, invite.String(), err
}

// checkSecret reports a secret in the settings with which nobody can join.
func (ss *SharedSecret) checkSecret() []health.Finding {
	a := ss.state.Authority()
	if ss.secret == nil || !a.IsMember(ss.self) || ss.members.IsEvicted() {
		return nil
	}

	switch a.StateOf(ss.secret) {
	case identity.SecretClosed:
		return []health.Finding{kindSecretClosed.Found(nil)}
	case identity.SecretUnopened:
		return []health.Finding{kindSecretUnopened.Found(nil)}
	}
	return nil
}

var closedSecretNote = pinset.Advise("this closes the shared secret for good, so no new host can join with it. To open a new one, set it on all hosts, restart them, and run: %s", pinset.DoSecretRotate).Advice

const closedSecretCost = "the shared secret ends for good. Everybody who has it must remove it from their settings: " +
	"a computer that loses its disk could otherwise join the evicted member with it"

// ratifiedNote names the members that only the secret had confirmed, and that stay after its closing.
func ratifiedNote(before, after *identity.Authority) []string {
	var ids []peer.ID
	for _, m := range after.Members() {
		if before.HasSecret(m.Peer) && !before.IsConfirmedByAdmin(m.Peer) && !after.IsAdmin(m.Peer) {
			ids = append(ids, m.Peer)
		}
	}

	if len(ids) == 0 {
		return nil
	}
	return []string{"these hosts came with the secret, and stay members unless you evict them, too: " + membership.Names(after, ids)}
}

// openSecretNote warns if a change lowers a role that a new key would get back with the secret.
func openSecretNote(before, after *identity.Authority) []string {
	isLowered := func(m identity.Record) bool { return after.Role(m.Peer) < before.Role(m.Peer) }
	if !after.HasOpenSecret() || !slices.ContainsFunc(after.Members(), isLowered) {
		return nil
	}
	return []string{pinset.Advise("whoever knows the shared secret can still join again, with the role %s. To close it: %s", defaultRole(after), pinset.DoSecretRotate).Advice}
}

// checkLateGuests asks the admins to decide about each member who came with a closed secret.
func (ss *SharedSecret) checkLateGuests() (out []health.Finding) {
	a := ss.state.Authority()
	if !a.IsAdmin(ss.self) {
		return nil
	}

	for _, id := range ss.changer.latecomers(a) {
		out = append(out, kindClosedSecretUsed.Found(health.Args{"member": ss.members.LastNameOf(id), "id": id}).About(id.String()))
	}
	return out
}
