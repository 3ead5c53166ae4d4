package overview

import (
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

const titleCutOff = "No other member answers"

// describe returns a sentence such as "2 items were not found", without a period.
func describe(s pinset.State, a Affected) string {
	one, many := "is", "are"
	switch s {
	case pinset.StateFetching:
		return "members are fetching " + a.String()
	case pinset.StateOneKey:
		return "only one computer can open " + a.String()
	case pinset.StatePartlyFound, pinset.StateNotFound:
		one, many = "was", "were"
	case pinset.StateNoCopyOnline, pinset.StateNoKey:
		one, many = "has", "have"
	}

	if a.Items == 1 {
		return a.String() + " " + one + " " + s.Words()
	}
	return a.String() + " " + many + " " + s.Words()
}

func describeMoving(a Affected) string {
	return a.String() + " still " + english.PluralWord(a.Items, "depends", "depend") + " on copies that have to move"
}

// show is the action that lists the items in some states.
func show(states ...pinset.State) pinset.Action {
	var slugs []string
	for _, s := range states {
		slugs = append(slugs, s.Slug())
	}
	return pinset.DoStatus.With("--filter", strings.Join(slugs, ","))
}

// ShowOneCopy is the action that lists what Overview.OneCopy counts.
var ShowOneCopy = pinset.DoStatus.With("--filter", "one-copy")

func countItems(n int) string {
	if n == 1 {
		return "1 item"
	}
	return humanize.Comma(int64(n)) + " items"
}

// setTitle puts the verdict into words.
func (o *Overview) setTitle() {
	o.Title, o.About = o.aboutItems()
	isAboutSomethingElse := o.Verdict == pinset.VerdictAttention && !o.IsAboutAlarm()
	switch {
	case o.IsAboutSource(): // the items may be safe, but out of date
		o.Title = "A source needs your attention"
	case o.Reading || o.CutOff:
	case isAboutSomethingElse && len(o.About) > 0:
		o.Title += ", and something needs your attention"
	case isAboutSomethingElse:
		o.Title += ", but something needs your attention"
	case o.Verdict == pinset.VerdictUnknown:
		o.Title = "It is not known whether everything is all right"
		o.About = nil
	}
}

// aboutItems returns what matters most about the items, and the states that this counts.
func (o *Overview) aboutItems() (title string, about []pinset.State) {
	if o.Verdict == pinset.VerdictAlone {
		title = "You have the only copy of " + o.In(pinset.StateShortOfCopies).String()
		if o.Linked {
			title = "The linked cluster keeps " + o.In(pinset.StateShortOfCopies).String() + ", which counts as one copy"
		}
		if o.Holes {
			title += ", and some data was not found"
		}
		return title, nil
	}

	if title, about = o.counting(pinset.StateNoCopyOnline, pinset.StateLost); title != "" {
		return title, about
	}
	switch {
	case o.Reading:
		return "Reading the cluster", nil
	case o.CutOff:
		return titleCutOff, nil
	}

	for _, states := range [][]pinset.State{{pinset.StateShortOfCopies, pinset.StateRefused}, {pinset.StateNoKey, pinset.StateOneKey}, {pinset.StateFetching, pinset.StateWaiting}} {
		if title, about = o.counting(states...); title != "" {
			return title, about
		}
	}
	if o.FirstScan() != nil {
		return "A first backup has not finished", nil
	}
	if o.State == pinset.StateUnknown || o.Counts[pinset.StateUnknown] > 0 {
		return "Counting the copies", nil
	}
	if title, about = o.counting(pinset.StatePartlyFound, pinset.StateNotFound); title != "" {
		return title, about
	}
	return o.allSafe(), nil
}

// allSafe returns the title if every item has its minimum of copies.
func (o *Overview) allSafe() string {
	switch {
	case o.Items == 0:
		return "The cluster is empty"
	case o.Volunteer:
		return "Your share has arrived"
	case o.Linked:
		return "The linked cluster keeps " + countItems(o.Items)
	case o.Fewest == 1 && o.Items == 1:
		return "Your item has only one copy"
	case o.Fewest == 1:
		return o.aboutOneCopy()
	case o.Items == 1:
		return "Your item is safe"
	case o.Items == 2:
		return "Both items are safe"
	}
	return "All " + describe(pinset.StateSafe, o.All())
}

// aboutOneCopy returns a title such as "1 of 12 items has only one copy".
func (o *Overview) aboutOneCopy() string {
	n := o.OneCopy.Items
	subject := o.OneCopy.String()
	switch {
	case n == 0:
		return "Some items have only one copy"
	case o.OneCopy.Rows+o.OneCopy.Older == 0 && n < o.Items:
		subject = humanize.Comma(int64(n)) + " of " + countItems(o.Items)
	}
	return subject + " " + english.PluralWord(n, "has", "have") + " only one copy"
}

// counting returns a title that counts the items in some states, and those of the states that items
// have. The title is "" if there are none.
func (o *Overview) counting(states ...pinset.State) (title string, about []pinset.State) {
	var clauses []string
	for _, s := range states {
		if o.Counts[s] > 0 {
			about = append(about, s)
			clauses = append(clauses, describe(s, o.In(s)))
		}
	}

	if title = strings.Join(clauses, ", and "); title != "" {
		title = strings.ToUpper(title[:1]) + title[1:]
	}
	return title, about
}

// ComingText returns a sentence such as "3 copies are still on their way", without a period. It is "" if no work is left.
func (o *Overview) ComingText() string {
	switch {
	case o.Moving.Items > 0:
		return describeMoving(o.Moving)
	case o.Coming == 0:
		return ""
	case o.Coming == 1:
		return "1 copy is still on its way"
	}
	return humanize.Comma(int64(o.Coming)) + " copies are still on their way"
}

// FirstScan returns the finding about a followed folder that has no version yet, or nil.
func (o *Overview) FirstScan() *health.Finding {
	i := slices.IndexFunc(o.Findings, func(f health.Finding) bool { return f.Code == health.FirstScanCode })
	if i < 0 {
		return nil
	}
	return &o.Findings[i]
}
