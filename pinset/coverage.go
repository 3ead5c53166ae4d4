package pinset

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// Percent returns the share of a split pin that has at least the given number of copies. It
// rounds down, so 100 means all of it.
func (a *SplitStatus) Percent(copies int) int {
	var bytes uint64
	for _, n := range a.ByCopies[min(copies, len(a.ByCopies)):] {
		bytes += n
	}
	if bytes > 0 && bytes == a.Bytes {
		return 100
	}
	return min(99, int(100*float64(bytes)/float64(max(a.Bytes, 1))))
}

// Levels returns the numbers of copies whose shares describe a split pin, the lowest first.
func (a *SplitStatus) Levels() (copies []int) {
	most := max(1, len(a.ByCopies)-1, a.Copies+a.Short)
	for n := 1; n <= most; n++ {
		if n > most-3 || a.Percent(n+1) < 100 {
			copies = append(copies, n)
		}
	}
	return copies
}

// Layout says how a split pin is stored, as in "412 GB in 6140 parts". size is that of its DAG.
func (a *SplitStatus) Layout(size uint64) string {
	switch {
	case !a.Complete:
		return fmt.Sprintf("%s in %s so far", FormatSize(a.Bytes), english.Plural(a.Parts, "part", "parts"))
	case a.Gaps > 0:
		return "what exists takes " + FormatSize(a.Bytes) + " in " + english.Plural(a.Parts, "part", "parts")
	case a.Raid != 0:
		return fmt.Sprintf("%s, stored as %s in %s", FormatSize(size), a.Raid, FormatSize(a.Bytes))
	}
	return FormatSize(size) + " in " + english.Plural(a.Parts, "part", "parts")
}

// Coverage says how safe a split pin is, as in "100 % has 1 copy or more, 62 % has 2".
func (a *SplitStatus) Coverage() string {
	if !a.Complete {
		return "not all parts are made yet"
	}
	if a.Raid != 0 {
		return a.tolerance()
	}

	var shares []string
	for i, n := range a.Levels() {
		text := fmt.Sprint(n)
		if i == 0 {
			text = english.Plural(n, "copy", "copies") + " or more"
		}
		shares = append(shares, fmt.Sprintf("%d %% has %s", a.Percent(n), text))
	}

	text := strings.Join(shares, ", ")
	if a.Online < a.Copies {
		text += "; each part has at least " + FormatCopies(a.Copies, 0, a.Online)
	}
	return text
}

// FormatCopies returns a text such as "2 copies", or "2 of 3 copies, 1 online".
func FormatCopies(copies, missing, online int) string {
	text := english.Plural(copies, "copy", "copies")
	if missing > 0 {
		text = fmt.Sprintf("%d of %d copies", copies, copies+missing)
	}
	return text + OnlineNote(copies, online)
}

// OnlineNote returns what every view appends to a number of copies: ", 1 online", or "" if all are.
func OnlineNote(copies, online int) string {
	if online >= copies {
		return ""
	}
	return fmt.Sprintf(", %d online", online)
}

// tolerance says how many more members a split pin with a code may lose.
func (a *SplitStatus) tolerance() string {
	var offline []string
	for _, m := range a.Members {
		if m.Offline && m.Held > 0 {
			offline = append(offline, m.Name)
		}
	}

	theyAre := strings.Join(offline, ", ") + english.PluralWord(max(len(offline), 1), " is", " are")

	switch {
	case a.Copies == 0 && len(a.Whole) > 0:
		return fmt.Sprintf("%d %% of it has too few shards, and depends on a whole copy", 100-a.Percent(1))
	case a.Copies == 0: // the data shards that are left can still be read
		return fmt.Sprintf("up to %d %% of it cannot be read, because the members have confirmed too few shards", 100-a.Percent(1))
	case a.Online == 0:
		return "some of it cannot be read until " + theyAre + " back"
	case a.Copies > a.Online:
		return Survives(a.Copies) + ", and " + theyAre + " offline now"
	}
	return Survives(a.Online)
}

// Survives says how many members may be lost by data that has the given number of copies.
func Survives(copies int) string {
	if copies <= 1 {
		return "does not survive the loss of a member"
	}
	return "survives the loss of " + english.Plural(copies-1, "member", "members")
}

// SplitSize returns the size of a split pin's DAG, or of its parts while that is not known.
func (s *Summary) SplitSize() (size uint64) {
	for _, p := range s.Pins {
		size = max(size, p.Size)
	}
	if size == 0 {
		return s.Split.Bytes
	}
	return size
}

// IsPlaceholder reports whether the CID stands for data that a user is still adding.
func (s *Summary) IsPlaceholder() bool { return len(s.Pins) > 0 && s.Pins[0].IsPlaceholder() }
