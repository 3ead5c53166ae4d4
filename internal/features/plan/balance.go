package plan

import (
	"fmt"
	"math"
	"slices"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// MemberFill returns how much of a member's lent disk space is assigned to pins, and how
// much of it their data already uses.
func MemberFill(a *identity.Authority, m identity.Record, assigned pinset.Amount, used uint64) Fill {
	f := Fill{
		Peer: m.Peer, Name: m.Name, Site: allocation.Site(m.Domains()), Lent: m.Lent, Assigned: assigned, Used: used,
		Fill: ratio(assigned.Bytes, m.Lent), UsedFill: ratio(used, m.Lent),
	}
	switch {
	case a.Role(m.Peer) == identity.RoleObserver:
		f.Role = "observer"
	case m.State == identity.Draining:
		f.Role = "draining"
	case slices.Contains(m.Mirrors, pinset.MirrorAll) || len(membership.MirroredMembers(m.Mirrors)) > 0:
		f.Role = "mirror"
	}
	return f
}

func ratio(part, whole uint64) float64 {
	if whole == 0 {
		return 0
	}
	return float64(part) / float64(whole)
}

// spreadOf returns how full the emptiest and the fullest member are, and the average. It
// leaves out members that do not get just their share of the pins.
func spreadOf(members []Fill) Spread {
	s := Spread{Least: math.Inf(1)}
	var assigned, lent uint64
	for _, f := range members {
		if f.Role != "" || f.Lent == 0 {
			continue
		}
		s.Least, s.Most = min(s.Least, f.Fill), max(s.Most, f.Fill)
		assigned += f.Assigned.Bytes
		lent += f.Lent
	}

	if lent == 0 {
		return Spread{}
	}
	s.Mean = ratio(assigned, lent)
	s.Points = 100 * (s.Most - s.Least)
	return s
}

const (
	nearlyFull = 0.96
	evenSpread = 0.1 // if the members' fill levels differ by more than 10 % of the average, ExplainBalance explains why
	unusable   = 5   // minimum amount of unusable space that is reported, in percent of the lent space
)

// ExplainBalance returns why the members cannot be filled evenly, the main reason first.
func ExplainBalance(a *identity.Authority, view *allocation.View, b Balance) []Limit {
	var out []Limit
	lendMore := pinset.Advise("run %q on any member's computer to lend more disk space", pinset.DoConfigSetGive.With("SIZE").Elsewhere())
	add := func(code string, do pinset.Todo, format string, args ...any) {
		out = append(out, Limit{Code: code, Title: fmt.Sprintf(format, args...), Todo: do})
	}
	for _, f := range b.Members {
		switch {
		case f.Role != "":
		case f.Fill > 1:
			add("over-full", lendMore,
				"%s is assigned %s but lends only %s, so they refuse the rest, and other members keep those copies", f.Name, pinset.FormatSize(f.Assigned.Bytes), pinset.FormatSize(f.Lent))
		case f.Fill > nearlyFull:
			add("nearly-full", lendMore, "%s is %.0f %% full", f.Name, 100*f.Fill)
		}
	}

	out = append(out, siteLimits(a, view, b)...)
	if b.Unsized > 0 {
		add("size-unknown", pinset.Todo{}, "items of unknown size: %d. They count as 0 until a member has fetched the data", b.Unsized)
	}
	if b.Spread.Most-b.Spread.Least <= evenSpread*b.Spread.Mean {
		return out
	}
	if n := fewestCopies(b); n > 0 && n < 400 {
		add("few-pins", pinset.Todo{}, "copies are placed at random. If a member has only %d copies, differences of about %.0f %% are normal", n, 100/math.Sqrt(float64(n)))
	}
	return out
}

func fewestCopies(b Balance) uint64 {
	least := uint64(math.MaxUint64)
	for _, f := range b.Members {
		if f.Role == "" && f.Lent > 0 {
			least = min(least, f.Assigned.Copies)
		}
	}
	if least == math.MaxUint64 {
		return 0
	}
	return least
}

// siteLimits returns the reason why much of the lent disk space cannot be used, if there
// is one. For example, copies must be in different homes, and one home lends much more
// than the others.
func siteLimits(a *identity.Authority, view *allocation.View, b Balance) []Limit {
	copies := view.Replication().Max
	if copies == pinset.Everywhere {
		return []Limit{{Code: "everywhere", Title: "every item goes to every member, so the smallest member is full first",
			Todo: pinset.Advise("ask for fewer copies of items that need not be everywhere: %s", pinset.DoPinAdd.With("--replication", "N", "CID"))}}
	}

	var lent uint64
	for _, f := range b.Members {
		if f.Role == "" {
			lent += f.Lent
		}
	}

	fits := view.Usable(copies) << 20
	if fits == 0 {
		return []Limit{{Code: "few-members", Title: fmt.Sprintf("there are too few members for %d copies", copies),
			Todo: pinset.Advise("invite more members: %s", pinset.DoInvite)}}
	}

	idle := lent - min(lent, fits*uint64(copies))
	if lent == 0 || idle < lent/100*unusable {
		return nil
	}

	return []Limit{{Code: "site-too-large",
		Title: fmt.Sprintf("%s of the %s of lent disk space cannot be used: the copies of an item go to different households or regions, and the smaller ones fill up first",
			pinset.FormatSize(idle), pinset.FormatSize(lent)),
		Todo: pinset.Advise("lend more disk space in the smaller households or regions, or ask for fewer copies. To see the effect: %s",
			pinset.DoPlan.With("--if", fmt.Sprintf("replication=%d", max(1, copies-1))))}}
}
