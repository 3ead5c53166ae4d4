package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
)

func TestFileInOtherForms(t *testing.T) {
	for _, tc := range []struct{ name, file, want string }{
		{"UTF-16", "\xff\xfen\x00a\x00m\x00e\x00=\x00'\x00\xfc\x00'\x00", "ü"},
		{"CR LF", "name = 'a'\r\n", "a"},
		{"CR", "# mine\rname = 'a'\r", "a"},
		{"Windows-1252 in a comment", "name = 'a' # caf\xe9\n", "a"},
		{"Windows-1252 in a value is refused", "name = 'caf\xe9'\n", ""},
	} {
		path := filepath.Join(t.TempDir(), "config.toml")
		if err := os.WriteFile(path, []byte(tc.file), 0o600); err != nil {
			t.Fatal(err)
		}
		values, err := ReadFile(path)
		if values["name"] != tc.want || (err != nil) != (tc.want == "") {
			t.Errorf("%s: name = %q, %v; want %q", tc.name, values["name"], err, tc.want)
		}
		if err != nil {
			continue
		}

		text, err := Edit(path, Config{}, Config{Name: "b"}, api.ConfigChange{})
		if !strings.Contains(string(text), `name = "b"`) {
			t.Errorf("%s: a change gives %q, %v", tc.name, text, err)
		}
	}
}

func TestChangeKeepsCommentsInAnotherEncoding(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.toml")
	if err := os.WriteFile(path, []byte("# M\xfcller\nname = 'a' # caf\xe9\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	text, err := Edit(path, Config{}, Config{Name: "b"}, api.ConfigChange{})
	if want := "# M\xfcller\nname = \"b\" # caf\xe9\n"; string(text) != want {
		t.Errorf("got %q, %v; want %q", text, err, want)
	}
}
