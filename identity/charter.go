package identity

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// The author of a block chooses its ancestors. If rights depended only on those, a demoted admin
// could keep its rights by building on blocks from before the demotion. One admin, the steward,
// therefore lists the current admins in an entry called the charter. An admin's entry counts, which
// means that it has an effect, only while the charter lists its author or the entry itself
// (charter.Keep).

// CharterPrefix begins the keys of charters. The number of the term follows.
const CharterPrefix = "/o/"

// MaxCharter is the maximum size of an encoded charter, in bytes.
const MaxCharter = 512 << 10

// CharterKey returns the key under which the steward of a term stores its charter.
func CharterKey(term uint64) string { return CharterPrefix + strconv.FormatUint(term, 10) }

// CharterTerm returns the term in the key of a charter. It returns false for any other key.
func CharterTerm(key string) (uint64, bool) {
	digits, ok := strings.CutPrefix(key, CharterPrefix)
	if !ok {
		return 0, false
	}
	term, err := strconv.ParseUint(digits, 10, 64)
	return term, err == nil && CharterKey(term) == key
}

// EntryID identifies an entry by its author, height, key and value.
type EntryID [sha256.Size]byte

// ID returns the hash under which a charter keeps the entry.
func (e Entry) ID() EntryID {
	b := binary.BigEndian.AppendUint16(nil, uint16(len(e.Author)))
	b = append(b, e.Author...)
	b = binary.BigEndian.AppendUint64(b, e.Priority)
	b = binary.BigEndian.AppendUint16(b, uint16(len(e.Key)))
	b = append(b, e.Key...)
	return sha256.Sum256(append(b, e.Value...))
}

// charter is a decoded entry under CharterPrefix.
type charter struct {
	Admins []peer.ID `cbor:"admins,omitempty"` // sorted, without the steward
	Keep   [][]byte  `cbor:"keep,omitempty"`   // IDs of entries that count although their authors are no admins; sorted
	Next   peer.ID   `cbor:"next,omitempty"`   // admin who may begin the next term, or ""

	Before    Succession `cbor:"before,omitempty"` // the stewards of all earlier terms
	Signature []byte     `cbor:"sig,omitempty"`    // of the succession, so that members can show it without the charter

	term    uint64
	steward peer.ID
}

func decodeCharter(author peer.ID, e Element) (charter, error) {
	term, ok := CharterTerm(e.Key)
	if !ok {
		return charter{}, fmt.Errorf("key %q: want /o/TERM", e.Key)
	}
	if len(e.Value) > MaxCharter {
		return charter{}, fmt.Errorf("%s: the value has %d bytes, at most %d are allowed", e.Key, len(e.Value), MaxCharter)
	}

	var c charter
	if _, err := decodeExact(e.Value, &c); err != nil {
		return charter{}, fmt.Errorf("decode charter: %w", err)
	}

	c.term = term
	c.steward = author
	if err := c.validate(); err != nil {
		return charter{}, fmt.Errorf("%s: %w", e.Key, err)
	}
	return c, nil
}

// CharterSuccession returns the succession that a charter names, which ends with its author. It returns nil for
// any other entry, and for a charter that is malformed.
func CharterSuccession(e Entry) Succession {
	if prefix(e.Key) != 'o' {
		return nil
	}
	c, err := decodeCharter(e.Author, Element{Key: e.Key, Value: e.Value})
	if err != nil {
		return nil
	}
	return c.succession()
}

func (c charter) succession() Succession { return c.Before.Then(c.steward) }

func (c charter) validate() error {
	if uint64(len(c.Before)) != c.term {
		return errors.New("the charter does not name one steward for each earlier term")
	}
	if err := c.Before.Validate(); err != nil {
		return err
	}

	for i, id := range c.Admins {
		if err := checkPeer(id); err != nil {
			return err
		}
		if id == c.steward || i > 0 && id <= c.Admins[i-1] {
			return errors.New("the admins are not sorted, or one of them appears twice")
		}
	}

	for i, id := range c.Keep {
		if len(id) != len(EntryID{}) || i > 0 && bytes.Compare(id, c.Keep[i-1]) <= 0 {
			return errors.New("the list of kept entries is damaged")
		}
	}

	if c.Next != "" && !slices.Contains(c.Admins, c.Next) {
		return errors.New("the next steward is not an admin")
	}
	return nil
}

func (c charter) hasAdmin(id peer.ID) bool {
	_, found := slices.BinarySearch(c.Admins, id)
	return found || id == c.steward && id != ""
}

