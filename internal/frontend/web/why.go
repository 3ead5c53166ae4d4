package web

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

func causeIcon(c judge.Cause) string {
	switch c {
	case judge.CauseFetching:
		return "circle-arrow-down"
	case judge.CauseUnconfirmed, judge.CauseQueued, judge.CausePaused:
		return "clock"
	case judge.CauseOffline, judge.CauseNoNetwork:
		return "wifi-off"
	case judge.CauseFull, judge.CauseDiskAway:
		return "hard-drive"
	case judge.CauseTooFew:
		return "users"
	}
	return "circle-x"
}

// why says what keeps a member from making a copy, as in "is offline since Monday 18:40".
func why(m judge.MissingCopy, now time.Time) string {
	words := m.Reason.Words()
	switch {
	case m.Reason == pinset.ReasonOffline:
		return "is " + offline(m, now)
	case m.Reason == pinset.ReasonNodeError && m.Error != "":
		return words + ": " + m.Error
	case m.Cause == judge.CausePaused && !m.Retry.IsZero() && m.Retry.Sub(now) < 24*time.Hour:
		return words + ", and goes on at " + m.Retry.Local().Format("15:04")
	}
	return words
}

// reasonText returns the reason of a missing copy as a sentence.
func reasonText(m judge.MissingCopy) string {
	if m.Name == "" {
		return sentence(m.Reason.Text(""))
	}
	return m.Reason.Text(isolate(m.Name)) + "."
}

// reasonAndCure is like reasonText, and adds the cure without its command.
func reasonAndCure(m judge.MissingCopy) string {
	cure := strings.TrimSuffix(m.Reason.Cure("").Split()[0], ": ")
	switch {
	case cure == "":
		return reasonText(m)
	case m.Name != "":
		cure = "to do there: " + cure
	}
	return reasonText(m) + " " + sentence(cure)
}

type itemReason struct{ Icon, Class, Text string }

// whyUnsafe returns a text and an icon that explain why an item is not safe. It returns
// nil if the item is safe.
func whyUnsafe(it *overview.Item, members []memberBar, now time.Time) *itemReason {
	switch {
	case it.State == pinset.StateSafe:
		return nil
	case it.State == pinset.StateUnknown:
		return &itemReason{"circle-question-mark", "unknown", "Not known, because no other member answers."}
	case it.State == pinset.StateOneKey:
		return &itemReason{"lock", "short", "Only one computer can open it, and no sheet is confirmed there."}
	case it.State == pinset.StateNoKey:
		return &itemReason{"lock", "short", "No member has its key."}
	case it.State == pinset.StatePartlyFound && it.Remnant == nil:
		return &itemReason{"clock", "busy", "Partly found: " + english.Plural(it.Omitted, "entry", "entries") + " of the folder could not be read properly."}
	case it.State == pinset.StatePartlyFound:
		return &itemReason{"clock", "busy", "Partly found: " + it.Remnant.Amount() + ". The members keep searching for the rest."}
	}

	r := whyCopiesLack(it, members, now)
	if it.Remnant != nil {
		r.Text += " What exists: " + it.Remnant.Amount() + "."
	}
	if it.State != pinset.StateFetching || len(it.Missing) == 0 { // otherwise, the text says who is fetching
		r.Text = strings.TrimSpace(sentence(it.State.Words()) + " " + r.Text)
	}
	return r
}

// stateLine returns the state of an item for its own page, with the date on which it will go.
func stateLine(it *overview.Item, why *itemReason, now time.Time) itemReason {
	switch {
	case why == nil && it.Until.IsZero():
		return itemReason{"circle-check", "safe", "Safe"}
	case why == nil:
		return itemReason{"circle-check", "safe", "Safe " + pinset.FormatUntil(it.Until, now)}
	case it.Until.IsZero():
		return *why
	}
	return itemReason{why.Icon, why.Class, why.Text + " It is kept " + pinset.FormatUntil(it.Until, now) + "."}
}

func whyCopiesLack(it *overview.Item, members []memberBar, now time.Time) *itemReason {
	if len(it.Missing) == 0 { // the members are looking up its path
		return &itemReason{"clock", "busy", ""}
	}

	m := it.Missing[0]
	m.Name = isolate(m.Name)
	r := &itemReason{"clock", "busy", m.Name + " " + strings.TrimSuffix(why(m, now), ".") + "."}
	switch {
	case it.Pin.IsPlaceholder():
		r.Text = "It is still being added. If that has stopped, add it again to continue."
	case m.Cause == judge.CauseUnfinished:
		r.Text = "It is being split into parts, so that the members can share it."
	}

	switch {
	case it.State == pinset.StateFetching:
		r.Icon = "circle-arrow-down"
		r.Text = progressOf(it)
	case it.State == pinset.StateShortOfCopies, it.State == pinset.StateRefused, it.IsStalled:
		r.Icon = "triangle-alert"
		r.Class = "short"
		switch m.Cause {
		case judge.CauseOffline:
			r.Text = "Waits for " + m.Name + ", " + offline(m, now) + "." + whyNoOther(it, members)
		case judge.CauseDiskAway, judge.CauseFull:
			r.Text = "Waits for " + m.Name + ", who " + why(m, now) + "."
		case judge.CauseTooFew:
			r.Text = fmt.Sprintf("It needs %d copies, but %s.", it.Want, m.Reason.Words())
			if it.IsCoded() {
				r.Text = fmt.Sprintf("It has the code %s, but %s.", it.Split.Raid, m.Reason.Words())
			}
		}
	case it.State == pinset.StateLost, it.State == pinset.StateNotFound:
		r.Icon = "circle-x"
		r.Class = "lost"
		r.Text = "A member has had it, and nobody finds it now. If you have the files, add them again."
		if it.State == pinset.StateNotFound {
			r.Icon = "clock"
			r.Class = "unknown"
			r.Text = "Nobody who is online has it. Ask the person who shared it to switch on their computer, or check the network."
			if isInList(&it.Pin) || it.Pin.IsAlias() {
				r.Text = "The members keep searching."
			}
		}
		if it.Path != nil && it.Path.Wrong != "" {
			r.Text = "The address is wrong: " + it.Path.Wrong + "."
		}
		if !m.Retry.IsZero() {
			r.Text += " Next try at " + m.Retry.Local().Format("15:04") + "."
		}
	case it.State == pinset.StateNoCopyOnline:
		r.Icon = "circle-x"
		r.Class = "lost"
		r.Text = whyItemIsLost(it, m, now)
	}
	return r
}

