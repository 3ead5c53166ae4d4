// Package rules gives pins more copies by their name, size, age or demand.
//
// A rule only adds copies. It gives each matching CID a second pin, with the owner rule:NAME,
// the same placement and more copies. So the allocation never sees a clock, and the user's pin
// is never rewritten, which could undo a removal on the other side of a split. Every writer
// applies the rules, and both sides of a split write the same keys.
package rules

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Records contains the rules in the replicated state, by their names.
const Records pinset.RecordKind[Rule] = "rule"

// Rule gives more copies to the pins that meet all of its conditions. A zero field sets no
// condition.
type Rule struct {
	Name    string `cbor:"name,omitempty" json:"name,omitempty"`       // pattern for the pin's name, in which * stands for any text
	Smaller uint64 `cbor:"smaller,omitempty" json:"smaller,omitempty"` // the data has fewer bytes than this
	Larger  uint64 `cbor:"larger,omitempty" json:"larger,omitempty"`   // the data has more bytes than this
	Younger uint32 `cbor:"younger,omitempty" json:"younger,omitempty"` // the pin is younger than this, in seconds
	Reads   uint32 `cbor:"reads,omitempty" json:"reads,omitempty"`     // the users of one writer have read the data this often within a week
	Min     int    `cbor:"min" json:"replication_min"`                 // number of copies that the pins need, or -1 for every member
	Max     int    `cbor:"max" json:"replication_max"`                 // number of copies that the cluster makes, or -1 for every member
}

// demandPeriod is the time in which reads count, and for which they add copies.
const demandPeriod = 7 * 24 * time.Hour

// Replication returns the number of copies that the rule asks for.
func (r Rule) Replication() pinset.Replication { return pinset.Replication{Min: r.Min, Max: r.Max} }

// over returns old with the fields that r names.
func (r Rule) over(old Rule) Rule {
	copies := r.Replication().Or(old.Replication())
	return Rule{
		Name:    cmp.Or(r.Name, old.Name),
		Smaller: cmp.Or(r.Smaller, old.Smaller),
		Larger:  cmp.Or(r.Larger, old.Larger),
		Younger: cmp.Or(r.Younger, old.Younger),
		Reads:   cmp.Or(r.Reads, old.Reads),
		Min:     copies.Min,
		Max:     copies.Max,
	}
}

func (r Rule) validate(id string) error {
	switch {
	case id == "" || len(pinset.RuleOwner+id) > pinset.MaxOwner || strings.ContainsAny(id, "/ \t\n"):
		return pinset.Invalid("rule %q: want a name without spaces and slashes, with %s", id, pinset.AtMostLetters(pinset.MaxOwner-len(pinset.RuleOwner)))
	case r.Replication().IsDefault():
		return pinset.Invalid("rule %s: the number of copies is missing", id).WithHint("add an option such as --replication 4")
	case r.Smaller > 0 && r.Smaller <= r.Larger:
		return pinset.Invalid("rule %s: no data is smaller than %s and larger than %s", id, pinset.FormatSize(r.Smaller), pinset.FormatSize(r.Larger))
	case r.Reads > maxReads:
		return pinset.Invalid("rule %s: %d reads: at most %d can be counted", id, r.Reads, maxReads)
	case len(r.Name) > pinset.MaxName:
		return pinset.Invalid("rule %s: want a pattern with %s", id, pinset.AtMostLetters(pinset.MaxName))
	}
	return r.Replication().Validate()
}

// matches reports whether a pin meets the conditions on name and size. A pin of unknown size
// meets no condition on the size.
func (r Rule) matches(p pinset.Pin) bool {
	if (r.Smaller > 0 || r.Larger > 0) && (p.Size <= r.Larger || r.Smaller > 0 && p.Size >= r.Smaller) {
		return false
	}
	return r.Name == "" || MatchName(r.Name, p.Name)
}

// MatchName differs from path.Match in that * also matches slashes, and nothing else is special.
func MatchName(pattern, name string) bool {
	pieces := strings.Split(pattern, "*")
	name, ok := strings.CutPrefix(name, pieces[0])
	if len(pieces) == 1 {
		return ok && name == ""
	}
	for _, piece := range pieces[1 : len(pieces)-1] {
		var found bool
		_, name, found = strings.Cut(name, piece)
		ok = ok && found
	}
	return ok && strings.HasSuffix(name, pieces[len(pieces)-1])
}

