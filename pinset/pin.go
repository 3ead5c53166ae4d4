package pinset

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Limits of the fields of a pin, in bytes. Every peer refuses pins that exceed them.
const (
	MaxName     = 200
	MaxOwner    = 64
	MaxTags     = 32    // maximum number of tags of a pin
	MaxTag      = 64    // maximum length of one tag, in bytes
	MaxInclude  = 64    // maximum number of members in Pin.Include
	MaxOrigins  = 16    // maximum number of addresses in Pin.Origins
	MaxMetadata = 64    // maximum number of entries in Pin.Metadata
	MaxValue    = 16384 // maximum size of an encoded pin, in bytes
	MaxCopies   = 65536
)

// LargeDAG is the size in bytes from which a DAG is not assigned to members that lend
// little disk space. Sizes below it do not influence which members hold a DAG.
const LargeDAG = 1 << 30

// Everywhere is a number of copies that means one on every eligible member.
const Everywhere = -1

// PerRegion is a number of copies that means one in each region. Only policies have it.
const PerRegion = -2

// Mode determines how much of a DAG a pin keeps.
type Mode uint8

const (
	Recursive Mode = iota // keep the whole DAG
	Direct                // only the root block
)

func (m Mode) String() string {
	if m == Direct {
		return "direct"
	}
	return "recursive"
}

func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

func (m *Mode) UnmarshalText(text []byte) (err error) {
	*m, err = ParseMode(string(text))
	return err
}

// ParseMode is the inverse of Mode.String. It also accepts "", which means Recursive.
func ParseMode(s string) (Mode, error) {
	switch s {
	case "", "recursive":
		return Recursive, nil
	case "direct":
		return Direct, nil
	}
	return 0, Invalid("mode %q: want recursive or direct", s)
}

// Replication is the number of copies of a pin. The cluster makes Max copies, and reports
// a pin with fewer than Min as short. If both are 0, the policy of the cluster applies.
type Replication struct{ Min, Max int }

// String returns the numbers of copies in the format that ParseReplication reads.
func (r Replication) String() string {
	switch {
	case r.Max == Everywhere:
		return "all"
	case r.Max == PerRegion:
		return "per-region"
	case r.Min == r.Max:
		return strconv.Itoa(r.Max)
	}
	return fmt.Sprintf("%d..%d", r.Min, r.Max)
}

// ParseReplication parses a text such as "2..3", "2", "all" or "per-region".
func ParseReplication(text string) (r Replication, err error) {
	switch text {
	case "all":
		return Replication{Everywhere, Everywhere}, nil
	case "per-region":
		return Replication{PerRegion, PerRegion}, nil
	}

	low, high, ranged := strings.Cut(text, "..")
	if !ranged {
		high = low
	}
	if r.Min, err = strconv.Atoi(low); err == nil {
		r.Max, err = strconv.Atoi(high)
	}
	if err != nil {
		return Replication{}, Invalid("replication %q: want MIN..MAX as in 2..3, one number, all, or per-region", text)
	}
	return r, r.Validate()
}

// IsDefault reports whether a pin sets no number of copies. The policy of the cluster
// then determines the number.
func (r Replication) IsDefault() bool { return r == Replication{} }

// Or returns the numbers of copies that a pin sets, or the given default if it sets none.
func (r Replication) Or(def Replication) Replication {
	if r.IsDefault() {
		return def
	}
	return r
}

// Complete fills in a missing minimum or maximum with the default, or with the other
// number if the default does not fit.
func (r Replication) Complete(def Replication) Replication {
	if (r.Min == 0) == (r.Max == 0) {
		return r
	}
	given := r.Min + r.Max
	if r.Min == 0 {
		r.Min = def.Min
	} else {
		r.Max = def.Max
	}
	if given == Everywhere || r.Min < 1 || r.Max < r.Min {
		return Replication{given, given}
	}
	return r
}

