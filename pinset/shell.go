package pinset

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Shell is a part of a command as it is typed into a shell. Never convert a text from outside the
// program to it; use Quote.
type Shell string

// Quote returns a text as one argument of a command that people paste into a shell. Other members
// choose the names, and a shell runs some of what stands between double quotes. Between single
// quotes, fish obeys a backslash, so those of the text stand outside.
func Quote(text string) Shell {
	quoted := strconv.QuoteToGraphic(text)
	if !strings.ContainsAny(text, "$`!") {
		return Shell(quoted)
	}
	printable := strings.NewReplacer(`\\`, `'\\'`, `\"`, `"`, `'`, `'\''`).Replace(quoted[1 : len(quoted)-1])
	return Shell("'" + printable + "'")
}

// plainWord matches the texts that a shell takes as they are.
var plainWord = regexp.MustCompile(`^[\pL\pN_./:,@+=…-][\pL\pN_./:,@+=~…-]*$`)

// ShellWord returns a path or a name as one argument of a command, in quotes only if it needs them.
func ShellWord(text string) string {
	if plainWord.MatchString(filepath.ToSlash(text)) {
		return text
	}
	return string(Quote(text))
}
