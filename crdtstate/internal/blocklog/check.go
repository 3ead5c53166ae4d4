package blocklog

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

var (
	// ErrRefused means that a block is forged, malformed or forbidden.
	ErrRefused = errors.New("refused")
	// ErrNotMember means that no current member has signed the block or a descendant.
	ErrNotMember = errors.New("the author is not a member, and no member has confirmed the change")
	// ErrNewerVersion means that only a newer version of pinfold can check a block.
	ErrNewerVersion = errors.New("made by a newer version of pinfold")
	// ErrIncomplete means that a parent or an announced head is missing.
	ErrIncomplete = errors.New("missing")
	// ErrKnown means that the block was admitted before.
	ErrKnown = errors.New("the block was already admitted")
)

const maxKey = 512 // maximum length of a key in bytes

// Checked is a received block with the result of Check.
type Checked struct {
	*Block
	Changes   []identity.Element
	Malformed error // error if the data is not a correctly encoded and signed block of this cluster
	Invalid   error // error if the block is correctly signed, but breaks another rule
}

// Check decodes a received block, and checks what does not depend on its ancestors.
func Check(cluster string, raw []byte) Checked {
	b, err := Verify(cluster, raw)
	if err != nil {
		return Checked{Block: b, Malformed: err}
	}
	c := Trusted(b)
	c.Invalid = b.checkRules()
	return c
}

// Trusted returns the same as Check for a valid block, but checks nothing. Use it for
// blocks that this peer has signed itself or has already checked.
func Trusted(b *Block) Checked {
	c := Checked{Block: b, Changes: make([]identity.Element, 0, len(b.Delta.Elements)+len(b.Delta.Tombstones))}
	for _, e := range b.Delta.Elements {
		c.Changes = append(c.Changes, identity.Element{Key: e.Key, Value: e.Value})
	}
	for _, e := range b.Delta.Tombstones {
		c.Changes = append(c.Changes, identity.Element{Key: e.Key, Tombstone: true})
	}
	return c
}

// maxControlSize is the maximum size of a control block in bytes. A snapshot keeps such a block
// whole, so it must fit into one piece.
const maxControlSize = 896 << 10

// IsControl reports whether the block changes members, roles or the policy.
func (b *Block) IsControl() bool {
	return slices.ContainsFunc(b.Delta.Elements, func(e *pb.Element) bool { return identity.IsControl(e.Key) })
}

// ControlEntries returns the block's changes to members, roles and the policy.
func (b *Block) ControlEntries() (out []identity.Entry) {
	for _, e := range b.Delta.Elements {
		if identity.IsControl(e.Key) {
			out = append(out, identity.Entry{Author: b.Author, Priority: b.Delta.Priority, Key: e.Key, Value: e.Value})
		}
	}
	return out
}

func (b *Block) checkRules() error {
	d := b.Delta
	if b.Seq == 0 || len(b.Parents) == 0 && b.Seq != 1 {
		return fmt.Errorf("invalid sequence number %d", b.Seq)
	}
	if n := len(d.Elements) + len(d.Tombstones); n > MaxChanges {
		return fmt.Errorf("%d changes: at most %d are allowed", n, MaxChanges)
	}
	if b.IsControl() && len(b.Raw) > maxControlSize {
		return fmt.Errorf("%d bytes of changes to members, roles or the policy: at most %d are allowed", len(b.Raw), maxControlSize)
	}

	seen := make(map[string]struct{}, max(len(d.Elements), len(d.Tombstones)))
	for _, e := range d.Elements {
		if _, twice := seen[e.Key]; twice {
			return fmt.Errorf("key %q: it appears twice in one delta", e.Key)
		}
		seen[e.Key] = struct{}{}
		if e.Id != "" {
			return fmt.Errorf("key %q: the new value must not have an ID", e.Key)
		}
		if err := CheckValue(e.Key, e.Value); err != nil {
			return err
		}
	}

	clear(seen)
	for _, e := range d.Tombstones {
		if err := checkTombstone(e); err != nil {
			return err
		}
		if _, twice := seen[e.Key+e.Id]; twice {
			return fmt.Errorf("key %q: the same value is removed twice", e.Key)
		}
		seen[e.Key+e.Id] = struct{}{}
	}
	return nil
}

