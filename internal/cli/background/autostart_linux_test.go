package background

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

// The unit exists, but somebody has disabled it, and this process is not the service.
func TestAutostartEnablesAndStartsTheUnit(t *testing.T) {
	const systemctl = `case "$*" in
		--quiet*) exit 0;;
		*is-enabled*) [ -e $0.enabled ] && echo enabled;;
		*is-active*) [ -e $0.active ] && echo active;;
		*enable*) : > $0.enabled;;
		*start*) : > $0.active;;
	esac`
	bin, home := t.TempDir(), t.TempDir()
	for name, script := range map[string]string{"systemctl": systemctl, "loginctl": "echo Linger=yes"} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	usePlatform(t, Systemd)
	t.Setenv("PATH", bin)
	t.Setenv("HOME", home)
	a := NewAutostart(datadir.Dir(filepath.Join(home, ".pinfold")))
	if !a.State(t.Context()).Possible {
		t.Fatalf("before: %+v", a.State(t.Context()))
	}
	if err := a.Enable(t.Context()); err != nil {
		t.Fatal(err)
	}
	if s := a.State(t.Context()); !s.Enabled || s.Text != startsAtBoot {
		t.Errorf("after: %+v", s)
	}

	if err := os.Remove(filepath.Join(bin, "systemctl.active")); err != nil {
		t.Fatal(err)
	}
	if s := a.findState(t.Context()); s.Enabled {
		t.Errorf("the page would say that an inactive service runs: %+v", s)
	}
}
