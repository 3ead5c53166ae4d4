package spelling

import (
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Unicode can spell "ü" as one character, as keyboards do, or as "u" and an accent, as the file names
// of a Mac do. Both look the same, and are equal in the normal form NFC.

// Names is a set of stored names, by their NFC. It leaves out those that have only one spelling.
type Names map[string][]string

// Add adds a name.
func (n Names) Add(name string) {
	if key := norm.NFC.String(name); CanVary(name) && !slices.Contains(n[key], name) {
		n[key] = append(n[key], name)
	}
}

// Find returns the only stored name that looks like the given one. If there is none, or if there are
// several, it returns the given name. So an exact match always wins.
func (n Names) Find(given string) string {
	if alike := n[norm.NFC.String(given)]; len(alike) == 1 {
		return alike[0]
	}
	return given
}

// Alike reports whether two names differ at most in how they spell their accents.
func Alike(a, b string) bool { return norm.NFC.String(a) == norm.NFC.String(b) }

// CanVary reports whether a name can have another spelling, because it is not ASCII.
func CanVary(name string) bool { return strings.ContainsFunc(name, isNotASCII) }

// FixedPrefix returns a text with which all spellings of a name begin.
func FixedPrefix(name string) string {
	name = norm.NFC.String(name)
	if i := strings.IndexFunc(name, isNotASCII); i >= 0 {
		return name[:i]
	}
	return name
}

func isNotASCII(r rune) bool { return r >= utf8.RuneSelf }
