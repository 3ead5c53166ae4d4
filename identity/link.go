package identity

import (
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

const linkPrefix = "/c/link/"

// LinkKey returns the key under which the replicated state contains a peer's Link.
func LinkKey(id peer.ID) string { return linkPrefix + id.String() }

// Link allows a peer of another cluster to use this cluster as its IPFS node. A removed
// link stays in the state, so that the members can tell the peer why they refuse it.
type Link struct {
	Peer    peer.ID `cbor:"-"`               // peer ID that belongs to the private key in the LinkInvite
	Name    string  `cbor:"name"`            // owner of the pins that the other cluster makes
	Quota   uint64  `cbor:"quota,omitempty"` // maximum total size of the other cluster's pins in bytes, or 0 for no limit
	Scope   string  `cbor:"scope"`           // LinkRead or LinkPin
	Author  peer.ID `cbor:"-"`               // admin who has last changed the link
	Removed bool    `cbor:"removed,omitempty"`
}

// Values of Link.Scope.
const (
	LinkRead = "read" // only read data
	LinkPin  = "pin"  // read, add and pin data
)

// Encode returns the value to store under LinkKey.
func (l Link) Encode() ([]byte, error) {
	if err := l.validate(); err != nil {
		return nil, err
	}
	return cbor.Marshal(l)
}

func (l Link) validate() error {
	if l.Scope != LinkRead && l.Scope != LinkPin {
		return fmt.Errorf("link: scope %q: want read or pin", l.Scope)
	}
	return checkName("link", l.Name)
}

func decodeLink(e Element) (Link, error) {
	id, err := parsePeerKey(e.Key, linkPrefix)
	if err != nil {
		return Link{}, err
	}
	var l Link
	if _, err := decodeExact(e.Value, &l); err != nil {
		return Link{}, fmt.Errorf("decode link: %w", err)
	}
	l.Peer = id
	return l, l.validate()
}

// Link returns the link of a peer of another cluster. The field Removed is true if an
// admin has removed the link.
func (a *Authority) Link(id peer.ID) (Link, bool) {
	l, ok := a.links[id]
	return l, ok
}

// Links returns all links that were not removed, sorted by name.
func (a *Authority) Links() []Link {
	var out []Link
	for _, l := range a.links {
		if !l.Removed {
			out = append(out, l)
		}
	}
	slices.SortFunc(out, func(x, y Link) int { return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.Peer, y.Peer)) })
	return out
}

// HadLink reports whether a link from another cluster has the given name, or had it
// before the link was removed.
func (a *Authority) HadLink(name string) bool {
	for _, l := range a.links {
		if l.Name == name {
			return true
		}
	}
	return false
}

// LinkInvite is the secret with which a peer can use another cluster as its IPFS node.
type LinkInvite struct {
	Cluster ClusterID
	Name    string // name of the cluster
	Key     Key
	Peers   []peer.AddrInfo // members to connect to
}

const linkWord = "pinfoldlink"

// ErrNotLinkInvite means that a text is not the invite of a link.
var ErrNotLinkInvite = errors.New("not the invite of a link: such an invite starts with \"pinfoldlink1\"")

// LogValue keeps the private key out of logs.
func (i LinkInvite) LogValue() slog.Value { return slog.StringValue("link to " + i.Name) }

// String returns the text of the invite, or "" if it has no cluster or is too large.
func (i LinkInvite) String() string {
	return encodeInvite(linkWord, i.Cluster, i.Peers, inviteBody{Name: i.Name, Seed: i.Key.Seed()})
}

// ParseLinkInvite decodes the text of a LinkInvite.
func ParseLinkInvite(text string) (LinkInvite, error) {
	i, body, err := parseInvite(text, linkWord, ErrNotLinkInvite)
	if err != nil {
		return LinkInvite{}, err
	}
	key, err := KeyFromSeed(body.Seed)
	return LinkInvite{Cluster: i.Cluster, Name: i.Name, Key: key, Peers: i.Peers}, err
}

// NodeKey derives a key from the cluster's first rendezvous key. All members use this key when they
// act as an IPFS node for another cluster.
func (s RendezvousKey) NodeKey() (Key, error) { return KeyFromSeed(s.derive("pinfold/node/1")) }

// Seed returns the argument for KeyFromSeed, or nil for the zero Key.
func (k Key) Seed() []byte {
	if k.private == nil {
		return nil
	}
	private, _ := k.private.Raw() // cannot fail for an Ed25519 key
	return private[:ed25519.SeedSize]
}

// KeyFromSeed returns the key of an Ed25519 seed.
func KeyFromSeed(seed []byte) (Key, error) {
	if len(seed) != ed25519.SeedSize {
		return Key{}, fmt.Errorf("the seed of the key has %d bytes, want %d", len(seed), ed25519.SeedSize)
	}
	private, _, err := crypto.KeyPairFromStdKey(new(ed25519.NewKeyFromSeed(seed)))
	if err != nil {
		return Key{}, fmt.Errorf("make key: %w", err)
	}
	return KeyFrom(private)
}
