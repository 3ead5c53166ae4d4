package crdtstate

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Stewards returns the stewards that this peer has accepted. It is the Succession of the Authority, or
// continues it if a charter has not arrived yet.
func (s *State) Stewards() identity.Succession { return s.cfg.Stewards.Succession() }

// AcceptStewards makes this peer admit the charters of a succession from now on. The error has
// KindConflict if the log has the charter of a rival.
func (s *State) AcceptStewards(line identity.Succession) error {
	s.write.Lock()
	defer s.write.Unlock()
	if !line.BeginsWith(s.Authority().Succession()) {
		return pinset.Errorf(pinset.KindConflict, "this computer has already obeyed another steward in the same term")
	}
	return pinset.Wrap(pinset.KindUnavailable, s.cfg.Stewards.Accept(line), "accept the steward")
}

// IfAccepted previews AcceptStewards: it returns the Authority that would result, judging by the
// changes that have arrived. It returns false if the charter of the succession's last steward has not
// arrived.
func (s *State) IfAccepted(line identity.Succession) (*identity.Authority, bool) {
	entries := slices.DeleteFunc(s.claims.of(line), func(e identity.Entry) bool { return !line.BeginsWith(identity.CharterSuccession(e)) })
	a := s.Authority().With(entries...)
	return a, slices.Equal(a.Succession(), line)
}

// successionWith returns the succession that this peer obeys once it has followed the handovers among the
// control entries of a snapshot. The error is identity.ErrOtherSteward unless it obeys all their charters.
func (s *State) successionWith(entries []identity.Entry) (identity.Succession, error) {
	term := func(e identity.Entry) uint64 {
		n, _ := identity.CharterTerm(e.Key)
		return n
	}
	charters := slices.DeleteFunc(slices.Clone(entries), func(e identity.Entry) bool { return !isCharter(e) })
	slices.SortFunc(charters, func(x, y identity.Entry) int { return cmp.Compare(term(x), term(y)) })
	accepted := s.Stewards()
	known := s.Authority()
	own := s.founding()
	for _, e := range charters {
		named := identity.CharterSuccession(e)
		if named == nil {
			return nil, fmt.Errorf("%w: a charter is malformed", ErrRefused)
		}
		if !known.Obeys(accepted, named) {
			s.claims.add(limitClaim(entries))
			return nil, identity.ErrOtherSteward
		}
		if term(e) > own.Term()+1 {
			return nil, fmt.Errorf("%w: the charter of a steward is missing", ErrRefused)
		}
		known = known.With(e)
		own = own.With(e)
	}

	if accepted.BeginsWith(known.Succession()) {
		return accepted, nil
	}
	return known.Succession(), nil
}

func isCharter(e identity.Entry) bool {
	_, ok := identity.CharterTerm(e.Key)
	return ok
}

// SnapshotHash returns the hash of the snapshot with which the history begins, or nil.
func (s *State) SnapshotHash() ([]byte, error) {
	snapshot, err := s.currentSnapshot()
	if snapshot == nil {
		return nil, err
	}
	return snapshot.Hash(), nil
}

// Limits for the changes that wait for their steward. They are kept only to show them to the user.
const (
	maxClaims     = 8
	maxClaimBytes = 4 << 20
)

// claims contains signed control entries that were not admitted, for each succession of stewards.
type claims struct {
	mu      sync.Mutex
	entries map[string][]identity.Entry // by the result of Succession.Marshal
}

// limitClaim returns the first entries, up to a total size of maxClaimBytes.
func limitClaim(entries []identity.Entry) []identity.Entry {
	size := 0
	for i, e := range entries {
		size += len(e.Key) + len(e.Value)
		if size > maxClaimBytes {
			return entries[:i]
		}
	}
	return entries
}

// add stores entries under the succession of their latest charter.
func (c *claims) add(entries []identity.Entry) {
	var latest identity.Succession
	for _, e := range entries {
		if line := identity.CharterSuccession(e); len(line) >= len(latest) {
			latest = line
		}
	}

	if latest == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.entries == nil || len(c.entries) >= maxClaims {
		c.entries = map[string][]identity.Entry{} // the next transfers bring the other claims again
	}
	c.entries[string(latest.Marshal())] = entries
}

func (c *claims) of(line identity.Succession) []identity.Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.entries[string(line.Marshal())])
}
