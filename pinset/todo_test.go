package pinset

import "testing"

func TestQuotedNameRunsNothingInAShell(t *testing.T) {
	for name, want := range map[string]string{
		"my photos":       `"my photos"`,
		`$\';reboot`:      `'$'\\''\'';reboot'`,
		"wide\u3000space": "\"wide\u3000space\"",
		"$(reboot)":       `'$(reboot)'`,
		"it's `id`":       "'it'\\''s `id`'",
		"\"wow!\"\x1b":    `'"wow!"\x1b'`,
	} {
		if got := Quote(name); string(got) != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}
