package pinset

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
)

// A pin that is too large for the members is split. Such a pin, the parent, has no holders
// itself. Its data is in parts, each of which is an ordinary recursive pin.

// MaxScale is the highest value of Pin.Scale.
const MaxScale = 11

// MaxShards is the maximum number of shards in a stripe.
const MaxShards = 32

// Raid is an erasure code: the number of data shards in a stripe times 256, plus the number of
// parity shards. Zero means no code.
type Raid uint16

// UsualRaid is 4+2, the code for which pinfold shows the capacity.
const UsualRaid Raid = 4<<8 | 2

// Data returns the number of data shards in a stripe. Any that many shards rebuild the others.
func (r Raid) Data() int { return int(r >> 8) }

// Parity returns the number of parity shards in a stripe.
func (r Raid) Parity() int { return int(r & 0xff) }

// Shards returns the number of all shards in a stripe.
func (r Raid) Shards() int { return r.Data() + r.Parity() }

func (r Raid) String() string { return fmt.Sprintf("%d+%d", r.Data(), r.Parity()) }

func (r Raid) isValid() bool { return r.Data() >= 2 && r.Parity() >= 1 && r.Shards() <= MaxShards }

func (r Raid) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText reads a text such as "4+2". It also accepts a space, to which URLs decode a plus.
func (r *Raid) UnmarshalText(text []byte) error {
	first, second, _ := strings.Cut(strings.Replace(string(text), " ", "+", 1), "+")
	data, err := strconv.ParseUint(first, 10, 8)
	parity, err2 := strconv.ParseUint(second, 10, 8)
	if *r = Raid(data<<8 | parity); err != nil || err2 != nil || *r != 0 && !r.isValid() {
		return Invalid("erasure code %q: want DATA+PARITY as in 4+2, with at least 2+1 and at most %d shards", text, MaxShards)
	}
	return nil
}

// UnfinishedSuffix ends the title of a placeholder. It is never stored.
const UnfinishedSuffix = " (unfinished)"

// Title returns the name under which people see a pin. It can be "".
func (p Pin) Title() string {
	if p.IsPlaceholder() {
		return strings.TrimSpace(p.Name + UnfinishedSuffix)
	}
	if p.Name == "" && p.IsAlias() {
		return p.Address
	}
	return p.Name
}

// PlainCopies returns the options for data that belongs to a pin, but is kept without its erasure
// code. Such data survives the same losses as the stripes.
func (p Pin) PlainCopies() (_ Replication, include []peer.ID) {
	if p.Raid == 0 {
		return p.Replication, p.Include
	}
	copies := p.Raid.Parity() + 1
	return Replication{Min: copies, Max: copies}, nil
}

// OwnerOfParts returns the owner of a split pin's parts. With a PartSet, the owner can also have
// the parts of other versions, so only the manifest tells which belong to this pin. The owner
// depends on the options that parts copy, so versions never disagree about a pin that they share.
func (p Pin) OwnerOfParts() string {
	if p.PartSet == "" {
		sum := sha256.Sum256([]byte(p.Key() + " " + p.Manifest))
		return partOwnerPrefix(p.CID) + hex.EncodeToString(sum[:10])
	}
	options := fmt.Appendf(nil, "%d %d %d %d", p.Replication.Min, p.Replication.Max, p.Raid, p.Priority)
	for _, tag := range p.Tags {
		options = fmt.Appendf(options, " %s", tag)
	}
	for _, id := range p.Include {
		options = fmt.Appendf(options, ",%s", id)
	}
	return fmt.Sprintf("%s%.8x.%.8x", PartOwner, sha256.Sum256([]byte(p.PartSet)), sha256.Sum256(options))
}

// SetOfOwner returns what the owners of all parts with the same PartSet have in common. isShared is
// false for the owner of a split pin without a PartSet, which is a set of its own.
func SetOfOwner(owner string) (set string, isShared bool) {
	set, _, isShared = strings.Cut(owner, ".")
	return set, isShared
}

// UnneededPart is the pin of a part that no finished split pin is known to need.
type UnneededPart struct {
	CID   cid.Cid
	Owner string
	Root  string // see Notes.Root; can be ""

	// Held is true if a split pin may need the part: it is unfinished, or its manifest cannot be read.
	Held bool
	// Replaced is true if the split pins that need the part have a pin of it with other options.
	Replaced bool
}

// BelongsTo reports whether the part was made for a split pin of a CID that had no PartSet.
func (u UnneededPart) BelongsTo(k cid.Cid) bool {
	return strings.HasPrefix(u.Owner, partOwnerPrefix(k))
}

// partOwnerPrefix returns how the owners of all parts of a CID begin, if its split pin has no
// PartSet. It tells which data parts contain when their split pin is gone.
func partOwnerPrefix(k cid.Cid) string {
	sum := sha256.Sum256(k.Hash())
	return PartOwner + hex.EncodeToString(sum[:6])
}