// Validate returns an error if a pin cannot have this minimum or maximum number of
// copies, or if the minimum exceeds the maximum.
func (r Replication) Validate() error {
	switch {
	case r.IsDefault(), r.Min == Everywhere && r.Max == Everywhere:
		return nil
	case r.Min == PerRegion && r.Max == PerRegion:
		return Invalid("replication per-region: only the policy of the cluster can ask for a copy in each region")
	case r.Min < 1 || r.Max < 1:
		if r.Min == r.Max {
			return Invalid("replication %d: want at least 1, or -1 for every member", r.Min)
		}
		return Invalid("replication %d..%d: want at least 1, or -1 for every member", r.Min, r.Max)
	case r.Min > r.Max:
		return Invalid("replication %d..%d: the minimum is greater than the maximum", r.Min, r.Max)
	case r.Max > MaxCopies:
		return Invalid("replication %d..%d: at most %d copies", r.Min, r.Max, MaxCopies)
	}
	return nil
}

// Pin keeps a CID in the cluster on behalf of one owner.
//
// The struct tags of a field set its names: "cbor" in the value that peers store, "json"
// in the API, and "query" in the parameters of a request. A field with the tag "-" is
// encoded separately, by pinRecord or by PinObject.
//
// A new field stays among the unknown ones, as in omitted.go, and Validate must not look at it. Otherwise, this
// version would refuse deltas that older ones accept. See "How to add an option of a pin" in CONTRIBUTING.md.
type Pin struct {
	CID          cid.Cid           `cbor:"-" json:"-"`                           // CIDv0 or CIDv1, as the user gave it
	Owner        string            `cbor:"-" json:"owner,omitempty"`             // name of the owner; "" is the default owner
	Name         string            `cbor:"name,omitempty" json:"-" query:"name"` // name of the pin for people, at most 200 bytes
	Mode         Mode              `cbor:"-" json:"-" query:"mode"`              // recursive or direct
	Replication  Replication       `cbor:"-" json:"-"`
	Tags         []string          `cbor:"tags,omitempty" json:"tags,omitempty" query:"tags"`          // only members that have all of these tags hold the pin
	Include      []peer.ID         `cbor:"include,omitempty" json:"-" query:"user-allocations"`        // members that always hold the pin
	By           Adders            `cbor:"by,omitempty" json:"-"`                                      // members that have added the pin; no request can set it
	Size         uint64            `cbor:"size,omitempty" json:"size,omitempty"`                       // size in bytes, with repeated blocks counted once; 0 if not known
	Salt         uint8             `cbor:"salt,omitempty" json:"salt,omitempty"`                       // number that influences which members hold the pin; set when the CID is pinned for the first time
	Rescued      bool              `cbor:"rescued,omitempty" json:"rescued,omitempty"`                 // whether a member has pinned the CID without bringing its data, so that nobody may have an original
	PlacementKey PlacementKey      `cbor:"place,omitempty" json:"place,omitempty"`                     // selects the holders in place of CID and salt; all versions of an item have the same one
	Item         ItemID            `cbor:"item,omitempty" json:"item,omitempty"`                       // ID of the item of which the pin is a version; first versions from other programs have none
	Number       uint64            `cbor:"n,omitempty" json:"number,omitempty"`                        // orders the versions of an item; higher than in the version before
	Seen         map[string]uint64 `cbor:"seen,omitempty" json:"seen,omitempty"`                       // for the hash of each member, the highest number of its versions that this one includes
	Origins      []string          `cbor:"origins,omitempty" json:"-" query:"origins"`                 // addresses of peers that have the data, as multiaddresses with /p2p/
	Gateway      string            `cbor:"gateway,omitempty" json:"gateway,omitempty" query:"gateway"` // address of an HTTPS gateway that has the data
	Address      string            `cbor:"addr,omitempty" json:"address,omitempty"`                    // ROOT/PATH, if the user has asked for the pin under an address with a path
	AlsoAt       []string          `cbor:"also,omitempty" json:"also_at,omitempty"`                    // further addresses under which the user has asked for the same CID
	Resolution   *Resolution       `cbor:"res,omitempty" json:"resolution,omitempty"`                  // only in exports: where the address leads
	Linked       string            `cbor:"linked,omitempty" json:"linked,omitempty"`                   // for a folder block that is pinned under its raw CID, the CID by which it is linked
	Metadata     map[string]string `cbor:"meta,omitempty" json:"-" query:"meta-*"`                     // key-value pairs that the user can choose freely
	Priority     Priority          `cbor:"prio,omitempty" json:"priority,omitempty" query:"priority"`  // high, normal or bulk
	Split        bool              `cbor:"split,omitempty" json:"split,omitempty" query:"split"`       // keep the data in parts, on different members
	Raid         Raid              `cbor:"raid,omitempty" json:"raid,omitempty" query:"raid"`          // erasure code of the parts, such as 4+2
	Scale        uint8             `cbor:"scale,omitempty" json:"scale,omitempty"`                     // the parts of a split pin are smaller than usual by the factor 2^(scale-1); 0 if that is not decided yet
	Parts        uint32            `cbor:"parts,omitempty" json:"parts,omitempty"`                     // number of parts of a split pin; 0 until all are made
	Manifest     string            `cbor:"manifest,omitempty" json:"manifest,omitempty"`               // CID of the part that lists the others; "" until all are made
	PartSet      string            `cbor:"partset,omitempty" json:"part_set,omitempty"`                // split pins with the same text and options share the pins of their parts
	Shard        uint8             `cbor:"shard,omitempty" json:"shard,omitempty"`                     // for a shard, its number in the stripe, counted from 1
	Created      time.Time         `cbor:"-" json:"-"`                                                 // when the pin was created, in whole seconds and UTC
	ExpireAt     time.Time         `cbor:"-" json:"-" query:"expire-at"`                               // when the pin expires, in whole seconds and UTC; zero means never

	Notes *Notes `cbor:"notes,omitempty" json:"notes,omitempty"` // what pinfold has recorded for its own use; copies of a pin share it

	Had bool `cbor:"-" json:"had,omitempty"` // only in an export: whether a member has ever had the data

	Uploaded bool `cbor:"-" json:"uploaded,omitempty"` // only in an export: whether the pin came with all its data, although notes.from is empty

	upload string     // the bytes of the field "upload"; see IsUploaded
	extra  cbor.Extra // fields that a newer version of pinfold has added
}

