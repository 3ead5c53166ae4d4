package item

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// Self is this peer's user. She stays the same when she joins again with a new key, or gets a new computer.
type Self struct {
	keys   []identity.Key // the present one first
	peers  []peer.ID
	adders pinset.Adders
}

// NewSelf returns the user of a key. former has those of the keys before it that this computer has kept.
func NewSelf(a *identity.Authority, key identity.Key, former ...identity.Key) Self {
	s := Self{keys: append([]identity.Key{key}, former...)}
	for _, id := range append(key.FormerPeers(), key.ID()) {
		s.peers = append(s.peers, id)
		s.peers = append(s.peers, membership.EarlierComputers(a, id)...)
	}

	slices.Sort(s.peers)
	s.peers = slices.Compact(s.peers)
	s.adders = pinset.AddersOf(s.peers...)
	return s
}

// ID returns her present peer.
func (s Self) ID() peer.ID { return s.keys[0].ID() }

// Peers returns her present peer, and all earlier ones.
func (s Self) Peers() []peer.ID { return s.peers }

// Is reports whether a peer is hers, or has been.
func (s Self) Is(id peer.ID) bool { return slices.Contains(s.peers, id) }

// IsAmong reports whether she is one of some adders.
func (s Self) IsAmong(by pinset.Adders) bool { return by.Overlaps(s.adders) }

// IsAllOf reports whether she is the only one of some adders.
func (s Self) IsAllOf(by pinset.Adders) bool { return len(by) > 0 && s.adders.Includes(by) }

// Others returns some adders without her.
func (s Self) Others(by pinset.Adders) pinset.Adders {
	return slices.DeleteFunc(slices.Clone(by), func(hash uint32) bool { return slices.Contains(s.adders, hash) })
}

// HasMade reports whether a version is known to come from her, and from nobody else.
func (s Self) HasMade(v pinset.Pin) bool {
	return slices.ContainsFunc(s.peers, func(id peer.ID) bool { return v.IsMadeBy(id, s.adders) })
}

// keyOf returns the key of one of her peers, or else her present one.
func (s Self) keyOf(id peer.ID) identity.Key {
	i := slices.IndexFunc(s.keys, func(k identity.Key) bool { return k.ID() == id })
	return s.keys[max(i, 0)]
}

// Folder has the hashes that stand for one of her folders in pinset.Notes.From, one for each of her keys. They
// depend on the private keys, so other members cannot test a guess of the folder's path.
type Folder []string

// Folder returns the hashes for a value of pinset.AddOptions.From.
func (s Self) Folder(from string) (f Folder) {
	for _, key := range s.keys {
		secret, _ := key.Private().Raw() // cannot fail for an Ed25519 key
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte("pinfold from " + from))
		f = append(f, hex.EncodeToString(mac.Sum(nil)[:8]))
	}
	return f
}

// ParseFolder is the inverse of Folder.String.
func ParseFolder(text string) Folder { return strings.Fields(text) }

// String returns a value for pinset.Notes.From.
func (f Folder) String() string { return strings.Join(f, " ") }

// IsIn reports whether a value of pinset.Notes.From names the folder.
func (f Folder) IsIn(hashes string) bool {
	return slices.ContainsFunc(f, func(hash string) bool { return strings.Contains(hashes, hash) })
}

// HasFed reports whether a pin, or an earlier version of its item, was added from the folder.
func (f Folder) HasFed(p pinset.Pin) bool { return f.IsIn(p.AddedFrom()) }
