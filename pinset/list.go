package pinset

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Order is the sort order of a list of pins. Pins that compare equal are sorted by key.
type Order uint8

const (
	ByCID  Order = iota // sort by CID in base32, then by owner
	ByName              // sort by name, compared as bytes
	ByDate              // sort by time of creation, the latest first
)

func (o Order) String() string { return [...]string{"cid", "name", "date"}[min(o, ByDate)] }

// ParseOrder is the inverse of Order.String.
func ParseOrder(text string) (Order, error) {
	for o := ByCID; o <= ByDate; o++ {
		if o.String() == text {
			return o, nil
		}
	}
	return 0, Invalid("sort order %q: want cid, name or date", text)
}

// PinKind is a group of pins that a query can select.
type PinKind uint8

const (
	ListedPins   PinKind = iota // the pins that users see, which are all but the derived ones
	ExpiringPins                // pins with an expiry time, also derived ones
	SplitPins                   // split pins and parts
	RemnantPins                 // remnants
	AddressPins                 // pins that have an Address, without derived ones
	PathPins                    // targets and folder pins
	RulePins                    // the pins of all rules
	ReplacedPins                // pins that wait for their successor; see Notes.ReplacedBy
	DropPins                    // pins that wait in an inbox; see Drop
)

// Includes reports whether a pin is of this kind.
func (k PinKind) Includes(p *Pin) bool {
	switch k {
	case ExpiringPins:
		return !p.ExpireAt.IsZero()
	case SplitPins:
		return p.IsSplit() || p.IsPart()
	case RemnantPins:
		return p.IsRemnant()
	case ReplacedPins:
		return p.ReplacedBy() != ""
	case DropPins:
		return p.Drop().For != 0 && p.Type().Listed()
	case RulePins:
		return PurposeOf(p.Owner) == PurposeRule
	case PathPins:
		return p.Type().Quota() == FamilysQuota
	case AddressPins:
		return p.Address != "" && !p.IsDerived()
	}
	return p.Type().Listed()
}

// HasAny reports whether the pinset has a pin of a kind. It reads no other pins. After an error, it returns true.
func HasAny(ctx context.Context, state PinFinder, kind PinKind) bool {
	for range state.QueryPins(ctx, PinQuery{Kind: kind}) {
		return true
	}
	return false
}

// PinQuery selects and sorts pins. The zero PinQuery selects all pins, sorted by CID.
type PinQuery struct {
	Name    string // name of the pin, or the beginning of the name followed by "*", as in "holiday*"; "" selects every name
	Prefix  string // text with which the name of the pin must begin
	Owner   string // owner of the pins, where "" is the default owner; used only if Owned is set
	Owned   bool
	Item    ItemID // ID of the pin's item; 0 selects every item
	Address string // see Pin.HasAddress; "" selects every pin
	Family  string // see FamilyOf; only with AddressPins and PathPins; "" selects every family
	Kind    PinKind
	Tags    []string // tags that the pin must have
	Since   time.Time
	Before  time.Time // select pins that were created at or after Since, and earlier than Before; a zero time sets no limit

	Order Order
	After Cursor // start after this position of the list; zero means the beginning
	Sized bool   // fill in the sizes that members have published
}

// Match reports whether the query selects a pin. It ignores the field After. Only a query for
// their owner or their kind selects derived pins.
func (q *PinQuery) Match(p *Pin) bool {
	if q.Owned && p.Owner != q.Owner || !strings.HasPrefix(p.Name, q.Prefix) {
		return false
	}
	if q.Item != 0 && p.ID() != q.Item {
		return false
	}
	if q.Address != "" && !p.HasAddress(q.Address) {
		return false
	}
	if q.Family != "" && FamilyOf(p.Owner) != q.Family {
		return false
	}
	if anyKind := q.Owned && q.Kind == ListedPins; !anyKind && !q.Kind.Includes(p) {
		return false
	}
	if begin, open := strings.CutSuffix(q.Name, "*"); open && !strings.HasPrefix(p.Name, begin) || !open && q.Name != "" && p.Name != q.Name {
		return false
	}

	made := time.Unix(unix(p.Created), 0) // a pin without a date counts as created in 1970
	if !q.Since.IsZero() && made.Before(q.Since) || !q.Before.IsZero() && !made.Before(q.Before) {
		return false
	}
	return !slices.ContainsFunc(q.Tags, func(tag string) bool { return !slices.Contains(p.Tags, tag) })
}

// Cursor is a position in a list, after a pin. It stays valid if the pin is removed.
type Cursor struct {
	Order   Order
	Name    string // name of the pin, set only for ByName
	Created int64  // creation time of the pin in Unix seconds, set only for ByDate
	Key     string // key of the pin; "" means the beginning of the list
}

// CursorAt returns the position right after a pin.
func CursorAt(o Order, p *Pin) Cursor {
	c := Cursor{Order: o, Key: p.Key()}
	switch o {
	case ByName:
		c.Name = p.Name
	case ByDate:
		c.Created = unix(p.Created)
	}
	return c
}

// Compare returns -1 if c comes before o in a list, 0 if they are equal, and 1 otherwise.
func (c Cursor) Compare(o Cursor) int {
	switch {
	case c.Name != o.Name:
		return strings.Compare(c.Name, o.Name)
	case c.Created > o.Created:
		return -1
	case c.Created < o.Created:
		return 1
	}
	return strings.Compare(c.Key, o.Key)
}

// IsZero reports whether the cursor is the beginning of a list.
func (c Cursor) IsZero() bool { return c == Cursor{} }

// cursorRecord is the encoding of a cursor. Clients treat it as opaque.
type cursorRecord struct {
	Order   uint64 `cbor:"o,omitempty"`
	Name    string `cbor:"n,omitempty"`
	Created int64  `cbor:"t,omitempty"`
	Key     string `cbor:"k"`
}

// String encodes the cursor as text that ParseCursor can read.
func (c Cursor) String() string {
	if c.IsZero() {
		return ""
	}
	b, err := cbor.Marshal(cursorRecord{uint64(c.Order), c.Name, c.Created, c.Key})
	if err != nil {
		return "" // cannot happen, because the record contains only strings and numbers
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParseCursor is the inverse of Cursor.String. Its errors have KindInvalid.
func ParseCursor(text string) (Cursor, error) {
	if text == "" {
		return Cursor{}, nil
	}
	var r cursorRecord
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err == nil {
		if err = cbor.Check(b); err == nil {
			err = cbor.Unmarshal(b, &r)
		}
	}
	if err == nil && r.Order > uint64(ByDate) {
		err = fmt.Errorf("unknown sort order %d", r.Order)
	}
	if err == nil {
		_, _, err = ParseKey(r.Key)
	}
	if err != nil {
		return Cursor{}, Invalid("cursor %q: it does not come from a list of items: %v", text, err).WithHint("start again without a cursor")
	}
	return Cursor{Order(r.Order), r.Name, r.Created, r.Key}, nil
}
