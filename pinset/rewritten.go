package pinset

import (
	"bytes"
	"slices"

	"github.com/pinfold/pinfold/internal/cbor"
)

const rewrittenField = "rewritten" // newer than version 1 of the format, and names its CID, like omittedField

// IsRewritten reports whether a withdrawal has cleared a version of a path: it has replaced one with its
// number, or it was the newest version then.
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

// NewestCleared returns the newest of some versions that was made with knowledge of the last withdrawal.
// A member that was offline then can have made a newer one that still has the path. The versions begin
// with the oldest, and there is at least one.
func NewestCleared(versions []Pin) Pin {
	newest := len(versions) - 1
	for i, cleared := range slices.Backward(versions) {
		if cleared.IsRewritten() {
			for newest > i && !versions[newest].Includes(cleared) {
				newest--
			}
			break
		}
	}
	return versions[newest]
}
