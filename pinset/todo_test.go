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
		if got := quote("linux", name); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}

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
		if got := shellWord("windows", name); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}

func TestNameNeverBecomesAFlag(t *testing.T) {
	for want, action := range map[string]Action{
		"pinfold peers evict -- --force":                DoPeersEvict.With("--force"),
		`pinfold peers role -- "-a b" admin`:            DoPeersRole.With("-a b", "admin"),
		"pinfold pin rm x --force":                      DoPinRm.With("x", "--force"),
		"pinfold pin rm --version 1 -- --force":         DoPinRm.With(Name("--force"), "--version", 1),
		"pinfold pin rm --owner --owner -- -x":          DoPinRm.With("--owner", "--owner", "-x"),
		`pinfold follow sync --force -- "--renews"`:     DoFollowSyncForce.With(Quote("--renews")),
		"pinfold policy set replication=-1":             DoPolicySetReplication.With(-1),
		"ipfs pin ls --names":                           DoOtherProgram.With("ipfs", "pin", "ls", "--names").At("pinfold --dir d"),
		"pinfold --dir -d up":                           DoWithDir.With("-d", "up").At("pinfold --dir d"),
		"pinfold --dir d --cluster c peers evict -- -x": DoPeersEvict.With("-x").At("pinfold --dir d --cluster c"),
	} {
		if got := action.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
