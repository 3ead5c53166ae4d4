package pinset

import (
	"bytes"
	"maps"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// These fields are newer than version 1 of the format, and name their CID, like omittedField.
const (
	rewrittenField = "rewritten"
	withdrawnField = "withdrawn"

	withdrawalField = "withdrawal" // names the CID of the replacement
)

// IsRewritten reports whether a version has replaced one with its number, from which a path was withdrawn.
func (p Pin) IsRewritten() bool { return p.namesCIDIn(rewrittenField) }

// AsRewritten returns a copy of p for which IsRewritten is true. Set the CID first.
func (p Pin) AsRewritten() Pin { return p.withCIDIn(rewrittenField) }

func (p Pin) namesCIDIn(field string) bool {
	var named []byte
	return cbor.Unmarshal(p.extra[field], &named) == nil && bytes.Equal(named, V1(p.CID).Bytes())
}

func (p Pin) withCIDIn(field string) Pin {
	raw, _ := cbor.Marshal(V1(p.CID).Bytes()) // cannot fail for bytes
	p.extra = withField(p.extra, field, raw)
	return p
}

type withdrawnRecord struct {
	CID   []byte   `cbor:"cid"`
	Paths [][]byte `cbor:"paths"`
}

// Withdrawn returns the paths that were withdrawn while this version was the newest one. A member that was
// offline then can have made versions that do not include this one, and still have the paths.
func (p Pin) Withdrawn() (paths []string) {
	var r withdrawnRecord
	if cbor.Unmarshal(p.extra[withdrawnField], &r) != nil || !bytes.Equal(r.CID, V1(p.CID).Bytes()) {
		return nil
	}
	for _, path := range r.Paths {
		paths = append(paths, string(path))
	}
	return paths
}

// WithWithdrawn returns a copy of p whose Withdrawn also has some paths. The oldest ones give way if they do
// not all fit into the pin, and a private pin takes none. Set the CID first.
func (p Pin) WithWithdrawn(more ...string) Pin {
	r := withdrawnRecord{CID: V1(p.CID).Bytes()}
	size := 0
	for _, path := range slices.Backward(append(p.Withdrawn(), more...)) {
		size += len(path)
		if size <= maxChanged {
			r.Paths = slices.Insert(r.Paths, 0, []byte(path))
		}
	}

	if len(r.Paths) > 0 && !p.IsPrivate() {
		raw, _ := cbor.Marshal(r) // cannot fail for bytes
		p.extra = withField(p.extra, withdrawnField, raw)
	}
	return p
}

// WithoutWithdrawn returns a copy of p whose Withdrawn lacks some paths.
func (p Pin) WithoutWithdrawn(goes func(path string) bool) Pin {
	paths := p.Withdrawn()
	if !slices.ContainsFunc(paths, goes) {
		return p
	}
	p.extra = maps.Clone(p.extra)
	delete(p.extra, withdrawnField)
	return p.WithWithdrawn(slices.DeleteFunc(paths, goes)...)
}

// Withdrawal returns the ID of the withdrawal because of which a version has a replacement, or "".
func (p Pin) Withdrawal() string {
	var named []string
	if cbor.Unmarshal(p.extra[withdrawalField], &named) != nil || len(named) != 2 || named[0] != p.ReplacedBy() {
		return ""
	}
	return named[1]
}

// ReplacedBecauseOf returns p with the values for ReplacedBy and Withdrawal.
func (p Pin) ReplacedBecauseOf(withdrawal string, by cid.Cid) Pin {
	raw, _ := cbor.Marshal([]string{by.String(), withdrawal}) // cannot fail for strings
	p.extra = withField(p.extra, withdrawalField, raw)
	return p.WithNotes(func(n *Notes) { n.ReplacedBy = by.String() })
}

// NewestCleared returns the newest of some versions that was made with knowledge of the last withdrawal.
// The versions begin with the oldest, and there is at least one.
func NewestCleared(versions []Pin) Pin {
	newest := len(versions) - 1
	for i, cleared := range slices.Backward(versions) {
		if len(cleared.Withdrawn()) > 0 {
			for newest > i && !versions[newest].Includes(cleared) {
				newest--
			}
			break
		}
	}
	return versions[newest]
}

// MissedWithdrawals returns the withdrawn paths of which a side of a conflict does not know.
func (it Item) MissedWithdrawals() (paths []string) {
	for _, v := range it.Versions {
		hasMissed := func(side Pin) bool { return side.Key() != v.Key() && !side.Includes(v) }
		if slices.ContainsFunc(it.Sides(), hasMissed) {
			paths = append(paths, v.Withdrawn()...)
		}
	}
	return paths
}
