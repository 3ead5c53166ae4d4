package cli

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
)

func TestServiceNeedsPermanentProgram(t *testing.T) {
	temporary, err := filepath.EvalSymlinks(os.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	for program, permanent := range map[string]bool{
		"/usr/local/bin/pinfold":                                 true,
		"/Users/alice/Library/Caches/go-build/3f/3f21-d/pinfold": false, // path of a program that was started with go run
		filepath.Join(temporary, "pinfold-1.0/pinfold"):          false,
		filepath.Join(temporary+"ary", "pinfold/pinfold"):        true,
	} {
		if err := checkPermanent(program); (err == nil) != permanent {
			t.Errorf("%s: %v", program, err)
		}
	}
}

func TestEachDirectoryHasItsOwnService(t *testing.T) {
	usePlatform(t, systemd)
	home := disktest.TempHome(t)
	t.Setenv("PINFOLD_PATH", "")
	def := serviceConfig(datadir.Dir(filepath.Join(home, ".pinfold")), false).Name
	second, third := serviceConfig("/a", false).Name, serviceConfig("/b", false).Name
	if def != "pinfold" || second == def || second == third {
		t.Errorf("names of the services: %s, %s, %s", def, second, third)
	}
}

func usePlatform(t *testing.T, name string) {
	actual := platform
	platform = name
	t.Cleanup(func() { platform = actual })
}

func TestLaunchdRestartsOnlyAfterAFailure(t *testing.T) {
	const dir = "/Users/a & b/{{peer}}"
	config := serviceConfig(dir, false)
	text := config.Option["LaunchdConfig"].(string)
	var plist struct {
		Command []string `xml:"dict>array>string"`
	}
	if err := xml.Unmarshal([]byte(text), &plist); err != nil {
		t.Fatal(err)
	}

	if want := []string{config.Executable, "--dir", dir, "service", "run"}; !slices.Equal(plist.Command, want) {
		t.Errorf("launchd runs %q, want %q", plist.Command, want)
	}
	for _, want := range []string{"<key>RunAtLoad</key><true/>", "<key>KeepAlive</key><dict><key>SuccessfulExit</key><false/></dict>"} {
		if !strings.Contains(text, want) {
			t.Errorf("the plist lacks %s:\n%s", want, text)
		}
	}
	if strings.Contains(text, "{{") {
		t.Errorf("the library would take a part of the plist for a template:\n%s", text)
	}
}

// The service runs under another account than the user who has installed it.
func TestWindowsServiceKnowsItsOwnName(t *testing.T) {
	usePlatform(t, windowsService)
	dir := datadir.Dir(filepath.Join(disktest.TempHome(t), ".pinfold"))
	installed := serviceConfig(dir, false)
	disktest.TempHome(t)
	if seen := serviceConfig(dir, false); seen.Name != installed.Name {
		t.Errorf("the service %s takes itself for %s", installed.Name, seen.Name)
	}

	if want := []string{"--dir", string(dir), "service", "run"}; !slices.Equal(installed.Arguments, want) {
		t.Errorf("Windows passes %q, want %q", installed.Arguments, want)
	}
	if action := installed.Option["OnFailure"]; action != "restart" {
		t.Errorf("after a failure: %v", action)
	}
}
