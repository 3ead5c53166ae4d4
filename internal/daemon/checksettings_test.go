package daemon

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/pinset"
)

func initialised(t *testing.T, flags map[string]string) Options {
	t.Helper()
	o := Options{Dir: datadir.Dir(filepath.Join(disktest.ShortDir(t), "p")), Flags: map[string]string{"give": "10MB", "ipfs.node": "embedded"}}
	maps.Copy(o.Flags, flags)
	if _, err := Init(t.Context(), o, "test"); err != nil {
		t.Fatal(err)
	}

	o.Flags = nil
	return o
}

func TestFlagsAndCommandsGetTheSameChecks(t *testing.T) {
	o := initialised(t, nil)
	for key, value := range map[string]string{
		"give": "1000PB", "api.listen": "0.0.0.0:0", "metrics.listen": "8888", "proxy.certificate": "missing", "peers": "a b", "secret": "abc",
	} {
		o.Flags = nil
		asCommand := ChangeConfig(t.Context(), o, api.ConfigChange{Set: map[string]string{key: value}})
		o.Flags = map[string]string{key: value}
		_, asFlag := Init(t.Context(), o, "")

		if asFlag == nil || asCommand == nil || pinset.KindOf(asFlag) != pinset.KindOf(asCommand) {
			t.Errorf("%s: as a flag: %v; as a command: %v", key, asFlag, asCommand)
		}
	}
}

func TestZeroAndChosenPortsAreSaved(t *testing.T) {
	usual := config.Defaults().API.Listen
	o := initialised(t, map[string]string{"give": "0", "api.listen": usual})
	if cfg, err := o.configure(t.Context()); err != nil || cfg.Give != config.SizeOf(0) {
		t.Errorf("lends %+v: %v", cfg.Give, err)
	}
	if file, err := config.ReadFile(o.Dir.Config()); file["api.listen"] != usual {
		t.Errorf("the file has %v: %v", file, err)
	}

	config.UseEnvironment()
	t.Setenv("PINFOLD_GIVE", "1000PB")
	if _, err := o.configure(t.Context()); err != nil {
		t.Errorf("a variable with too much space stops the start: %v", err)
	}
}

func TestGroupLosesItsRightsButOthersAreRefused(t *testing.T) {
	if !disktest.HasPermissions {
		t.Skip("needs permissions")
	}

	for rights, starts := range map[fs.FileMode]bool{0o060: true, 0o066: false} {
		o := initialised(t, nil)
		var log strings.Builder
		o.Log = slog.New(slog.NewTextHandler(&log, nil))
		err := filepath.Walk(string(o.Dir), func(path string, info fs.FileInfo, _ error) error { return os.Chmod(path, info.Mode()|rights) })
		if err != nil {
			t.Fatal(err)
		}

		err = SaveSettings(t.Context(), o)
		_, keyErr := o.Dir.LoadKey()
		_, _, clusterErr := o.Dir.LocalClusters()[0].Load()
		if (errors.Join(err, keyErr, clusterErr) == nil) != starts || strings.Contains(log.String(), "group's rights") != starts {
			t.Errorf("with the rights %03o: %v, %v, %v\n%s", rights, err, keyErr, clusterErr, &log)
		}
	}
}

func TestOwnChoicesLeaveTheFileAlone(t *testing.T) {
	const mine = "ipfs.node = 'kubo'\nipfs.public = true\napi.anonymous = ['read']"
	var log strings.Builder
	o := Options{Dir: datadir.Dir(disktest.ShortDir(t)), Isolated: true, Log: slog.New(slog.NewTextHandler(&log, nil))}
	if err := os.WriteFile(o.Dir.Config(), []byte(mine), 0o600); err != nil {
		t.Fatal(err)
	}

	_, err := Init(t.Context(), o, "test")
	if err := errors.Join(err, o.keepIsolatedData()); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile(o.Dir.Config()); string(text) != mine {
		t.Errorf("the file has changed:\n%s", text)
	}

	cfg, err := o.Dir.LoadConfig(nil)
	if err != nil || !cfg.Give.IsSet {
		t.Fatalf("lends %+v: %v", cfg.Give, err)
	}
	d := base{opts: o, cfg: cfg, log: o.Log}
	d.warnOfOverruled()
	for _, key := range []string{"ipfs.node", "ipfs.public", "api.anonymous"} {
		if !strings.Contains(log.String(), "ignores "+key+" in config.toml") {
			t.Errorf("%s is not overruled:\n%s", key, &log)
		}
	}
}

