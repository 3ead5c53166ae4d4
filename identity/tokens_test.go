package identity_test

import (
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
)

func openTokens(t *testing.T, path string) *identity.TokenStore {
	t.Helper()
	s, err := identity.OpenTokens(path)
	return must(t, s, err)
}

func TestTokens(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.json")
	now := identitytest.Start()
	s := openTokens(t, path)
	text, made, err := s.Create(identity.Token{Note: "cron", Scopes: []string{"pin", "read"}, Owner: "alice", NamePrefix: "a/", Expires: now.Add(time.Hour)}, now)
	if err != nil {
		t.Fatal(err)
	}

	forever, _, err := s.Create(identity.Token{Scopes: []string{"read"}}, now.Add(time.Second))
	must(t, forever, err)
	raw, err := os.ReadFile(path)
	if strings.Contains(string(must(t, raw, err)), text) {
		t.Error("the file holds the token itself")
	}
	if info, err := os.Stat(path); err != nil || !disktest.IsPrivate(info) {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}

	for name, s := range map[string]*identity.TokenStore{"same": s, "opened again": openTokens(t, path)} {
		got, err := s.Authorise(text, now)
		if diff := cmp.Diff(made, got); diff != "" || err != nil {
			t.Errorf("%s: Authorise: %v (-want +got):\n%s", name, err, diff)
		}
		if _, err := s.Authorise(text, now.Add(time.Hour)); !errors.Is(err, identity.ErrTokenExpired) {
			t.Errorf("%s: after its time: %v", name, err)
		}
		if _, err := s.Authorise(forever, now.Add(1e6*time.Hour)); err != nil {
			t.Errorf("%s: without a time: %v", name, err)
		}

		for _, bad := range []string{"", "x", text + "x", strings.ToUpper(text), made.ID} {
			if _, err := s.Authorise(bad, now); !errors.Is(err, identity.ErrTokenUnknown) {
				t.Errorf("%s: Authorise(%q): %v, want ErrTokenUnknown", name, bad, err)
			}
		}

		if l := s.Tokens(); len(l) != 2 || l[0].Note != "cron" {
			t.Errorf("%s: list %v", name, l)
		}
	}
}

func TestRevokedTokens(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.json")
	now := identitytest.Start()
	s := openTokens(t, path)
	text, made, err := s.Create(identity.Token{Scopes: []string{"read"}}, now)
	must(t, text, err)
	if err := s.Revoke(made.ID); err != nil {
		t.Fatal(err)
	}

	for name, s := range map[string]*identity.TokenStore{"same": s, "opened again": openTokens(t, path)} {
		if _, err := s.Authorise(text, now); !errors.Is(err, identity.ErrTokenRevoked) {
			t.Errorf("%s: Authorise: %v, want ErrTokenRevoked", name, err)
		}
	}

	if err := s.Revoke(made.ID); !errors.Is(err, identity.ErrTokenUnknown) {
		t.Errorf("twice: %v", err)
	}
	if _, _, err := s.Create(identity.Token{}, now); err == nil {
		t.Error("a token without a scope was made")
	}
}

// A change that cannot be written to disk has no effect.
func TestTokenChangesNeedTheDisk(t *testing.T) {
	dir := t.TempDir()
	now := identitytest.Start()
	path := filepath.Join(dir, "sub", "tokens.json")
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}

	s := openTokens(t, path)
	text, made, err := s.Create(identity.Token{Scopes: []string{"read"}}, now)
	must(t, text, err)
	if err := os.RemoveAll(filepath.Dir(path)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Create(identity.Token{Scopes: []string{"read"}}, now); err == nil || len(s.Tokens()) != 1 {
		t.Errorf("create without a disk: %v, %d tokens", err, len(s.Tokens()))
	}
	if err := s.Revoke(made.ID); err == nil {
		t.Error("revoke without a disk")
	}
	if _, err := s.Authorise(text, now); err != nil {
		t.Errorf("after a failed revoke: %v", err)
	}
}

func TestAdminTokenIsCreatedOnce(t *testing.T) {
	dir := t.TempDir()
	now := identitytest.Start()
	s := openTokens(t, filepath.Join(dir, "tokens.json"))
	path := filepath.Join(dir, "admin")
	admin := identity.Token{Note: "admin", Scopes: []string{"admin"}}
	first, err := s.AdminToken(path, admin, now)
	must(t, first, err)
	again, err := s.AdminToken(path, admin, now)
	if again != first || err != nil || len(s.Tokens()) != 1 {
		t.Errorf("second start: another token, %v", err)
	}
	if err := s.Revoke(s.Tokens()[0].ID); err != nil {
		t.Fatal(err)
	}

	fresh, err := s.AdminToken(path, admin, now)
	if fresh == first || err != nil {
		t.Errorf("after revocation: %v", err)
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := s.AdminToken(path, admin, now); disktest.HasPermissions && !errors.Is(err, identity.ErrExposed) {
		t.Errorf("a file others can read: %v", err)
	}
}

// Users can continue to use the secrets from Kubo's API.Authorizations.
func TestImportKuboSecrets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.json")
	now := identitytest.Start()
	s := openTokens(t, path)
	read := identity.Token{Scopes: []string{"read"}}
	const long = "0123456789abcdef01234567"
	for _, tc := range []struct{ secret, text string }{
		{"bearer:b" + long, "b" + long}, {"basic:alice:c" + long, "c" + long}, {"n" + long, "n" + long},
		{"basic:" + base64.StdEncoding.EncodeToString([]byte("bob:d"+long)), "d" + long}, {"basic:eve:with:colon" + long, "with:colon" + long},
	} {
		made, err := s.Import(read, tc.secret, now)
		if err != nil {
			t.Errorf("Import(%q): %v", tc.secret, err)
			continue
		}
		if got, err := openTokens(t, path).Authorise(tc.text, now); err != nil || got.ID != made.ID {
			t.Errorf("%s: %q opens %v, %v", tc.secret, tc.text, got, err)
		}
		if _, err := s.Import(read, tc.secret, now); !errors.Is(err, identity.ErrTokenExists) {
			t.Errorf("%s, twice: %v", tc.secret, err)
		}
	}

	for _, bad := range []string{"", "bearer:short", "basic:alice:short", "digest:" + long, "basic:" + long, "basic:!" + long} {
		if _, err := s.Import(read, bad, now); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}

// A stored token can have the ID of a peer in place of a secret.
func TestStoredTokenWithoutSecretIsIgnored(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.json")
	const file = `{"version": 1, "tokens": [{"id": "0123456789ab", "scopes": ["admin"], "peer": "12D3bob"}]}`
	if err := disk.WriteFile(path, []byte(file)); err != nil {
		t.Fatal(err)
	}

	s := openTokens(t, path)
	for _, secret := range []string{"", "12D3bob", "peer 12D3bob", "0123456789ab"} {
		if _, err := s.Authorise(secret, identitytest.Start()); !errors.Is(err, identity.ErrTokenUnknown) {
			t.Errorf("the secret %q: %v", secret, err)
		}
	}
	if all := s.Tokens(); len(all) != 0 {
		t.Errorf("the store lists %v", all)
	}
}
