package spelling

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

var escapedRune = regexp.MustCompile(`\\u[0-9a-f]{4}`)

// Unescape undoes the escapes with which commands print the marks of direction in a name, and hints also the
// joiners in emoji and in Persian.
func Unescape(text string) string {
	return escapedRune.ReplaceAllStringFunc(text, func(escape string) string {
		r, _, _, _ := strconv.UnquoteChar(escape, 0) // 0 after an error
		if !isEscaped(r) {
			return escape
		}
		return string(r)
	})
}

func isEscaped(r rune) bool { return unicode.In(r, unicode.Bidi_Control, unicode.Join_Control) }

// NamePattern returns a filter for the API that finds all names that are printed like this one.
func NamePattern(name string) string {
	name = Unescape(name)
	if i := strings.IndexFunc(name, isEscaped); i >= 0 {
		return name[:i] + "*"
	}
	return name
}
