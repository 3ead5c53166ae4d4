package textfile_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/pinfold/pinfold/internal/text/textfile"
)

func TestEachFormGivesTheSameText(t *testing.T) {
	for _, tc := range []struct{ name, file, want string }{
		{"UTF-8 with a mark", "\ufeffü\n", "ü\n"},
		{"UTF-16", "\xff\xfe\xfc\x00\r\x00\n\x00", "ü\r\n"},
		{"UTF-16, big-endian", "\xfe\xff\x00\xfc", "ü"},
		{"Windows-1252 stays as it is", "\xfc", "\xfc"},
		{"CR", "one\rtwo\r", "one\ntwo\n"},
		{"CR in a long file", strings.Repeat("one\r", 3000), strings.Repeat("one\n", 3000)},
		{"CR LF after a long line", strings.Repeat("x", 4095) + "\r\na\rb", strings.Repeat("x", 4095) + "\r\na\rb"},
		{"CR in a file with LF", "Icon[\r]\nIcon\r\r\n", "Icon[\r]\nIcon\r\r\n"},
	} {
		got, err := io.ReadAll(textfile.NewReader(iotest.OneByteReader(strings.NewReader(tc.file))))
		if string(got) != tc.want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", tc.name, got, err, tc.want)
		}
	}
}

func TestScannerNamesTheLineThatItRefuses(t *testing.T) {
	longest := strings.Repeat("x", textfile.MaxLine)
	for file, want := range map[string]string{
		longest + "\n" + longest + "x\n": "line 2 is longer than 1 MB",
		"a\rb\rcaf\xe9":                  "line 3 is not text in UTF-8",
	} {
		lines := textfile.NewScanner(strings.NewReader(file))
		for lines.Scan() {
		}
		if err := lines.Err(); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
