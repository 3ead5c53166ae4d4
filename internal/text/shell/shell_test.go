package shell

import "testing"

func TestWordsForWindowsRunNothingInPowerShellOrCmd(t *testing.T) {
	for name, want := range map[string]string{
		`C:\Users\ann`:  `C:\Users\ann`,
		`C:\My files`:   `"C:\My files"`,
		`C:\My files\`:  `"C:\My files\\"`,
		"--force":       "--force",
		"-a.b":          `"-a.b"`,
		"@bob":          `"@bob"`,
		"a,b":           `"a,b"`,
		"it's & calc!":  `"it's & calc!"`,
		`a" & calc & "`: `"a"" & calc & """`,
		"`$(calc)":      "\"```$(calc)\"",
		"a”;calc;“":     "\"a`”;calc;`“\"",
		"%PATH%":        `"%$()PATH%$()"`,
		"a\ncalc":       `"a\ncalc"`,
	} {
		if got := word("windows", name); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}

func TestQuotedNameRunsNothingInAShell(t *testing.T) {
	for name, want := range map[string]string{
		"my photos":       `"my photos"`,
		`$\';reboot`:      `'$'\\''\'';reboot'`,
		"wide\u3000space": "\"wide\u3000space\"",
		"$(reboot)":       `'$(reboot)'`,
		"it's `id`":       "'it'\\''s `id`'",
		"\"wow!\"\x1b":    `'"wow!"\x1b'`,
	} {
		if got := quote("linux", name); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}
