package pinset

import (
	"bytes"

	"github.com/pinfold/pinfold/internal/cbor"
)

const rewrittenField = "rewritten" // newer than version 1 of the format, and names its CID, like omittedField

// IsRewritten reports whether a version has replaced one with its number, from which a path was withdrawn.
func (p Pin) IsRewritten() bool {
	var named []byte
	return cbor.Unmarshal(p.extra[rewrittenField], &named) == nil && bytes.Equal(named, V1(p.CID).Bytes())
}

// AsRewritten returns a copy of p for which IsRewritten is true. Set the CID first.
func (p Pin) AsRewritten() Pin {
	raw, _ := cbor.Marshal(V1(p.CID).Bytes()) // cannot fail for bytes
	p.extra = withField(p.extra, rewrittenField, raw)
	return p
}