// Key returns the key under which peers store the pin.
func (p Pin) Key() string { return Key(p.CID, p.Owner) }

// ForCID returns a copy of the pin for another CID, with the same owner and options. It is
// an item of its own.
func (p Pin) ForCID(to cid.Cid) Pin {
	p.CID = to
	p.Size = 0
	p.Salt = 0
	p.Created = time.Time{}
	p.Parts = 0
	p.Manifest = ""
	p.PartSet = ""
	p.Gateway = "" // it must not learn a CID that may be private
	p.Address = ""
	p.AlsoAt = nil
	p.Linked = ""
	return p.WithNotes((*Notes).keepForNextVersion).WithUploaded(false).AsNewItem(0)
}

// WithoutFormerMembers returns a copy of the pin that names only members. A new or inherited pin may name no
// others. An existing pin can keep them, because they may return.
func (p Pin) WithoutFormerMembers(isMember func(peer.ID) bool) Pin {
	p.Include = slices.DeleteFunc(slices.Clone(p.Include), func(id peer.ID) bool { return !isMember(id) })
	return p
}

// expiresKey is the key of the expiry time in the result of Pin.NodeMetadata.
const expiresKey = "expires"

// NodeMetadata returns the metadata that this peer stores with the pin in another
// cluster. The expiry time in it is only for display.
func (p Pin) NodeMetadata() map[string]string {
	if p.ExpireAt.IsZero() {
		return p.Metadata
	}
	m := map[string]string{expiresKey: p.ExpireAt.UTC().Format(time.RFC3339)}
	maps.Copy(m, p.Metadata)
	return m
}

