package identity

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/record"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/text/textfile"
)

// ErrExposed means that other users can read or change a file that contains a secret.
var ErrExposed = errors.New("other users can read or change it")

// ErrForged means that a signature is invalid, or was made for another purpose.
var ErrForged = errors.New("signature does not match")

const (
	keyLine     = "pinfold-key-1 "
	payloadType = "/pinfold" // payload type of the libp2p envelopes
)

// Key is the Ed25519 key of a peer. The zero value is not a valid key.
type Key struct {
	private crypto.PrivKey
	id      peer.ID
	further string
}

// Each line after the first one in a saved key has one of these beginnings.
const (
	furtherLine = "AGE-"
	formerLine  = "EVICTED-PEER-OF-THIS-KEY-"
)

// Succeeding returns a key that takes over from an evicted one. readingKey opens the private items of that.
func (k Key) Succeeding(old Key, readingKey string) Key {
	return k.WithFurther(old.further).WithEarlier([]string{readingKey}, []peer.ID{old.id})
}

// WithEarlier returns a key that is saved together with some reading keys, and with the IDs of the keys that it has succeeded.
func (k Key) WithEarlier(readingKeys []string, peers []peer.ID) Key {
	k = k.WithFurther(strings.Join(readingKeys, "\n"))
	for _, id := range peers {
		k = k.WithFurther(formerLine + id.String())
	}
	return k
}

// FormerPeers returns the IDs of the keys that this one has succeeded, the oldest first.
func (k Key) FormerPeers() (ids []peer.ID) {
	for line := range strings.FieldsSeq(k.further) {
		if id, err := peer.Decode(strings.TrimPrefix(line, formerLine)); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// FirstID returns the ID that marks this peer's data on its IPFS node. A new key keeps it, and so all that data.
func (k Key) FirstID() peer.ID { return append(k.FormerPeers(), k.id)[0] }

// Further returns the lines that were saved with this key.
func (k Key) Further() string { return k.further }

// WithFurther returns a key that is saved together with some more of these.
func (k Key) WithFurther(lines string) Key {
	for line := range strings.FieldsSeq(lines) {
		isFurther := strings.HasPrefix(line, furtherLine) || strings.HasPrefix(line, formerLine)
		if isFurther && !strings.Contains(k.further, line) {
			k.further += line + "\n"
		}
	}
	return k
}

// NewKey generates a random Ed25519 key.
func NewKey() (Key, error) {
	private, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return Key{}, fmt.Errorf("make key: %w", err)
	}
	return KeyFrom(private)
}

// KeyFrom converts a libp2p key, which must be an Ed25519 key.
func KeyFrom(private crypto.PrivKey) (Key, error) {
	if private == nil || private.Type() != crypto.Ed25519 {
		return Key{}, errors.New("the key is not an Ed25519 key")
	}
	id, err := peer.IDFromPrivateKey(private)
	if err != nil {
		return Key{}, fmt.Errorf("get the peer ID of the key: %w", err)
	}
	return Key{private: private, id: id}, nil
}

// LoadKey reads a key that Save has written. Errors are ErrExposed and fs.ErrNotExist.
func LoadKey(path string) (Key, error) {
	text, err := readPrivate(path)
	if err != nil {
		return Key{}, fmt.Errorf("load key: %w", err)
	}
	return parseKey(path, text)
}

// ReadKeyCopy is like LoadKey, but accepts a file that other users can read, such as one on a
// USB stick.
func ReadKeyCopy(path string) (Key, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Key{}, fmt.Errorf("load key: %w", err)
	}
	return parseKey(path, text)
}

// ParseKey reads the contents of a key file.
func ParseKey(text []byte) (Key, error) { return parseKey("file", text) }

func parseKey(path string, text []byte) (Key, error) {
	body, ok := strings.CutPrefix(strings.TrimSpace(strings.ReplaceAll(textfile.Decode(text), "\r", "")), keyLine)
	if !ok {
		return Key{}, fmt.Errorf("load key %s: the file does not start with %q", path, keyLine)
	}

	encoded, _, _ := strings.Cut(body, "\n"+furtherLine)
	encoded, _, _ = strings.Cut(encoded, "\n"+formerLine)
	raw, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return Key{}, fmt.Errorf("load key %s: the file is damaged", path)
	}

	private, err := crypto.UnmarshalPrivateKey(raw)
	if err != nil || !canSign(private) {
		return Key{}, fmt.Errorf("load key %s: the file is damaged", path)
	}
	key, err := KeyFrom(private)
	return key.WithFurther(body), err
}

