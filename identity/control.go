package identity

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// ErrNewer means that data comes from a newer version of pinfold.
var ErrNewer = errors.New("from a newer version: update pinfold")

// Prefixes and names of keys in the replicated state.
const (
	MemberPrefix  = "/m/" // member records
	ControlPrefix = "/c/" // settings of the cluster, which only admins may change
	RemovalPrefix = "/x/" // removals of members, and votes to remove absent members
	PinPrefix     = "/p/"
	SizePrefix    = "/s/"

	PolicyKey  = "/c/policy"
	FormatKey  = "/c/format" // version of the protocol features that the cluster uses
	rolePrefix = "/c/role/"

	confirmPrefix = "/c/member/"
)

// MemberKey returns the key under which a peer stores its own member record.
func MemberKey(id peer.ID) string { return MemberPrefix + id.String() }

// RoleKey returns the key under which admins store the role of a peer.
func RoleKey(id peer.ID) string { return rolePrefix + id.String() }

// Confirmation returns the change with which an admin lets a peer stay a member, whatever becomes
// of those who have let it in. The peer needs no invite then. role is at most RoleWriter.
func Confirmation(id peer.ID, role Role) Element {
	value, _ := role.Encode() // encoding a single string cannot fail
	return Element{Key: confirmPrefix + id.String(), Value: value}
}

// RoleChange returns the change with which an admin gives a peer a role, at most RoleWriter.
func RoleChange(id peer.ID, role Role) Element {
	value, _ := role.Encode() // encoding a single string cannot fail
	return Element{Key: RoleKey(id), Value: value}
}

// RemovalKey returns the key for the removal of a member, or for a vote to remove it.
func RemovalKey(removed peer.ID, incarnation uint64, signer peer.ID) string {
	return RemovalPrefix + removed.String() + "/" + strconv.FormatUint(incarnation, 10) + "/" + signer.String()
}

// Eviction returns the change with which an admin evicts a peer.
func Eviction(removed, admin peer.ID) Element {
	return removalElement(removed, admin, LastIncarnation, CauseAdmin)
}

func removalElement(id, signer peer.ID, incarnation uint64, cause Cause) Element {
	value, _ := cause.Encode() // encoding a single string cannot fail
	return Element{Key: RemovalKey(id, incarnation, signer), Value: value}
}

// IsControl reports whether a key belongs to a member record, a setting, a removal, an
// invite, an admission or a charter.
func IsControl(key string) bool {
	p := prefix(key)
	return p == 'm' || p == 'c' || p == 'x' || p == 'i' || p == 'j' || p == 'o'
}

// ChangesRights reports whether a change is an admin's entry, an invite or an admission.
func (e Element) ChangesRights() bool {
	if prefix(e.Key) == 'x' {
		cause, _ := decodeCause(e.Value) // Check refuses an unknown one
		return cause != CauseSelf && cause != CauseAbsent
	}
	return IsControl(e.Key) && prefix(e.Key) != 'm'
}

// Entry is a member record, a setting or a removal in the replicated state.
type Entry struct {
	Author   peer.ID `cbor:"-"`
	Priority uint64  `cbor:"-"` // height of the block; if several blocks write to the key, the value from the highest block wins
	Key      string  `cbor:"k"`
	Value    []byte  `cbor:"v"`
}

// Element is one change in a block. It sets a key to a value, or removes the key.
type Element struct {
	Key       string
	Value     []byte
	Tombstone bool // true if the change removes the key
}

// Role determines what a member may do. Each role has the rights of the previous one.
type Role uint8

const (
	RoleDefault  Role = iota // no admin has chosen a role, so Authority.Role decides
	RoleObserver             // may read pins, but stores no data
	RoleKeeper               // may read pins, and stores data for the cluster
	RoleWriter               // like RoleKeeper, and may add and remove pins
	RoleAdmin                // like RoleWriter, and may change the policy and roles, and remove members
)

var roleNames = []string{RoleDefault: "default", RoleObserver: "observer", RoleKeeper: "keeper", RoleWriter: "writer", RoleAdmin: "admin"}

func (r Role) String() string { return roleNames[r] }

// ParseRole returns the role with the given name.
func ParseRole(name string) (Role, error) {
	if i := slices.Index(roleNames, name); i >= 0 {
		return Role(i), nil
	}
	return 0, fmt.Errorf("role %q: want one of %s", name, strings.Join(roleNames, ", "))
}

type roleRecord struct {
	Role string `cbor:"role"`
}

// Encode returns the value to store under RoleKey.
func (r Role) Encode() ([]byte, error) { return cbor.Marshal(roleRecord{Role: r.String()}) }

func decodeRole(value []byte) (Role, error) {
	var w roleRecord
	if _, err := decodeExact(value, &w); err != nil {
		return 0, fmt.Errorf("decode role: %w", err)
	}
	return ParseRole(w.Role)
}

