package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

func TestServiceCommandsKnowThePackagedUnit(t *testing.T) {
	bin := t.TempDir()
	const systemctl = "#!/bin/sh\ncase \"$*\" in *is-enabled\\ pinfold@*) exit 0;; esac\nexit 1\n"
	if err := os.WriteFile(filepath.Join(bin, "systemctl"), []byte(systemctl), 0o700); err != nil {
		t.Fatal(err)
	}

	actual := background.Platform
	background.Platform = background.Systemd
	t.Cleanup(func() { background.Platform = actual })
	t.Setenv("HOME", t.TempDir())
	t.Setenv("PATH", bin)
	t.Setenv("PINFOLD_PATH", "")
	for command, want := range map[string]string{
		"status": "systemctl status pinfold@", "install": "systemctl disable --now pinfold@", "uninstall": "systemctl disable --now pinfold@",
	} {
		var out bytes.Buffer
		Run(t.Context(), []string{"pinfold", "service", command}, Streams{Out: &out, Err: &out})
		if !strings.Contains(out.String(), want) {
			t.Errorf("service %s does not say %q:\n%s", command, want, &out)
		}
	}

	if unit := background.PackagedUnit(t.Context(), datadir.Dir(bin)); unit != "" {
		t.Errorf("%s does not run a peer in another directory", unit)
	}
}
