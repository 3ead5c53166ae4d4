package identity

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"unicode"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Errors that ParseInvite returns.
var (
	ErrNotInvite        = errors.New("not an invite: an invite starts with \"pinfold1\"")
	ErrInviteIncomplete = errors.New("the invite is incomplete: copy it again, to the end")
	ErrInviteTypo       = errors.New("the invite has a typo")
	ErrNewerInvite      = fmt.Errorf("the invite is %w", ErrNewer)
)

// Invite is what a peer needs to join a cluster. It must be kept secret.
type Invite struct {
	Cluster       ClusterID
	Name          string
	Key           Key             // proves that a peer has the invite; see Ticket
	RendezvousKey RendezvousKey   // only finds the addresses of members
	Peers         []peer.AddrInfo // members to connect to first
	Nodes         []ma.Multiaddr  // nodes of the public IPFS network, in case the bootstrap nodes are gone
	Replaces      peer.ID         // the member for whose new computer the invite is, or ""
	MembersOnly   bool            // Readers.MembersOnly when the invite was made; only advice
	StrangersRead bool            // the opposite of MembersOnly; both are false if the invite does not say who can read

	// At most one of these is true. See docs/protocol.md for an invite that has neither.
	NoKubo     bool // the newcomer must not use an IPFS node that serves strangers
	AllowsKubo bool // an admin has said that it may

	// The newcomer trusts the maker of its invite, and so takes these from it.
	Stewards Succession // the stewards after the founder
	Snapshot []byte     // hash of the snapshot with which the maker's history begins, or nil
}

// The text of an invite is one word of lower-case letters and digits:
//
//	"pinfold1" base32(length (2 bytes) | checksum of length (3) | body | checksum of body (5))
//
// The 1 after "pinfold" is the version. The length has its own checksum, so that
// ParseInvite can distinguish an incomplete invite from a typo.
const (
	inviteWord    = "pinfold"
	inviteVersion = '1'
	inviteHead    = 5 // size of the length field and its checksum, in bytes; encoded as exactly 8 base32 digits
	inviteTail    = 5 // size of the checksum of the body, in bytes
	inviteLimit   = 16384
)

// inviteEncoding returns lower-case base32, which shells and chat programs do not change.
func inviteEncoding() *base32.Encoding {
	return base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
}

// inviteBody is the encoded form of an Invite or a LinkInvite.
type inviteBody struct {
	Cluster       cid.Cid      `cbor:"c"`
	Name          string       `cbor:"n"`
	RendezvousKey []byte       `cbor:"s,omitempty"`
	Seed          []byte       `cbor:"k,omitempty"` // seed of the invite's key
	Peers         []invitePeer `cbor:"p"`

	Nodes    []ma.Multiaddr `cbor:"b,omitempty"`
	Stewards Succession     `cbor:"o,omitempty"`
	Snapshot []byte         `cbor:"h,omitempty"`
	Replaces peer.ID        `cbor:"r,omitempty"`

	MembersOnly   bool `cbor:"m,omitempty"`
	StrangersRead bool `cbor:"w,omitempty"`
	NoKubo        bool `cbor:"x,omitempty"`
	AllowsKubo    bool `cbor:"y,omitempty"`
}

type invitePeer struct {
	ID    peer.ID        `cbor:"id"`
	Addrs []ma.Multiaddr `cbor:"a"`
}

// String returns the text of the invite, or "" if it has no cluster or key, or is too large.
func (i Invite) String() string {
	body := inviteBody{Name: i.Name, RendezvousKey: i.RendezvousKey[:], Seed: i.Key.Seed(), Stewards: i.Stewards, Snapshot: i.Snapshot, Nodes: i.Nodes, Replaces: i.Replaces, MembersOnly: i.MembersOnly, StrangersRead: i.StrangersRead, NoKubo: i.NoKubo, AllowsKubo: i.AllowsKubo}
	return encodeInvite(inviteWord, i.Cluster, i.Peers, body)
}

func encodeInvite(word string, cluster ClusterID, peers []peer.AddrInfo, body inviteBody) string {
	id, err := cid.Decode(string(cluster))
	lacksKey := body.Seed == nil && word != directionsWord
	if err != nil || lacksKey {
		return ""
	}

	body.Cluster = id
	for _, p := range peers {
		body.Peers = append(body.Peers, invitePeer(p))
	}

	raw, err := cbor.Marshal(body)
	if err != nil || len(raw) > inviteLimit {
		return ""
	}
	return word + string(inviteVersion) + inviteEncoding().EncodeToString(frameInvite(raw))
}

// LogValue keeps the secret out of logs.
func (i Invite) LogValue() slog.Value { return slog.StringValue("invite to " + i.Name) }

func frameInvite(body []byte) []byte {
	length := binary.BigEndian.AppendUint16(nil, uint16(len(body)))
	lengthSum, bodySum := sha256.Sum256(length), sha256.Sum256(body)
	out := append(length, lengthSum[:inviteHead-2]...)
	out = append(out, body...)
	return append(out, bodySum[:inviteTail]...)
}

