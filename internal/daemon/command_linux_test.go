package daemon

import (
	"os"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

func TestNoCommandComesFromAFileThatOthersCanWrite(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("TMPDIR", "") // others must be able to reach the directory
	path, err := os.MkdirTemp("", "pinfold")
	check(err)
	t.Cleanup(func() { check(os.RemoveAll(path)) })
	dir := datadir.Dir(path)
	start := func(when, want string) *liveSettings {
		t.Helper()
		cfg, err := dir.LoadConfig(nil)
		check(err)
		settings := newLiveSettings(dir, cfg)
		if got := settings.notify().Command; got != want {
			t.Errorf("%s, the command is %q, want %q", when, got, want)
		}
		return settings
	}

	check(os.WriteFile(dir.Config(), []byte("[notify]\ncommand = 'true'\n"), 0o600))
	check(os.Chmod(dir.Config(), 0o664))
	start("in a private directory", "true")

	check(os.Chmod(path, 0o755))
	settings := start("within reach", "")
	alarm := healthtest.Raised(t, "command-ignored", settings.Health())
	check(settings.change(api.ConfigChange{Set: map[string]string{"give": "1GB"}}))
	start("after pinfold has written the file", "")

	check(os.Chmod(dir.Config(), 0o644))
	alarm.Ended(start("after the cure", "true").Health())
}
