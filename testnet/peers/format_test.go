package peers_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/daemon/program"
	"github.com/pinfold/pinfold/pinset"
)

func formatFile(dir datadir.Dir) string { return filepath.Join(string(dir), "format") }

func formatOf(dir datadir.Dir) string {
	return strings.Fields(string(daemontest.Must(os.ReadFile(formatFile(dir)))))[0]
}

// contents returns everything below a directory, by path.
func contents(t *testing.T, dir datadir.Dir) map[string]string {
	t.Helper()
	out := map[string]string{}
	daemontest.NoError(t, filepath.WalkDir(string(dir), func(path string, _ fs.DirEntry, err error) error {
		raw, _ := os.ReadFile(path) // a directory has no content
		out[path] = string(raw)
		return err
	}))
	return out
}

func TestNewerDirectoryIsRefusedBeforeAnythingIsWritten(t *testing.T) {
	for _, which := range []string{"first", "further"} {
		t.Run(which, func(t *testing.T) {
			ctx := t.Context()
			o := computerOptions(t, "ann")
			errOf := func(_ any, err error) error { return err }
			daemontest.NoError(t, errOf(daemon.NewCluster(ctx, o, "first")))
			daemontest.NoError(t, errOf(daemon.NewCluster(ctx, o, "further")))
			newer := daemontest.Must(o.Dir.Select(which))
			format := datadir.LatestFormat() + 1
			if got := formatOf(newer); got != fmt.Sprint(format-1) {
				t.Fatalf("a new directory has the format %q", got)
			}

			daemontest.NoError(t, os.WriteFile(formatFile(newer), fmt.Appendln(nil, format), 0o600))
			daemontest.NoError(t, os.WriteFile(newer.Config(), []byte("later_setting = true\n"), 0o600))
			daemontest.NoError(t, os.Remove(filepath.Join(string(newer), "lock")))
			before := contents(t, o.Dir)
			inNewer := o
			inNewer.Dir = newer
			for command, err := range map[string]error{
				"up":              program.Up(ctx, o, func(daemon.StartInfo) { t.Error("a peer has started") }),
				"one peer":        errOf(daemon.New(ctx, inNewer)),
				"init":            errOf(daemon.Init(ctx, o, "")),
				"service install": daemon.SaveSettings(ctx, o),
				"config show":     errOf(newer.LoadConfig(nil)),
				"cluster new":     errOf(daemon.NewCluster(ctx, o, "third")),
				"cluster rename":  o.Dir.Rename(which, "other"),
				"cluster default": o.Dir.SetDefault(which),
			} {
				reason := fmt.Sprintf("%s has format %d", newer, format)
				if !errors.Is(err, identity.ErrNewer) || !strings.Contains(err.Error(), reason) || pinset.HintOf(err) == "" {
					t.Errorf("%s: %v, want %q and advice", command, err, reason)
				}
			}

			if after := contents(t, o.Dir); !maps.Equal(before, after) {
				t.Errorf("the directory has changed: %q", slices.Sorted(maps.Keys(after)))
			}
		})
	}
}

// The founding record in testdata is from before there were stewards.
func TestOlderDirectoryIsRefusedBeforeAnythingIsWritten(t *testing.T) {
	ctx := t.Context()
	o := computerOptions(t, "ann")
	errOf := func(_ any, err error) error { return err }
	daemontest.NoError(t, errOf(daemon.NewCluster(ctx, o, "first")))
	founding := filepath.Join(filepath.Dir(daemontest.Must(stateDir(o.Dir))), "founding")
	daemontest.NoError(t, os.WriteFile(founding, daemontest.Must(os.ReadFile("testdata/founding-v1")), 0o600))
	daemontest.NoError(t, os.Remove(filepath.Join(string(o.Dir), "lock")))
	invite := strings.TrimSpace(string(daemontest.Must(os.ReadFile("../../identity/testdata/golden/invite"))))
	before := contents(t, o.Dir)
	for command, err := range map[string]error{
		"up":              program.Up(ctx, o, func(daemon.StartInfo) { t.Error("a peer has started") }),
		"one peer":        errOf(daemon.New(ctx, o)),
		"init":            errOf(daemon.Init(ctx, o, "")),
		"join":            errOf(daemon.Join(ctx, o, invite)),
		"join --again":    errOf(daemon.JoinAgain(ctx, o, invite)),
		"service install": daemon.SaveSettings(ctx, o),
		"config show":     errOf(o.Dir.LoadConfig(nil)),
		"cluster new":     errOf(daemon.NewCluster(ctx, o, "second")),
		"cluster rename":  o.Dir.Rename("first", "other"),
		"cluster default": o.Dir.SetDefault("first"),
	} {
		if !errors.Is(err, identity.ErrOlder) || !strings.Contains(pinset.HintOf(err), "nothing in it was changed") {
			t.Errorf("%s: %v, want the reason and advice", command, err)
		}
	}

	if after := contents(t, o.Dir); !maps.Equal(before, after) {
		t.Errorf("the directory has changed: %q", slices.Sorted(maps.Keys(after)))
	}
}

func TestMarkOfTheFormat(t *testing.T) {
	ctx := t.Context()
	o := computerOptions(t, "ann")
	daemontest.Must(daemon.Init(ctx, o, "archive"))
	daemontest.NoError(t, os.Remove(formatFile(o.Dir)))
	daemontest.NoError(t, daemon.SaveSettings(ctx, o))
	if formatOf(o.Dir) != fmt.Sprint(datadir.LatestFormat()) {
		t.Errorf("a directory without a format file has got the format %q", formatOf(o.Dir))
	}

	daemontest.NoError(t, os.WriteFile(formatFile(o.Dir), []byte("1\n"), 0o600))
	before := contents(t, o.Dir)
	if err := daemon.SaveSettings(ctx, o); !errors.Is(err, identity.ErrOlder) || !maps.Equal(before, contents(t, o.Dir)) {
		t.Errorf("a directory in an earlier format was accepted or changed: %v", err)
	}

	for _, damaged := range []string{"", "0", "one", "1 unfinished", "1 more"} {
		daemontest.NoError(t, os.WriteFile(formatFile(o.Dir), []byte(damaged), 0o600))
		if err := daemon.SaveSettings(ctx, o); err == nil || !strings.Contains(err.Error(), "is damaged") {
			t.Errorf("mark %q: %v", damaged, err)
		}
	}
}