// addsCopies reports whether the rule asks for more copies than a pin has by itself.
func (r Rule) addsCopies(own pinset.Replication) bool {
	return own.Max != pinset.Everywhere && (r.Max == pinset.Everywhere || r.Max > own.Max || r.Min > own.Min)
}

// item contains what the rules need to know about one CID.
type item struct {
	pins     []pinset.Pin // all pins of the CID, with their published sizes
	isMember func(peer.ID) bool
	reads    int // number of reads at this peer within demandPeriod
}

// plan returns the pins of rules that must be written for a CID, and those that must be removed.
// def is the policy's number of copies. ownNow sets expiry times, and now decides whether they
// have passed; see members.CorrectedNow.
func plan(rules map[string]Rule, it item, def pinset.Replication, ownNow, now time.Time) (set, remove []pinset.Pin) {
	existing := map[string]pinset.Pin{}
	for _, p := range it.pins {
		if id, ok := pinset.PurposeRule.NameOf(p.Owner); ok {
			existing[id] = p
		}
	}

	for id, r := range rules {
		old, exists := existing[id]
		p, wanted := r.pinFor(it, def, now)
		if wanted && r.Reads > 0 {
			p.ExpireAt = earlier(p.ExpireAt, r.demandEnd(it.reads, old, ownNow, now))
		}
		if !wanted || p.Expired(now) {
			continue
		}

		delete(existing, id)
		p.Owner = pinset.RuleOwner + id
		if exists && old.Mode == pinset.Recursive {
			p.Mode = old.Mode // the mode of a pin cannot go back
		}
		if !exists || !sameOptions(p, old) {
			set = append(set, p)
		}
	}

	for _, p := range existing {
		if !p.Expired(now) { // the cluster removes expired pins, with care for wrong clocks
			remove = append(remove, p)
		}
	}
	return set, remove
}

// pinFor returns the rule's pin for a CID, without owner and demand. If several pins match, it
// follows the one that lasts longest.
func (r Rule) pinFor(it item, def pinset.Replication, now time.Time) (best pinset.Pin, found bool) {
	for _, p := range it.pins {
		// A rule cannot add copies to shards, or to parts that are not listed yet.
		if !p.Type().KeepsDAG() || p.Raid != 0 || p.Split && p.Manifest == "" || p.Type().Purpose == pinset.PurposeState || !r.matches(p) || !r.addsCopies(p.Replication.Or(def)) {
			continue
		}
		if r.Younger > 0 {
			p.ExpireAt = earlier(p.ExpireAt, p.Created.Add(time.Duration(r.Younger)*time.Second))
		}
		if !p.Expired(now) && (!found || !earlier(p.ExpireAt, best.ExpireAt).Equal(p.ExpireAt)) {
			best, found = p, true
		}
	}

	best.Replication = r.Replication()
	best.Metadata = nil
	best.Origins = nil
	best.Notes = nil
	return best.WithoutFormerMembers(it.isMember).AsNewItem(0), found
}

// demandEnd returns until when the demand for a CID adds copies. old is the rule's pin of the
// CID, or zero. The result is now if there is no demand.
func (r Rule) demandEnd(reads int, old pinset.Pin, ownNow, now time.Time) time.Time {
	switch {
	case reads >= int(r.Reads) && old.ExpireAt.Sub(ownNow) < demandPeriod/2:
		return ownNow.Add(demandPeriod).Truncate(time.Second)
	case old.ExpireAt.IsZero():
		return now
	}
	return old.ExpireAt // another writer may have seen the demand
}

// earlier returns the earlier of two expiry times, of which zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// sameOptions reports whether writing pin a in place of pin b would change nothing that matters.
func sameOptions(a, b pinset.Pin) bool {
	return b.By.Includes(a.By) && slices.Equal(a.Include, b.Include) && a.Replication == b.Replication && a.ExpireAt.Equal(b.ExpireAt) && a.Mode == b.Mode && (a.Manifest == "" || a.Manifest == b.Manifest) &&
		a.Name == b.Name && a.Priority == b.Priority && slices.Equal(a.Tags, b.Tags) && (a.PlacementKey == 0 || a.PlacementKey == b.PlacementKey)
}
