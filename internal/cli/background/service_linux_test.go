package background

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kardianos/service"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

func TestSystemdUnitOfUser(t *testing.T) {
	analyze, missing := exec.LookPath("systemd-analyze")
	home, bin := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}

	t.Setenv("HOME", home)
	t.Setenv("PATH", bin)
	dir := datadir.Dir(filepath.Join(home, "my peer"))
	config := serviceConfig(dir, false)
	s, err := service.AvailableSystems()[0].New(nil, config) // always systemd, even if this system does not use it
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Install(); err != nil {
		t.Fatal(err)
	}

	file := filepath.Join(home, ".config/systemd/user", config.Name+".service")
	unit, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	for _, line := range []string{`"--dir" "` + string(dir) + `" "service" "run"`, "Restart=on-failure", "WantedBy=default.target"} {
		if !strings.Contains(string(unit), line+"\n") {
			t.Errorf("the unit does not contain %q:\n%s", line, unit)
		}
	}

	if missing != nil {
		t.Skip("needs systemd-analyze to verify the unit")
	}
	t.Setenv("XDG_RUNTIME_DIR", home)
	if out, err := exec.Command(analyze, "--user", "verify", file).CombinedOutput(); err != nil {
		t.Errorf("systemd refuses the unit: %v\n%s", err, out)
	}
}
