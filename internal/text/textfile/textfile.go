// Package textfile reads text in the forms in which people save it. It never guesses an encoding.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/pinfold/pinfold/pinset"
)

// MaxLine is the limit of a Scanner, in bytes. An encoded pin has up to 16 KiB, and its JSON can be larger.
const MaxLine = 1_000_000

// ErrNotUTF8 is the cause of the errors of NotUTF8.
var ErrNotUTF8 = errors.New("the text is not UTF-8")

// NotUTF8 returns the error for a line in another encoding.
func NotUTF8(line int) error {
	return pinset.Invalid("line %d is not text in UTF-8", line).WithCause(ErrNotUTF8).
		WithHint("save the file as UTF-8; in a spreadsheet, choose “CSV UTF-8”")
}

// NewReader returns the text of a file, in which each line ends in LF or CR LF. A byte order mark
// decides the encoding. Without one, the bytes stay as they are, and need not be UTF-8.
func NewReader(file io.Reader) io.Reader {
	return transform.NewReader(transform.NewReader(file, unicode.BOMOverride(transform.Nop)), &loneCR{})
}

// Decode is NewReader for a file in memory.
func Decode(file []byte) string {
	text, _ := io.ReadAll(NewReader(bytes.NewReader(file))) // the decoders replace what they cannot read
	return string(text)
}

// loneCR turns each CR into LF in a file whose lines end in CR, as Excel on a Mac writes it. That has an LF only inside
// a quoted cell. In other files, a CR is part of its line. A stream cannot wait for its end, so the 4096 bytes from
// the first CR on decide.
type loneCR struct {
	transform.NopResetter
	replacement []byte // what each CR becomes; nil until that is known
	quotes      int    // number of those that have passed until then
}

func (t *loneCR) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	switch first := bytes.IndexByte(src, '\r'); {
	case t.replacement != nil:
	case t.hasLineEndingInLF(src):
		t.replacement = []byte("\r")
	case first >= 0 && (atEOF || first == 0 && len(src) >= 4096): // a transform.Reader holds no more
		t.replacement = []byte("\n")
	case first >= 0:
		t.quotes += bytes.Count(src[:first], []byte(`"`))
		return copy(dst, src[:first]), first, transform.ErrShortSrc // dst is as large as src
	default:
		t.quotes += bytes.Count(src, []byte(`"`))
	}
	return transform.Nop.Transform(dst, bytes.ReplaceAll(src, []byte("\r"), t.replacement), atEOF)
}

func (t *loneCR) hasLineEndingInLF(text []byte) bool {
	quotes := t.quotes
	for line := range bytes.Lines(text) {
		quotes += bytes.Count(line, []byte(`"`))
		if bytes.HasSuffix(line, []byte("\r\n")) || bytes.HasSuffix(line, []byte("\n")) && quotes%2 == 0 {
			return true
		}
	}
	return false
}

// NewScanner returns the lines of a file. It fails at one that is too long, or not UTF-8.
func NewScanner(file io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(NewReader(file))
	lines.Buffer(nil, MaxLine+1)

	number := 1
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n, line, err := bufio.ScanLines(data, atEOF)
		switch {
		case n == 0 && len(data) > MaxLine, len(line) > MaxLine:
			return 0, nil, pinset.Invalid("line %d is longer than %s", number, pinset.FormatSize(MaxLine))
		case !utf8.Valid(line):
			return 0, nil, NotUTF8(number)
		case n > 0:
			number++
		}
		return n, line, err
	})
	return lines
}
