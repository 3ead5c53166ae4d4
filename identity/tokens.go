package identity

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Errors that TokenStore returns.
var (
	ErrTokenUnknown       = errors.New("unknown token")
	ErrTokenRevoked       = errors.New("revoked token")
	ErrTokenExpired       = errors.New("expired token")
	ErrInvalidTokenSecret = errors.New("the secret cannot be used for a token")
	ErrTokenExists        = errors.New("the token exists already")
)

// TokenPrefix begins the text of each token that pinfold makes.
const TokenPrefix = "pinfold-token-"

// minSecret is the minimum length of a secret that the user has chosen. The store
// contains a hash of the secret, from which an attacker could guess a short one.
const minSecret = 24

// Token describes what a client with an API token may do.
type Token struct {
	ID         string    `json:"id"` // random identifier, which is not secret
	Note       string    `json:"note"`
	Scopes     []string  `json:"scopes"`
	Owner      string    `json:"owner,omitempty"`       // owner of the pins that the client may change
	NamePrefix string    `json:"name_prefix,omitempty"` // prefix of the names of the pins that the client may change
	Quota      uint64    `json:"quota,omitempty"`       // maximum size of the owner's pins in bytes, for a token with the scope psa; 0 means no limit
	Endpoint   string    `json:"endpoint,omitempty"`    // URL of the Pinning Service API or of WebDAV; set only in the response to the creation of a token with the scope psa or dav
	Created    time.Time `json:"created,omitzero"`
	Expires    time.Time `json:"expires,omitzero"`  // when the token expires; zero means never
	Expired    bool      `json:"expired,omitempty"` // whether the token has expired; set only in responses of the REST API
}

type storedToken struct {
	Token
	Hash string `json:"sha256"` // hash of the secret in hex
}

type tokenFile struct {
	Version int           `json:"version"`
	Tokens  []storedToken `json:"tokens"`
	Revoked []string      `json:"revoked,omitempty"`
}

// maxRevoked is the number of revoked tokens that the store remembers. Older ones count as unknown.
const maxRevoked = 1000

// TokenStore stores the API tokens of a daemon. It is safe for concurrent use.
type TokenStore struct {
	path    string
	mu      sync.RWMutex
	tokens  map[string]storedToken // indexed by storedToken.Hash
	revoked []string               // hashes of revoked tokens, the oldest first
}

// OpenTokens opens the store at path. If the file does not exist, the store is empty.
func OpenTokens(path string) (*TokenStore, error) {
	s := &TokenStore{path: path, tokens: map[string]storedToken{}}
	raw, err := readPrivate(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the tokens: %w", err)
	}

	var file tokenFile
	if err := json.Unmarshal(raw, &file); err != nil {
		return nil, fmt.Errorf("read the tokens in %s: %w", path, err)
	}
	if file.Version != 1 {
		return nil, fmt.Errorf("read the tokens in %s: version %d: %w", path, file.Version, ErrNewer)
	}

	for _, t := range file.Tokens {
		if t.Hash != "" { // nobody can use a token without a secret
			t.Token = t.withinLimits()
			s.tokens[t.Hash] = t
		}
	}
	s.revoked = file.Revoked
	return s, nil
}

// Create adds a token, and returns its new random secret.
func (s *TokenStore) Create(t Token, now time.Time) (secret string, created Token, err error) {
	var raw [32]byte
	if _, err := rand.Read(raw[:]); err != nil {
		return "", Token{}, fmt.Errorf("create token: %w", err)
	}
	secret = TokenPrefix + hex.EncodeToString(raw[:])
	created, err = s.add(t, secret, now)
	if err != nil {
		return "", created, err
	}
	return secret, created, nil
}

// Import adds a token with a secret that the user has chosen, in the form of Kubo's
// API.Authorizations setting. If another token has this secret, the error wraps
// ErrTokenExists.
func (s *TokenStore) Import(t Token, authSecret string, now time.Time) (Token, error) {
	secret, err := parseAuthSecret(authSecret)
	if err != nil {
		return Token{}, err
	}
	return s.add(t, secret, now)
}

// parseAuthSecret returns the secret in a text of the form SECRET, bearer:SECRET or
// basic:USER:SECRET. The part USER:SECRET can be in base64.
func parseAuthSecret(secret string) (text string, err error) {
	scheme, rest, ok := strings.Cut(secret, ":")
	switch {
	case !ok:
		text = secret
	case scheme == "bearer":
		text = rest
	case scheme == "basic" && strings.Contains(rest, ":"):
		_, text, _ = strings.Cut(rest, ":")
	case scheme == "basic":
		raw, err := base64.StdEncoding.DecodeString(rest)
		if _, text, ok = strings.Cut(string(raw), ":"); err != nil || !ok {
			return "", fmt.Errorf("%w: want basic:USER:PASSWORD, where USER:PASSWORD can be encoded in base64", ErrInvalidTokenSecret)
		}
	default:
		return "", fmt.Errorf("%w: it starts with %q, want bearer:SECRET or basic:USER:SECRET", ErrInvalidTokenSecret, scheme)
	}

	if len(text) < minSecret {
		return "", fmt.Errorf("%w: it has %d characters, want at least %d so that nobody can guess it", ErrInvalidTokenSecret, len(text), minSecret)
	}
	return text, nil
}