// decodePeerRole decodes an entry under rolePrefix or confirmPrefix.
func decodePeerRole(e Element, prefix string) (peer.ID, Role, error) {
	id, err := parsePeerKey(e.Key, prefix)
	if err != nil {
		return "", 0, err
	}
	role, err := decodeRole(e.Value)
	if role == RoleAdmin {
		err = fmt.Errorf("%s: only the steward's charter can make an admin", e.Key)
	}
	return id, role, err
}

type formatRecord struct {
	Level uint64 `cbor:"level"`
}

// EncodeFormat encodes a feature level as the value of FormatKey.
func EncodeFormat(level uint64) ([]byte, error) { return cbor.Marshal(formatRecord{Level: level}) }

func decodeFormat(value []byte) (uint64, error) {
	var w formatRecord
	if _, err := decodeExact(value, &w); err != nil {
		return 0, fmt.Errorf("decode feature level: %w", err)
	}
	if w.Level == 0 {
		return 0, errors.New("decode feature level: it is 0, want 1 or more")
	}
	return w.Level, nil
}

// Cause is the reason for removing a member.
type Cause string

const (
	CauseSelf     Cause = "self"     // the member has left
	CauseAdmin    Cause = "admin"    // an admin removed the member
	CauseAbsent   Cause = "absent"   // another member voted that the member is absent; this vote alone does not remove the member
	CauseMajority Cause = "majority" // an admin confirms the vote of a majority, so the member stays removed if the voters change
)

type removalRecord struct {
	Cause Cause `cbor:"cause"`
}

// Encode returns the value to store under RemovalKey.
func (c Cause) Encode() ([]byte, error) { return cbor.Marshal(removalRecord{Cause: c}) }

func decodeCause(value []byte) (Cause, error) {
	var r removalRecord
	if _, err := decodeExact(value, &r); err != nil {
		return "", fmt.Errorf("decode removal: %w", err)
	}
	switch r.Cause {
	case CauseSelf, CauseAdmin, CauseAbsent, CauseMajority:
		return r.Cause, nil
	}
	return "", fmt.Errorf("unknown cause of a removal: %q", r.Cause)
}

type removal struct {
	removed, signer peer.ID
	incarnation     uint64
}

// validFrom returns the lowest incarnation that the removal does not concern.
func (r removal) validFrom() uint64 {
	return max(r.incarnation, r.incarnation+1) // for LastIncarnation, adding 1 would overflow to 0
}

// decodeRemoval returns false if an entry under RemovalPrefix is invalid.
func decodeRemoval(e Entry) (r removal, cause Cause, ok bool) {
	r, keyErr := parseRemovalKey(e.Key)
	cause, err := decodeCause(e.Value)
	return r, cause, keyErr == nil && err == nil && r.signer == e.Author
}

func parseRemovalKey(key string) (removal, error) {
	parts := strings.Split(strings.TrimPrefix(key, RemovalPrefix), "/")
	if len(parts) != 3 {
		return removal{}, fmt.Errorf("key %q: want /x/PEER/INCARNATION/SIGNER", key)
	}

	removed, err1 := peer.Decode(parts[0])
	incarnation, err2 := strconv.ParseUint(parts[1], 10, 64)
	signer, err3 := peer.Decode(parts[2])
	if err := errors.Join(err1, err2, err3); err != nil {
		return removal{}, fmt.Errorf("key %q: %w", key, err)
	}
	if want := RemovalKey(removed, incarnation, signer); want != key {
		return removal{}, fmt.Errorf("key %q must be written as %q", key, want)
	}
	return removal{removed, signer, incarnation}, nil
}

func parsePeerKey(key, prefix string) (peer.ID, error) {
	id, err := peer.Decode(strings.TrimPrefix(key, prefix))
	if err != nil {
		return "", fmt.Errorf("key %q: %w", key, err)
	}
	if want := prefix + id.String(); want != key {
		return "", fmt.Errorf("key %q must be written as %q", key, want)
	}
	return id, checkPeer(id)
}

// maxUnix is the last second of the year 9999, as Unix time.
const maxUnix = 253402300799

// Writers determines which members may write pins.
type Writers string

const (
	AllMembers    Writers = "members" // all members may write pins, except keepers and observers
	ListedWriters Writers = "list"    // only writers and admins may write pins
)

