package status

import (
	"context"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// RemnantsOf returns the copies of the remnants of a CID, according to the latest status reports. A
// remnant occurs once for each of the given pins that has it.
func (rp *Reporter) RemnantsOf(ctx context.Context, pins []pinset.Pin) (all []pinset.Summary, err error) {
	for _, parent := range pins {
		if !parent.MayHaveRemnant() {
			continue
		}

		for p, err := range rp.state.QueryPins(ctx, pinset.PinQuery{Owner: parent.OwnerOfRemnants(), Owned: true}) {
			if err != nil {
				return nil, err
			}
			s, err := rp.reportedCopies(ctx, p.CID)
			if err != nil {
				return nil, err
			}
			if len(s.Pins) > 0 { // it may have just been removed
				s.Remnant = &pinset.Remnant{Kept: p.Kept(), CID: p.CID.String(), Size: p.Size, Copies: s.Copies, Short: s.Short}
				offline, _ := rp.members.OfflineSince()
				s.Remnant.Online = copies.CountOnline(s, offline)
				all = append(all, s)
			}
		}
	}
	return all, nil
}

// withRemnant adds to the status of a CID without a copy whether the members have ever had it, and
// what they keep of it.
func (rp *Reporter) withRemnant(ctx context.Context, s pinset.Summary) (pinset.Summary, error) {
	if s.Copies > 0 || len(s.Pins) == 0 {
		return s, nil
	}

	had, err := pinset.EverHad(ctx, rp.state, s.CID, s.Pins...)
	if err != nil {
		return s, err
	}
	s.Had = had || hasLostParts(s.Split)

	if s.Remnant = existingParts(s.Split); s.Remnant != nil && s.Remnant.Copies > 0 {
		return s, nil
	}

	all, err := rp.RemnantsOf(ctx, s.Pins)
	for _, other := range all {
		if s.Remnant == nil || describesBetter(other.Remnant, s.Remnant) {
			s.Remnant = other.Remnant
		}
	}
	return s, err
}

// describesBetter reports whether a remnant says more than another one about what is kept.
func describesBetter(a, b *pinset.Remnant) bool {
	if (a.Copies > 0) != (b.Copies > 0) {
		return a.Copies > 0
	}
	return a.Size > b.Size
}
