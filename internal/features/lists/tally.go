package lists

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

const (
	// MaxProblems is the number of entries that a Tally names for each reason.
	MaxProblems = 1000

	maxExamples = 5 // entries that Details names if nothing is wrong with them
	maxFields   = 8
)

// omissions has the words for each reason, in the order in which people see them.
var omissions = []struct {
	kind      Omission
	one, many string
}{
	{Damaged, "damaged CID", "damaged CIDs"},
	{NoAddress, "entry without an address", "entries without an address"},
	{Unreadable, "unusable entry", "unusable entries"},
	{NoData, "CID that names no fetchable data", "CIDs that name no fetchable data"},
	{NoEntry, "title, total or row without an address", "titles, totals or rows without an address"},
	{Comment, "comment", "comments"},
	{Indirect, "indirect pin", "indirect pins"},
	{OtherField, "address in another field", "addresses in other fields"},
	{NotSaved, "file without a confirmed copy", "files without a confirmed copy"},
	{TooLarge, "file of more than 1 MiB", "files of more than 1 MiB"},
}

// isFault reports whether pinfold has not understood what it leaves out.
func (o Omission) isFault() bool { return o == Damaged || o == NoAddress || o == Unreadable }

func (p BadEntry) String() string {
	text := p.Reason
	if p.Address != "" {
		text = fmt.Sprintf("%q %s", p.Address, text)
	}
	if p.Line > 0 {
		text = fmt.Sprintf("line %d: %s", p.Line, text)
	}
	return text
}

// LeaveOut counts an entry that is left out.
func (o *Tally) LeaveOut(p BadEntry) {
	if o.LeftOut[p.Kind] < MaxProblems {
		o.Problems = append(o.Problems, p)
	}
	o.count(p.Kind, 1)
}

func (o *Tally) count(kind Omission, n int) {
	if o.LeftOut == nil {
		o.LeftOut = map[Omission]int{}
	}
	o.LeftOut[kind] += n
	if kind.isFault() {
		o.Failed += n
	}
}

// note takes the fields of a record, and what it leaves out.
func (o *Tally) note(r Record) {
	for _, p := range r.LeftOut {
		o.LeaveOut(p)
	}
	for _, e := range r.Entries {
		o.Fields = withField(o.Fields, e.Field)
		o.NameFields = withField(o.NameFields, r.NameField)
	}
}

func withField(fields []string, field string) []string {
	switch {
	case field == "" || len(fields) > maxFields || slices.Contains(fields, field):
		return fields
	case len(fields) == maxFields:
		return append(fields, "…")
	}
	return append(fields, field)
}

// merge adds a response of Add.
func (o *Tally) merge(more Tally) {
	o.Added += more.Added
	o.Existed += more.Existed
	o.Renamed += more.Renamed
	for _, p := range more.Problems {
		o.LeaveOut(p)
	}
	for kind, n := range more.LeftOut {
		o.count(kind, max(n-MaxProblems, 0))
	}
}

func counted(n int, one, many string) string {
	return humanize.Comma(int64(n)) + " " + english.PluralWord(n, one, many)
}

// Summary returns a text such as "2 addresses added, 1 was there already, 3 left out".
func (o Tally) Summary() string {
	text := counted(o.Added, "address", "addresses") + " added"
	if o.Existed > 0 {
		text += ", " + counted(o.Existed, "was", "were") + " there already"
	}
	if o.Renamed > 0 {
		text += ", " + counted(o.Renamed, "has", "have") + " a new name"
	}

	leftOut := 0
	for _, n := range o.LeftOut {
		leftOut += n
	}
	if leftOut > 0 {
		text += ", " + humanize.Comma(int64(leftOut)) + " left out"
	}
	return text
}

// Details returns lines that name the fields, and what was left out. For each reason, at most limit faults get a line.
func (o Tally) Details(limit int) (lines []string) {
	if len(o.Fields) > 0 {
		lines = append(lines, "fields with addresses: "+strings.Join(o.Fields, ", "))
	}
	if len(o.NameFields) > 0 {
		lines = append(lines, "fields with names: "+strings.Join(o.NameFields, ", "))
	}

	for _, reason := range omissions {
		n := o.LeftOut[reason.kind]
		if n == 0 {
			continue
		}

		title := "left out " + counted(n, reason.one, reason.many)
		named := slices.DeleteFunc(slices.Clone(o.Problems), func(p BadEntry) bool { return p.Kind != reason.kind })
		if !reason.kind.isFault() {
			lines = append(lines, title+": "+examples(named))
			continue
		}

		lines = append(lines, title)
		named = named[:min(len(named), limit)]
		for _, p := range named {
			lines = append(lines, "  "+p.String())
		}
		if n > len(named) {
			lines = append(lines, fmt.Sprintf("  and %d more", n-len(named)))
		}
	}
	return lines
}

// examples returns the lines or names of the first entries.
func examples(entries []BadEntry) string {
	var places []string
	for _, p := range entries {
		if p.Line > 0 {
			places = append(places, fmt.Sprint("line ", p.Line))
		} else {
			places = append(places, p.Address)
		}
	}
	return joinNotes(slices.Compact(places))
}

// joinNotes joins the first few of some texts.
func joinNotes(notes []string) string {
	if len(notes) > maxExamples {
		return strings.Join(notes[:maxExamples], ", ") + ", …"
	}
	return strings.Join(notes, ", ")
}

// Err returns an error if something was not understood.
func (o Tally) Err() error {
	if o.Failed == 0 {
		return nil
	}
	return fmt.Errorf("%s not understood", counted(o.Failed, "entry was", "entries were"))
}
