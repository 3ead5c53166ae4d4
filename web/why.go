package web

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/pinset"
)

func causeIcon(c overview.Cause) string {
	switch c {
	case overview.CauseFetching:
		return "circle-arrow-down"
	case overview.CauseUnconfirmed, overview.CauseQueued, overview.CausePaused:
		return "clock"
	case overview.CauseOffline, overview.CauseNoNetwork:
		return "wifi-off"
	case overview.CauseFull, overview.CauseDiskAway:
		return "hard-drive"
	case overview.CauseTooFew:
		return "users"
	}
	return "circle-x"
}

// why says what keeps a member from making a copy, as in "is offline since Monday 18:40".
func why(m overview.MissingCopy, now time.Time) string {
	words := m.Reason.Words()
	switch {
	case m.Reason == pinset.ReasonOffline:
		return "is " + offline(m, now)
	case m.Reason == pinset.ReasonNodeError && m.Error != "":
		return words + ": " + pageWords(m.Error)
	case m.Cause == overview.CausePaused && !m.Retry.IsZero() && m.Retry.Sub(now) < 24*time.Hour:
		return words + ", and goes on at " + m.Retry.Local().Format("15:04")
	}
	return words
}

// reasonText returns the reason of a missing copy as a sentence.
func reasonText(m overview.MissingCopy) string {
	if m.Name == "" {
		return message(m.Reason.Text(""))
	}
	return m.Reason.Text(isolate(m.Name)) + "."
}

// reasonAndCure is like reasonText, and adds the cure without its command.
func reasonAndCure(m overview.MissingCopy) string {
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
	if it.State == overview.ItemPartial {
		return &itemReason{"clock", "busy", "Partly found: " + it.Remnant.Amount() + ". The members keep searching for the rest."}
	}
	r := whyCopiesLack(it, members, now)
	if r != nil && it.Remnant != nil {
		r.Text = "Partly found: " + it.Remnant.Amount() + ". " + r.Text
	}
	return r
}

func whyCopiesLack(it *overview.Item, members []memberBar, now time.Time) *itemReason {
	if it.State == overview.ItemSafe || len(it.Missing) == 0 {
		return nil
	}
	m := it.Missing[0]
	m.Name = isolate(m.Name)
	r := &itemReason{"clock", "busy", m.Name + " " + strings.TrimSuffix(why(m, now), ".") + "."}
	switch {
	case it.Pin.IsPlaceholder():
		r.Text = "It is still being added. If that has stopped, add it again to continue."
	case m.Cause == overview.CauseUnfinished:
		r.Text = "It is being split into parts, so that the members can share it."
	}

	switch it.State {
	case overview.ItemFetching:
		r.Icon, r.Text = "circle-arrow-down", progressOf(it)
	case overview.ItemShort:
		r.Icon, r.Class = "triangle-alert", "short"
		switch m.Cause {
		case overview.CauseOffline:
			r.Text = "Waits for " + m.Name + ", " + offline(m, now) + "." + whyNoOther(it, members)
		case overview.CauseDiskAway, overview.CauseFull:
			r.Text = "Waits for " + m.Name + ", who " + why(m, now) + "."
		case overview.CauseTooFew:
			r.Text = fmt.Sprintf("It needs %d copies, but %s.", it.Want, pageWords(m.Reason.Words()))
			if it.IsCoded() {
				r.Text = fmt.Sprintf("It has the code %s, but %s.", it.Split.Raid, pageWords(m.Reason.Words()))
			}
		}
	case overview.ItemFailed:
		r.Icon, r.Class, r.Text = "circle-x", "lost", "Nobody who is online has it. Ask the person who shared it to switch on their computer."
		if it.IsNotFound() && (isInList(&it.Pin) || it.Pin.IsRow()) {
			r.Text = "Not found. The members keep searching."
		}
		if it.Path != nil && it.Path.Wrong != "" {
			r.Text = "The address is wrong: " + it.Path.Wrong + "."
		}
		if !m.Retry.IsZero() {
			r.Text += " Next try at " + m.Retry.Local().Format("15:04") + "."
		}
	case overview.ItemLost:
		r.Icon, r.Class = "circle-x", "lost"
		r.Text = whyItemIsLost(it, m, now)
	}
	return r
}

func whyItemIsLost(it *overview.Item, m overview.MissingCopy, now time.Time) string {
	switch {
	case m.Cause == overview.CauseDiskAway && it.Split != nil:
		return "Some of it cannot be read. " + m.Reason.Text(m.Name) + "."
	case m.Cause == overview.CauseDiskAway:
		return "No copy can be read. " + m.Reason.Text(m.Name) + "."
	case it.Split != nil:
		return "Some of it is only on members that are offline. " + m.Name + " is " + offline(m, now) + "."
	}
	return "Only members that are offline have it. " + m.Name + " is " + offline(m, now) + "."
}

func offline(m overview.MissingCopy, now time.Time) string {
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
		if m.Cause == overview.CauseFetching {
			who, bytes, longest = append(who, isolate(m.Name)), max(bytes, m.Progress.Bytes), max(longest, m.Left)
		}
	}
	return who, bytes, longest
}

// copiesBar shows how many copies an item has, with a small box for each.
type copiesBar struct {
	Boxes []string // "full", "coming" or "missing"
	Text  string
	State overview.ItemState
}

const maxBoxes = 5

func newCopiesBar(it *overview.Item) copiesBar {
	if r := it.Remnant; r != nil {
		return newCopiesBar(&overview.Item{State: it.State, Copies: r.Copies, Want: r.Copies + r.Short, Missing: it.Missing})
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
