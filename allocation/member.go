package allocation

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// maxCap is the highest capacity in MiB that the algorithm uses, to prevent overflows.
const maxCap = 1 << 44

// State says whether a member is active, is draining, or has left the cluster.
type State uint8

const (
	Active   State = iota
	Draining       // holds no pins, but keeps its copies until others have them
	Left           // holds no pins
)

// Member has the fields of a member's record that affect which pins the member holds.
type Member struct {
	ID          peer.ID
	Cap         uint64   // capacity in MiB, as configured
	DailyCap    uint64   // MiB that the member can fetch per day, 0 means no limit
	Domains     []string // failure domains from coarse to fine, such as region and household; the last is the household, and any can be ""
	Tags        []string
	Mirror      bool      // whether the member holds extra copies of everything
	Mirrors     []peer.ID // peers whose pinsets this member also holds, as extra copies
	State       State
	Incarnation uint64  // increases each time the member rejoins
	Replaces    peer.ID // former member whose pins this member takes over, or empty

	// SharesNode says that Cap is 0 because another member has the same IPFS node. It changes no placement, only its reason.
	SharesNode bool
}

// placementID returns the ID from which the member's random numbers are derived. A member
// that replaces another one has the same placementID, so it gets the same pins.
func (m *Member) placementID() peer.ID {
	if m.Replaces != "" {
		return m.Replaces
	}
	return m.ID
}

// effective returns the member's capacity in MiB, reduced by its daily limit.
func (m *Member) effective(fillDays uint64) uint64 {
	lent := min(m.Cap, maxCap)
	if m.DailyCap > 0 {
		if hi, lo := bits.Mul64(m.DailyCap, fillDays); hi == 0 {
			lent = min(lent, lo)
		}
	}
	return lent
}

// SizeLimit returns the size in bytes from which a DAG is too large for the member: an eighth to a quarter of
// its capacity, and at least 1 GiB.
func (m *Member) SizeLimit() uint64 {
	class := 0
	for minCapacity(class+1) <= min(m.Cap, maxCap) {
		class++
	}
	return 1 << 30 << min(class, 32)
}

// location returns the member's domains, up to the finest one that it has.
func (m *Member) location() []string {
	d := m.Domains
	for len(d) > 0 && d[len(d)-1] == "" {
		d = d[:len(d)-1]
	}
	return d
}

// Site returns failure domains as one text, such as "fr/home3".
func Site(domains []string) string { return strings.Trim(strings.Join(domains, "/"), "/") }

func (m *Member) in(path []string) bool {
	return len(m.Domains) >= len(path) && slices.Equal(m.Domains[:len(path)], path)
}

func (m *Member) hasTags(tags []string) bool {
	for _, t := range tags {
		if _, ok := slices.BinarySearch(m.Tags, t); !ok {
			return false
		}
	}
	return true
}

// Policy has the fields of the cluster's policy that affect which members hold a pin.
type Policy struct {
	FillDays    uint64             // number of days in which a member must be able to fetch everything assigned to it, default 30
	Replication pinset.Replication // minimum and maximum number of copies of a pin, default 2..3, or pinset.PerRegion; each pin can override them
}

func (p Policy) withDefaults() Policy {
	if p.FillDays == 0 {
		p.FillDays = 30
	}
	p.Replication = p.Replication.Or(pinset.Replication{Min: 2, Max: 3})
	return p
}

func normalised(in []Member) []Member {
	out := make([]Member, len(in))
	for i, m := range in {
		m.Domains = slices.Clone(m.Domains)
		m.Tags = sortedSet(m.Tags)
		m.Mirrors = sortedSet(m.Mirrors)
		out[i] = m
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

func sortedSet[T cmp.Ordered](in []T) []T {
	out := slices.Clone(in)
	slices.Sort(out)
	return slices.Compact(out)
}

const digestDomain = "pinfold/members/1"

// tuple encodes a member for the digest. The fields of Member follow each other without
// separators:
//
//	ID            length as uvarint, then the bytes
//	Cap, DailyCap 8 bytes each, big-endian, in MiB and MiB per day
//	Domains       number of domains as uvarint, then each domain in the same form
//	              as ID, in the recorded order
//	Tags          same form as Domains, sorted bytewise and without duplicates
//	Mirror        1 byte: bit 0 is set if the member mirrors everything, bit 1 if it
//	              mirrors certain members
//	Mirrors       same form as Tags, only if the member mirrors certain members
//	State         1 byte, 0 for active, 1 for draining, 2 for left
//	Incarnation   8 bytes, big-endian
//	Replaces      same form as ID, only if the member replaces another one
//
// The member must be normalised, so that its tags and mirrors are sorted.
func (m *Member) tuple() []byte {
	b := make([]byte, 0, 128)
	b = appendText(b, string(m.ID))
	b = binary.BigEndian.AppendUint64(b, m.Cap)
	b = binary.BigEndian.AppendUint64(b, m.DailyCap)
	b = appendTexts(b, m.Domains)
	b = appendTexts(b, m.Tags)
	mirror := byte(0)
	if m.Mirror {
		mirror = 1
	}
	if len(m.Mirrors) > 0 {
		b = appendTexts(append(b, mirror|2), m.Mirrors)
	} else {
		b = append(b, mirror)
	}

	b = append(b, byte(m.State))
	b = binary.BigEndian.AppendUint64(b, m.Incarnation)
	if m.placementID() != m.ID {
		b = appendText(b, string(m.Replaces))
	}
	return b
}

func appendTexts[T ~string](b []byte, list []T) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, s := range list {
		b = appendText(b, string(s))
	}
	return b
}

func appendText(b []byte, s string) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

// digest returns a hash with which peers compare their lists of members.
func digest(members []Member) [sha256.Size]byte {
	tuples := make([][]byte, len(members))
	for i := range members {
		tuples[i] = members[i].tuple()
	}

	slices.SortFunc(tuples, bytes.Compare)
	h := sha256.New()
	h.Write([]byte(digestDomain))
	h.Write(binary.AppendUvarint(nil, uint64(len(tuples))))
	for _, t := range tuples {
		h.Write(binary.AppendUvarint(nil, uint64(len(t))))
		h.Write(t)
	}
	return [sha256.Size]byte(h.Sum(nil))
}
