package follow

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// One rule says what happens to all that leaves a source, whether that has versions or is a set of pins:
//
//   - A pin that the source no longer needs gets a note of its end. It expires in the first good pass after that.
//   - Losses within lookBack add up. What a mass loss took is held, until a person accepts it or it returns.
//   - A source that is found empty has a mass loss at any size.
//   - In a set that renews itself, such as the last 30 dumps, losses add up only within renewal.

const (
	lookBack = 7 * 24 * time.Hour // the time within which small losses add up
	renewal  = 12 * time.Hour     // the same, if new pins have made up for them
	fewFiles = 20                 // a source with up to this many files or pins must lose nearly all of them
	fewOfAll = 5                  // from this number on, it is a mass loss to lose nearly all
	fewBytes = 1 << 20            // a source may always lose this many bytes
)

// foundEmpty is why the pins of an empty source are held.
const foundEmpty = "the source was found empty"

// isMassLoss reports whether a source has lost too many of its files or pins. percent is the policy mass_removal.
func isMassLoss(lost, total, percent uint64) bool {
	return total > fewFiles && lost*100 > total*percent || isNearlyAll(lost, lost, total, percent)
}

// isNearlyAll reports whether some files are nearly all of a source, by any measure.
func isNearlyAll(files, lost, total, percent uint64) bool {
	return files >= fewOfAll && lost*100 > total*percent && lost*10 >= total*9
}

// Pass describes a good pass of a source.
type Pass struct {
	Now       time.Time     // by this peer's clock, which sets the ends
	Corrected time.Time     // says whether an end has passed; see members.CorrectedNow
	Hold      time.Duration // how long a pin stays after the source no longer needs it
	Percent   uint64        // the policy mass_removal
	Accepts   bool          // whether a person accepts all losses so far
}

// NewPass returns a pass that happens now.
func NewPass(ms *members.Members, hold time.Duration, accepts bool) Pass {
	return Pass{Now: ms.Now(), Corrected: ms.CorrectedNow(), Hold: hold, Percent: ms.Authority().Policy().MassRemoval, Accepts: accepts}
}

// WithEnd returns a pin that the source no longer needs, with a note of its end.
//
// Every member would act on an expiry time, also while the source is stopped or its computer is off.
// So the pin gets one only from letGo.
func (r Pass) WithEnd(p pinset.Pin) pinset.Pin {
	if !endOf(p).IsZero() {
		return p
	}
	return p.WithNotes(func(n *pinset.Notes) { n.Ends = r.Now.Add(r.Hold).Unix() })
}

// letGo returns a pin that the source no longer needs. It expires if it has an end that has passed.
func (r Pass) letGo(p pinset.Pin) pinset.Pin {
	if end := endOf(p); end.IsZero() || r.Corrected.Before(end) {
		return r.WithEnd(p)
	}

	// If somebody restores the pin, its time begins again.
	p = p.WithNotes(func(n *pinset.Notes) { n.Ends = 0 })
	p.ExpireAt = r.Now.Add(min(r.Hold, time.Minute) + time.Second).Truncate(time.Second) // pins store whole seconds, and must not have expired when they are stored
	return p
}

// Amount is a part of a source that is a set of pins.
type Amount struct {
	Since time.Time // from when on the source has had it
	Items uint64
	Bytes uint64
}

func (a *Amount) add(other Amount) { a.Items, a.Bytes = a.Items+other.Items, a.Bytes+other.Bytes }

// makesUpFor reports whether an amount is at least three quarters of another, by both measures.
func (a Amount) makesUpFor(other Amount) bool {
	return 4*a.Items >= 3*other.Items && 4*a.Bytes >= 3*other.Bytes
}

// Departure is a pin that has left a set.
type Departure struct {
	Pin     *pinset.Pin // the result of Pass.WithEnd
	Amount              // what has gone with it
	Changed uint64      // further bytes, which a later version has replaced; they count only within one pass
}

