package cli

import (
	"io"
	"strings"
	"testing"
)

func TestImportGetsOneItemOnEachLine(t *testing.T) {
	const both = "{\"a\":1}\n{\"a\":2}\n"
	large := `{"a":"` + strings.Repeat("x", maxIndented/2) + `"}`
	for _, tc := range []struct{ name, file, want, problem string }{
		{"lines", both, both, ""},
		{"an array", "\ufeff [{\"a\": 1},\n{\"a\": 2}]\n", both, ""},
		{"indented on Windows", "{\r\n \"a\": 1\r\n}\r\n{\r\n \"a\": 2\r\n}", both, ""},
		{"many large items", "[" + large + "," + large + "," + large + "]", strings.Repeat(large+"\n", 3), ""},
		{"an array without an end", `[{"a":1},{"a":2}`, both, "does not end"},
		{"a name in Windows-1252", "[{\"a\": \"\xfc\"}]", "{\"a\":\"\xfc\"}\n", ""},
		{"text after indented items", "{\n\"a\":1}{\"a\":2} x", both, "does not end"},
		{"two arrays", `[{"a":1},{"a":2}][]`, both, "does not end"},
		{"an item that is too long", "{\n\"a\":\"" + strings.Repeat("x", maxIndented) + `"}`, "", "longer than 4"},
	} {
		got, err := io.ReadAll(onePerLine(strings.NewReader(tc.file)))
		if string(got) != tc.want {
			t.Errorf("%s: got %.50q, want %.50q", tc.name, got, tc.want)
		}
		if (err != nil) != (tc.problem != "") || err != nil && !strings.Contains(err.Error(), tc.problem) {
			t.Errorf("%s: error = %v, want %q", tc.name, err, tc.problem)
		}
	}
}

func TestTableAlignsWideCharacters(t *testing.T) {
	var out strings.Builder
	table := tableTo(&out, "NAME", "SIZE")
	table.Row("照片集", "1 kB")
	table.Flush()
	if want := "NAME    SIZE\n照片集  1 kB\n"; out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
