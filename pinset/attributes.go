package pinset

import (
	"bytes"
	"cmp"
	"io/fs"
	"time"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

const attributesField = "attrs" // newer than version 1 of the format, like omittedField

// Attributes are the permissions and the date of a single file. They are in its pin, so that it has the
// same CID as with `ipfs add`. A zero value means that none was stored.
type Attributes struct {
	Mode    fs.FileMode
	ModTime time.Time
}

// attributesRecord names its CID, as omittedRecord does.
type attributesRecord struct {
	CID     []byte `cbor:"cid"`
	Mode    uint32 `cbor:"mode,omitempty"`
	Seconds int64  `cbor:"mtime,omitempty"`
	Nanos   uint32 `cbor:"nsecs,omitempty"`
}

// Attributes returns what the pin says about its root.
func (p Pin) Attributes() (a Attributes) {
	var r attributesRecord
	raw, exists := p.extra[attributesField]
	if !exists || cbor.Unmarshal(raw, &r) != nil || !bytes.Equal(r.CID, V1(p.CID).Bytes()) {
		return a
	}

	a.Mode = fs.FileMode(r.Mode).Perm()
	if t := time.Unix(r.Seconds, int64(r.Nanos)).UTC(); r.Seconds != 0 && t.Year() > 0 && t.Year() < 10000 { // JSON has no other years
		a.ModTime = t
	}
	return a
}

// WithAttributes returns a copy of p with those attributes that a has. Set the CID first.
func (p Pin) WithAttributes(a Attributes) Pin {
	if a == (Attributes{}) || p.IsPrivate() {
		return p
	}

	old := p.Attributes()
	r := attributesRecord{CID: V1(p.CID).Bytes(), Mode: uint32(cmp.Or(a.Mode, old.Mode).Perm())}
	if t := cmp.Or(a.ModTime, old.ModTime); !t.IsZero() {
		r.Seconds, r.Nanos = t.Unix(), uint32(t.Nanosecond())
	}
	raw, _ := cbor.Marshal(r) // cannot fail for bytes and numbers
	p.extra = withField(p.extra, attributesField, raw)
	return p
}

// AttributesOf returns the attributes of data that has several pins. Nobody may read it whom one of them keeps out.
func AttributesOf(pins []Pin) (all Attributes) {
	for _, p := range pins {
		a := p.Attributes()
		all.ModTime = cmp.Or(all.ModTime, a.ModTime)
		if a.Mode != 0 {
			all.Mode = cmp.Or(all.Mode, a.Mode) & (a.Mode | 0o700)
		}
	}
	return all
}
