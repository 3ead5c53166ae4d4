package identity

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/record"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// MemberState determines whether a member takes new data.
type MemberState string

const (
	Active   MemberState = "active"
	Draining MemberState = "draining" // keeps its data until other members have copies, and takes no new data
)

// LastIncarnation marks a permanent removal, because no member record may have it.
const LastIncarnation = math.MaxUint64

// ErrEvicted means that an admin removed a member permanently.
var ErrEvicted = errors.New("an admin removed this key permanently")

const (
	maxWords     = 32 // maximum number of domains, of tags and of mirrors in a record
	maxWord      = 64 // maximum length of a domain, tag or mirror, in bytes
	maxIPFSProof = 256
	maxValue     = 16384
)

// Record is what a member publishes about itself.
type Record struct {
	Peer        peer.ID     `cbor:"peer"`
	Name        string      `cbor:"name"`
	Lent        uint64      `cbor:"lent"`         // disk space that the member lends to the cluster, in bytes
	InPerDay    uint64      `cbor:"in,omitempty"` // maximum download per day, in bytes; 0 means no limit
	Region      string      `cbor:"region,omitempty"`
	Household   string      `cbor:"home,omitempty"`    // in lower case; a member without one is a household of its own
	Tags        []string    `cbor:"tags,omitempty"`    // labels of the member; sorted, without duplicates
	Mirrors     []string    `cbor:"mirrors,omitempty"` // members whose pins this member also keeps; sorted, without duplicates
	State       MemberState `cbor:"state"`
	Incarnation uint64      `cbor:"inc,omitempty"`       // number that rises when the member returns, either after a removal or after votes that it is absent
	IPFSPeer    peer.ID     `cbor:"ipfs,omitempty"`      // peer id of the member's IPFS node, if known
	Seq         uint64      `cbor:"seq"`                 // sequence number of this record, counted from 1
	Level       uint64      `cbor:"level"`               // highest feature level that the member supports
	Replaces    peer.ID     `cbor:"replaces,omitempty"`  // former member whose place this member takes, if any
	IPFSProof   []byte      `cbor:"ipfsproof,omitempty"` // signature of IPFSProofMessage by the IPFS node, if any
	OpenNode    bool        `cbor:"open,omitempty"`      // whether the IPFS node gives data to others than the members, whatever the policy says
	Version     string      `cbor:"ver,omitempty"`       // version of pinfold, such as 1.0.0; only for people, and it can be any text

	extra cbor.Extra
}

// These fields say which share links a member's gateway serves. They are newer than version 1 of the format,
// which accepts any value in them. So they stay among the unknown fields of a record, as bytes.
const (
	shareKeysField   = "sharekeys"
	visibleKeysField = "visiblekeys"
)

// WithShareKeys returns the record of a member whose gateway serves all share links. The fields repeat
// Version, because a member that returns to an older program keeps the fields that it does not know.
func (r Record) WithShareKeys() Record {
	extra := cbor.Extra{} // copies of a record share the old map
	maps.Copy(extra, r.extra)
	extra[shareKeysField], _ = cbor.Marshal("pinfold " + r.Version) // cannot fail for a string
	extra[visibleKeysField] = extra[shareKeysField]
	r.extra = extra
	return r
}

// ServesShareKeys reports whether the member's gateway serves new share links.
func (r Record) ServesShareKeys() bool {
	return bytes.Equal(r.extra[visibleKeysField], r.WithShareKeys().extra[visibleKeysField])
}

// Domains returns the member's region and household, of which one can be "". It returns nil if the
// member has neither.
func (r Record) Domains() []string {
	if r.Region == "" && r.Household == "" {
		return nil
	}
	return []string{r.Region, r.Household}
}

// Seal validates and signs the record, so that it can be stored under MemberKey.
func (r Record) Seal(k Key, c ClusterID) ([]byte, error) {
	if r.Peer != k.ID() {
		return nil, fmt.Errorf("sign member record of %s: the key belongs to %s", r.Peer, k.ID())
	}
	if err := r.Validate(); err != nil {
		return nil, err
	}

	payload, err := cbor.MarshalWithExtra(r, r.extra)
	if err != nil {
		return nil, fmt.Errorf("sign member record of %s: %w", r.Peer, err)
	}

	value, err := Seal(k, "member", c, payload)
	if err == nil && len(value) > maxValue {
		err = fmt.Errorf("sign member record of %s: it has %d bytes, at most %d are allowed", r.Peer, len(value), maxValue)
	}
	return value, err
}

// Same compares two records of a member, except their sequence numbers.
func (r Record) Same(o Record) bool {
	o.Seq = r.Seq
	a, err1 := cbor.MarshalWithExtra(r, r.extra)
	b, err2 := cbor.MarshalWithExtra(o, o.extra)
	return err1 == nil && err2 == nil && bytes.Equal(a, b)
}