func (p Pin) validateSplit() error {
	var err error
	if p.Manifest != "" {
		_, err = cid.Decode(p.Manifest)
	}

	switch {
	case p.Split && (p.Mode == Direct || p.IsPart()):
		return Invalid("pin %s: only a recursive pin can be split", p.CID)
	case p.Raid != 0 && !p.Raid.isValid(), int(p.Shard) > p.Raid.Shards(), p.Shard > 0 && !p.IsPart(), p.Raid != 0 && p.Shard == 0 && !p.Split:
		return Invalid("pin %s: invalid shard %d of the code %s", p.CID, p.Shard, p.Raid)
	case err != nil, p.Scale > MaxScale, (p.Manifest == "") != (p.Parts == 0), !p.Split && (p.Scale > 0 || p.Parts > 0):
		return Invalid("pin %s: the description of its parts is invalid", p.CID)
	}
	return text("part set", p.PartSet, MaxOwner)
}

// SplitStatus describes the copies of a split pin's parts, according to the members' reports.
type SplitStatus struct {
	Raid     Raid `json:"raid,omitempty"`
	Parts    int  `json:"parts"`    // number of parts in the pinset
	Complete bool `json:"complete"` // whether all parts are made and in the pinset

	// Gaps is the number of parts of which the members have found only some blocks, or none. The other
	// fields describe what exists.
	Gaps    int       `json:"gaps,omitempty"`
	Lacking []PartGap `json:"-"` // these parts

	Bytes uint64 `json:"bytes"` // total size of the parts, with parity; each counts once
	// ByCopies[n] is the part of Bytes that has exactly n copies. A stripe that survives the loss
	// of n-1 members has n copies.
	ByCopies    []uint64 `json:"bytes_by_copies"`
	Unreachable uint64   `json:"unreachable_bytes"` // the part of Bytes that the members who are online cannot provide

	Copies  int          `json:"copies"` // copies of the worst part or stripe; 0 unless the split pin is complete
	Short   int          `json:"short"`  // number of copies that the worst part or stripe lacks
	Members []SplitShare `json:"members"`

	Online int       `json:"copies_online"`   // like Copies, but only on the members who are online
	Whole  []peer.ID `json:"whole,omitempty"` // members that have a whole copy, too; the other fields do not count it

	OneHousehold bool `json:"one_household,omitempty"` // whether the loss of one household would lose a part or a stripe

	Shortage Reason `json:"-"` // why too few members may hold a part

	Each []PartCopies `json:"-"` // all parts, in no particular order

	// Thin contains the parts that have too few copies or none online, with their number of
	// copies. For a stripe, it contains all shards that no member who is online has.
	Thin map[cid.Cid]int `json:"-"`
}

// PartGap is a DAG that no member has ever had completely.
type PartGap struct {
	CID     cid.Cid
	Remnant cid.Cid // its largest remnant; undefined if not even its first block was found

	Refusers []peer.ID // holders that refuse to search for the rest; nil if one of the holders searches
	Reasons  []Reason  // one for each of the Refusers
}

// WhyRefusesGap returns the reason of one of the RefusersOfGaps.
func (a *SplitStatus) WhyRefusesGap(id peer.ID) Reason {
	for _, gap := range a.Lacking {
		if i := slices.Index(gap.Refusers, id); i >= 0 {
			return gap.Reasons[i]
		}
	}
	return NoReason
}

// RefusersOfGaps returns the Refusers of all gaps, sorted.
func (a *SplitStatus) RefusersOfGaps() (ids []peer.ID) {
	for _, gap := range a.Lacking {
		ids = append(ids, gap.Refusers...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// SplitShare is what one member has of a split pin, in bytes.
type SplitShare struct {
	Peer    peer.ID `json:"peer"`
	Name    string  `json:"name"`
	Held    uint64  `json:"held"`
	Missing uint64  `json:"missing"`          // parts that the member should hold and has not reported yet, without the refused ones
	Refused uint64  `json:"refused"`          // parts that the member should hold, but refuses
	Reason  Reason  `json:"reason,omitempty"` // why the member lacks parts
	Awaited bool    `json:"-"`                // whether the member is a named or drawn holder of a missing part
	Offline bool    `json:"offline,omitempty"`

	DiskAway bool `json:"disk_away,omitempty"` // whether the member reports that its IPFS node or its disk does not work
}

// PartCopies says how safe the blocks of one part are.
type PartCopies struct {
	CID       cid.Cid
	Size      uint64
	Shard     uint8
	IsSubtree bool      // whether the CID is that of a hole, and so belongs to the DAG itself
	Holders   []peer.ID // members that have reported the part
	Copies    int       // number of members that must be lost to lose the blocks
	Online    int       // like Copies, but only on the members who are online
	Want      int
}

// Handover says how far the members are with fetching the parts of data that a user adds.
type Handover struct {
	Bytes    uint64   `json:"bytes"`               // size of the parts that have arrived, without parity and index
	WaitsFor []string `json:"waits_for,omitempty"` // names of the members that have to fetch a part before the next ones can follow
}
