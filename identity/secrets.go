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

	"github.com/pinfold/pinfold/internal/cbor"
	"github.com/pinfold/pinfold/internal/disk"
)

// SecretKey is the key under which admins store the hash of the current secret. The
// secret itself is never in the replicated state.
const SecretKey = "/c/secret"

// Hash returns the SHA-256 of the secret, 32 bytes.
func (s Secret) Hash() []byte {
	h := sha256.Sum256(s[:])
	return h[:]
}

// secretRecord is the value of SecretKey.
type secretRecord struct {
	Hash    []byte `cbor:"hash"`
	Evicted []byte `cbor:"evicted"` // the author's evictedDigest

	author peer.ID
}

func decodeSecretRecord(value []byte) (r secretRecord, err error) {
	if _, err := decodeExact(value, &r); err != nil {
		return r, fmt.Errorf("decode the hash of the secret: %w", err)
	}
	if len(r.Hash) != sha256.Size || len(r.Evicted) != sha256.Size {
		return r, fmt.Errorf("%s: want two hashes of %d bytes", SecretKey, sha256.Size)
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

// SecretChange returns the change with which an admin makes s the current secret.
func (a *Authority) SecretChange(s Secret) (Element, error) {
	value, err := cbor.Marshal(secretRecord{Hash: s.Hash(), Evicted: a.evictedDigest()})
	return Element{Key: SecretKey, Value: value}, err
}

// SecretHash returns the Hash of the current secret, or nil if the cluster still has its
// first one.
func (a *Authority) SecretHash() []byte { return a.secret.value.Hash }

// SecretAuthor returns the admin who made the current secret, or "" for the first one.
func (a *Authority) SecretAuthor() peer.ID { return a.secret.value.author }

// IsCurrentSecret reports whether the members should use s now.
func (a *Authority) IsCurrentSecret(s Secret) bool {
	if a.secret.raw == nil {
		return a.founding.CheckSecret(s) == nil
	}
	return bytes.Equal(a.SecretHash(), s.Hash())
}

// SecretExposed reports whether an evicted peer may know the current secret. An admin must
// then make a new one.
func (a *Authority) SecretExposed() bool {
	if a.secret.raw == nil {
		return len(a.evictedPeers()) > 0
	}
	return a.IsEvicted(a.SecretAuthor()) || !bytes.Equal(a.secret.value.Evicted, a.evictedDigest())
}

// Secrets contains the secrets that a cluster has had, as far as this peer knows them. Each
// change is on disk before it takes effect. Secrets is safe for concurrent use.
type Secrets struct {
	path string // "" if the secrets are only in memory

	mu   sync.Mutex
	list []Secret // oldest first, never empty
	next *Secret  // made by Prepare, and not in use yet
}

// nextWord starts the line of a prepared secret in the file.
const nextWord = "next "

// NewSecrets returns secrets that are only in memory. The last one is the newest.
func NewSecrets(first Secret, later ...Secret) *Secrets {
	return &Secrets{list: append([]Secret{first}, later...)}
}

// LoadSecrets reads a file that Save has written. Later changes go to the same file.
func LoadSecrets(path string) (*Secrets, error) {
	text, err := readPrivate(path)
	if err != nil {
		return nil, fmt.Errorf("load secret: %w", err)
	}

	s := &Secrets{path: path}
	for line := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
		digits, isNext := strings.CutPrefix(strings.TrimSpace(line), nextWord)
		raw, err := hex.DecodeString(digits)
		switch {
		case err != nil || len(raw) != len(Secret{}) || isNext && len(s.list) == 0:
			return nil, fmt.Errorf("load secret %s: want %d hexadecimal digits in each line", path, 2*len(Secret{}))
		case isNext:
			s.next = new(Secret(raw))
		default:
			s.list = append(s.list, Secret(raw))
		}
	}
	return s, nil
}

// Save writes the secrets to a file with mode 0600: one in each line, the oldest first.
func (s *Secrets) Save(path string) error { return writeSecrets(path, s.All(), nil) }

func writeSecrets(path string, list []Secret, next *Secret) error {
	var text []byte
	for _, s := range list {
		text = fmt.Appendf(text, "%x\n", s[:])
	}
	if next != nil {
		text = fmt.Appendf(text, "%s%x\n", nextWord, next[:])
	}
	if err := disk.WriteFile(path, text); err != nil {
		return fmt.Errorf("save secret: %w", err)
	}
	return nil
}

// set must be called with s.mu held.
func (s *Secrets) set(list []Secret, next *Secret) error {
	if s.path != "" {
		if err := writeSecrets(s.path, list, next); err != nil {
			return err
		}
	}
	s.list, s.next = list, next
	return nil
}

// All returns the secrets, oldest first. The result has at least one.
func (s *Secrets) All() []Secret {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.list)
}

// First returns the secret with which the cluster was founded.
func (s *Secrets) First() Secret { return s.All()[0] }

// Newest returns the secret that this peer uses.
func (s *Secrets) Newest() Secret {
	all := s.All()
	return all[len(all)-1]
}

// Prepare makes a new secret and saves it, so that a crash cannot lose it after its hash is
// in the replicated state. The secret is not used until Confirm finds this hash.
func (s *Secrets) Prepare() (Secret, error) {
	next, err := NewSecret()
	if err != nil {
		return next, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return next, s.set(s.list, &next)
}

// Confirm makes the prepared secret the newest one, if it is the current secret in a.
func (s *Secrets) Confirm(a *Authority) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil || !a.IsCurrentSecret(*s.next) {
		return nil
	}
	return s.set(append(slices.Clone(s.list), *s.next), nil)
}

// Adopt adds the secrets of another member, oldest first. It returns an error unless the
// last one is the current secret in a.
func (s *Secrets) Adopt(a *Authority, theirs []Secret) error {
	if len(theirs) == 0 || a.SecretHash() == nil || !a.IsCurrentSecret(theirs[len(theirs)-1]) {
		return errors.New("adopt secrets: the last one is not the current secret")
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	list, newest := slices.Clone(s.list), theirs[len(theirs)-1]
	for _, secret := range theirs {
		if !slices.Contains(list, secret) {
			list = append(list, secret)
		}
	}

	later := slices.DeleteFunc(list[1:], func(o Secret) bool { return o == newest })
	return s.set(slices.Concat(list[:1], later, []Secret{newest}), s.next)
}

// MaxSecrets is the highest number of secrets that one member sends to another.
const MaxSecrets = 256

// Export returns the secrets for another member, 32 bytes each and oldest first. If there are
// more than MaxSecrets, it returns the first one and the newest ones.
//
// Unless the newest secret is current in a, Export returns only the first one, because a may
// lack the evictions for which the others were made.
func (s *Secrets) Export(a *Authority) (out [][]byte) {
	all := s.All()
	if !a.IsCurrentSecret(all[len(all)-1]) {
		all = all[:1]
	}
	for _, secret := range slices.Delete(all, 1, 1+max(0, len(all)-MaxSecrets)) {
		out = append(out, secret[:])
	}
	return out
}

// ImportSecrets decodes the result of Export. The list that it returns is not empty.
func ImportSecrets(raw [][]byte) (out []Secret, err error) {
	if len(raw) == 0 || len(raw) > MaxSecrets {
		return nil, fmt.Errorf("got %d secrets, want 1 to %d", len(raw), MaxSecrets)
	}
	for _, b := range raw {
		if len(b) != len(Secret{}) {
			return nil, fmt.Errorf("got a secret of %d bytes, want %d", len(b), len(Secret{}))
		}
		out = append(out, Secret(b))
	}
	return out, nil
}