// OpenRecord verifies the signature and the fields of a signed record. CheckRecord also
// compares it with the earlier records of the peer.
func OpenRecord(c ClusterID, value []byte) (Record, error) {
	if len(value) > maxValue {
		return Record{}, fmt.Errorf("decode member record: it has %d bytes, at most %d are allowed", len(value), maxValue)
	}
	author, payload, err := Unseal("member", c, value)
	if err != nil {
		return Record{}, err
	}

	var r Record
	if r.extra, err = decodeExact(payload, &r); err == nil {
		err = r.Validate()
	}
	if err != nil {
		return Record{}, fmt.Errorf("decode member record: %w", err)
	}
	if r.Peer != author {
		return Record{}, fmt.Errorf("the member record of %s is signed by %s: %w", r.Peer, author, ErrForged)
	}
	return r, nil
}

func decodeAcceptedRecord(value []byte) (r Record, err error) {
	e, err := record.UnmarshalEnvelope(value)
	if err == nil {
		r.extra, err = cbor.UnmarshalWithExtra(e.RawPayload, &r)
	}
	return r, err
}

// decodeExact decodes canonical CBOR data into a struct. It returns fields that the
// struct does not have, for example from a newer version of pinfold.
func decodeExact(b []byte, v any) (cbor.Extra, error) {
	extra, err := cbor.UnmarshalWithExtra(b, v)
	if err != nil {
		return nil, err
	}
	again, err := cbor.MarshalWithExtra(v, extra)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, b) {
		return nil, fmt.Errorf("this data was not encoded by pinfold: %w", cbor.ErrNotCanonical)
	}
	return extra, nil
}

// Validate returns an error that names the first invalid field.
func (r Record) Validate() error {
	if err := checkPeer(r.Peer); err != nil {
		return err
	}

	switch {
	case r.Seq == 0 || r.Level == 0:
		return fmt.Errorf("sequence number %d and feature level %d: both must be 1 or more", r.Seq, r.Level)
	case len(r.IPFSProof) > maxIPFSProof:
		return fmt.Errorf("IPFS node's signature of %d bytes: want at most %d", len(r.IPFSProof), maxIPFSProof)
	case r.Incarnation == LastIncarnation:
		return fmt.Errorf("the field inc, which pinfold sets itself, is %d: want at most %d", r.Incarnation, uint64(LastIncarnation-1))
	case r.State != Active && r.State != Draining:
		return fmt.Errorf("state %q: want active or draining", r.State)
	}
	return r.ValidateWords()
}

// ValidateWords is the part of Validate that checks the texts which a member chooses.
func (r Record) ValidateWords() error {
	if err := checkName("member", r.Name); err != nil {
		return err
	}

	entitled := slices.DeleteFunc(r.Domains(), func(name string) bool { return name == "" })
	if err := checkWords("region or household", entitled, false); err != nil {
		return err
	}
	if err := checkWords("tag", r.Tags, true); err != nil {
		return err
	}
	return checkWords("mirror", r.Mirrors, true)
}

func checkWords(what string, words []string, sorted bool) error {
	if len(words) > maxWords {
		return fmt.Errorf("%d %ss: want at most %d", len(words), what, maxWords)
	}
	for _, w := range words {
		if w == "" || len(w) > maxWord || !utf8.ValidString(w) || strings.ContainsAny(w, " \t\r\n,") {
			return fmt.Errorf("%s %q: want a word of at most %d bytes, without spaces and commas", what, w, maxWord)
		}
	}
	if sorted && (!slices.IsSorted(words) || len(slices.Compact(slices.Clone(words))) != len(words)) {
		return fmt.Errorf("%ss %q: pinfold should have sorted them and removed duplicates", what, words)
	}
	return nil
}

// IPFSProofMessage returns what an IPFS node signs to prove that a member uses it.
func IPFSProofMessage(c ClusterID, member peer.ID) []byte {
	return []byte("pinfold/ipfs-node/1\x00" + string(c) + "\x00" + member.String())
}

// HasValidIPFSProof reports whether the member's IPFS node has signed IPFSProof. It does
// not support IPFS nodes with RSA keys.
func (r Record) HasValidIPFSProof(c ClusterID) bool {
	if r.IPFSPeer == "" || len(r.IPFSProof) == 0 {
		return false
	}
	key, err := r.IPFSPeer.ExtractPublicKey()
	if err != nil {
		return false
	}
	const kuboPrefix = "libp2p-key signed message:" // `ipfs key sign` adds this prefix to the message before it signs
	ok, err := key.Verify(append([]byte(kuboPrefix), IPFSProofMessage(c, r.Peer)...), r.IPFSProof)
	return err == nil && ok
}

// Readers says who can fetch the files of a cluster, apart from those who have a share link.
type Readers struct {
	Public  bool      // the policy lets everyone fetch them
	Through []peer.ID // members whose IPFS nodes give them to strangers although the cluster is not public
}

// MembersOnly reports whether no stranger can fetch the files.
func (r Readers) MembersOnly() bool { return !r.Public && len(r.Through) == 0 }

// Readers returns who can fetch the cluster's files. Any member may get a copy, so all records count.
func (a *Authority) Readers() Readers {
	r := Readers{Public: a.Policy().Public}
	for _, m := range a.Members() {
		if a.ServesStrangers(m) {
			r.Through = append(r.Through, m.Peer)
		}
	}
	return r
}

// ServesStrangers reports whether Readers.Through contains a member.
func (a *Authority) ServesStrangers(m Record) bool { return m.OpenNode && !a.Policy().Public }
