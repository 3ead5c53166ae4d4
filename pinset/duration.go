package pinset

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
)

const day = 24 * time.Hour

// timeUnit is a unit of time, with the names that people type for it.
type timeUnit struct {
	size  time.Duration
	name  string
	short []string
}

// timeUnits begins with three units that are only read, so that 30 days are written as "30 days".
var timeUnits = []timeUnit{
	{365 * day, "year", []string{"y"}},
	{30 * day, "month", []string{"mo"}},
	{7 * day, "week", []string{"w"}},
	{day, "day", []string{"d"}},
	{time.Hour, "hour", []string{"h"}},
	{time.Minute, "minute", []string{"m", "min"}},
	{time.Second, "second", []string{"s", "sec"}},
	{time.Millisecond, "millisecond", []string{"ms"}},
}

// FormatDuration returns a duration for people, such as "3 days" or "1 hour 30 minutes".
// It drops fractions of a millisecond. ParseDuration reads the result.
func FormatDuration(d time.Duration) string {
	var words []string
	left := d.Abs()
	for _, u := range timeUnits[3:] {
		if n := left / u.size; n > 0 {
			words = append(words, english.Plural(int(n), u.name, ""))
			left %= u.size
		}
	}

	switch {
	case len(words) == 0:
		return "0 seconds"
	case d < 0:
		return "-" + strings.Join(words, " ")
	}
	return strings.Join(words, " ")
}

// FormatRoughly returns a measured or estimated duration in a single unit, such as
// "40 seconds" or "3 hours". It never returns less than "1 second".
func FormatRoughly(d time.Duration) string {
	unit := day
	switch {
	case d < 90*time.Second:
		unit = time.Second
	case d < 90*time.Minute:
		unit = time.Minute
	case d < 36*time.Hour:
		unit = time.Hour
	}
	i := slices.IndexFunc(timeUnits, func(u timeUnit) bool { return u.size == unit })
	return english.Plural(max(1, int(d.Round(unit)/unit)), timeUnits[i].name, "")
}

var durationPart = regexp.MustCompile(`^(\d+(?:\.\d+)?) *([a-z]+) *`)

// ParseDuration reads a duration such as 7d, 1d12h, 6months or "3 days", and everything that
// time.ParseDuration reads. A day has 24 hours, a month 30 days and a year 365. The result can be
// negative. The error is of KindInvalid.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil { // in Go's format
		return d, nil
	}
	bad := Invalid("%q: want a time such as 90s, 15m, 12h or 7d", text)
	var sum time.Duration
	for rest := strings.TrimSpace(text); ; {
		m := durationPart.FindStringSubmatch(rest)
		if m == nil {
			return 0, bad
		}

		i := slices.IndexFunc(timeUnits, func(u timeUnit) bool {
			return strings.TrimSuffix(m[2], "s") == u.name || slices.Contains(u.short, m[2])
		})
		n, err := strconv.ParseFloat(m[1], 64)
		if i < 0 || err != nil || float64(sum)+n*float64(timeUnits[i].size) >= math.MaxInt64/2 {
			return 0, bad
		}

		sum += time.Duration(math.Round(n * float64(timeUnits[i].size)))
		if rest = rest[len(m[0]):]; rest == "" {
			return sum, nil
		}
	}
}
