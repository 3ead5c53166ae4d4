package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The unit that `pinfold service install` has written exists, but somebody has disabled it.
func TestAutostartEnablesTheUnitWithoutStartingIt(t *testing.T) {
	bin := t.TempDir()
	for name, script := range map[string]string{
		"systemctl": `echo "$*" >> $0.log; case "$*" in *is-enabled*) [ -e $0.on ] && echo enabled || echo disabled;; *enable*) : > $0.on;; esac`,
		"loginctl":  "echo Linger=yes",
	} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	t.Setenv("PATH", bin)
	a := newAutostart("peer")
	a.platform = "linux-systemd"
	a.program = "/usr/bin/pinfold"
	if !a.State(t.Context()).Possible {
		t.Fatalf("before: %+v", a.State(t.Context()))
	}
	if err := a.Enable(t.Context()); err != nil {
		t.Fatal(err)
	}
	if s := a.State(t.Context()); !s.Enabled || s.Text != startsAtBoot {
		t.Errorf("after: %+v", s)
	}
	if log, _ := os.ReadFile(filepath.Join(bin, "systemctl.log")); strings.Contains(string(log), "start") || strings.Contains(string(log), "--now") {
		t.Errorf("a second program would run:\n%s", log)
	}
}
