package web

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/internal/frontend/fileview"
)

func size(n uint64) string { return fileview.Size(n) }

// part describes a number of bytes as part of a whole, as in "1.3 of 1.5 TB".
func part(n, whole uint64) string {
	some, all := size(min(n, max(n, whole))), size(whole)
	_, unit, _ := strings.Cut(all, "\u00a0")
	if n > 0 {
		some = strings.TrimSuffix(some, "\u00a0"+unit)
	}
	return some + " of " + all
}

func count(n int) string { return fileview.Count(n) }

func plural(n int, noun string) string {
	return count(n) + "\u00a0" + english.PluralWord(n, noun, "")
}

func percent(part, whole uint64) float64 {
	if whole == 0 {
		return 0
	}
	return min(100, 100*float64(part)/float64(whole))
}

// left describes a remaining time, as in "12 minutes left".
func left(d time.Duration) string {
	switch {
	case d <= 0:
		return ""
	case d < time.Minute:
		return "less than a minute left"
	case d < 90*time.Minute:
		return plural(int(d.Round(time.Minute)/time.Minute), "minute") + " left"
	case d < 36*time.Hour:
		return plural(int(d.Round(time.Hour)/time.Hour), "hour") + " left"
	}
	return plural(int((d+12*time.Hour)/(24*time.Hour)), "day") + " left"
}

// when returns a date for a list, such as "Today 14:02", "Monday" or "19 Dec 2026".
func when(t, now time.Time) string { return date(t, now, "Today 15:04", "Monday", "2 Jan 2006") }

// since returns the beginning of a state that still lasts, such as "since Monday 18:40".
func since(t, now time.Time) string {
	return date(t, now, "since 15:04", "since Monday 15:04", "since 2 Jan 2006")
}

// date formats a time in one of the given layouts. It returns "" if the time is zero.
func date(t, now time.Time, today, thisWeek, earlier string) string {
	t = t.Local()
	now = now.Local()
	switch days := daysBetween(t, now); {
	case t.Unix() <= 0:
		return ""
	case days == 0:
		return t.Format(today)
	case days > 0 && days < 7:
		return t.Format(thisWeek)
	}
	return t.Format(earlier)
}

func daysBetween(t, now time.Time) int {
	day := func(t time.Time) time.Time { return time.Date(t.Year(), t.Month(), t.Day(), 12, 0, 0, 0, time.UTC) }
	return int(day(now).Sub(day(t)) / (24 * time.Hour))
}

func sentence(text string) string {
	text = strings.TrimSpace(text)
	if text == "" {
		return ""
	}
	if strings.HasPrefix(text, "pinfold") { // the name keeps its small letter
		return withPeriod(text)
	}

	first, n := utf8.DecodeRuneInString(text)
	return withPeriod(string(unicode.ToUpper(first)) + text[n:])
}

func withPeriod(text string) string {
	if !strings.HasSuffix(text, ".") && !strings.HasSuffix(text, "?") {
		text += "."
	}
	return text
}

// names joins names as in "a, b and c". It mentions at most three.
func names(all []string) string {
	switch n := len(all); {
	case n == 0:
		return ""
	case n == 1:
		return all[0]
	case n <= 3:
		return strings.Join(all[:n-1], ", ") + " and " + all[n-1]
	}
	return fmt.Sprintf("%s, %s and %d others", all[0], all[1], len(all)-2)
}

// isolate returns a name that does not change the direction of the text around it.
func isolate(name string) string {
	if strings.ContainsFunc(name, func(r rune) bool { return unicode.In(r, unicode.Arabic, unicode.Hebrew, unicode.Bidi_Control) }) {
		return "\u2068" + name + "\u2069"
	}
	return name
}
