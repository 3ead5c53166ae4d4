package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOnlyThePeerInheritsSecrets(t *testing.T) {
	t.Cleanup(func() { takenSecrets = nil })
	path := fileWith(t, "hunter2\n")
	for _, name := range secretVariables() {
		for variable, value := range map[string]string{name: "hunter2", name + "_FILE": path} {
			t.Setenv(variable, value)
			if err := TakeSecrets(); err != nil || Getenv(name) != "hunter2" {
				t.Errorf("%s gives %q, %v", variable, Getenv(name), err)
			}

			entry := variable + "=" + value
			if slices.Contains(os.Environ(), entry) || !slices.Contains(EnvironWithSecrets(), entry) {
				t.Errorf("%s must reach the peer, and no other child", variable)
			}
		}
	}
}

func TestUnusableSecretFileIsAnError(t *testing.T) {
	t.Cleanup(func() { takenSecrets = nil })
	for name, c := range map[string]struct{ value, file string }{
		"both variables":              {"hunter2", fileWith(t, "hunter2")},
		"empty file":                  {"", fileWith(t, "\n")},
		"secret in place of the path": {"", "hunter2"},
	} {
		t.Setenv("PINFOLD_KEY_SEED", c.value)
		t.Setenv("PINFOLD_KEY_SEED_FILE", c.file)
		if err := TakeSecrets(); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want an error without the secret", name, err)
		}
	}
}

func TestErrorsQuoteNoSecret(t *testing.T) {
	for _, s := range settings {
		if !s.Has("secret") {
			continue
		}
		for _, value := range []string{`hunter`, `"hunter"`, `["hunter", 2]`, `"a@b hunter@c"`} {
			if _, err := Load(fileWith(t, s.Key+" = "+value), Defaults()); err != nil && strings.Contains(err.Error(), "hunter") {
				t.Errorf("%s = %s: the error reveals the secret: %v", s.Key, value, err)
			}
		}
	}
}
