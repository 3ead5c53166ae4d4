package pinset

import (
	"context"
	"strings"

	"github.com/ipfs/go-cid"
)

// An address with a path is accepted before anybody knows to which CID it leads. Until then, its pin
// is a lookup: it has the options and the Address, a CID that no data has, and no holders. Package
// features/paths replaces it by the pin of the file.

// At returns the parts of the pin's Address. The root is undefined if the pin has none.
func (p Pin) At() Address {
	first, below, _ := strings.Cut(p.Address, "/")
	root, err := ParseCID(first)
	if err != nil {
		return Address{}
	}
	return Address{Root: root, Path: below}
}

// HasAddress reports whether a pin has the given Address, in any spelling of its root.
func (p Pin) HasAddress(address string) bool {
	return p.Address != "" && p.At().V1() == Pin{Address: address}.At().V1()
}

// NeedsWay reports whether a pin is safe only together with a way.
func (p Pin) NeedsWay() bool {
	return p.Address != "" && !p.IsDerived() && !p.IsLookup() && !p.AliasOf().Defined()
}

// V1 returns the same value for all spellings of an address.
func (a Address) V1() Address {
	if !a.Root.Defined() {
		return Address{}
	}
	return Address{Root: V1(a.Root), Path: a.Path}
}

// FindAddress returns the CID to which an address leads, or a beginning of it, if that is pinned under
// this address. Otherwise it returns cid.Undef.
func FindAddress(ctx context.Context, state PinFinder, a Address) (cid.Cid, error) {
	address := a.Root.String()
	for name := range strings.SplitSeq(a.Path, "/") {
		address += "/" + name
		if name == "" || len(address) > MaxAddress {
			break
		}

		for p, err := range state.QueryPins(ctx, PinQuery{Address: address}) {
			switch {
			case err != nil:
				return cid.Undef, err
			case p.AliasOf().Defined():
				return p.AliasOf(), nil
			case !p.IsLookup():
				return p.CID, nil
			}
		}
	}
	return cid.Undef, nil
}
