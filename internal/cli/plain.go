package cli

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/pinfold/pinfold/internal/text/spelling"
)

// plain replaces control characters, so that names cannot control the user's terminal. Both
// outputs of every command pass through it.
type plain struct{ W io.Writer }

func (p plain) Write(text []byte) (int, error) {
	if !bytes.ContainsFunc(text, isUnsafe) && !bytes.ContainsFunc(text, isBidi) {
		return p.W.Write(text)
	}
	safe := bytes.Map(func(r rune) rune {
		if isUnsafe(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
	if _, err := io.WriteString(p.W, escapeBidi(string(safe))); err != nil {
		return 0, err
	}
	return len(text), nil
}

func isUnsafe(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }

// raw returns a version of w that does not replace control characters.
func raw(w io.Writer) io.Writer {
	if p, plain := w.(plain); plain {
		return p.W
	}
	return w
}

func oneLine(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, escapeBidi(name))
}

// escapeBidi spells out the characters that change the direction of text, as in \u202e. JSON and
// quoted names have the same spelling. Honest names contain such characters, too, so unescapeArgs
// reads them back.
func escapeBidi(text string) string {
	if !strings.ContainsFunc(text, isBidi) {
		return text
	}

	var b strings.Builder
	for _, r := range text {
		if isBidi(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func isBidi(r rune) bool { return unicode.Is(unicode.Bidi_Control, r) }

// unescapeArgs lets people paste the names that pinfold has printed. The name of an existing file stays as it is.
func unescapeArgs(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		if spelling.Unescape(arg) == arg {
			continue
		}
		if _, err := os.Lstat(arg); err != nil {
			args[i] = spelling.Unescape(arg)
		}
	}
	return args
}
