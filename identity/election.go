package identity

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cbor"
)

// When the admins are gone, the writers elect a new one. Each writer has one ballot. Once more
// than half of the ballots name the same member, any writer may give it the role admin. That is
// an ordinary role entry, so it merges like any other.
//
// A ballot attests that its author has not seen an admin for a long time. Validation cannot
// check that, just as it cannot check a vote that a member is absent.

// BallotPrefix begins the keys of the writers' votes for a new admin.
const BallotPrefix = "/v/"

// BallotKey returns the key under which a writer stores its vote for a new admin.
func BallotKey(voter peer.ID) string { return BallotPrefix + voter.String() }

type ballot struct {
	For  peer.ID `cbor:"for"`
	Term []byte  `cbor:"term"` // the ballot counts only while Authority.term returns this
}

func decodeBallot(value []byte) (b ballot, err error) {
	if _, err = decodeExact(value, &b); err != nil {
		return b, fmt.Errorf("decode ballot: %w", err)
	}
	return b, nil
}

func addBallot(e Entry, edit func(peer.ID) *peerInfo) {
	if b, err := decodeBallot(e.Value); err == nil && e.Key == BallotKey(e.Author) {
		edit(e.Author).ballot.update(b, e)
	}
}

// term returns a hash that changes when somebody gets or loses the role admin, and when an admin
// returns. The removal of an absent admin does not change it.
func (a *Authority) term() []byte {
	sum := sha256.New()
	for _, id := range slices.Sorted(maps.Keys(a.peers)) {
		if p := a.peers[id]; p.adminSince > 0 || id == a.founding.founder {
			incarnation := p.maxIncarnation
			if a.Role(id) != RoleAdmin {
				incarnation = 0
			}
			fmt.Fprintf(sum, "%s %d %d\n", id, p.role.priority, incarnation)
		}
	}
	return sum.Sum(nil)
}

// Admins returns the members that have the role admin, sorted by peer id.
func (a *Authority) Admins() (out []peer.ID) {
	for _, m := range a.Members() {
		if a.Role(m.Peer) == RoleAdmin {
			out = append(out, m.Peer)
		}
	}
	return out
}

// MayVote reports whether a peer has a vote for a new admin. Active members with the role
// writer have one.
func (a *Authority) MayVote(id peer.ID) bool {
	m, ok := a.Member(id)
	return ok && m.State == Active && a.Role(id) == RoleWriter
}

// Tally is the state of the vote for a new admin.
type Tally struct {
	Voters []peer.ID             // members that may vote, sorted
	Votes  map[peer.ID][]peer.ID // maps each candidate to those who have voted for it, sorted
}

// Needed returns the number of votes that a candidate needs.
func (t Tally) Needed() int { return len(t.Voters)/2 + 1 }

// Winner returns the candidate that has more than half of the votes, or "".
func (t Tally) Winner() peer.ID {
	for id, voters := range t.Votes {
		if len(voters) >= t.Needed() {
			return id
		}
	}
	return ""
}

// Tally counts the ballots. It leaves out those of former members and earlier terms.
func (a *Authority) Tally() Tally {
	t := Tally{Votes: map[peer.ID][]peer.ID{}}
	term := a.term()
	for _, m := range a.Members() {
		if !a.MayVote(m.Peer) {
			continue
		}
		t.Voters = append(t.Voters, m.Peer)
		if b := a.peers[m.Peer].ballot.value; bytes.Equal(b.Term, term) && a.IsMember(b.For) {
			t.Votes[b.For] = append(t.Votes[b.For], m.Peer)
		}
	}
	return t
}

// Ballot returns the change with which a writer votes for a new admin. It replaces the writer's
// earlier vote. The error says why the vote is not allowed.
func (a *Authority) Ballot(candidate, voter peer.ID) (Element, error) {
	value, err := cbor.Marshal(ballot{For: candidate, Term: a.term()})
	if err != nil {
		return Element{}, fmt.Errorf("vote for %s: %w", candidate, err)
	}
	e := Element{Key: BallotKey(voter), Value: value}
	return e, a.checkBallot(voter, e)
}

func (a *Authority) checkBallot(author peer.ID, e Element) error {
	b, err := decodeBallot(e.Value)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", e.Key, err)
	case e.Key != BallotKey(author):
		return fmt.Errorf("%s: refused, because %s has forged it", e.Key, author)
	case !a.MayVote(author):
		return fmt.Errorf("%s: only an active writer can vote for a new admin", e.Key)
	case !a.IsMember(b.For) || a.Role(b.For) == RoleAdmin:
		return fmt.Errorf("%s: %s is not a member, or is an admin already", e.Key, b.For)
	case !bytes.Equal(b.Term, a.term()):
		return fmt.Errorf("%s: the admins have just changed: try again", e.Key)
	}
	return nil
}

// isAppointment reports whether a writer's change gives the role admin to the winner of the vote.
func (a *Authority) isAppointment(author peer.ID, e Element) bool {
	if role, err := decodeRole(e.Value); err != nil || role != RoleAdmin || !a.MayVote(author) {
		return false
	}
	winner := a.Tally().Winner()
	return winner != "" && e.Key == RoleKey(winner)
}

// ElectedWithout returns the admins whom writers have appointed, and to whom the given admin has
// not agreed. An admin agrees by giving them the role too.
func (a *Authority) ElectedWithout(admin peer.ID) []peer.ID {
	return slices.DeleteFunc(a.Admins(), func(id peer.ID) bool {
		return id == admin || !a.wasElected(id) || a.peers[id].promotedBy[admin] > 0
	})
}

// wasElected reports whether a member got the role admin from somebody who had never had it.
func (a *Authority) wasElected(id peer.ID) bool {
	for author, since := range a.peers[id].promotedBy {
		if p := a.peers[author]; p != nil && author != a.founding.founder && (p.adminSince == 0 || p.adminSince >= since) {
			return true
		}
	}
	return false
}

// LastRecord returns the latest record of a member or former member. It returns false if the
// peer has never been a member.
func (a *Authority) LastRecord(id peer.ID) (Record, bool) {
	if !a.EverMember(id) {
		return Record{}, false
	}
	return a.peers[id].record.value, true
}

// Absentees returns the last records of the peers that were removed for absence, sorted by peer id.
func (a *Authority) Absentees() (out []Record) {
	for id, p := range a.peers {
		if a.MayReturn(id) {
			out = append(out, p.record.value)
		}
	}
	slices.SortFunc(out, func(x, y Record) int { return cmp.Compare(x.Peer, y.Peer) })
	return out
}
