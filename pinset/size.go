package pinset

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// ParseSize reads a size such as 500GB, 1.5TB or 200GiB and returns it in bytes.
func ParseSize(s string) (uint64, error) {
	n, err := humanize.ParseBytes(s)
	if err != nil || n >= 1<<63 {
		return 0, Invalid("size %q: want a number and a unit, as in 500GB, 1.5TB or 200GiB", s)
	}
	return n, nil
}

// commaInSize matches a number with one comma, and captures the digits behind it.
var commaInSize = regexp.MustCompile(`^\d*,(\d+)[^\d.,]*$`)

// ParseTypedSize is ParseSize for what a person has just typed, where a comma is a decimal
// comma. It refuses 1,500GB, which means 1.5 GB in Berlin and 1500 GB in London. Files and
// variables go through ParseSize, for which a comma separates thousands.
func ParseTypedSize(s string) (uint64, error) {
	s = strings.TrimSpace(s)
	if !strings.Contains(s, ",") {
		return ParseSize(s)
	}

	match := commaInSize.FindStringSubmatch(s)
	if match == nil || len(match[1]) == 3 {
		return 0, Invalid("size %q: the comma is ambiguous; write it like 1.5GB or 1500GB", s)
	}
	return ParseSize(strings.Replace(s, ",", ".", 1))
}

// FormatSize returns a size with up to three digits and a decimal unit, such as "611 GB".
func FormatSize(n uint64) string {
	if n < 1000 {
		return strconv.FormatUint(n, 10) + " B"
	}
	f := float64(n)
	i := -1
	for f >= 999.5 && i < 5 {
		f /= 1000
		i++
	}

	digits := 0
	switch {
	case f < 9.995:
		digits = 2
	case f < 99.95:
		digits = 1
	}

	out := strconv.FormatFloat(f, 'f', digits, 64)
	if strings.Contains(out, ".") {
		out = strings.TrimRight(strings.TrimRight(out, "0"), ".")
	}
	return out + " " + [...]string{"kB", "MB", "GB", "TB", "PB", "EB"}[i]
}

// FormatAtMost is FormatSize for an upper bound, such as a sum that can count shared blocks twice.
func FormatAtMost(bytes uint64) string {
	if bytes == 0 {
		return FormatSize(0)
	}
	return "up to " + FormatSize(bytes)
}
