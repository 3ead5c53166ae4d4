package pinset

import (
	"bytes"
	"maps"
	"math"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// omittedField is newer than version 1 of the format, which accepts any value in it. So it stays among
// the unknown fields of a pin, as bytes. That also keeps it out of exports.
const omittedField = "omitted"

// omittedRecord names its CID, because members of version 1 pass the field on to later versions.
type omittedRecord struct {
	CID     []byte `cbor:"cid"`
	Entries uint64 `cbor:"n"`
}

// Omitted returns how many entries of a followed folder could not be read properly when this version
// was made. It returns 0 if the pin does not say.
func (p Pin) Omitted() int {
	raw, exists := p.extra[omittedField]
	if !exists {
		return 0
	}

	var r omittedRecord
	if cbor.Unmarshal(raw, &r) != nil || !bytes.Equal(r.CID, V1(p.CID).Bytes()) {
		return 0
	}
	return int(min(r.Entries, math.MaxInt32))
}

// WithOmitted returns a copy of p for which Omitted returns n. Set the CID first.
func (p Pin) WithOmitted(n int) Pin {
	if p.Omitted() == n {
		return p
	}
	raw, _ := cbor.Marshal(omittedRecord{V1(p.CID).Bytes(), uint64(n)}) // cannot fail for bytes and a number
	p.extra = withField(p.extra, omittedField, raw)
	return p
}

// extraInPlaceOf returns the unknown fields of old, with p's values of those that this version knows.
func (p Pin) extraInPlaceOf(old Pin) cbor.Extra {
	extra := old.extra
	for _, name := range []string{omittedField, changedField, viaField, rewrittenField, withdrawnField, withdrawalField, publicField, attributesField, dropField, diskField, hiddenField, privateField} {
		if raw, exists := p.extra[name]; exists {
			extra = withField(extra, name, raw)
		}
	}
	return extra
}

// withField does not change its argument, because copies of a pin share it.
func withField(extra cbor.Extra, name string, value cbor.RawMessage) cbor.Extra {
	out := cbor.Extra{}
	maps.Copy(out, extra)
	out[name] = value
	return out
}
