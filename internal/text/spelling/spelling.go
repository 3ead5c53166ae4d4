// Package spelling finds the word that somebody has probably meant to type, and the names that a search means.
package spelling

import "slices"

// Nearest returns the word in a list that is most similar to the given word, or "".
func Nearest(given string, possible []string) string {
	best := ""
	dist := 4
	for _, p := range possible {
		if d := editDistance(given, p); d < dist && 2*d < len(p) {
			best, dist = p, d
		}
	}
	return best
}

// editDistance returns the Damerau-Levenshtein distance of two texts, counted in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	above := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		prev := row[0]
		before := slices.Clone(row)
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
