package volunteer

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

const (
	checkInProtocol protocol.ID = "/pinfold/volunteer/1"
	checkInKind     string      = "check-in" // see identity.Seal

	maxNickname = 40 // in characters
)

// checkInRequest is the signed content of a request. Its bits are compressed.
type checkInRequest struct {
	Root     []byte `cbor:"root"`
	Time     int64  `cbor:"time"`
	Nickname string `cbor:"name,omitempty"`
	Claim    []byte `cbor:"claim"`
	Lack     []byte `cbor:"lack"` // claimed, but not arrived; that compresses better than the opposite
}

// checkInAnswer has one of its fields.
type checkInAnswer struct {
	Needed  []byte  `cbor:"needed,omitempty"`
	Newer   []byte  `cbor:"newer,omitempty"`
	Refused refusal `cbor:"refused,omitempty"`
}

// messageLimit returns the most bytes that a request or an answer may have.
func messageLimit(units int) int {
	twoSets := 2 * bitsetSize(units)
	return twoSets + twoSets/100 + 4<<10
}

// refusal says why a publisher has not recorded a check-in.
type refusal string

const (
	refusedBusy refusal = "busy"
	refusedFull refusal = "full"
	refusedOld  refusal = "old"
)

func (r refusal) Error() string {
	switch r {
	case refusedBusy:
		return "the archive gets too many check-ins at the moment"
	case refusedFull:
		return "the archive cannot count any more volunteers"
	case refusedOld:
		return "the archive has a later check-in of this volunteer"
	}
	return "the archive has refused the check-in"
}

// newerList is the error of a check-in for a list that is not the publisher's newest.
type newerList struct{ root cid.Cid }

func (newerList) Error() string { return "the archive has published a newer list" }

// checkNickname returns an error unless an archive can show the name. It may be empty.
func checkNickname(name string) error {
	if !utf8.ValidString(name) || utf8.RuneCountInString(name) > maxNickname {
		return pinset.Invalid("a nickname is a text of at most %d characters", maxNickname)
	}
	for _, r := range name {
		if !unicode.IsPrint(r) {
			return pinset.Invalid("a nickname cannot contain the character %U", r)
		}
	}
	return nil
}

// Visitor sends a request to a peer of another cluster; see gossip.Network.Visit.
type Visitor interface {
	Visit(ctx context.Context, to peer.ID, contact []string, proto protocol.ID, request []byte, maxAnswer int) ([]byte, error)
}

// checkIn is a volunteer's side of one check-in.
type checkIn struct {
	network  Visitor
	key      identity.Key
	nickname string

	cluster   identity.ClusterID // of the archive
	publisher peer.ID
	contact   []string
	root      cid.Cid
}

// run returns the units to keep, and updates s. With an error, it
// returns the choice without an answer. After a newerList, read that list and check in again.
func (c checkIn) run(ctx context.Context, s *standing, o offer, now time.Time) (choice, error) {
	return s.negotiate(o, c.publisher, now, func(told claims) (bitset, error) {
		request, err := c.seal(told)
		if err != nil {
			return nil, err
		}

		answer, err := c.network.Visit(ctx, c.publisher, c.contact, checkInProtocol, request, messageLimit(len(o.units)))
		if err != nil {
			return nil, err
		}
		return readAnswer(answer, len(o.units))
	})
}

func (c checkIn) seal(told claims) ([]byte, error) {
	lack := make(bitset, len(told.claim))
	subtle.XORBytes(lack, told.claim, told.have)

	payload, err := cbor.Marshal(checkInRequest{Root: c.root.Bytes(), Time: told.time, Nickname: c.nickname, Claim: told.claim.compress(), Lack: lack.compress()})
	if err != nil {
		return nil, err
	}
	return identity.Seal(c.key, checkInKind, c.cluster, payload)
}

// openRequest verifies and decodes what checkIn.seal has made. Only its signer may send it.
func openRequest(raw []byte, from peer.ID, cluster identity.ClusterID) (r checkInRequest, err error) {
	signer, payload, err := identity.Unseal(checkInKind, cluster, raw)
	if err != nil {
		return r, err
	}
	if signer != from {
		return r, errors.New("the check-in is that of another volunteer")
	}
	if err := cbor.Unmarshal(payload, &r); err != nil {
		return r, fmt.Errorf("read check-in: %w", err)
	}
	return r, checkNickname(r.Nickname)
}

// expand returns the claims in a request for a list with the given number of units.
func (r checkInRequest) expand(units int) (claims, error) {
	claim, err := expandBitset(r.Claim, units)
	if err != nil {
		return claims{}, err
	}
	lack, err := expandBitset(r.Lack, units)
	if err != nil {
		return claims{}, err
	}

	have := newBitset(units)
	for i := range have {
		have[i] = claim[i] &^ lack[i]
	}
	return claims{time: r.Time, nickname: r.Nickname, claim: claim, have: have}, nil
}

func readAnswer(raw []byte, units int) (needed bitset, err error) {
	var a checkInAnswer
	if err := cbor.Unmarshal(raw, &a); err != nil {
		return nil, fmt.Errorf("read the answer of the archive: %w", err)
	}
	if a.Refused != "" {
		return nil, a.Refused
	}
	if root, err := cid.Cast(a.Newer); err == nil {
		return nil, newerList{root}
	}
	return expandBitset(a.Needed, units)
}
