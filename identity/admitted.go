package identity

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// A member creates an invite by writing its terms under InvitePrefix. The newcomer signs a
// Ticket with the invite's key. A writer compares the terms with its own state and clock, and
// writes an admission under AdmissionPrefix. Only then may the newcomer write its record.
//
// The newcomer's own block cannot prove that an invite is open. Its author chooses its
// parents, and would choose those from before the invite was closed.

// inviteInfo contains the entries under InvitePrefix for one invite.
type inviteInfo struct {
	terms  Terms
	entry  *grant // has the terms; its author is the maker
	counts bool   // whether the maker may still make the invite
	roles  []Role // roles in all terms that count; honest members write only one
	closed bool
}

// deriveInvites keeps the terms from the lowest block, so that they cannot be changed later.
// Terms that count come before all others.
func (a *Authority) deriveInvites() {
	a.invites = map[peer.ID]*inviteInfo{}
	for _, g := range a.grants {
		terms, ok := g.what.(Terms)
		if !ok {
			continue
		}

		counts := a.CheckInviter(g.Author, terms.Role) == nil
		i := a.invites[g.target]
		if i == nil || counts && !i.counts {
			i = &inviteInfo{terms: terms, entry: g, counts: counts}
			a.invites[g.target] = i
		}
		if counts {
			i.roles = append(i.roles, terms.Role)
		}
	}

	for _, g := range a.grants {
		if i := a.invites[g.target]; i != nil && g.what == (closing{}) {
			i.closed = i.closed || g.Author == i.entry.Author || a.hasAdminBehind(g)
		}
	}
}

func (a *Authority) deriveGuests() {
	a.guests = map[peer.ID]*grant{}
	a.admitted = map[peer.ID][]*grant{}
	for _, g := range a.grants {
		j, ok := g.what.(admission)
		if !ok {
			continue
		}
		a.admitted[g.target] = append(a.admitted[g.target], g)
		if a.admissionCounts(g.Author, j) {
			a.guests[g.target] = g
		}
	}
}

func (a *Authority) admissionCounts(author peer.ID, j admission) bool {
	i := a.invites[j.Invite]
	if i == nil || !slices.Contains(i.roles, j.role) {
		return false
	}

	// Hosts let each other in. They stay, as guests, if an admin who has not heard of them closes the secret.
	isAmongHosts := a.level >= ConvergeLevel && i.terms.IsSecret() && a.CameWithSecret(author)
	return a.MayAdmit(author) || isAmongHosts && a.IsWriter(author)
}

// MayAdmit reports whether a peer has the right to let newcomers in who have an invite.
func (a *Authority) MayAdmit(id peer.ID) bool { return a.IsConfirmed(id) && a.Role(id) >= RoleWriter }

// CheckInviter returns an error unless the role of a peer allows it to invite others with the
// given role. It does not check that the peer is still a member.
func (a *Authority) CheckInviter(id peer.ID, gives Role) error {
	switch role, policy := a.Role(id), a.Policy(); {
	case role == RoleAdmin:
	case role < RoleWriter:
		return fmt.Errorf("a member with the role %s cannot invite", role)
	case !a.IsConfirmed(id):
		return ErrGuest
	case policy.AdminsInvite:
		return errors.New("in this cluster, only admins can invite")
	case gives == RoleWriter && policy.Writers == ListedWriters:
		return errors.New("in this cluster, only admins can invite writers")
	}
	return nil
}

func (a *Authority) checkInvite(author peer.ID, e Element) error {
	key, err := parsePeerKey(e.Key, InvitePrefix)
	if err != nil {
		return err
	}

	terms, closed, err := decodeTerms(e.Value)
	switch i, exists := a.invites[key]; {
	case err != nil:
	case !closed && exists:
		err = errors.New("an invite cannot be changed")
	case terms.IsSecret() && a.Role(author) != RoleAdmin:
		err = errors.New("only an admin can open a secret")
	case !closed:
		err = a.CheckInviter(author, terms.Role)
	case !exists:
		err = ErrInviteUnknown
	case author != i.entry.Author && a.Role(author) != RoleAdmin:
		err = errors.New("only its maker or an admin can close an invite")
	}

	if err != nil {
		return fmt.Errorf("%s: %w", e.Key, err)
	}
	return nil
}

// checkAdmission does not check whether the invite is still open. The author has done that
// with its own clock; see Admit.
func (a *Authority) checkAdmission(author peer.ID, e Element) error {
	id, j, err := decodeAdmission(e.Key, e.Value)
	switch i := a.invites[j.Invite]; {
	case err != nil:
	case a.Role(author) < RoleWriter:
		err = fmt.Errorf("a member with the role %s cannot let others join", a.Role(author))
	case !a.IsConfirmed(author):
		err = errors.New("a guest cannot let others join")
	case a.EverMember(id) && a.IsEntitled(id):
		err = errors.New("this computer has already joined")
	case i == nil:
		err = ErrInviteUnknown
	case !slices.Contains(i.roles, j.role):
		err = fmt.Errorf("the invite does not give the role %s", j.role)
	default:
		err = j.verify(a.founding.id, id)
	}

	if err != nil {
		return fmt.Errorf("%s: %w", e.Key, err)
	}
	return nil
}

