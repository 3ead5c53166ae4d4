package private

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"filippo.io/age"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/keyline"
)

// Key is a reading key: a hybrid identity of age.
type Key struct {
	secret *age.HybridIdentity
	Public string
	ID     string // see KeyID
}

// KeyID returns the short hash by which pins and member records name a public key.
func KeyID(public string) string {
	sum := sha256.Sum256([]byte(public))
	return hex.EncodeToString(sum[:8])
}

// KeyOf returns the reading key of a member.
func KeyOf(member identity.Key) Key {
	key, _ := ParseKey(bech32("age-secret-key-pq-", member.ReadingSeed())) // any 32 bytes are a key
	return key
}

// ParseKey is the inverse of Key.Secret.
func ParseKey(text string) (Key, error) {
	secret, err := age.ParseHybridIdentity(text)
	if err != nil {
		return Key{}, err
	}
	public := secret.Recipient().String()
	return Key{secret, public, KeyID(public)}, nil
}

// Secret returns the key as the stock age reads it.
func (k Key) Secret() string { return k.secret.String() }

// bech32 encodes data as BIP 173 says, in upper case. age reads a key only in this form, and does not export its encoder.
func bech32(prefix string, data []byte) string {
	var groups []byte // of five bits
	for bit := 0; bit < 8*len(data); bit += 5 {
		pair := uint(data[bit/8]) << 8
		if bit/8+1 < len(data) {
			pair |= uint(data[bit/8+1])
		}
		groups = append(groups, byte(pair>>(11-bit%8)&31))
	}

	checksum := uint32(1)
	add := func(group byte) {
		top := checksum >> 25
		checksum = checksum&0x1ffffff<<5 ^ uint32(group)
		for i, generator := range []uint32{0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3} {
			checksum ^= generator * (top >> i & 1)
		}
	}
	for _, c := range []byte(prefix) {
		add(c >> 5)
	}
	add(0)
	for _, c := range []byte(prefix) {
		add(c & 31)
	}
	for _, group := range append(groups, make([]byte, 6)...) {
		add(group)
	}
	for i := range 6 {
		groups = append(groups, byte((checksum^1)>>(25-5*i)&31))
	}

	text := []byte(strings.ToUpper(prefix) + "1")
	for _, group := range groups {
		text = append(text, keyline.Alphabet[group])
	}
	return string(text)
}
