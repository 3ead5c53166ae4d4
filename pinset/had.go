package pinset

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"
)

// SizeKeys knows the DAGs whose size was ever published.
type SizeKeys interface {
	// HasSize reports whether anybody has ever published a size of a DAG, even 0.
	HasSize(ctx context.Context, c cid.Cid) (bool, error)
}

// EverHad reports whether a member has ever had all data of a CID with the given pins. If nobody
// finds such data, it is lost. Other data is only not found.
func EverHad(ctx context.Context, sizes SizeKeys, c cid.Cid, pins ...Pin) (bool, error) {
	if slices.ContainsFunc(pins, Pin.IsMeasured) {
		return true, nil
	}
	return sizes.HasSize(ctx, c)
}

// IsMeasured reports whether the pin's size comes from a member that had all the data. The size of a
// rescue can come from an import, and that of a finished split pin from the links in its blocks.
func (p Pin) IsMeasured() bool {
	if p.Size == 0 || p.Manifest != "" {
		return false
	}

	switch p.Type().Purpose {
	case PurposePart, PurposeRemnant:
		return true
	case PurposeRule: // it only repeats another pin
		return false
	}
	return !p.Rescued
}