func TestCommandStaysIgnoredWhenTheGroupLosesItsRights(t *testing.T) {
	if !disktest.HasPermissions {
		t.Skip("needs permissions")
	}
	dir := datadir.Dir(disktest.ShortDir(t))
	err := os.WriteFile(dir.Config(), []byte("notify.command = 'planted'"), 0o600)
	if err := errors.Join(err, os.Chmod(dir.Config(), 0o664), os.Chmod(string(dir), 0o775)); err != nil {
		t.Fatal(err)
	}
	if !config.OthersCanWrite(dir.Config()) {
		t.Skip("nobody else can reach the temporary folder")
	}

	dir.TakeGroupRights()
	if cfg, err := dir.LoadConfig(nil); err != nil || cfg.Notify.Command != "" {
		t.Errorf("the command is %q (%v), want none", cfg.Notify.Command, err)
	}
}

// Each text setting gets values that people mistype. Whatever is saved must let the peer sign its record.
func TestASavedSettingNeverStopsTheStart(t *testing.T) {
	o := initialised(t, nil)
	key, err := identity.NewKey()
	if err != nil {
		t.Fatal(err)
	}

	values := []string{"Bobby ", " Bobby", "Bobby\u00a0", " ", "", "a\tb", "a b", strings.Repeat("x", 65), strings.Repeat("Ⱥ", 32), "\xff"}
	for _, setting := range []string{"name", "region", "household", "tags"} {
		for _, value := range values {
			before, _ := os.ReadFile(o.Dir.Config())
			refusal := ChangeConfig(t.Context(), o, api.ConfigChange{Set: map[string]string{setting: value}})
			if after, _ := os.ReadFile(o.Dir.Config()); refusal != nil && !bytes.Equal(before, after) {
				t.Errorf("%s = %q is refused, but saved", setting, value)
			}

			cfg, err := o.Dir.LoadConfig(nil)
			if err == nil {
				err = memberRecord(cfg, key, identity.Record{}, "").Validate()
			}
			if err != nil {
				t.Fatalf("after %s = %q, the peer cannot start: %v", setting, value, err)
			}
		}
	}
}

func TestANameWithASpaceInTheFileStarts(t *testing.T) {
	o := initialised(t, nil)
	if err := os.WriteFile(o.Dir.Config(), []byte("name = \"Bobby \"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if cfg, err := o.configure(t.Context()); err != nil || cfg.Name != "Bobby" {
		t.Errorf("the name is %q: %v", cfg.Name, err)
	}
}

func TestACommaMeansWhatItsWriterMeans(t *testing.T) {
	o := initialised(t, map[string]string{"give": "1,5MB"})
	lends := func(what string, want uint64) {
		t.Helper()
		if cfg, err := o.Dir.LoadConfig(nil); err != nil || cfg.Give.Bytes != want {
			t.Errorf("%s: lends %d, want %d: %v", what, cfg.Give.Bytes, want, err)
		}
	}
	set := func(size string) error {
		return ChangeConfig(t.Context(), o, api.ConfigChange{Set: map[string]string{"give": size}})
	}
	lends("a flag", 1_500_000)

	if err := set("2,5MB"); err != nil {
		t.Fatal(err)
	}
	if err := set("3,500MB"); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("an ambiguous size gives %v", err)
	}
	lends("a command", 2_500_000)

	if err := os.WriteFile(o.Dir.Config(), []byte("give = \"4,500kB\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	lends("the file", 4_500_000)

	config.UseEnvironment()
	t.Setenv("PINFOLD_GIVE", "5,500kB")
	lends("a variable", 5_500_000)
}

func TestTwoListenersCannotShareAPort(t *testing.T) {
	o := initialised(t, map[string]string{"api.listen": "127.0.0.1:17394"})
	for _, tc := range []struct {
		key, value string
		isRefused  bool
	}{
		{"proxy.listen", "127.0.0.1:17394", true},
		{"metrics.listen", "0.0.0.0:17394", true},
		{"network.listen", "/ip4/127.0.0.1/tcp/17394", true},
		{"metrics.listen", "127.0.0.1:17395", false},
		{"proxy.listen", "127.0.0.1:0", false},
		{"metrics.listen", "127.0.0.1:0", false},
	} {
		before, _ := os.ReadFile(o.Dir.Config())
		err := ChangeConfig(t.Context(), o, api.ConfigChange{Set: map[string]string{tc.key: tc.value}})
		after, _ := os.ReadFile(o.Dir.Config())
		if (err != nil) != tc.isRefused || bytes.Equal(before, after) != tc.isRefused {
			t.Errorf("%s %s: error = %v, want a refusal: %v; the file has\n%s", tc.key, tc.value, err, tc.isRefused, after)
		}
	}
}
