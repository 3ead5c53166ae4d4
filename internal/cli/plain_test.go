package cli

import (
	"bytes"
	"fmt"
	"testing"
)

func TestPlainReplacesControlCharacters(t *testing.T) {
	for _, tc := range []struct{ text, want, line string }{
		{"films/été\n", "films/été\n", "films/été�"},
		{"a\x1b[31mred", "a�[31mred", "a�[31mred"},
		{"a\tb\r\x07\x7f\u009bc", "a\tb����c", "a�b����c"},
		{"no UTF-8: \xff", "no UTF-8: \xff", "no UTF-8: �"},
		{"a\u202egpj\u2067", `a\u202egpj\u2067`, `a\u202egpj\u2067`},
		{"שלום سلام 👩\u200d👧", "שלום سلام 👩\u200d👧", "שלום سلام 👩\u200d👧"},
		{"", "", ""},
	} {
		var out bytes.Buffer
		if n, err := fmt.Fprint(plain{&out}, tc.text); n != len(tc.text) || err != nil || out.String() != tc.want {
			t.Errorf("%q: wrote %q, %d, %v; want %q", tc.text, out.String(), n, err, tc.want)
		}
		if got := oneLine(tc.text); got != tc.line {
			t.Errorf("%q in a line: %q, want %q", tc.text, got, tc.line)
		}
	}
}

func TestEscapedNamesCanBePasted(t *testing.T) {
	for arg, want := range map[string]string{`a\u202egpj`: "a\u202egpj", `👩\u200d👧`: "👩\u200d👧", `C:\u2024`: `C:\u2024`} {
		if got := unescapeArgs([]string{arg})[0]; got != want {
			t.Errorf("%s is read as %q, want %q", arg, got, want)
		}
	}
}
