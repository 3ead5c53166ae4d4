package identity

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cbor"
)

// A member creates an invite by writing its terms under InvitePrefix. The newcomer signs a
// Ticket with the invite's key. A writer compares the terms with its own state and clock, and
// writes an admission under AdmissionPrefix. Only then may the newcomer write its record.
//
// The newcomer's own block cannot prove that an invite is open. Its author chooses its
// parents, and would choose those from before the invite was closed.

// Prefixes of keys in the replicated state.
const (
	InvitePrefix    = "/i/" // terms of invites
	AdmissionPrefix = "/j/" // peers that may become members
)

// Errors of Authority.Admit.
var (
	ErrInviteUnknown = errors.New("the invite is unknown")
	ErrInviteExpired = errors.New("the invite has expired")
	ErrInviteUsedUp  = errors.New("the invite is used up")
	ErrInviteClosed  = errors.New("the invite was closed")
)

const maxNote = 200 // in bytes

// Terms are the limits of an invite, and the role that it gives.
type Terms struct {
	Role   Role      // at most RoleWriter; with RoleDefault, the policy decides
	Uses   uint64    // how many peers can join, or 0 for any number
	Expire time.Time // in whole seconds; zero if the invite does not expire
	Note   string    // all members can read it
}

// Unlimited reports whether any number of peers can join at any time.
func (t Terms) Unlimited() bool { return t.Uses == 0 && t.Expire.IsZero() }

func (t Terms) expired(now time.Time) bool { return !t.Expire.IsZero() && !now.Before(t.Expire) }

// termsRecord is the value under InvitePrefix. If Closed is true, the other fields are empty.
type termsRecord struct {
	Role   string `cbor:"role,omitempty"`
	Uses   uint64 `cbor:"uses,omitempty"`
	Expire uint64 `cbor:"expire,omitempty"` // in Unix seconds
	Note   string `cbor:"note,omitempty"`
	Closed bool   `cbor:"closed,omitempty"`
}

// Element returns the change that creates the invite with the given key.
func (t Terms) Element(key peer.ID) (Element, error) {
	r := termsRecord{Role: t.Role.String(), Uses: t.Uses, Note: t.Note}
	if !t.Expire.IsZero() {
		r.Expire = uint64(max(t.Expire.Unix(), 1))
	}
	value, err := cbor.Marshal(r)
	if err == nil {
		_, _, err = decodeTerms(value)
	}
	return Element{Key: InvitePrefix + key.String(), Value: value}, err
}

// CloseInvite returns the change that closes the invite with the given key for good.
func CloseInvite(key peer.ID) Element {
	value, _ := cbor.Marshal(termsRecord{Closed: true}) // encoding a bool cannot fail
	return Element{Key: InvitePrefix + key.String(), Value: value}
}

func decodeTerms(value []byte) (t Terms, closed bool, err error) {
	var r termsRecord
	if _, err := decodeExact(value, &r); err != nil {
		return t, false, fmt.Errorf("decode invite: %w", err)
	}
	if r.Closed {
		return t, true, nil
	}
	t = Terms{Uses: r.Uses, Note: r.Note}
	if t.Role, err = parseNewcomerRole(r.Role); err != nil {
		return t, false, err
	}
	switch {
	case len(r.Note) > maxNote || !utf8.ValidString(r.Note) || strings.ContainsFunc(r.Note, unicode.IsControl):
		return t, false, fmt.Errorf("the note of an invite must be one line of at most %d bytes", maxNote)
	case r.Expire > maxUnix:
		return t, false, errors.New("an invite must expire before the year 10000")
	case r.Expire > 0:
		t.Expire = time.Unix(int64(r.Expire), 0).UTC()
	}
	return t, false, nil
}

func parseNewcomerRole(name string) (Role, error) {
	role, err := ParseRole(name)
	if err != nil || role > RoleWriter {
		return 0, fmt.Errorf("role %q: an invite can give the role writer, keeper or observer", name)
	}
	return role, nil
}

// Ticket proves that a peer has an invite, without revealing the invite's private key. It is
// useless to other peers.
type Ticket struct {
	Invite    peer.ID `cbor:"invite,omitempty"` // public key of the invite
	Signature []byte  `cbor:"sig,omitempty"`
}

func ticketMessage(c ClusterID, newcomer peer.ID) []byte {
	return []byte("pinfold/join/1\x00" + string(c) + "\x00" + string(newcomer))
}