func whyItemIsLost(it *overview.Item, m judge.MissingCopy, now time.Time) string {
	switch {
	case m.Cause == judge.CauseDiskAway && it.Split != nil:
		return "Some of it cannot be read. " + m.Reason.Text(m.Name) + "."
	case m.Cause == judge.CauseDiskAway:
		return "No copy can be read. " + m.Reason.Text(m.Name) + "."
	case it.Split != nil:
		return "Some of it is only on members that are offline. " + whoIsOffline(it.Causes(), now)
	}
	return "Only members that are offline have it. " + whoIsOffline(it.Causes(), now)
}

// whoIsOffline returns a sentence that names the members of some copies. There must be at least one.
func whoIsOffline(copies []judge.MissingCopy, now time.Time) string {
	if len(copies) == 1 {
		return isolate(copies[0].Name) + " is " + offline(copies[0], now) + "."
	}

	const most = 5
	var names []string
	for _, m := range copies {
		names = append(names, isolate(m.Name))
	}
	if len(names) > most {
		names = append(names[:most-1], count(len(copies)-most+1)+" others")
	}
	return english.WordSeries(names, "and") + " are offline."
}

func offline(m judge.MissingCopy, now time.Time) string {
	return strings.TrimSpace("offline " + since(m.Since, now))
}

// whyNoOther explains why no other member replaces the copy of an offline member.
func whyNoOther(it *overview.Item, members []memberBar) string {
	if it.Split != nil {
		return "" // each part has other holders
	}
	others := 0
	for _, m := range members {
		if m.Offline || m.Peer.Lent == 0 || slices.Contains(it.Holders, m.Peer.ID) {
			continue
		}
		others++
		if m.Peer.Used+it.Size <= m.Peer.Lent {
			return ""
		}
	}

	if others == 0 {
		return " All other members have it already."
	}
	return " No other member has " + size(it.Size) + " free."
}

// progressOf returns a text such as "attic and study-pc are fetching it, 62 %, 12 minutes
// left".
func progressOf(it *overview.Item) string {
	who, bytes, longest := fetchers(it)
	text := names(who) + " are fetching it"
	if len(who) == 1 {
		text = who[0] + " is fetching it"
	}
	if it.Size > 0 && bytes > 0 {
		text += fmt.Sprintf(", %.0f\u00a0%%", percent(bytes, it.Size))
	}
	if longest > 0 {
		text += ", " + left(longest)
	}
	return text
}

// fetchers returns the members that are fetching an item, how many bytes the fastest one has,
// and how long the slowest one still needs.
func fetchers(it *overview.Item) (who []string, bytes uint64, longest time.Duration) {
	for _, m := range it.Missing {
		if m.Cause == judge.CauseFetching {
			who = append(who, isolate(m.Name))
			bytes = max(bytes, m.Progress.Bytes)
			longest = max(longest, m.Left)
		}
	}
	return who, bytes, longest
}

// copiesBar shows how many copies an item has, with a small box for each.
type copiesBar struct {
	Online string   // "" if all copies are
	Boxes  []string // "full", "coming" or "missing"
	Text   string
	State  pinset.State
}

const maxBoxes = 5

func newCopiesBar(it *overview.Item) copiesBar {
	if r := it.Remnant; r != nil {
		kept := *it
		kept.Remnant = nil
		kept.Split = nil
		kept.Copies = r.Copies
		kept.Want = r.Copies + r.Short
		kept.Online = r.Online
		return newCopiesBar(&kept)
	}

	b := copiesBar{Text: fmt.Sprintf("%d of %d", it.Copies, it.Want), State: it.State}
	switch { // show "2 of 3" only if copies are missing, because an item can have more copies than it needs
	case it.IsCoded() && it.Copies < it.Want:
		b.Text = it.Split.Raid.String() + ", incomplete"
	case it.IsCoded():
		b.Text = "Coded " + it.Split.Raid.String()
	case it.Copies < it.Want:
	case it.Copies == 1:
		b.Text = "1 copy"
	default:
		b.Text = fmt.Sprintf("%d copies", it.Copies)
	}

	b.Online = strings.TrimPrefix(pinset.OnlineNote(it.Copies, it.Online), ", ")
	if b.Online != "" && it.IsCoded() {
		b.Online = holdersOnline(it.Split)
	}

	coming, _, _ := fetchers(it)
	for i := range it.Want {
		box := "missing"
		if i < it.Copies {
			box = "full"
		} else if i < it.Copies+len(coming) {
			box = "coming"
		}
		b.Boxes = append(b.Boxes, box)
	}

	if len(b.Boxes) > maxBoxes {
		b.Boxes = nil
	}
	return b
}

// holdersOnline counts the members that have shards, because shards are no copies.
func holdersOnline(a *pinset.SplitStatus) string {
	var all, online int
	for _, m := range a.Members {
		if m.Held == 0 {
			continue
		}
		all++
		if !m.Offline {
			online++
		}
	}
	return fmt.Sprintf("%d of %d online", online, all)
}
