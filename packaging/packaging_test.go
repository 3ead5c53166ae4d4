//go:build secondtier

package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestLicensesCoverAllTargets(t *testing.T) {
	config, err := os.ReadFile("../.goreleaser.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if want := "targets: [" + strings.Join(targets, ", ") + "]"; !bytes.Contains(config, []byte(want)) {
		t.Errorf(".goreleaser.yaml lacks %q: change the targets in both places", want)
	}
}

func TestModuleNeedsALicense(t *testing.T) {
	var out bytes.Buffer
	if err := appendLicenses(&out, "example v1", t.TempDir()); err == nil {
		t.Error("a module without a license is accepted")
	}
	if err := appendLicenses(&out, "example v1", ".."); err != nil || strings.Count(out.String(), "======== example v1: LICENSE-") != 2 {
		t.Errorf("want both licenses of this module: %v\n%s", err, &out)
	}
}

func TestOnlyARemovalDisablesTheService(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the script is for Linux packages")
	}
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\necho \"$@\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}

	for argument, removal := range map[string]bool{"remove": true, "0": true, "upgrade": false, "failed-upgrade": false, "1": false} {
		script := exec.Command("sh", "preremove.sh", argument)
		script.Env = []string{"PATH=" + bin}
		out, err := script.CombinedOutput()
		switch {
		case err != nil:
			t.Errorf("preremove.sh %s: %v\n%s", argument, err, out)
		case removal && !bytes.Contains(out, []byte("disable")):
			t.Errorf("preremove.sh %s prints %q, want it to disable the service", argument, out)
		case !removal && len(out) > 0:
			t.Errorf("preremove.sh %s prints %q, want nothing", argument, out)
		}
	}
}
