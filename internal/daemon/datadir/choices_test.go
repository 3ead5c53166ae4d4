package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
)

// mount gives the directory a read-only config.toml.
func mount(t *testing.T, dir Dir, text string) {
	t.Helper()
	noError(t, os.RemoveAll(dir.Config()))
	noError(t, os.WriteFile(dir.Config(), []byte(text), 0o400))
}

func wantSetting(t *testing.T, dir Dir, key, value, source string) {
	t.Helper()
	cfg, err := dir.LoadConfig(nil)
	noError(t, err)
	settings, err := dir.Settings(cfg)
	noError(t, err)
	for _, s := range settings {
		if s.Key == key && (s.Value != value || s.Source != source) {
			t.Errorf("%s is %q from %s, want %q from %s", key, s.Value, s.Source, value, source)
		}
	}
}

func setting(key, value string) api.ConfigChange {
	return api.ConfigChange{Set: map[string]string{key: value}}
}

func TestFileOverridesChoices(t *testing.T) {
	dir := Dir(t.TempDir())
	noError(t, dir.Choose(map[string]string{"give": "1GB", "ipfs.node": "embedded"}))
	mount(t, dir, "give = '2GB'\nipfs.node = 'auto'")
	wantSetting(t, dir, "give", "2 GB", "file")
	wantSetting(t, dir, "ipfs.node", "embedded", "state")

	_, err := dir.SaveChange(api.ConfigChange{Unset: []string{"ipfs.node"}})
	noError(t, err)
	wantSetting(t, dir, "ipfs.node", "auto", "default")
}

func TestProtectionOverridesFileUntilTheUserSetsItsKey(t *testing.T) {
	dir := Dir(t.TempDir())
	mount(t, dir, "ipfs.public = true")
	noError(t, dir.KeepPrivate())
	wantSetting(t, dir, "ipfs.public", "false", "protection")

	restore, err := dir.BackUpSettings()
	noError(t, err)
	_, err = dir.SaveChange(setting("ipfs.public", "true"))
	noError(t, err)
	wantSetting(t, dir, "ipfs.public", "true", "file")

	noError(t, restore())
	wantSetting(t, dir, "ipfs.public", "false", "protection")
}

func TestReadOnlyFileRefusesChangesButNotOptions(t *testing.T) {
	dir := Dir(t.TempDir())
	mount(t, dir, "name = 'attic'")
	_, checkErr := dir.Changed(setting("region", "fr"))
	_, saveErr := dir.SaveChange(setting("region", "fr"))
	for i, err := range []error{checkErr, saveErr, dir.SaveOptions(setting("name", "cellar"))} {
		if !errors.Is(err, config.ErrReadOnly) {
			t.Errorf("change %d: %v", i, err)
		}
	}

	noError(t, dir.SaveOptions(setting("region", "de")))
	wantSetting(t, dir, "region", "de", "state")
}

func TestLinkedFileStaysALink(t *testing.T) {
	disktest.NeedSymlinks(t)
	dir := Dir(t.TempDir())
	target := filepath.Join(t.TempDir(), "mine.toml")
	noError(t, os.WriteFile(target, nil, 0o600))
	noError(t, os.Symlink(target, dir.Config()))

	noError(t, dir.SaveOptions(setting("region", "de")))
	if file, err := config.ReadFile(target); file["region"] != "de" {
		t.Errorf("the target has %v, %v", file, err)
	}
}

func TestServiceGetsOnlyThePathOfASecret(t *testing.T) {
	dir := Dir(t.TempDir())
	path := filepath.Join(t.TempDir(), "auth")
	noError(t, os.WriteFile(path, []byte("bearer:hunter2"), 0o600))
	noError(t, dir.SaveOptions(setting("ipfs.auth", "bearer:old")))
	t.Setenv("PINFOLD_IPFS_AUTH_FILE", path)
	noError(t, config.TakeSecrets())
	noError(t, dir.SaveEnvironment(nil))

	noError(t, config.TakeSecrets()) // finds no variable, like the service
	if cfg, err := dir.LoadConfig(nil); cfg.IPFS.Auth != "bearer:hunter2" {
		t.Errorf("the service has %q, %v", cfg.IPFS.Auth, err)
	}
	for _, file := range []string{dir.Config(), dir.Path(choicesFile)} {
		if text, _ := os.ReadFile(file); strings.Contains(string(text), "hunter2") {
			t.Errorf("%s has the secret", file)
		}
	}
}

func TestUpgradeKeepsAFormerClusterPrivate(t *testing.T) {
	dir := Dir(t.TempDir())
	noError(t, os.MkdirAll(dir.Path("clusters", "former.20260101T000000"), 0o700))
	mount(t, dir, "ipfs.public = false")
	for _, mark := range []string{firstMark, "2 unfinished"} {
		noError(t, dir.markFormat(mark))
		noError(t, dir.upgrade(upgrades))
	}

	mount(t, dir, "name = 'attic'")
	wantSetting(t, dir, "ipfs.public", "false", "protection")
}
