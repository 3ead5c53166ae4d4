package background

import (
	"encoding/xml"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kardianos/service"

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
			t.Errorf("checkPermanent(%s) = %v, want success: %t", program, err, permanent)
		}
	}
}

func TestEachDirectoryHasItsOwnService(t *testing.T) {
	usePlatform(t, Systemd)
	home := disktest.TempHome(t)
	t.Setenv("PINFOLD_PATH", "")
	def := serviceConfig(datadir.Dir(filepath.Join(home, ".pinfold")), false).Name
	second := serviceConfig("/a", false).Name
	third := serviceConfig("/b", false).Name
	if def != "pinfold" || second == def || second == third {
		t.Errorf("names of the services: %s, %s, %s", def, second, third)
	}
}

func usePlatform(t *testing.T, name string) {
	actual := Platform
	Platform = name
	t.Cleanup(func() { Platform = actual })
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

// Windows does not restart a program that it has started at login.
func TestWatcherRestartsOnlyAPeerThatHasFailed(t *testing.T) {
	failure := errors.New("exit status 1")
	for _, tc := range []struct {
		name  string
		lasts time.Duration
		err   error
		want  int
	}{
		{"stopped with down", time.Hour, nil, 1},
		{"failed", time.Hour, failure, 2},
		{"cannot start", time.Second, failure, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			starts := 0
			_ = restartAfterFailures(t.Context(), func() error {
				starts++
				if starts > 1 {
					return nil
				}
				time.Sleep(tc.lasts)
				return tc.err
			})
			if starts != tc.want {
				t.Errorf("%s: %d starts, want %d", tc.name, starts, tc.want)
			}
		})
	}
}

func TestSystemdTakesPathsAsTheyAre(t *testing.T) {
	for program, want := range map[string]string{
		"/my bin/100%": `"/my bin/100%%" "/%%b$$c\x7b"`,
		"/o'brien/p":   `"/bin/sh" "-c" "exec \"$$@\"" "sh" "/o'brien/p" "/%%b$$c\x7b"`,
	} {
		if got := systemdCommand(&service.Config{Executable: program, Arguments: []string{"/%b$c{"}}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