// ParseInvite parses the result of Invite.String. It ignores white space, punctuation and
// the case of letters, because chat programs may change them. It also ignores text around the
// invite, because they copy whole messages. Errors wrap ErrNotInvite, ErrInviteIncomplete,
// ErrInviteTypo or ErrNewer, and never contain the secret.
func ParseInvite(text string) (Invite, error) {
	i, body, err := parseInvite(text, inviteWord, ErrNotInvite)
	if err == nil && len(body.RendezvousKey) != len(i.RendezvousKey) {
		err = fmt.Errorf("read invite: its rendezvous key has %d bytes, want %d", len(body.RendezvousKey), len(i.RendezvousKey))
	}
	if err != nil {
		return Invite{}, err
	}
	if i.Key, err = KeyFromSeed(body.Seed); err != nil {
		return Invite{}, fmt.Errorf("read invite: %w", err)
	}
	if err := body.Stewards.Validate(); err != nil {
		return Invite{}, fmt.Errorf("read invite: %w", err)
	}

	i.RendezvousKey = RendezvousKey(body.RendezvousKey)
	i.Nodes = body.Nodes
	i.Stewards = body.Stewards
	i.Snapshot = body.Snapshot
	i.Replaces = body.Replaces
	i.MembersOnly = body.MembersOnly
	i.StrangersRead = body.StrangersRead
	i.NoKubo = body.NoKubo
	i.AllowsKubo = body.AllowsKubo
	return i, nil
}

// parseInvite decodes the text of an Invite or a LinkInvite. It leaves i.Key and i.RendezvousKey empty.
func parseInvite(text, prefix string, errWrongPrefix error) (i Invite, body inviteBody, err error) {
	raw, err := findInvite(text, prefix, errWrongPrefix)
	if err != nil {
		return i, body, err
	}
	if _, err = decodeExact(raw, &body); err == nil {
		i.Name = body.Name
		i.Cluster, err = ParseClusterID(body.Cluster.String())
	}

	err = cmp.Or(err, checkName("cluster", i.Name))
	for _, p := range body.Peers {
		err = cmp.Or(err, checkPeer(p.ID))
		i.Peers = append(i.Peers, peer.AddrInfo(p))
	}

	if err != nil {
		err = fmt.Errorf("read invite: %w", err)
	}
	return i, body, err
}

// findInvite returns the body of the first invite in a message.
func findInvite(text, prefix string, errWrongPrefix error) ([]byte, error) {
	start := regexp.MustCompile(`(?i)` + prefix + `[0-9][a-z0-9]{16}`)
	if at := start.FindStringIndex(text); at != nil {
		return cutInvite(text[at[0]:], prefix, errWrongPrefix)
	}

	// The text may be an invite whose beginning is broken up, or prose such as "pinfold 1.0 is out".
	raw, err := cutInvite(text, prefix, errWrongPrefix)
	if err != nil && !errors.Is(err, ErrInviteIncomplete) {
		return nil, errWrongPrefix
	}
	return raw, err
}

// cutInvite returns the body of the invite with which a text begins.
func cutInvite(text, prefix string, errWrongPrefix error) ([]byte, error) {
	rest, ok := strings.CutPrefix(cleanInvite(text), prefix)
	switch {
	case !ok:
		return nil, errWrongPrefix
	case rest == "":
		return nil, ErrInviteIncomplete
	case rest[0] != inviteVersion && rest[0] >= '0' && rest[0] <= '9':
		return nil, fmt.Errorf("%w (version %c)", ErrNewerInvite, rest[0])
	case rest[0] != inviteVersion:
		return nil, errWrongPrefix
	}
	return unframeInvite(rest[1:])
}

func cleanInvite(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r), unicode.Is(unicode.Cf, r), strings.ContainsRune("\"'`<>*_|.,;:-()[]„“”‚‘’«»", r):
			return -1
		}
		return unicode.ToLower(r)
	}, text)
}

func unframeInvite(digits string) ([]byte, error) {
	code := inviteEncoding()
	headDigits := code.EncodedLen(inviteHead)
	if len(digits) < headDigits {
		return nil, fmt.Errorf("%w (it has only %d characters)", ErrInviteIncomplete, len(digits))
	}

	head, err := code.DecodeString(digits[:headDigits])
	if err != nil || !isSum(head[2:], head[:2]) {
		return nil, fmt.Errorf("%w near the beginning", ErrInviteTypo)
	}

	size := int(binary.BigEndian.Uint16(head))
	want := code.EncodedLen(inviteHead + size + inviteTail)
	if len(digits) < want {
		return nil, fmt.Errorf("%w (it has %d of %d characters)", ErrInviteIncomplete, len(digits), want)
	}

	digits = digits[:want] // the rest is other text; an extra character inside spoils the checksum
	raw, err := code.DecodeString(digits)

	// The decoder ignores the unused bits of the last digit, so compare the spelling, too.
	if err != nil || code.EncodeToString(raw) != digits || !isSum(raw[inviteHead+size:], raw[inviteHead:inviteHead+size]) {
		return nil, fmt.Errorf("%w: copy it again, or ask for a new one", ErrInviteTypo)
	}
	return raw[inviteHead : inviteHead+size], nil
}

// isSum reports whether sum is the beginning of the SHA-256 hash of b.
func isSum(sum, b []byte) bool {
	hash := sha256.Sum256(b)
	return bytes.Equal(sum, hash[:len(sum)])
}