// InvitedBy returns the member who has let a peer in: the maker of its invite. It returns ""
// for the founder.
func (a *Authority) InvitedBy(id peer.ID) peer.ID {
	if g := a.admission(id); g != nil {
		if i := a.invites[g.what.(admission).Invite]; i != nil {
			return i.entry.Author
		}
	}
	if g := a.confirmed[id]; g != nil && id != a.founding.founder {
		return g.Author
	}
	return ""
}

// admission returns the entry that has let a peer in, or nil. It prefers one that is still valid.
func (a *Authority) admission(id peer.ID) *grant {
	all := a.admitted[id]
	if len(all) == 0 {
		return nil
	}
	return cmp.Or(a.guests[id], all[len(all)-1])
}

// OwnGuests returns the guests that an admin's peer confirms by itself: members that came with the
// admin's own invite, if Admit would let them in now. It leaves out guests that ask to replace
// another member, because a user must approve that. It includes members that only the secret
// confirms. The result is sorted.
func (a *Authority) OwnGuests(admin peer.ID, now time.Time) (out []peer.ID) {
	for _, m := range a.Members() {
		if a.guests[m.Peer] == nil || a.IsConfirmedByAdmin(m.Peer) || m.Replaces != "" {
			continue
		}
		j := a.guests[m.Peer].what.(admission)
		if a.invites[j.Invite].entry.Author != admin {
			continue
		}
		if s, err := a.checkTicket(m.Peer, j.Ticket, now); err == nil && s.Role == j.role {
			out = append(out, m.Peer)
		}
	}
	return out
}

// IsAdmitted reports whether a peer can join without using an invite. Until the peer has
// joined, its admission ends when its invite expires or is closed, when the rendezvous key changes, or
// when the admitting writer is evicted.
func (a *Authority) IsAdmitted(id peer.ID, now time.Time) bool {
	if a.EverMember(id) || !a.IsGuest(id) {
		return a.IsEntitled(id)
	}
	return slices.ContainsFunc(a.admitted[id], func(g *grant) bool {
		j := g.what.(admission)
		s, _ := a.invite(j.Invite)
		ended := s.Closed || s.expired(now)
		return !ended && !a.predatesRendezvousKey(g) && a.admissionCounts(g.Author, j)
	})
}

// predatesRendezvousKey reports whether the rendezvous key has changed since an admission, which may be nil.
func (a *Authority) predatesRendezvousKey(g *grant) bool {
	return g != nil && g.Priority < a.rendezvous.priority
}

// MayRejoin reports whether a peer is a former member that needs no invite to join again. It
// has left, or was removed for absence.
func (a *Authority) MayRejoin(id peer.ID) bool {
	return a.EverMember(id) && !a.IsMember(id) && a.IsEntitled(id)
}

// FormerMembers returns the last records of the peers for which MayRejoin is true, sorted by peer id.
func (a *Authority) FormerMembers() (out []Record) {
	for _, id := range slices.Sorted(maps.Keys(a.peers)) {
		if a.MayRejoin(id) {
			out = append(out, a.peers[id].record.value)
		}
	}
	return out
}

// Admit checks the result of Invite.Ticket, and returns the change with which a writer lets
// the newcomer join. Errors wrap ErrForged, ErrInviteUnknown, or those of InviteState.Check.
func (a *Authority) Admit(newcomer peer.ID, ticket []byte, now time.Time) (Element, error) {
	var t Ticket
	if _, err := decodeExact(ticket, &t); err != nil {
		return Element{}, fmt.Errorf("%s has shown no invite: %w", newcomer, ErrForged)
	}
	s, err := a.checkTicket(newcomer, t, now)
	if err != nil {
		return Element{}, err
	}
	value, err := cbor.Marshal(admissionRecord{t, s.Role.String()})
	return Element{Key: AdmissionPrefix + newcomer.String(), Value: value}, err
}

// checkTicket returns the invite of a ticket, and an error unless the newcomer can join with it.
func (a *Authority) checkTicket(newcomer peer.ID, t Ticket, now time.Time) (InviteState, error) {
	if err := t.verify(a.founding.id, newcomer); err != nil {
		return InviteState{}, err
	}
	s, ok := a.invite(t.Invite)
	if !ok {
		return s, ErrInviteUnknown
	}
	if a.IsMember(newcomer) || !a.predatesRendezvousKey(a.admission(newcomer)) { // a newcomer that tries again does not use up the invite twice
		s.Joined = slices.DeleteFunc(s.Joined, func(id peer.ID) bool { return id == newcomer })
	}
	return s, s.Check(now)
}
