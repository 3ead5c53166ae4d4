package folder

import (
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

// SearchPattern returns a function that reports whether a path is what a user searches for. Plain
// words match parts of its last name. A text with a wildcard or a slash works as a line of an
// IgnoreFile does on a disk that ignores case. Any text also matches literally, if that ends in the last name.
func SearchPattern(text string) (func(path string, isDir bool) bool, error) {
	if strings.TrimSpace(text) == "" {
		return nil, pinset.Invalid("the pattern is empty").WithHint("give a part of a name, or '*' for all files")
	}
	if !strings.ContainsAny(text, `*?[\/`) {
		contains := spelling.ContainsWords(text)
		return func(path string, _ bool) bool { return contains(path[strings.LastIndexByte(path, '/')+1:]) }, nil
	}

	line := text
	if line[0] == '#' || line[0] == '!' { // a search has neither comments nor exceptions
		line = `\` + line
	}
	rs, _ := rules{}.add("", line) // a text that is no pattern can still be a part of a name
	endsInName := spelling.EndsInLastName(text)
	return func(path string, isDir bool) bool {
		return endsInName(path) || len(rs) > 0 && (isDir || !rs[0].onlyDir) && rs[0].anyCase.MatchString(norm.NFC.String(path))
	}, nil
}
