package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// The log alone cannot prove who the steward is: a former steward, or the thief of its key, can
// always sign a second handover on top of old blocks. So each peer stores which stewards it has
// accepted ("obeys"), and admits no charter of any other. That changes in two ways: the steward hands
// the role over, or another member claims the role and this peer's user accepts the claim. It does
// not matter what the other members have accepted.

// ErrOtherSteward means that changes depend on a steward whom this peer has not accepted.
var ErrOtherSteward = errors.New("this computer has not accepted the steward of these changes")

// MaxTerms is the maximum length of a Succession.
const MaxTerms = 256

// maxHandover is the last term in which peers accept a handover automatically. The thief of a
// steward's key could otherwise use up all terms with handovers between its own keys, so that no
// member could claim the role.
const maxHandover = MaxTerms / 2

// Succession lists the stewards of a cluster, one for each term. It begins with the founder.
type Succession []peer.ID

// Steward returns the last steward of the succession, or "" if it is empty.
func (l Succession) Steward() peer.ID {
	if len(l) == 0 {
		return ""
	}
	return l[len(l)-1]
}

// BeginsWith reports whether the succession is equal to another one, or continues it.
func (l Succession) BeginsWith(other Succession) bool {
	return len(l) >= len(other) && slices.Equal(l[:len(other)], other)
}

// Validate returns an error if a succession from another peer is too long, or has an invalid peer id.
func (l Succession) Validate() error {
	if len(l) > MaxTerms {
		return fmt.Errorf("%d stewards: want at most %d", len(l), MaxTerms)
	}
	for _, id := range l {
		if err := checkPeer(id); err != nil {
			return err
		}
	}
	return nil
}

// Then returns the succession with one more steward.
func (l Succession) Then(steward peer.ID) Succession { return append(slices.Clip(l), steward) }

// SignedSuccession is a succession for which its last steward vouches. Anybody can announce a succession that ends
// with an honest steward and has a false one before it, so a succession alone proves nothing.
type SignedSuccession struct {
	Succession Succession
	Signature  []byte // by the last steward; nil if the succession has only the founder
}

func lineMessage(c ClusterID, l Succession) []byte {
	return append([]byte("pinfold/stewards/1\x00"+string(c)+"\x00"), l.Marshal()...)
}

// Sign vouches for a succession with the key of its last steward.
func (l Succession) Sign(f *Founding, steward Key) (SignedSuccession, error) {
	if len(l) == 1 {
		return SignedSuccession{Succession: l}, nil
	}
	signature, err := steward.private.Sign(lineMessage(f.id, l))
	if err != nil {
		return SignedSuccession{}, fmt.Errorf("sign the line of stewards: %w", err)
	}
	return SignedSuccession{l, signature}, nil
}

// IsValid reports whether the last steward has signed all of the succession, for this cluster.
func (s SignedSuccession) IsValid(f *Founding) bool {
	if len(s.Succession) <= 1 {
		return s.Succession.Steward() == f.founder && len(s.Signature) == 0
	}

	public, err := s.Succession.Steward().ExtractPublicKey()
	if err != nil {
		return false
	}
	ok, err := public.Verify(lineMessage(f.id, s.Succession), s.Signature)
	return err == nil && ok
}

// SignedSuccession returns the succession of the current charter.
func (a *Authority) SignedSuccession() SignedSuccession {
	return SignedSuccession{a.succession, a.charter.Signature}
}

// NextTerm returns the succession with which a peer begins the next term.
func (a *Authority) NextTerm(steward Key) (SignedSuccession, error) {
	return a.succession.Then(steward.ID()).Sign(a.founding, steward)
}

// Obeys reports whether a peer may admit a charter. accepted is the succession that the peer has accepted,
// and named is the succession in the charter. It may if accepted begins with named, or if named adds only
// the admin to whom the current steward hands over.
func (a *Authority) Obeys(accepted, named Succession) bool {
	if !accepted.BeginsWith(a.succession) {
		accepted = a.succession // the log is ahead
	}
	if len(named) <= len(accepted) {
		return accepted.BeginsWith(named)
	}

	mayFollow := len(accepted) == len(a.succession) && len(a.succession) <= maxHandover
	return mayFollow && slices.Equal(named, a.succession.Then(a.NextSteward()))
}

// LastClaim returns the latest term that has begun without a handover, or 0. A peer whose succession
// ends before that term follows only when its user accepts.
func (a *Authority) LastClaim() uint64 {
	named := map[uint64]peer.ID{} // for each term, the successor that the previous steward has named
	for _, g := range a.grants {
		if c, ok := g.what.(charter); ok {
			named[c.term+1] = c.Next
		}
	}

	term := uint64(len(a.succession) - 1)
	for term > 0 && named[term] == a.succession[term] {
		term--
	}
	return term
}

// IsMemberName reports whether a member record can have the name.
func IsMemberName(name string) bool { return checkName("member", name) == nil }

// Stewards contains the succession that this peer has accepted. Each change is on disk before it takes
// effect. Stewards is safe for concurrent use.
type Stewards struct {
	path string // "" if the succession is only in memory

	mu         sync.Mutex
	succession Succession // never empty, and never changed in place
}

// NewStewards returns a succession that is only in memory, and contains the founder.
func NewStewards(f *Founding) *Stewards { return &Stewards{succession: Succession{f.founder}} }

// LoadStewards reads a file with one peer id in each line. Without the file, this peer obeys the
// founder. Later changes go to the same file.
func LoadStewards(path string, f *Founding) (*Stewards, error) {
	s := &Stewards{path: path, succession: Succession{f.founder}}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("load stewards: %w", err)
	}

	var succession Succession
	for word := range strings.FieldsSeq(string(text)) {
		id, err := peer.Decode(word)
		if err != nil {
			return nil, fmt.Errorf("load stewards %s: want a peer id in each line: %w", path, err)
		}
		succession = append(succession, id)
	}

	if !succession.BeginsWith(s.succession) {
		return nil, fmt.Errorf("load stewards %s: the first one is not the founder", path)
	}
	s.succession = succession
	return s, nil
}

// Marshal returns the content of the file that LoadStewards reads.
func (l Succession) Marshal() (text []byte) {
	for _, id := range l {
		text = fmt.Appendln(text, id)
	}
	return text
}

// Succession returns the accepted succession. The caller must not change it.
func (s *Stewards) Succession() Succession {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.succession
}

// Accept replaces the accepted succession. It does nothing if the accepted succession already begins with the
// given one.
func (s *Stewards) Accept(succession Succession) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.succession.BeginsWith(succession) {
		return nil
	}
	if succession[0] != s.succession[0] {
		return errors.New("accept stewards: the first one is not the founder")
	}
	if s.path != "" {
		if err := disk.WriteFile(s.path, succession.Marshal()); err != nil {
			return fmt.Errorf("save stewards: %w", err)
		}
	}

	s.succession = slices.Clone(succession)
	return nil
}
