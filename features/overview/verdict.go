package overview

import (
	"slices"
	"strings"
)

// Verdict is the one answer to "is everything all right?". The terminal and the page both begin
// with its title, and add the commands or buttons that suit its kind.
type Verdict struct {
	Kind  VerdictKind
	Title string // a sentence without a period
	Words []Word // the states that the title counts
	Items int    // the number of items in these states
}

// VerdictKind is the situation that a verdict describes.
type VerdictKind int

const (
	VerdictReading    VerdictKind = iota // the peer has just started
	VerdictCounting                      // the figures are not current
	VerdictCutOff                        // the peer hears no other member
	VerdictEmpty                         // there are no items
	VerdictLost                          // see SafetyLost
	VerdictAlone                         // a new cluster lacks only its second member; this is no alarm
	VerdictShort                         // see SafetyShort
	VerdictBusy                          // see SafetyBusy
	VerdictNotFound                      // see SafetyNotFound
	VerdictShare                         // a volunteer has all of its share
	VerdictOneCopy                       // no copy is missing, but some items are set to one
	VerdictIncomplete                    // no copy is missing, but lists have rows that were not found
	VerdictSafe                          // every item has its copies, and more than one
)

// Verdict returns the first answer that applies.
func (o *Overview) Verdict() Verdict {
	switch {
	case o.Reading:
		return Verdict{Kind: VerdictReading, Title: "Reading the cluster"}
	case o.State == SafetyUnknown && o.Counting:
		return Verdict{Kind: VerdictCounting, Title: "Counting the copies"}
	case o.State == SafetyUnknown:
		return Verdict{Kind: VerdictCutOff, Title: "No other member answers"}
	case o.Items == 0:
		return Verdict{Kind: VerdictEmpty, Title: "The cluster is empty"}
	case o.State == SafetyLost:
		return o.verdictOn(VerdictLost, NoCopyOnline, Lost)
	case o.State == SafetyShort && o.lacksOnlyMembers():
		title := "You have the only copy of " + countItems(o.Words[ShortOfCopies])
		if o.Holes {
			title += ", and some data was not found"
		}
		return Verdict{Kind: VerdictAlone, Title: title}
	case o.State == SafetyShort && o.Words[ShortOfCopies]+o.Words[Refused] == 0:
		return o.verdictOn(VerdictShort, Waiting)
	case o.State == SafetyShort:
		return o.verdictOn(VerdictShort, ShortOfCopies, Refused)
	case o.State == SafetyBusy:
		return o.verdictOn(VerdictBusy, Fetching, Waiting)
	case o.State == SafetyNotFound:
		return o.verdictOn(VerdictNotFound, PartlyFound, NotFound)
	case o.Volunteer:
		return Verdict{Kind: VerdictShare, Title: "Your share has arrived"}
	case o.Fewest == 1 && o.Items == 1:
		return Verdict{Kind: VerdictOneCopy, Title: "Your item has only one copy"}
	case o.Fewest == 1:
		return Verdict{Kind: VerdictOneCopy, Title: "Some items have only one copy"}
	case o.Counts[ItemIncomplete] > 0 && o.Fewest == 0:
		return Verdict{Kind: VerdictIncomplete, Title: "Nothing is saved in full yet"}
	case o.Counts[ItemIncomplete] > 0:
		return Verdict{Kind: VerdictIncomplete, Title: "All that has arrived is safe"}
	case o.Items == 1:
		return Verdict{Kind: VerdictSafe, Title: "Your item is safe"}
	case o.Items == 2:
		return Verdict{Kind: VerdictSafe, Title: "Both items are safe"}
	}
	return Verdict{Kind: VerdictSafe, Title: "All " + Safe.Of(o.Items)}
}

// lacksOnlyMembers reports whether the founder of a new cluster has all that lacks copies.
func (o *Overview) lacksOnlyMembers() bool {
	return o.New && o.Words[ShortOfCopies] == o.Counts[ItemShort]
}

// verdictOn returns a verdict whose title counts the items in some states.
func (o *Overview) verdictOn(kind VerdictKind, words ...Word) Verdict {
	v := Verdict{Kind: kind, Words: slices.DeleteFunc(words, func(w Word) bool { return o.Words[w] == 0 })}
	var clauses []string
	for _, w := range v.Words {
		v.Items += o.Words[w]
		clauses = append(clauses, w.Of(o.Words[w]))
	}

	v.Title = strings.Join(clauses, ", and ")
	if v.Title != "" {
		v.Title = strings.ToUpper(v.Title[:1]) + v.Title[1:]
	}
	return v
}