// Ticket returns the encoded Ticket with which a peer asks to join.
func (i Invite) Ticket(newcomer peer.ID) ([]byte, error) {
	if i.Key.private == nil {
		return nil, errors.New("the invite has no key")
	}
	sig, err := i.Key.private.Sign(ticketMessage(i.Cluster, newcomer))
	if err != nil {
		return nil, fmt.Errorf("sign with the key of the invite: %w", err)
	}
	return cbor.Marshal(Ticket{Invite: i.Key.ID(), Signature: sig})
}

func (t Ticket) verify(c ClusterID, newcomer peer.ID) error {
	if public, err := t.Invite.ExtractPublicKey(); err == nil {
		if ok, err := public.Verify(ticketMessage(c, newcomer), t.Signature); err == nil && ok {
			return nil
		}
	}
	return fmt.Errorf("the proof that %s has an invite: %w", newcomer, ErrForged)
}

// admissionRecord is the value under AdmissionPrefix.
type admissionRecord struct {
	Ticket        // empty if an admin has admitted the peer without an invite
	Role   string `cbor:"role"`
}

// Admission returns the change with which an admin lets a peer join without an invite.
func Admission(id peer.ID) Element {
	value, _ := cbor.Marshal(admissionRecord{Role: RoleDefault.String()}) // encoding a single string cannot fail
	return Element{Key: AdmissionPrefix + id.String(), Value: value}
}

// admission is an entry under AdmissionPrefix.
type admission struct {
	Ticket
	role     Role
	author   peer.ID
	priority uint64
	raw      []byte
}

func decodeAdmission(key string, value []byte) (id peer.ID, j admission, err error) {
	if id, err = parsePeerKey(key, AdmissionPrefix); err != nil {
		return "", j, err
	}
	var r admissionRecord
	if _, err := decodeExact(value, &r); err != nil {
		return "", j, fmt.Errorf("decode admission: %w", err)
	}
	j.Ticket, j.raw = r.Ticket, value
	j.role, err = parseNewcomerRole(r.Role)
	return id, j, err
}

func addAdmission(e Entry, edit func(peer.ID) *peerInfo) {
	id, j, err := decodeAdmission(e.Key, e.Value)
	if err != nil {
		return
	}
	j.author, j.priority = e.Author, e.Priority
	p := edit(id)
	if i, known := slices.BinarySearchFunc(p.admissions, j, func(x, y admission) int {
		return cmp.Or(cmp.Compare(x.priority, y.priority), bytes.Compare(x.raw, y.raw), cmp.Compare(x.author, y.author))
	}); !known {
		p.admissions = slices.Insert(slices.Clone(p.admissions), i, j) // other Authorities use the old slice
	}
}

// admitted returns the admission that gives the peer its role. It is empty if there is none.
func (p *peerInfo) admitted() admission {
	if p == nil || len(p.admissions) == 0 {
		return admission{}
	}
	return p.admissions[len(p.admissions)-1]
}

// inviteInfo contains the entries under InvitePrefix for one invite.
type inviteInfo struct {
	terms    Terms
	maker    peer.ID
	priority uint64
	raw      []byte // nil if only the entry that closes the invite is known
	closed   bool
}

// addInvite keeps the terms from the lowest block, so that they cannot be changed later.
func (a *Authority) addInvite(e Entry) {
	key, keyErr := parsePeerKey(e.Key, InvitePrefix)
	terms, closed, err := decodeTerms(e.Value)
	if keyErr != nil || err != nil {
		return
	}
	i := a.invites[key]
	if closed {
		i.closed = true
	} else if i.raw == nil || cmp.Or(cmp.Compare(e.Priority, i.priority), bytes.Compare(e.Value, i.raw), cmp.Compare(e.Author, i.maker)) < 0 {
		i = inviteInfo{terms, e.Author, e.Priority, e.Value, i.closed}
	}
	invites := make(map[peer.ID]inviteInfo, len(a.invites)+1) // other Authorities use the old map
	maps.Copy(invites, a.invites)
	invites[key], a.invites = i, invites
}

// CheckInviter returns an error unless the role of a peer allows it to invite others with the
// given role. It does not check that the peer is still a member.
func (a *Authority) CheckInviter(id peer.ID, gives Role) error {
	switch role, policy := a.Role(id), a.Policy(); {
	case role == RoleAdmin:
	case role < RoleWriter:
		return fmt.Errorf("a member with the role %s cannot invite", role)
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
	case !closed:
		err = a.CheckInviter(author, terms.Role)
	case !exists:
		err = ErrInviteUnknown
	case author != i.maker && a.Role(author) != RoleAdmin:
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
	case a.EverMember(id):
		err = errors.New("this peer has already joined")
	case j.Invite == "" && a.Role(author) == RoleAdmin:
	case i.raw == nil:
		err = ErrInviteUnknown
	case j.role != i.terms.Role:
		err = fmt.Errorf("the invite does not give the role %s", j.role)
	default:
		err = j.verify(a.founding.id, id)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", e.Key, err)
	}
	return nil
}