// Policy contains the settings of the whole cluster, which only admins may change.
type Policy struct {
	Writers     Writers       `cbor:"writers"`
	Min         int           `cbor:"min"`  // default minimum number of copies of a pin, -1 for a copy at every member
	Max         int           `cbor:"max"`  // default maximum number of copies of a pin, -1 for a copy at every member
	Algo        uint32        `cbor:"algo"` // version of the allocation algorithm, always 1
	FillDays    uint64        `cbor:"fill"` // number of days in which a member must be able to download everything assigned to it
	Absent      time.Duration `cbor:"-"`    // how long a member must be offline before the other members can vote to remove it
	Grace       time.Duration `cbor:"-"`    // how long a member keeps a copy that is no longer assigned to it, after enough other members hold the data
	MassRemoval uint64        `cbor:"mass"` // maximum percentage of the pins that one peer may remove within ten minutes, unless the user forces it
	Retention   time.Duration `cbor:"-"`    // time for which removed pins are remembered
	Trash       time.Duration `cbor:"-"`    // how long the holders keep the data of a removed pin

	Public bool `cbor:"public,omitempty"` // whether the members' embedded IPFS nodes give the cluster's data to everybody

	AdminsInvite bool `cbor:"admininvite,omitempty"` // true if writers may not invite

	// Isolated keeps CIDs and data among the members. It always has the value in the founding record.
	Isolated bool `cbor:"isolated,omitempty"`

	extra cbor.Extra
}

// DefaultPolicy returns the policy of a new cluster.
func DefaultPolicy() Policy {
	return Policy{
		Writers: AllMembers, Min: 2, Max: 3, Algo: 1, FillDays: 30,
		Absent: 72 * time.Hour, Grace: 24 * time.Hour, MassRemoval: 20, Retention: 30 * 24 * time.Hour, Trash: defaultTrash,
	}
}

const defaultTrash = 7 * 24 * time.Hour

// policyRecord is the encoded form of a Policy. Its times are in seconds.
type policyRecord struct {
	Policy
	Absent    uint64  `cbor:"absent"`
	Grace     uint64  `cbor:"grace"`
	Retention uint64  `cbor:"retain"`
	Trash     *uint64 `cbor:"trash,omitempty"` // nil for defaultTrash
}

// Encode returns the value to store under PolicyKey.
func (p Policy) Encode() ([]byte, error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	seconds := func(d time.Duration) uint64 { return uint64(d / time.Second) }
	r := policyRecord{Policy: p, Absent: seconds(p.Absent), Grace: seconds(p.Grace), Retention: seconds(p.Retention)}
	if p.Trash != defaultTrash {
		r.Trash = new(seconds(p.Trash))
	}
	return cbor.MarshalWithExtra(r, p.extra)
}

// DecodePolicy decodes the result of Policy.Encode.
func DecodePolicy(value []byte) (Policy, error) {
	var r policyRecord
	extra, err := decodeExact(value, &r)
	if err != nil {
		return Policy{}, fmt.Errorf("decode policy: %w", err)
	}

	p := r.Policy
	p.extra = extra
	p.Trash = defaultTrash
	if r.Trash != nil {
		p.Trash = time.Duration(min(*r.Trash, longestTime+1)) * time.Second
	}

	for _, t := range []struct {
		seconds uint64
		field   *time.Duration
	}{{r.Absent, &p.Absent}, {r.Grace, &p.Grace}, {r.Retention, &p.Retention}} {
		*t.field = time.Duration(min(t.seconds, longestTime+1)) * time.Second
	}
	return p, p.Validate()
}

const longestTime = 100 * 365 * 24 * 3600 // 100 years, in seconds

// Validate returns an error that names the first invalid setting.
func (p Policy) Validate() error {
	special := p.Min == p.Max && (p.Min == -1 || p.Min == -2)
	switch {
	case p.Writers != AllMembers && p.Writers != ListedWriters:
		return fmt.Errorf("policy: writers is %q: want 'members' (everybody) or 'list' (only writers and admins)", p.Writers)
	case !special && (p.Min < 1 || p.Max < p.Min || p.Max > 65536):
		return fmt.Errorf("policy: replication is %d..%d: want a range such as 2..3, a number of at least 1, all, or per-region", p.Min, p.Max)
	case p.Isolated && p.Public:
		return errors.New("policy: an isolated cluster cannot be public")
	case p.Algo == 0:
		return errors.New("policy: the field algo, which pinfold sets itself, is 0: want 1")
	case p.Algo > 1:
		return fmt.Errorf("the policy is %w", ErrNewer)
	case p.FillDays == 0 || p.FillDays > 36500:
		return fmt.Errorf("policy: fill_days is %d: want 1 to 36500", p.FillDays)
	case p.MassRemoval > 100:
		return fmt.Errorf("policy: mass_removal is %d %%: want at most 100 %%", p.MassRemoval)
	}

	for _, d := range []time.Duration{p.Absent, p.Grace, p.Retention, p.Trash} {
		if d < 0 || d > longestTime*time.Second {
			return errors.New("policy: absent, grace, retention or trash is out of range: want 0 to 100 years")
		}
	}
	return nil
}
