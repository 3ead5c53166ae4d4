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

// MaxTerms is the maximum length of a Line.
const MaxTerms = 256

// maxHandover is the last term in which peers accept a handover automatically. The thief of a
// steward's key could otherwise use up all terms with handovers between its own keys, so that no
// member could claim the role.
const maxHandover = MaxTerms / 2

// Line lists the stewards of a cluster, one for each term. It begins with the founder.
type Line []peer.ID

// Steward returns the last steward of the line, or "" if it is empty.
func (l Line) Steward() peer.ID {
	if len(l) == 0 {
		return ""
	}
	return l[len(l)-1]
}

// BeginsWith reports whether the line is equal to another one, or continues it.
func (l Line) BeginsWith(other Line) bool {
	return len(l) >= len(other) && slices.Equal(l[:len(other)], other)
}

// Validate returns an error if a line from another peer is too long, or has an invalid peer id.
func (l Line) Validate() error {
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

// Then returns the line with one more steward.
func (l Line) Then(steward peer.ID) Line { return append(slices.Clip(l), steward) }

// SignedLine is a line for which its last steward vouches. Anybody can announce a line that ends
// with an honest steward and has a false one before it, so a line alone proves nothing.
type SignedLine struct {
	Line      Line
	Signature []byte // by the last steward; nil if the line has only the founder
}

func lineMessage(c ClusterID, l Line) []byte {
	return append([]byte("pinfold/stewards/1\x00"+string(c)+"\x00"), l.Marshal()...)
}

// Sign vouches for a line with the key of its last steward.
func (l Line) Sign(f *Founding, steward Key) (SignedLine, error) {
	if len(l) == 1 {
		return SignedLine{Line: l}, nil
	}
	signature, err := steward.private.Sign(lineMessage(f.id, l))
	if err != nil {
		return SignedLine{}, fmt.Errorf("sign the line of stewards: %w", err)
	}
	return SignedLine{l, signature}, nil
}

// IsValid reports whether the last steward has signed all of the line, for this cluster.
func (s SignedLine) IsValid(f *Founding) bool {
	if len(s.Line) <= 1 {
		return s.Line.Steward() == f.founder && len(s.Signature) == 0
	}

	public, err := s.Line.Steward().ExtractPublicKey()
	if err != nil {
		return false
	}
	ok, err := public.Verify(lineMessage(f.id, s.Line), s.Signature)
	return err == nil && ok
}

// SignedLine returns the line of the current charter.
func (a *Authority) SignedLine() SignedLine { return SignedLine{a.line, a.charter.Signature} }

// NextTerm returns the line with which a peer begins the next term.
func (a *Authority) NextTerm(steward Key) (SignedLine, error) {
	return a.line.Then(steward.ID()).Sign(a.founding, steward)
}

// Obeys reports whether a peer may admit a charter. accepted is the line that the peer has accepted,
// and named is the line in the charter. It may if accepted begins with named, or if named adds only
// the admin to whom the current steward hands over.
func (a *Authority) Obeys(accepted, named Line) bool {
	if !accepted.BeginsWith(a.line) {
		accepted = a.line // the log is ahead
	}
	if len(named) <= len(accepted) {
		return accepted.BeginsWith(named)
	}

	mayFollow := len(accepted) == len(a.line) && len(a.line) <= maxHandover
	return mayFollow && slices.Equal(named, a.line.Then(a.NextSteward()))
}

// LastClaim returns the latest term that has begun without a handover, or 0. A peer whose line
// ends before that term follows only when its user accepts.
func (a *Authority) LastClaim() uint64 {
	named := map[uint64]peer.ID{} // for each term, the successor that the previous steward has named
	for _, g := range a.grants {
		if c, ok := g.what.(charter); ok {
			named[c.term+1] = c.Next
		}
	}

	term := uint64(len(a.line) - 1)
	for term > 0 && named[term] == a.line[term] {
		term--
	}
	return term
}

// IsMemberName reports whether a member record can have the name.
func IsMemberName(name string) bool { return checkName("member", name) == nil }

// Stewards contains the line that this peer has accepted. Each change is on disk before it takes
// effect. Stewards is safe for concurrent use.
type Stewards struct {
	path string // "" if the line is only in memory

	mu   sync.Mutex
	line Line // never empty, and never changed in place
}

// NewStewards returns a line that is only in memory, and contains the founder.
func NewStewards(f *Founding) *Stewards { return &Stewards{line: Line{f.founder}} }

// LoadStewards reads a file with one peer id in each line. Without the file, this peer obeys the
// founder. Later changes go to the same file.
func LoadStewards(path string, f *Founding) (*Stewards, error) {
	s := &Stewards{path: path, line: Line{f.founder}}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("load stewards: %w", err)
	}

	var line Line
	for word := range strings.FieldsSeq(string(text)) {
		id, err := peer.Decode(word)
		if err != nil {
			return nil, fmt.Errorf("load stewards %s: want a peer id in each line: %w", path, err)
		}
		line = append(line, id)
	}

	if !line.BeginsWith(s.line) {
		return nil, fmt.Errorf("load stewards %s: the first one is not the founder", path)
	}
	s.line = line
	return s, nil
}

// Marshal returns the content of the file that LoadStewards reads.
func (l Line) Marshal() (text []byte) {
	for _, id := range l {
		text = fmt.Appendln(text, id)
	}
	return text
}

// Line returns the accepted line. The caller must not change it.
func (s *Stewards) Line() Line {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.line
}

// Accept replaces the accepted line. It does nothing if the accepted line already begins with the
// given one.
func (s *Stewards) Accept(line Line) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line.BeginsWith(line) {
		return nil
	}
	if line[0] != s.line[0] {
		return errors.New("accept stewards: the first one is not the founder")
	}
	if s.path != "" {
		if err := disk.WriteFile(s.path, line.Marshal()); err != nil {
			return fmt.Errorf("save stewards: %w", err)
		}
	}

	s.line = slices.Clone(line)
	return nil
}
