// Package shell quotes the arguments of commands that people paste into a shell.
package shell

import (
	"regexp"
	"runtime"
	"strconv"
	"strings"
)

// Text is a part of a command as it is typed into a shell. Never convert a text from outside the
// program to it; use Quote.
type Text string

// Quote returns a text as one argument of a command that people paste into a shell of this system.
func Quote(text string) Text { return Text(quote(runtime.GOOS, text)) }

// Word is like Quote, but adds quotes only if the text needs them.
func Word(text string) string { return word(runtime.GOOS, text) }

// These match the texts that a shell takes as they are.
var (
	plainOnUnix    = regexp.MustCompile(`^[\pL\pN_./:,@+…-][\pL\pN_./:,@+=~…-]*$`)
	plainOnWindows = regexp.MustCompile(`^([\pL\pN_./\\:+…][\pL\pN_./\\:@+=~…-]*|-[\w-]*)$`)
)

func word(system, text string) string {
	plain := plainOnUnix
	if system == "windows" {
		plain = plainOnWindows
	}

	endsSentence := strings.HasSuffix(text, ",") || strings.HasSuffix(text, ".") && text != "." // a reader would stop there
	if plain.MatchString(text) && !endsSentence {
		return text
	}
	return quote(system, text)
}

func quote(system, text string) string {
	quoted := strconv.QuoteToGraphic(text)
	printable := quoted[1 : len(quoted)-1]
	switch {
	case system == "windows":
		// A backslash would escape the closing quote, unless it is doubled.
		backslashes := text[len(strings.TrimRight(text, `\`)):]
		return `"` + windowsEscapes.Replace(printable) + backslashes + `"`
	case strings.ContainsAny(text, "$`!"): // a shell obeys these between double quotes
		return "'" + unixEscapes.Replace(printable) + "'"
	}
	return quoted
}

// unixEscapes puts backslashes outside the single quotes, because fish obeys them inside.
var unixEscapes = strings.NewReplacer(`\\`, `'\\'`, `\"`, `"`, `'`, `'\''`)

// windowsEscapes are those of PowerShell, which also ends a text at a curly quote. We cannot know
// whether the user has cmd instead. There, a text with escapes arrives changed, but runs nothing:
// it never leaves its quotes, and the empty $() spoils the name of each %VARIABLE%.
var windowsEscapes = strings.NewReplacer(`\\`, `\`, `\"`, `""`, "`", "``", "$", "`$", "%", "%$()", "“", "`“", "”", "`”", "„", "`„")