// Settle changes the pins that have left a set: it holds those of a mass loss, and lets the others go.
// kept is what the set still has, and coming is what the source offers in addition.
func (r Pass) Settle(kept []Amount, coming Amount, left []Departure) {
	if r.Accepts {
		for _, d := range left {
			*d.Pin = r.accept(*d.Pin)
		}
	}

	// The source is compared with what it had before each of the recent passes that have lost something.
	var recent []Departure
	passes := map[time.Time]bool{}
	for _, d := range left {
		if at := r.leftAt(d); !d.Pin.Noted().Compared && r.Now.Sub(at) <= lookBack {
			recent, passes[at] = append(recent, d), true
		}
	}
	for _, at := range fewOf(slices.SortedFunc(maps.Keys(passes), time.Time.Compare)) {
		r.holdMassLoss(at, kept, coming, recent)
	}

	for _, d := range left {
		d.Pin.ExpireAt = time.Time{} // version 1 has set it at once
		if !isHeld(*d.Pin) {
			*d.Pin = r.letGo(*d.Pin)
		}
	}
}

// accept returns a pin whose loss no longer counts. If it was held, its time begins now.
func (r Pass) accept(p pinset.Pin) pinset.Pin {
	if isHeld(p) {
		p = r.WithEnd(p.WithNotes(func(n *pinset.Notes) { n.Held, n.Ends = "", 0 }))
	}
	return p.WithNotes(func(n *pinset.Notes) { n.Compared = true })
}

func (r Pass) leftAt(d Departure) time.Time { return endOf(*d.Pin).Add(-r.Hold) }

// fewOf returns the first and the last element, and some between them whose distances from the last one double.
func fewOf[T any](all []T) (few []T) {
	for distance := 1; distance < len(all); distance *= 2 {
		few = append(few, all[len(all)-distance])
	}
	return slices.Concat(all[:min(1, len(all))], few)
}

// holdMassLoss compares a set with what it had just before a pass, and holds what it has lost if that is much.
func (r Pass) holdMassLoss(pass time.Time, kept []Amount, coming Amount, left []Departure) {
	var had, gone Amount
	gained := coming
	isThisPass := !r.Now.Truncate(time.Second).After(pass)
	for _, a := range kept {
		if isThisPass || a.Since.Before(pass) {
			had.add(a)
		} else {
			gained.add(a)
		}
	}

	var taken []*pinset.Pin
	var changed uint64
	for _, d := range left {
		at := r.leftAt(d)
		if !at.Equal(pass) {
			d.Changed = 0
		}
		wasThere := at.Equal(pass) || at.After(pass) && d.Since.Before(pass)
		if wasThere && d.Items+d.Bytes+d.Changed > 0 {
			gone.add(d.Amount)
			changed += d.Changed
			taken = append(taken, d.Pin)
		}
	}
	lostBytes := gone.Bytes + changed
	had.add(Amount{Items: gone.Items, Bytes: lostBytes})

	var why string
	switch {
	case r.Now.Sub(pass) > renewal && gone.Items > 0 && gained.makesUpFor(gone):
		return
	case isMassLoss(gone.Items, had.Items, r.Percent):
		why = fmt.Sprintf("%d of %d pins were removed", gone.Items, had.Items)
	case had.Items > fewFiles && lostBytes > fewBytes && lostBytes*100 > had.Bytes*r.Percent:
		why = fmt.Sprintf("%s of %s were removed or changed", pinset.FormatSize(lostBytes), pinset.FormatSize(had.Bytes))
	case gone.Bytes > fewBytes && gone.Bytes*100 > had.Bytes*max(r.Percent, 90) && 2*gained.Bytes < gone.Bytes:
		why = fmt.Sprintf("%s of %s are gone", pinset.FormatSize(gone.Bytes), pinset.FormatSize(had.Bytes))
	default:
		return
	}
	for _, p := range taken {
		if !isHeld(*p) {
			*p = withHold(*p, why)
		}
	}
}

// SettleEmpty returns those pins of a set that must change because its source was found empty.
func (r Pass) SettleEmpty(pins []pinset.Pin) (changed []pinset.Pin) {
	return planNode(pins, nil, pinset.Pin{}, r)
}

// holdAll returns the pins that an empty source makes held. Losses that a person has accepted stay accepted.
func (r Pass) holdAll(pins []pinset.Pin) (changed []pinset.Pin) {
	for _, p := range pins {
		isAccepted := p.Noted().Compared
		if !isHeld(p) && !isAccepted && !isExpiring(p) {
			p.ExpireAt = time.Time{}
			changed = append(changed, withHold(r.WithEnd(p), foundEmpty))
		}
	}
	return changed
}

// isExpiring reports whether a pin was let go for good.
func isExpiring(p pinset.Pin) bool { return !p.ExpireAt.IsZero() && endOf(p).IsZero() }
