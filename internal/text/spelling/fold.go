package spelling

import (
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// ContainsWords returns a function that reports whether a name contains all words of a text, in any
// case and with or without accents.
func ContainsWords(text string) func(name string) bool {
	words := strings.Fields(withoutCaseAndAccents(text))
	return func(name string) bool {
		name = withoutCaseAndAccents(name)
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(name, word) })
	}
}

// EndsInLastName returns a function that reports whether a path has a text that ends in its last name, in any case
// and with or without accents.
func EndsInLastName(text string) func(path string) bool {
	text = withoutCaseAndAccents(strings.TrimSpace(text))
	return func(path string) bool {
		path = withoutCaseAndAccents(path)
		at := strings.LastIndex(path, text)
		return at >= 0 && at+len(text) > strings.LastIndexByte(path, '/')+1
	}
}

// strokes replaces the letters whose accent Unicode does not separate.
var strokes = strings.NewReplacer("ø", "o", "ł", "l", "đ", "d", "ı", "i")

func withoutCaseAndAccents(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return strings.ToLower(text)
	}
	text = strings.Map(func(r rune) rune {
		if r >= 0x300 && r <= 0x36f { // other combining marks, such as the vowels of Hindi, are no accents
			return -1
		}
		return r
	}, norm.NFD.String(cases.Fold().String(text)))
	return norm.NFC.String(strokes.Replace(text))
}