func checkTombstone(e *pb.Element) error {
	if len(e.Value) != 0 {
		return fmt.Errorf("key %q: the removal must not contain a value", e.Key)
	}
	if err := CheckKey(e.Key); err != nil {
		return err
	}
	if len(e.Id) < 2 || e.Id[0] != '/' {
		return fmt.Errorf("key %q: the removal has the invalid ID %q", e.Key, e.Id)
	}

	c, err := RemovedBlock(e)
	if err != nil {
		return fmt.Errorf("key %q: %w", e.Key, err)
	}
	if mh := c.Hash(); len(mh) != 34 || mh[0] != multihash.SHA2_256 || mh[1] != 32 || ElementID(c) != e.Id {
		return fmt.Errorf("key %q: the removal has the invalid ID %q", e.Key, e.Id)
	}
	return nil
}

// CheckKey only accepts the keys in docs/protocol.md, in canonical spelling. go-ds-crdt v0.6.8
// would change any other spelling, and store the value under a different key.
func CheckKey(key string) error {
	if len(key) > maxKey || len(key) < 4 || key[0] != '/' || key[2] != '/' || path.Clean(key) != key {
		return fmt.Errorf("invalid key %.80q", key)
	}
	switch key[:3] {
	case pinset.PinPrefix:
		_, _, err := pinset.ParseKey(key)
		return err
	case pinset.RecordPrefix:
		_, _, err := pinset.ParseRecordKey(key)
		return err
	case identity.SizePrefix:
		c, err := pinset.ParseCID(key[3:])
		if err != nil {
			return fmt.Errorf("key %q: %w", key, err)
		}
		if SizeKey(c) != key {
			return fmt.Errorf("key %q: want %q", key, SizeKey(c))
		}
		return nil
	case identity.MemberPrefix, identity.ControlPrefix, identity.RemovalPrefix, identity.InvitePrefix, identity.AdmissionPrefix, identity.CharterPrefix:
		return nil // identity.Authority checks the part after the prefix
	}
	return fmt.Errorf("key %q: unknown prefix", key)
}

// CheckValue checks a key and its value. For members, roles, the policy and removals, it
// only checks the size, because identity.Authority checks the rest.
func CheckValue(key string, value []byte) error {
	limit := pinset.MaxValue
	if strings.HasPrefix(key, identity.CharterPrefix) {
		limit = identity.MaxCharter
	}
	if len(value) == 0 || len(value) > limit {
		return fmt.Errorf("key %.80q: a value of %d bytes, want 1 to %d", key, len(value), limit)
	}
	if strings.HasPrefix(key, pinset.PinPrefix) {
		if len(key) > maxKey {
			return fmt.Errorf("key %.80q: %d bytes long, at most %d are allowed", key, len(key), maxKey)
		}
		_, err := pinset.Check(key, value)
		return err
	}
	if err := CheckKey(key); err != nil {
		return err
	}
	if strings.HasPrefix(key, identity.SizePrefix) {
		_, err := DecodeSize(value)
		return err
	}
	return nil
}

// SizeKey returns the key under which the size of a DAG is stored.
func SizeKey(c cid.Cid) string { return identity.SizePrefix + pinset.CIDText(c) }

// EncodeSize encodes the size of a DAG in CBOR.
func EncodeSize(n uint64) []byte {
	b, _ := cbor.Marshal(n) // cbor.Marshal cannot fail for an integer
	return b
}

// DecodeSize decodes a result of EncodeSize.
func DecodeSize(value []byte) (uint64, error) {
	n, ok := cbor.Uint(value)
	if !ok {
		return 0, fmt.Errorf("invalid size of a DAG: %x", value)
	}
	return n, nil
}

// KeyCID returns the CID in the key of a pin or of a DAG size, and otherwise cid.Undef.
func KeyCID(key string) cid.Cid {
	name := ""
	switch {
	case strings.HasPrefix(key, pinset.PinPrefix):
		name, _, _ = strings.Cut(key[len(pinset.PinPrefix):], "/")
	case strings.HasPrefix(key, identity.SizePrefix):
		name = key[len(identity.SizePrefix):]
	default:
		return cid.Undef
	}

	c, err := pinset.ParseCID(name)
	if err != nil {
		return cid.Undef // cannot happen with a key that CheckKey has accepted
	}
	return c
}