// InPlaceOf returns a copy of p that can replace an existing pin of the same CID. The
// copy gets Salt and missing values from the existing pin. Unless p names an item, it stays
// the same version of the same item.
func (p Pin) InPlaceOf(old Pin) Pin {
	if p.Created.IsZero() {
		p.Created = old.Created
	}
	if p.Size == 0 {
		p.Size = old.Size
	}
	if p.PlacementKey == 0 {
		p.PlacementKey = old.PlacementKey
	}
	p = p.withAddressesOf(old)
	if p.Item == 0 && !p.IsDerived() {
		p.Item = old.Item
		p.Number = old.Number
		p.Seen = old.Seen
		if unix(p.Created) != unix(old.Created) {
			p.Item = old.ID()
		}
	}
	if old.Split && p.Manifest == "" { // a split pin never becomes a whole one again
		p.Split = true
		p.Raid = old.Raid
		p.Scale = cmp.Or(old.Scale, p.Scale)
		p.Parts = old.Parts
		p.Manifest = old.Manifest
		if old.PartSet != "" || old.Manifest != "" {
			p.PartSet = old.PartSet
		}
	}

	p.Rescued = old.Rescued || p.Rescued && p.IsDerived() // a user's pin keeps its value; a derived pin can be shared with a rescued version
	p.Salt = old.Salt
	p.extra = p.extraInPlaceOf(old)
	p.upload = cmp.Or(p.upload, old.upload)
	if old.IsUploaded() && !p.IsUploaded() {
		p = p.WithUploaded(true)
	}
	return p.AddedBy(old.By)
}

// Expired reports whether the pin's expiry time has been reached.
func (p Pin) Expired(now time.Time) bool {
	return !p.ExpireAt.IsZero() && !now.Before(p.ExpireAt)
}

// FreshTime is the age below which a removed copy can be fresh trash, which a holder deletes early if
// it needs the space. Older copies stay in the trash for the full time.
const FreshTime = 24 * time.Hour

// UndoNote tells users how long they can undo the removal of a pin for which IsNewRescue is true.
const UndoNote = "You can usually undo this for 7 days, or for one hour if the space is needed."

// IsNewRescue reports whether the pin has Rescued set, and is younger than FreshTime. If it is
// removed now, its data may leave the trash early, although nobody may have an original.
func (p Pin) IsNewRescue(now time.Time) bool { return p.Rescued && now.Sub(p.Created) < FreshTime }

// Validate returns an error of KindInvalid if a field of the pin is out of range.
func (p Pin) Validate() error {
	if !p.CID.Defined() {
		return Invalid("cid: missing")
	}
	if err := ValidateOwner(p.Owner); err != nil {
		return err
	}
	if err := text("name", p.Name, MaxName); err != nil {
		return err
	}
	if p.Mode > Direct {
		return Invalid("mode %d: want recursive or direct", p.Mode)
	}
	if p.Priority > PriorityBulk {
		return Invalid("priority %d: want high, normal or bulk", p.Priority)
	}
	if err := p.Replication.Validate(); err != nil {
		return err
	}
	if err := p.validateSplit(); err != nil {
		return err
	}
	if err := p.validateAddress(); err != nil {
		return err
	}
	if err := ValidateTags(p.Tags); err != nil {
		return err
	}
	if len(p.Include) > MaxInclude || len(p.Origins) > MaxOrigins || len(p.Metadata) > MaxMetadata {
		return Invalid("pin %s has %d named members, %d origins and %d metadata entries, but the limits are %d, %d and %d",
			p.CID, len(p.Include), len(p.Origins), len(p.Metadata), MaxInclude, MaxOrigins, MaxMetadata)
	}
	if !slices.IsSorted(p.Include) || hasRepeats(p.Include) {
		return Invalid("pin %s: named members must be sorted and distinct", p.CID)
	}
	if !slices.IsSorted(p.By) || hasRepeats(p.By) {
		return Invalid("pin %s: the members that have added it must be sorted and distinct", p.CID)
	}

	for k, v := range p.Metadata {
		if err := text("metadata key", k, MaxName); err != nil {
			return err
		}
		if !utf8.ValidString(v) {
			return Invalid("the value of metadata %q is not valid UTF-8", k)
		}
	}

	for _, o := range p.Origins {
		if err := text("origin", o, 512); err != nil {
			return err
		}
	}
	return text("gateway", p.Gateway, 512)
}

// Normalise sorts lists and rounds times. Call it before Validate on pins from users.
func (p *Pin) Normalise() {
	p.Split = p.Split || p.Raid != 0 && p.Shard == 0
	p.Tags = sortedSet(p.Tags)
	p.Include = sortedSet(p.Include)
	p.Created = p.Created.UTC().Truncate(time.Second)
	p.ExpireAt = p.ExpireAt.UTC().Truncate(time.Second)
}

