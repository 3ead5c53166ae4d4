package private

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
)

// Keyring has the keys of a reader, and remembers for a while what they have opened. It is safe for concurrent use.
type Keyring struct {
	keys   []Key
	secret []byte // for made-up CIDs

	mu     sync.Mutex
	recent *opened
	forget *time.Timer
}

// NewKeyring returns a Keyring with at least one key.
func NewKeyring(keys ...Key) *Keyring {
	secret := sha256.Sum256([]byte("pinfold/view/1 " + keys[0].Secret()))
	return &Keyring{keys: keys, secret: secret[:]}
}

// Keys returns the arguments of NewKeyring.
func (k *Keyring) Keys() []Key { return k.keys }

// opened has what the views of some sessions have shown. The trees of one walk must share it, because a walk reads
// a folder that they share only once. It loses nothing while a session uses it.
type opened struct {
	indexes sync.Map // maps real roots to Signed
	entries sync.Map // maps made-up CIDs to *shown
	count   atomic.Int64
}

// A download is many requests, each of which would otherwise open all folders on its path.
const (
	maxOpened  = 200_000
	openedTime = 30 * time.Second
)

func (k *Keyring) opened() *opened {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.recent == nil || k.recent.count.Load() > maxOpened {
		k.recent = new(opened)
	}
	if k.forget == nil {
		k.forget = time.AfterFunc(openedTime, func() {
			k.mu.Lock()
			defer k.mu.Unlock()
			k.recent = nil
		})
	}
	k.forget.Reset(openedTime)
	return k.recent
}

// Trust returns an error if the files of a version must not be shown, although its signature holds.
type Trust func(ctx context.Context, root cid.Cid, s Signed) error

type session struct {
	*Keyring
	trust  Trust
	shared func() *opened
	budget *budget
}

type sessionKey struct{}

// Decrypting returns a context in which Reader opens private folders. trust can be nil.
func (k *Keyring) Decrypting(ctx context.Context, trust Trust) context.Context {
	s := &session{k, trust, sync.OnceValue(k.opened), newBudget(maxKept)}
	if outer := sessionOf(ctx); outer != nil && outer.Keyring == k {
		s.shared, s.budget = outer.shared, outer.budget
	}
	return context.WithValue(ctx, sessionKey{}, s)
}

func sessionOf(ctx context.Context) *session {
	s, _ := ctx.Value(sessionKey{}).(*session)
	return s
}

// IsDecrypting reports whether the work of a context may learn what is in private items.
func IsDecrypting(ctx context.Context) bool { return sessionOf(ctx) != nil }

// madeUpTag begins the digest of each made-up CID.
const madeUpTag = "\x00private"

// madeUp returns a CID that stands for some facts, and reveals none of them.
func (k *Keyring) madeUp(codec uint64, facts []byte) cid.Cid {
	mac := hmac.New(sha256.New, k.secret)
	mac.Write(facts)
	hash, _ := multihash.Encode(mac.Sum([]byte(madeUpTag))[:sha256.Size], multihash.SHA2_256) // never fails
	return cid.NewCidV1(codec, hash)
}

// IsMadeUp reports whether a CID comes from a view. No block has such a CID.
func IsMadeUp(k cid.Cid) bool {
	return k.Defined() && bytes.HasPrefix(k.Hash(), []byte("\x12\x20"+madeUpTag))
}
