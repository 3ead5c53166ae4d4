package pinset

import (
	"slices"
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

// FormatSize returns a size with up to three digits and a decimal unit, such as "611 GB".
func FormatSize(n uint64) string {
	if n < 1000 {
		return strconv.FormatUint(n, 10) + " B"
	}
	f, i := float64(n), -1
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

// Nearest returns the word in a list that is most similar to the given word, or "".
func Nearest(given string, possible []string) string {
	best, dist := "", 4
	for _, p := range possible {
		if d := editDistance(given, p); d < dist && 2*d < len(p) {
			best, dist = p, d
		}
	}
	return best
}

// editDistance returns the Damerau-Levenshtein distance of two texts, counted in bytes.
func editDistance(a, b string) int {
	row, above := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		prev, before := row[0], slices.Clone(row)
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			prev, row[j+1] = row[j+1], min(row[j+1]+1, row[j]+1, prev+cost)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], above[j-1]+1)
			}
		}
		above = before
	}
	return row[len(b)]
}
