package pinset

import (
	"bytes"
	"math"
	"slices"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

const (
	changedField = "changed" // newer than version 1 of the format, like omittedField
	maxChanged   = 4 << 10   // bytes for the paths, which leaves room for the rest of the pin
)

// Changed lists the files of a version that changed while they were read. Each can be a mix of old and new.
type Changed struct {
	Paths   []string // in the version; "" if the version is that file
	Unnamed int      // number of further files, whose paths did not fit into the pin
}

// Equal reports whether two lists are the same.
func (c Changed) Equal(other Changed) bool {
	return c.Unnamed == other.Unnamed && slices.Equal(c.Paths, other.Paths)
}

// changedRecord names its CID, as omittedRecord does. A path need not be valid UTF-8.
type changedRecord struct {
	CID     []byte   `cbor:"cid"`
	Paths   [][]byte `cbor:"paths,omitempty"`
	Unnamed uint64   `cbor:"more,omitempty"`
}

// ChangedFiles returns the files that changed while this version was made.
func (p Pin) ChangedFiles() (c Changed) {
	var r changedRecord
	raw, exists := p.extra[changedField]
	if !exists || cbor.Unmarshal(raw, &r) != nil || !bytes.Equal(r.CID, V1(p.CID).Bytes()) {
		return c
	}

	for _, path := range r.Paths {
		c.Paths = append(c.Paths, string(path))
	}
	c.Unnamed = int(min(r.Unnamed, math.MaxInt32))
	return c
}

// WithChanged returns a copy of p with another result of ChangedFiles. A private pin keeps only the number. Set the CID first.
func (p Pin) WithChanged(c Changed) Pin {
	if p.IsPrivate() {
		c = Changed{Unnamed: c.Unnamed + len(c.Paths)}
	}
	if p.ChangedFiles().Equal(c) {
		return p
	}

	r := changedRecord{CID: V1(p.CID).Bytes(), Unnamed: uint64(c.Unnamed)}
	size := 0
	for _, path := range slices.Compact(slices.Sorted(slices.Values(c.Paths))) {
		size += len(path) + 3 // with its length
		if size > maxChanged {
			r.Unnamed++
		} else {
			r.Paths = append(r.Paths, []byte(path))
		}
	}

	raw, _ := cbor.Marshal(r) // cannot fail for bytes and a number
	p.extra = withField(p.extra, changedField, raw)
	return p
}
