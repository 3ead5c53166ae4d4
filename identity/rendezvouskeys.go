package identity

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

// RendezvousHashKey is the key under which admins store the hash of the current rendezvous key. The
// rendezvous key itself is never in the replicated state.
const RendezvousHashKey = "/c/rendezvous"

// Hash returns the SHA-256 of the rendezvous key, 32 bytes.
func (s RendezvousKey) Hash() []byte {
	h := sha256.Sum256(s[:])
	return h[:]
}

// rendezvousRecord is the value of RendezvousHashKey.
type rendezvousRecord struct {
	Hash    []byte `cbor:"hash"`
	Evicted []byte `cbor:"evicted"` // the author's evictedDigest

	author peer.ID
}

func decodeRendezvousRecord(value []byte) (r rendezvousRecord, err error) {
	if _, err := decodeExact(value, &r); err != nil {
		return r, fmt.Errorf("decode the hash of the rendezvous key: %w", err)
	}
	if len(r.Hash) != sha256.Size || len(r.Evicted) != sha256.Size {
		return r, fmt.Errorf("%s: want two hashes of %d bytes", RendezvousHashKey, sha256.Size)
	}
	return r, nil
}

// evictedPeers returns the peers that admins have removed permanently, sorted by ID.
func (a *Authority) evictedPeers() (out []peer.ID) {
	for id := range a.evictedBelow {
		if a.IsEvicted(id) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// evictedDigest identifies the set of evicted peers. Their number would not be enough: two
// admins who evict different members during a split both count one.
func (a *Authority) evictedDigest() []byte {
	h := sha256.New()
	for _, id := range a.evictedPeers() {
		h.Write([]byte(id))
	}
	return h.Sum(nil)
}

// RendezvousChange returns the change with which an admin makes s the current rendezvous key.
func (a *Authority) RendezvousChange(s RendezvousKey) (Element, error) {
	value, err := cbor.Marshal(rendezvousRecord{Hash: s.Hash(), Evicted: a.evictedDigest()})
	return Element{Key: RendezvousHashKey, Value: value}, err
}

// RendezvousHash returns the Hash of the current rendezvous key, or nil if the cluster still has its
// first one.
func (a *Authority) RendezvousHash() []byte { return a.rendezvous.value.Hash }

// RendezvousAuthor returns the admin who made the current rendezvous key, or "" for the first one.
func (a *Authority) RendezvousAuthor() peer.ID { return a.rendezvous.value.author }

// IsCurrentRendezvousKey reports whether the members should use s now.
func (a *Authority) IsCurrentRendezvousKey(s RendezvousKey) bool {
	if a.rendezvous.raw == nil {
		return a.founding.CheckRendezvousKey(s) == nil
	}
	return bytes.Equal(a.RendezvousHash(), s.Hash())
}

// RendezvousExposed reports whether an evicted peer may know the current rendezvous key. An admin must
// then make a new one.
func (a *Authority) RendezvousExposed() bool {
	if a.rendezvous.raw == nil {
		return len(a.evictedPeers()) > 0
	}
	return a.IsEvicted(a.RendezvousAuthor()) || !bytes.Equal(a.rendezvous.value.Evicted, a.evictedDigest())
}

// RendezvousKeys contains the rendezvous keys that a cluster has had, as far as this peer knows them. Each
// change is on disk before it takes effect. RendezvousKeys is safe for concurrent use.
type RendezvousKeys struct {
	path string // "" if the rendezvous keys are only in memory

	mu   sync.Mutex
	list []RendezvousKey // oldest first, never empty
	next *RendezvousKey  // made by Prepare, and not in use yet
}

// nextWord starts the line of a prepared rendezvous key in the file.
const nextWord = "next "

// NewRendezvousKeys returns rendezvous keys that are only in memory. The last one is the newest.
func NewRendezvousKeys(first RendezvousKey, later ...RendezvousKey) *RendezvousKeys {
	return &RendezvousKeys{list: append([]RendezvousKey{first}, later...)}
}

// LoadRendezvousKeys reads a file that Save has written. Later changes go to the same file.
func LoadRendezvousKeys(path string) (*RendezvousKeys, error) {
	text, err := readPrivate(path)
	if err != nil {
		return nil, fmt.Errorf("load rendezvous key: %w", err)
	}

	s := &RendezvousKeys{path: path}
	for line := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
		digits, isNext := strings.CutPrefix(strings.TrimSpace(line), nextWord)
		raw, err := hex.DecodeString(digits)
		switch {
		case err != nil || len(raw) != len(RendezvousKey{}) || isNext && len(s.list) == 0:
			return nil, fmt.Errorf("load rendezvous key %s: want %d hexadecimal digits in each line", path, 2*len(RendezvousKey{}))
		case isNext:
			s.next = new(RendezvousKey(raw))
		default:
			s.list = append(s.list, RendezvousKey(raw))
		}
	}
	return s, nil
}

// Save writes the rendezvous keys to a file with mode 0600: one in each line, the oldest first.
func (s *RendezvousKeys) Save(path string) error { return writeKeys(path, s.All(), nil) }

func writeKeys(path string, list []RendezvousKey, next *RendezvousKey) error {
	var text []byte
	for _, s := range list {
		text = fmt.Appendf(text, "%x\n", s[:])
	}
	if next != nil {
		text = fmt.Appendf(text, "%s%x\n", nextWord, next[:])
	}
	if err := disk.WriteFile(path, text); err != nil {
		return fmt.Errorf("save rendezvous key: %w", err)
	}
	return nil
}

// set must be called with s.mu held.
func (s *RendezvousKeys) set(list []RendezvousKey, next *RendezvousKey) error {
	if s.path != "" {
		if err := writeKeys(s.path, list, next); err != nil {
			return err
		}
	}
	s.list = list
	s.next = next
	return nil
}

// All returns the rendezvous keys, oldest first. The result has at least one.
func (s *RendezvousKeys) All() []RendezvousKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.list)
}