func (s *TokenStore) add(t Token, secret string, now time.Time) (Token, error) {
	if len(t.Scopes) == 0 {
		return Token{}, errors.New("create token: no scope given")
	}
	hash := hashToken(secret)
	t.ID = hash[:12]
	t.Created = now.UTC().Truncate(time.Second)
	t.Expires = t.Expires.UTC()
	t.Scopes = slices.Clone(t.Scopes)
	t.Endpoint = ""

	stored := storedToken{t, hash}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, taken := s.tokens[hash]; taken {
		return Token{}, fmt.Errorf("create token: %w", ErrTokenExists)
	}

	tokens := maps.Clone(s.tokens)
	tokens[hash] = stored
	err := s.replace(tokens, s.revoked)
	if pinset.IsOutOfSpace(err) && !t.Expires.IsZero() {
		s.tokens, err = tokens, nil // keep the token in memory, so that users can still log in to the web page and see that the disk is full
	}
	if err != nil {
		return Token{}, fmt.Errorf("create token: %w", err)
	}
	return t, nil
}

// Revoke deletes the token with this ID. It returns ErrTokenUnknown if there is none.
func (s *TokenStore) Revoke(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	tokens, revoked := maps.Clone(s.tokens), slices.Clone(s.revoked)
	for key, t := range s.tokens {
		if t.ID == id {
			delete(tokens, key)
			revoked = append(revoked, key)
		}
	}

	err := ErrTokenUnknown
	if len(tokens) < len(s.tokens) {
		err = s.replace(tokens, revoked[max(0, len(revoked)-maxRevoked):])
	}
	if err != nil {
		return fmt.Errorf("revoke token %s: %w", id, err)
	}
	return nil
}

// Tokens returns all tokens, oldest first.
func (s *TokenStore) Tokens() []Token {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]Token, 0, len(s.tokens))
	for _, t := range s.tokens {
		out = append(out, t.Token)
	}
	slices.SortFunc(out, func(a, b Token) int { return cmp.Or(a.Created.Compare(b.Created), strings.Compare(a.ID, b.ID)) })
	return out
}

// Authorise returns the token with this secret, or ErrTokenUnknown, ErrTokenRevoked or
// ErrTokenExpired.
func (s *TokenStore) Authorise(secret string, now time.Time) (Token, error) {
	key := hashToken(secret)
	s.mu.RLock()
	t, ok := s.tokens[key]
	revoked := !ok && slices.Contains(s.revoked, key)
	s.mu.RUnlock()
	if revoked {
		return Token{}, ErrTokenRevoked
	}
	if !ok {
		return Token{}, ErrTokenUnknown
	}
	if !t.Expires.IsZero() && !now.Before(t.Expires) {
		return Token{}, ErrTokenExpired
	}
	return t.Token, nil
}

// AdminToken returns the secret of a valid API token from a file. If the file contains
// none, AdminToken creates the token t and writes its secret to the file.
func (s *TokenStore) AdminToken(path string, t Token, now time.Time) (string, error) {
	raw, err := readPrivate(path)
	if err == nil {
		secret := strings.TrimSpace(string(raw))
		if _, err := s.Authorise(secret, now); err == nil {
			return secret, nil
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read admin token: %w", err)
	}

	secret, created, err := s.Create(t, now)
	if err != nil {
		return "", err
	}
	if err := disk.WriteFile(path, []byte(secret+"\n")); err != nil {
		return "", errors.Join(fmt.Errorf("write admin token: %w", err), s.Revoke(created.ID))
	}
	return secret, nil
}

// replace writes the given tokens to the file, and then uses them. s.mu must be held.
func (s *TokenStore) replace(tokens map[string]storedToken, revoked []string) error {
	file := tokenFile{Version: 1, Tokens: []storedToken{}, Revoked: revoked}
	for _, key := range slices.Sorted(maps.Keys(tokens)) {
		file.Tokens = append(file.Tokens, tokens[key])
	}

	raw, err := json.MarshalIndent(file, "", "  ")
	if err != nil {
		return err
	}
	if err := disk.WriteFile(s.path, append(raw, '\n')); err != nil {
		return err
	}

	s.tokens = tokens
	s.revoked = revoked
	return nil
}

func hashToken(secret string) string {
	h := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(h[:])
}
