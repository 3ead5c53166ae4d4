package identity

import (
	"errors"
	"fmt"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Check returns nil if the author of a block is permitted to make the changes in it. The
// Authority must result from all ancestors of the block, so that all peers get the same
// result. Check does not validate the values of pins and sizes.
//
// If the error wraps ErrNewer, the caller must keep the block until this peer is updated.
// After any other error, the caller must refuse the block.
func (a *Authority) Check(author peer.ID, elems []Element) error {
	if a.level > OwnLevel {
		return fmt.Errorf("the cluster has feature level %d: %w", a.level, ErrNewer)
	}
	firstRecord := -1 // index of the member record in elems that makes the author a member; -1 if the author is already a member
	if !a.IsMember(author) {
		var err error
		if firstRecord, err = a.checkNewcomer(author, elems); err != nil {
			return err
		}
	}
	role := a.Role(author)
	for i := range elems {
		e := &elems[i]
		if p := prefix(e.Key); p == 'p' || p == 'r' {
			if role < RoleWriter {
				return fmt.Errorf("%s: %s has the role %s and may not write pins", e.Key, author, role)
			}
			continue
		}
		if e.Tombstone {
			return fmt.Errorf("%s: cannot be removed", e.Key)
		}
		if i == firstRecord || prefix(e.Key) == 's' {
			continue
		}
		if err := a.checkControl(author, role, *e); err != nil {
			return err
		}
	}
	return nil
}

// prefix returns the letter of a key's prefix, such as 'p' for /p/, or 0.
func prefix(key string) byte {
	if len(key) < 4 || key[0] != '/' || key[2] != '/' {
		return 0
	}
	return key[1]
}

// checkNewcomer returns the index of the change with which the block's author joins the
// cluster.
func (a *Authority) checkNewcomer(author peer.ID, elems []Element) (int, error) {
	if len(a.peers) == 0 && author != a.founding.founder {
		return 0, fmt.Errorf("the first block is by %s, not by the founder", author)
	}
	key := MemberKey(author)
	for i, e := range elems {
		if e.Key == key && !e.Tombstone {
			if author != a.founding.founder && !a.EverMember(author) && a.peers[author].admitted().raw == nil {
				return 0, fmt.Errorf("%s was not admitted by a writer", author)
			}
			return i, a.checkMember(author, e)
		}
	}
	if a.EverMember(author) {
		return 0, fmt.Errorf("%s was removed from the cluster and must join again", author)
	}
	return 0, fmt.Errorf("%s is not a member and must join first", author)
}

func (a *Authority) checkControl(author peer.ID, role Role, e Element) error {
	if len(e.Value) > maxValue {
		return fmt.Errorf("%s: the value has %d bytes, at most %d are allowed", e.Key, len(e.Value), maxValue)
	}
	switch prefix(e.Key) {
	case 'm':
		return a.checkMember(author, e)
	case 'c':
		if role != RoleAdmin && !a.isAppointment(author, e) {
			return fmt.Errorf("%s: %s has the role %s and is not an admin", e.Key, author, role)
		}
		return a.checkAdminChange(e)
	case 'i':
		return a.checkInvite(author, e)
	case 'j':
		return a.checkAdmission(author, e)
	case 'v':
		return a.checkBallot(author, e)
	case 'x':
		return a.checkRemoval(author, role, e)
	}
	return fmt.Errorf("%s: unknown kind of key", e.Key)
}

func (a *Authority) checkMember(author peer.ID, e Element) error {
	if e.Key != MemberKey(author) {
		return fmt.Errorf("%s: written by %s, but only the member itself may write its record", e.Key, author)
	}
	r, err := a.CheckRecord(e.Value)
	if err != nil {
		return fmt.Errorf("%s: %w", e.Key, err)
	}
	if r.Peer != author {
		return fmt.Errorf("%s: %s published the member record of %s as its own", e.Key, author, r.Peer)
	}
	return nil
}

// CheckRecord decodes and checks a signed member record that the member wants to publish.
// If an admin removed the peer permanently, the error wraps ErrEvicted. CheckRecord does not
// check whether the peer was admitted.
func (a *Authority) CheckRecord(value []byte) (Record, error) {
	r, err := OpenRecord(a.founding.id, value)
	if err != nil {
		return Record{}, err
	}
	if p := a.peers[r.Peer]; p != nil {
		switch {
		case a.IsEvicted(r.Peer):
			return Record{}, fmt.Errorf("record of %s: %w", r.Peer, ErrEvicted)
		case r.Seq <= p.maxSeq:
			return Record{}, fmt.Errorf("record of %s: the members already have this record or a newer one (seq is %d, want more than %d)", r.Peer, r.Seq, p.maxSeq)
		case r.Incarnation < a.NextIncarnation(r.Peer):
			return Record{}, fmt.Errorf("record of %s: the peer was removed from the cluster after it had made this record", r.Peer)
		}
	}
	return r, nil
}

func (a *Authority) checkAdminChange(e Element) error {
	switch {
	case e.Key == PolicyKey:
		p, err := DecodePolicy(e.Value)
		if err == nil && p.Isolated != a.founding.Isolated() {
			err = fmt.Errorf("%s: only the founding record decides whether the cluster is isolated", e.Key)
		}
		if err == nil && p.Min == -2 && a.level < RegionLevel {
			err = fmt.Errorf("%s: for a copy in each region, first update pinfold on the computers of all members", e.Key)
		}
		return err
	case e.Key == SecretKey:
		_, err := decodeSecretRecord(e.Value)
		return err
	case e.Key == FormatKey:
		return a.checkLevel(e)
	case strings.HasPrefix(e.Key, rolePrefix):
		if _, err := parsePeerKey(e.Key, rolePrefix); err != nil {
			return err
		}
		_, err := decodeRole(e.Value)
		return err
	case strings.HasPrefix(e.Key, linkPrefix):
		if a.founding.Isolated() {
			return fmt.Errorf("%s: an isolated cluster cannot have links", e.Key)
		}
		_, err := decodeLink(e)
		return err
	}
	return fmt.Errorf("%s: unknown setting", e.Key)
}

// checkLevel checks a new feature level of the cluster. The level says which protocol
// features the members use, so every active member must support it.
func (a *Authority) checkLevel(e Element) error {
	level, err := decodeFormat(e.Value)
	if err != nil {
		return err
	}
	if level <= a.level {
		return fmt.Errorf("%s: the new feature level is %d, want more than %d", e.Key, level, a.level)
	}
	for _, m := range a.Members() {
		if m.State == Active && m.Level < level {
			return fmt.Errorf("%s: the new feature level is %d, but %s supports only %d", e.Key, level, m.Peer, m.Level)
		}
	}
	return nil
}

func (a *Authority) checkRemoval(author peer.ID, role Role, e Element) error {
	r, err := parseRemovalKey(e.Key)
	if err != nil {
		return err
	}
	cause, err := decodeCause(e.Value)
	if err != nil {
		return fmt.Errorf("%s: %w", e.Key, err)
	}
	if r.signer != author {
		return fmt.Errorf("%s: refused, because %s has forged it in the name of %s", e.Key, author, r.signer)
	}
	member, ok := a.Member(r.removed)
	barsFormer := r.incarnation == LastIncarnation && a.MayRejoin(r.removed)
	if !ok && (cause != CauseAdmin || !barsFormer && !a.IsEvicted(r.removed)) { // an admin may repeat the eviction by another admin
		return fmt.Errorf("%s: %s is not a member", e.Key, r.removed)
	}
	if r.incarnation < member.Incarnation || cause != CauseAdmin && r.incarnation != member.Incarnation {
		return fmt.Errorf("%s: the member was not removed, because its membership has just changed: try again", e.Key)
	}
	switch {
	case cause == CauseSelf && r.removed != author:
		return fmt.Errorf("%s: %s cannot sign that another member leaves the cluster", e.Key, author)
	case cause == CauseAdmin && role != RoleAdmin:
		return fmt.Errorf("%s: %s has the role %s and is not an admin", e.Key, author, role)
	case cause == CauseAbsent || cause == CauseMajority:
		return a.checkAbsenceVote(author, r, cause)
	}
	return nil
}

// checkAbsenceVote checks a vote that a member is absent. For CauseMajority, more than
// half of the active members must have voted.
func (a *Authority) checkAbsenceVote(author peer.ID, r removal, cause Cause) error {
	key := RemovalKey(r.removed, r.incarnation, r.signer)
	if m, ok := a.Member(author); !ok || m.State != Active || author == r.removed {
		return fmt.Errorf("%s: only another active member can vote that a member is absent", key)
	}
	if cause == CauseAbsent {
		return nil
	}
	votes, active := a.countVotes(r.removed, r.incarnation, author)
	if 2*votes <= active {
		return fmt.Errorf("%s: %d of %d active members voted, want more than half", key, votes, active)
	}
	return nil
}

// countVotes counts the active members, and their votes that a member is absent. It
// includes the vote of extraVoter.
func (a *Authority) countVotes(id peer.ID, incarnation uint64, extraVoter peer.ID) (votes, active int) {
	p := a.peers[id]
	for _, m := range a.Members() {
		if m.State != Active {
			continue
		}
		active++
		if _, ok := p.absenceVotes[absenceVote{m.Peer, incarnation}]; ok || m.Peer == extraVoter {
			votes++
		}
	}
	return votes, active
}

// Removal returns the change with which a peer leaves the cluster or removes another
// member. An admin removes the member permanently. Any other peer only votes, and the
// member is removed when more than half of the active members have voted. An admin can also
// evict a former member that could still join again.
func (a *Authority) Removal(id, signer peer.ID) (Element, error) {
	m, ok := a.Member(id)
	if !ok && !a.MayRejoin(id) {
		return Element{}, fmt.Errorf("remove member: %s is not a member", id)
	}
	if !a.IsMember(signer) {
		return Element{}, errors.New("remove member: this peer is not a member")
	}
	switch {
	case id == signer:
		return a.removal(id, signer, m.Incarnation, CauseSelf)
	case a.Role(signer) == RoleAdmin:
		return a.removal(id, signer, LastIncarnation, CauseAdmin)
	}
	return a.AbsenceVote(id, signer)
}

// ConfirmEvictions returns changes that repeat an admin's evictions in the signer's name.
// Without them, these evictions become invalid when the signer evicts the admin.
func (a *Authority) ConfirmEvictions(admin, signer peer.ID) (out []Element, err error) {
	for _, id := range a.EvictedBy(admin) {
		if !a.IsEvicted(id) {
			continue
		}
		e, err := a.removal(id, signer, LastIncarnation, CauseAdmin)
		if err != nil {
			return nil, err
		}
		out = append(out, e)
	}
	return out, nil
}

// AbsenceVote returns a vote that a member is absent. A majority removes the member.
func (a *Authority) AbsenceVote(id, signer peer.ID) (Element, error) {
	m, ok := a.Member(id)
	if !ok {
		return Element{}, fmt.Errorf("vote to remove an absent member: %s is not a member", id)
	}
	cause := CauseAbsent
	if votes, active := a.countVotes(id, m.Incarnation, signer); 2*votes > active {
		cause = CauseMajority
	}
	return a.removal(id, signer, m.Incarnation, cause)
}

func (a *Authority) removal(id, signer peer.ID, incarnation uint64, cause Cause) (Element, error) {
	value, err := cause.Encode()
	if err != nil {
		return Element{}, fmt.Errorf("remove %s: %w", id, err)
	}
	e := Element{Key: RemovalKey(id, incarnation, signer), Value: value}
	return e, a.checkControl(signer, a.Role(signer), e)
}