// First returns the rendezvous key with which the cluster was founded.
func (s *RendezvousKeys) First() RendezvousKey { return s.All()[0] }

// Newest returns the rendezvous key that this peer uses.
func (s *RendezvousKeys) Newest() RendezvousKey {
	all := s.All()
	return all[len(all)-1]
}

// Prepare makes a new rendezvous key and saves it, so that a crash cannot lose it after its hash is
// in the replicated state. The rendezvous key is not used until Confirm finds this hash.
func (s *RendezvousKeys) Prepare() (RendezvousKey, error) {
	next, err := NewRendezvousKey()
	if err != nil {
		return next, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return next, s.set(s.list, &next)
}

// Confirm makes the prepared rendezvous key the newest one, if it is the current rendezvous key in a.
func (s *RendezvousKeys) Confirm(a *Authority) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil || !a.IsCurrentRendezvousKey(*s.next) {
		return nil
	}
	return s.set(append(slices.Clone(s.list), *s.next), nil)
}

// Adopt adds the rendezvous keys of another member, oldest first. It returns an error unless the
// last one is the current rendezvous key in a.
func (s *RendezvousKeys) Adopt(a *Authority, theirs []RendezvousKey) error {
	if len(theirs) == 0 || a.RendezvousHash() == nil || !a.IsCurrentRendezvousKey(theirs[len(theirs)-1]) {
		return errors.New("adopt rendezvous keys: the last one is not the current rendezvous key")
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	list := slices.Clone(s.list)
	newest := theirs[len(theirs)-1]
	for _, rendezvous := range theirs {
		if !slices.Contains(list, rendezvous) {
			list = append(list, rendezvous)
		}
	}

	later := slices.DeleteFunc(list[1:], func(o RendezvousKey) bool { return o == newest })
	return s.set(slices.Concat(list[:1], later, []RendezvousKey{newest}), s.next)
}

// MaxRendezvousKeys is the highest number of rendezvous keys that one member sends to another.
const MaxRendezvousKeys = 256

// Export returns the rendezvous keys for another member, 32 bytes each and oldest first. If there are
// more than MaxRendezvousKeys, it returns the first one and the newest ones.
//
// Unless the newest rendezvous key is current in a, Export returns only the first one, because a may
// lack the evictions for which the others were made.
func (s *RendezvousKeys) Export(a *Authority) (out [][]byte) {
	all := s.All()
	if !a.IsCurrentRendezvousKey(all[len(all)-1]) {
		all = all[:1]
	}
	for _, rendezvous := range slices.Delete(all, 1, 1+max(0, len(all)-MaxRendezvousKeys)) {
		out = append(out, rendezvous[:])
	}
	return out
}

// ImportRendezvousKeys decodes the result of Export. The list that it returns is not empty.
func ImportRendezvousKeys(raw [][]byte) (out []RendezvousKey, err error) {
	if len(raw) == 0 || len(raw) > MaxRendezvousKeys {
		return nil, fmt.Errorf("got %d rendezvous keys, want 1 to %d", len(raw), MaxRendezvousKeys)
	}
	for _, b := range raw {
		if len(b) != len(RendezvousKey{}) {
			return nil, fmt.Errorf("got a rendezvous key of %d bytes, want %d", len(b), len(RendezvousKey{}))
		}
		out = append(out, RendezvousKey(b))
	}
	return out, nil
}