// InviteState is what the members know about an invite.
type InviteState struct {
	Terms
	Key     peer.ID
	Maker   peer.ID
	Joined  []peer.ID // peers that were admitted with the invite, sorted
	Removed bool      // whether a member has closed the invite with CloseInvite

	// Closed is also true if the maker was evicted or may no longer invite, and if a peer that
	// came with the invite was evicted. So an eviction closes invites that its author did not know.
	Closed bool
}

// InviteID returns the short name by which users know the invite with the given key.
func InviteID(key peer.ID) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:3])
}

// Check returns nil if one more peer can join with the invite. Errors are ErrInviteClosed,
// ErrInviteUsedUp and ErrInviteExpired.
func (s InviteState) Check(now time.Time) error {
	switch {
	case s.Closed:
		return ErrInviteClosed
	case s.Uses > 0 && uint64(len(s.Joined)) >= s.Uses:
		return ErrInviteUsedUp
	case s.expired(now):
		return ErrInviteExpired
	}
	return nil
}

// Invites returns all invites that were ever made, oldest first.
func (a *Authority) Invites() (out []InviteState) {
	joined := map[peer.ID][]peer.ID{}
	for id, p := range a.peers {
		for _, j := range p.admissions {
			joined[j.Invite] = append(joined[j.Invite], id)
		}
	}
	for key, i := range a.invites {
		if i.raw == nil {
			continue
		}
		slices.Sort(joined[key])
		s := InviteState{Terms: i.terms, Key: key, Maker: i.maker, Joined: slices.Compact(joined[key]), Removed: i.closed}
		s.Closed = i.closed || a.IsEvicted(i.maker) || a.CheckInviter(i.maker, s.Role) != nil || slices.ContainsFunc(s.Joined, a.IsEvicted)
		out = append(out, s)
	}
	slices.SortFunc(out, func(x, y InviteState) int {
		return cmp.Or(cmp.Compare(a.invites[x.Key].priority, a.invites[y.Key].priority), cmp.Compare(x.Key, y.Key))
	})
	return out
}

func (a *Authority) invite(key peer.ID) (InviteState, bool) {
	if _, ok := a.invites[key]; ok {
		for _, s := range a.Invites() {
			if s.Key == key {
				return s, true
			}
		}
	}
	return InviteState{}, false
}

// InvitedBy returns the member who has let a peer in: the maker of its invite. It returns ""
// for the founder.
func (a *Authority) InvitedBy(id peer.ID) peer.ID {
	j := a.peers[id].admitted()
	return cmp.Or(a.invites[j.Invite].maker, j.author)
}

// IsAdmitted reports whether a peer can join without using an invite. Until the peer has
// joined, its admission ends when its invite expires or is closed, when the secret changes, or
// when the admitting writer is evicted.
func (a *Authority) IsAdmitted(id peer.ID, now time.Time) bool {
	if a.EverMember(id) || id == a.founding.founder {
		return !a.IsEvicted(id)
	}
	p := a.peers[id]
	return p != nil && slices.ContainsFunc(p.admissions, func(j admission) bool {
		s, _ := a.invite(j.Invite)
		ended := s.Closed || s.expired(now)
		return !ended && !a.predatesSecret(j) && !a.IsEvicted(j.author)
	})
}

// predatesSecret reports whether the secret has changed since an admission with an invite.
func (a *Authority) predatesSecret(j admission) bool {
	return j.Invite != "" && j.priority < a.secret.priority
}

// MayRejoin reports whether a peer is a former member that needs no invite to join again. It
// has left, or was removed for absence.
func (a *Authority) MayRejoin(id peer.ID) bool {
	return a.EverMember(id) && !a.IsMember(id) && !a.IsEvicted(id)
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
	if err := t.verify(a.founding.id, newcomer); err != nil {
		return Element{}, err
	}
	s, ok := a.invite(t.Invite)
	if !ok {
		return Element{}, ErrInviteUnknown
	}
	if !a.predatesSecret(a.peers[newcomer].admitted()) { // otherwise, the newcomer's earlier use is lost
		s.Joined = slices.DeleteFunc(s.Joined, func(id peer.ID) bool { return id == newcomer })
	}
	if err := s.Check(now); err != nil {
		return Element{}, err
	}
	value, err := cbor.Marshal(admissionRecord{t, s.Role.String()})
	return Element{Key: AdmissionPrefix + newcomer.String(), Value: value}, err
}