func (c charter) keeps(id EntryID) bool {
	_, found := slices.BinarySearchFunc(c.Keep, id[:], bytes.Compare)
	return found
}

// Steward returns the admin who appoints and removes the other admins. It may be absent.
func (a *Authority) Steward() peer.ID { return a.charter.steward }

// Term returns the number of the current steward's term. The founder's first term is 0.
func (a *Authority) Term() uint64 { return a.charter.term }

// NextSteward returns the admin to whom the steward is handing over, or "".
func (a *Authority) NextSteward() peer.ID { return a.charter.Next }

// Succession returns the steward of each term so far. The caller must not change it.
func (a *Authority) Succession() Succession { return a.succession }

// IsAdmin reports whether the charter makes a peer an admin. It may be absent, or have left.
func (a *Authority) IsAdmin(id peer.ID) bool { return a.charter.hasAdmin(id) }

// AllAdmins returns the peers for which IsAdmin is true, sorted by peer id.
func (a *Authority) AllAdmins() []peer.ID {
	all := append(slices.Clone(a.charter.Admins), a.Steward())
	slices.Sort(all)
	return all
}

// Admins returns the members that have the role admin, sorted by peer id.
func (a *Authority) Admins() []peer.ID {
	return slices.DeleteFunc(a.AllAdmins(), func(id peer.ID) bool { return !a.IsMember(id) })
}

// NewCharter returns the change with which the last steward of a succession lists the admins. next is the
// admin who shall begin the following term, or "". Changes by admins who are not listed stay in
// effect if they are in effect now, except their invites. An open secret goes on giving its rights.
//
// An admin who is left out needs a Confirmation in the same block, to stay a member.
func (a *Authority) NewCharter(signed SignedSuccession, admins []peer.ID, next peer.ID) (Element, error) {
	steward := signed.Succession.Steward()
	term := uint64(len(signed.Succession) - 1)
	c := charter{Next: next, Before: signed.Succession[:term], Signature: signed.Signature, steward: steward}
	c.Admins = slices.DeleteFunc(slices.Clone(admins), func(id peer.ID) bool { return id == steward })
	slices.Sort(c.Admins)
	c.Admins = slices.Compact(c.Admins)
	for _, e := range highestByAuthor(a.counting) {
		if !c.hasAdmin(e.Author) {
			c.Keep = append(c.Keep, e.id[:])
		}
	}
	for _, i := range a.adminSecrets() {
		if !c.hasAdmin(i.Maker) {
			c.Keep = append(c.Keep, a.invites[i.Key].entry.id[:])
		}
	}

	slices.SortFunc(c.Keep, bytes.Compare)
	value, err := cbor.Marshal(c)
	if err != nil {
		return Element{}, fmt.Errorf("encode charter: %w", err)
	}

	e := Element{Key: CharterKey(term), Value: value}
	_, err = decodeCharter(steward, e)
	return e, err
}

// highestByAuthor returns the last one of the sorted entries for each key and author, sorted.
func highestByAuthor(entries []*grant) []*grant {
	type slot struct {
		author peer.ID
		key    string
	}
	last := map[slot]*grant{}
	for _, e := range entries {
		last[slot{e.Author, e.Key}] = e
	}
	return slices.SortedFunc(maps.Values(last), compareGrants)
}

// checkCharter checks that a charter is the steward's, or begins the next term. Whether the
// members want that new steward is up to each of them; see Authority.Obeys.
func (a *Authority) checkCharter(author peer.ID, e Element) error {
	c, err := decodeCharter(author, e)
	switch {
	case err != nil:
		return err
	case c.term >= MaxTerms:
		return fmt.Errorf("%s: a cluster can have at most %d stewards", e.Key, MaxTerms)
	case c.term == a.Term() && author != a.Steward():
		return fmt.Errorf("%s: %s is not the steward", e.Key, author)
	case c.term != a.Term() && c.term != a.Term()+1:
		return fmt.Errorf("%s: the current term is %d", e.Key, a.Term())
	case !a.EverMember(author):
		return fmt.Errorf("%s: %s was never a member", e.Key, author)
	case !a.succession.BeginsWith(c.Before):
		return fmt.Errorf("%s: it names other stewards than those before it", e.Key)
	case !SignedSuccession{c.succession(), c.Signature}.IsValid(a.founding):
		return fmt.Errorf("%s: the line of stewards: %w", e.Key, ErrForged)
	}
	return nil
}