// ValidateTags returns an error if tags are invalid, unsorted or repeated.
func ValidateTags(tags []string) error {
	if len(tags) > MaxTags {
		return Invalid("%d tags are too many: use at most %d", len(tags), MaxTags)
	}
	for _, t := range tags {
		if err := text("tag", t, MaxTag); err != nil {
			return err
		}
		if t == "" || strings.ContainsAny(t, " \t\n,") {
			return Invalid("tag %q: tags cannot be empty or contain spaces or commas", t)
		}
	}

	if !slices.IsSorted(tags) || hasRepeats(tags) {
		return Invalid("tags %q must be sorted and distinct", tags)
	}
	return nil
}

// AtMostLetters tells people a limit in bytes.
func AtMostLetters(bytes int) string {
	return fmt.Sprintf("at most %d letters, or fewer with accents or in other scripts", bytes)
}

func text(field, s string, limit int) error {
	if len(s) > limit {
		return Invalid("the %s is too long: want %s", field, AtMostLetters(limit))
	}
	if !utf8.ValidString(s) {
		return Invalid("%s %q is not valid UTF-8", field, s)
	}
	return nil
}

func sortedSet[T cmp.Ordered](in []T) []T {
	if len(in) == 0 {
		return nil
	}
	out := slices.Clone(in)
	slices.Sort(out)
	return slices.Compact(out)
}

func hasRepeats[T comparable](sorted []T) bool {
	return len(slices.Compact(slices.Clone(sorted))) != len(sorted)
}

// PlacementKey is the key by which the allocation chooses the holders of a pin. Pins with the same placement key
// and options have the same holders. Zero means that the key comes from the CID and the salt.
type PlacementKey uint64

// MarshalText returns 16 hexadecimal digits, because JavaScript would round a number.
func (p PlacementKey) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%016x", uint64(p)), nil }

func (p *PlacementKey) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 16, 64)
	*p = PlacementKey(n)
	if err != nil {
		return Invalid("place %q: want 16 hexadecimal digits", text)
	}
	return nil
}

// Priority decides which pins a member fetches first. It does not affect the allocation.
type Priority uint8

const (
	PriorityNormal Priority = iota
	PriorityHigh            // fetched before all other pins
	PriorityBulk            // usually fetched after all other pins
)

func (p Priority) String() string {
	return [...]string{PriorityNormal: "normal", PriorityHigh: "high", PriorityBulk: "bulk"}[p]
}

// ParsePriority is the inverse of Priority.String. Also, "" means PriorityNormal.
func ParsePriority(s string) (Priority, error) {
	for _, p := range []Priority{PriorityNormal, PriorityHigh, PriorityBulk} {
		if s == p.String() {
			return p, nil
		}
	}
	if s == "" {
		return PriorityNormal, nil
	}
	return 0, Invalid("priority %q: want high, normal or bulk", s)
}

func (p Priority) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

func (p *Priority) UnmarshalText(text []byte) (err error) {
	*p, err = ParsePriority(string(text))
	return err
}

// Before reports whether p is a higher priority than the argument.
func (p Priority) Before(other Priority) bool {
	rank := [...]int{PriorityHigh: 0, PriorityNormal: 1, PriorityBulk: 2}
	return rank[p] < rank[other]
}

// Removal is a request to remove one owner's pin of a CID.
type Removal struct {
	CID   cid.Cid
	Owner string
	// Batch is the number of pins that the caller is about to remove, if there are
	// several. The limit on mass removal is checked for all of them at once.
	Batch uint64
	Force bool // remove the pin even if that exceeds the limit on mass removal, or if it is in conflict
	// AllVersions says that the user has agreed to remove all versions of the item. The pin is
	// then removed even if it is in conflict; see Item.IsInConflict.
	AllVersions bool
	// ReplacedBy is the CID of the pin that replaces the removed one, or undefined. The
	// removal fails if somebody has changed one of them in the meantime.
	ReplacedBy cid.Cid
	Replaced   ChangeID // change that added the new pin

	OnlyDirect bool // fail with ErrRecursive if the pin is recursive
	IfReplaced bool // remove the pin only if it still has Notes.ReplacedBy; the error then has KindConflict
}
