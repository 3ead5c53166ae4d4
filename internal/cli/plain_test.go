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
