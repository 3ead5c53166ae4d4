package identity

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// ErrRendezvousKey means that a rendezvous key does not belong to the cluster.
var ErrRendezvousKey = errors.New("not the rendezvous key of this cluster")

// RendezvousKey lets the members find each other, and admits nobody. A key for each purpose is
// derived from it with HKDF-SHA256.
type RendezvousKey [32]byte

const (
	admissionInfo = "pinfold/admission/1"
	hidden        = "[secret]"
)

// NewRendezvousKey generates a random rendezvous key of 32 bytes.
func NewRendezvousKey() (RendezvousKey, error) {
	var s RendezvousKey
	if _, err := rand.Read(s[:]); err != nil {
		return RendezvousKey{}, fmt.Errorf("make rendezvous key: %w", err)
	}
	return s, nil
}

// AddressKey derives the key with which members sign or encrypt their published addresses
// on the given day. The purpose is "sign" or "encrypt".
func (s RendezvousKey) AddressKey(purpose string, day time.Time) []byte {
	return s.derive("pinfold/addresses/1/" + purpose + "/" + day.UTC().Format(time.DateOnly))
}

// String, GoString, LogValue and MarshalText return a fixed text, so that nothing prints
// the rendezvous key by mistake.
func (RendezvousKey) String() string { return hidden }

func (RendezvousKey) GoString() string { return hidden }

func (RendezvousKey) LogValue() slog.Value { return slog.StringValue(hidden) }

func (RendezvousKey) MarshalText() ([]byte, error) { return []byte(hidden), nil }

func (s RendezvousKey) derive(info string) []byte {
	key, err := hkdf.Key(sha256.New, s[:], nil, info, sha256.Size)
	if err != nil {
		panic(err) // cannot happen, because HKDF can derive far more than 32 bytes
	}
	return key
}

// admissionHash returns a hash that identifies the rendezvous key without revealing it.
// The founding record contains this hash.
func (s RendezvousKey) admissionHash() []byte {
	h := sha256.Sum256(s.derive(admissionInfo))
	return h[:]
}