// canSign reports whether the private and the public half of a key fit together.
func canSign(private crypto.PrivKey) bool {
	signature, _ := private.Sign(nil) // after an error, it is not valid
	valid, _ := private.GetPublic().Verify(nil, signature)
	return valid
}

// Text returns the contents of the key's file.
func (k Key) Text() ([]byte, error) {
	raw, err := crypto.MarshalPrivateKey(k.private)
	return []byte(keyLine + base64.StdEncoding.EncodeToString(raw) + "\n" + k.further), err
}

// Save writes the key to a file with mode 0600.
func (k Key) Save(path string) error {
	text, err := k.Text()
	if err == nil {
		err = disk.WriteFile(path, text)
	}
	if err != nil {
		return fmt.Errorf("save key: %w", err)
	}
	return nil
}

// ID returns the peer id, which contains the public key.
func (k Key) ID() peer.ID { return k.id }

// Private returns the private key in the form that libp2p uses.
func (k Key) Private() crypto.PrivKey { return k.private }

// String returns the peer id, so that printing a Key does not reveal the private key.
func (k Key) String() string { return k.id.String() }

func (k Key) LogValue() slog.Value { return slog.StringValue(k.id.String()) }

// checkPeer returns an error if id does not contain an Ed25519 key.
func checkPeer(id peer.ID) error {
	public, err := id.ExtractPublicKey()
	if err != nil || public.Type() != crypto.Ed25519 || !id.MatchesPublicKey(public) {
		return fmt.Errorf("peer id %s: want the id of an Ed25519 key", id)
	}
	return nil
}

// readPrivate reads a file. It returns ErrExposed if other users have access to the file.
func readPrivate(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&0o077 != 0 {
		return nil, fmt.Errorf("%s has mode %04o: %w. Type: chmod 600 %s", path, info.Mode().Perm(), ErrExposed, path)
	}
	return os.ReadFile(path)
}

// Seal signs a payload and returns a libp2p signed envelope. The envelope is valid only
// in this cluster and for this kind of payload, such as "member".
func Seal(k Key, kind string, c ClusterID, payload []byte) ([]byte, error) {
	e, err := record.Seal(&envelope{domain(kind, c), payload}, k.private)
	if err != nil {
		return nil, fmt.Errorf("sign %s: %w", kind, err)
	}
	b, err := e.Marshal()
	if err != nil {
		return nil, fmt.Errorf("sign %s: %w", kind, err)
	}
	return b, nil
}

// Unseal verifies an envelope made by Seal. A wrong signature results in ErrForged.
func Unseal(kind string, c ClusterID, raw []byte) (peer.ID, []byte, error) {
	s := envelope{domain: domain(kind, c)}
	e, err := record.ConsumeTypedEnvelope(raw, &s)
	if err != nil {
		if errors.Is(err, record.ErrInvalidSignature) {
			return "", nil, fmt.Errorf("open %s: %w", kind, ErrForged)
		}
		return "", nil, fmt.Errorf("open %s: %w", kind, err)
	}

	id, err := peer.IDFromPublicKey(e.PublicKey)
	if err != nil {
		return "", nil, fmt.Errorf("open %s: %w", kind, err)
	}
	if err := checkPeer(id); err != nil {
		return "", nil, fmt.Errorf("open %s: %w", kind, err)
	}

	again, err := e.Marshal()
	if err != nil || !bytes.Equal(again, raw) || string(e.PayloadType) != payloadType {
		return "", nil, fmt.Errorf("open %s: this data was not encoded by pinfold", kind)
	}
	return id, s.payload, nil
}

func domain(kind string, c ClusterID) string { return "pinfold/" + kind + "/1/" + string(c) }

type envelope struct {
	domain  string
	payload []byte
}

func (s *envelope) Domain() string                 { return s.domain }
func (s *envelope) Codec() []byte                  { return []byte(payloadType) }
func (s *envelope) MarshalRecord() ([]byte, error) { return s.payload, nil }
func (s *envelope) UnmarshalRecord(b []byte) error { s.payload = b; return nil }
