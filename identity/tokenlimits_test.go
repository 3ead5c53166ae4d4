package identity_test

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/identity"
)

func TestTokenLimitsAreEnforcedOrRefused(t *testing.T) {
	for _, tc := range []struct {
		token  identity.Token
		scopes []string
	}{
		{identity.Token{Owner: "app"}, []string{"read", "pin", "add", "psa", "dav"}},
		{identity.Token{NamePrefix: "app/"}, []string{"pin", "add", "psa"}},
		{identity.Token{Quota: 1}, []string{"psa"}},
	} {
		for _, scope := range []string{"read", "pin", "add", "files", "gc", "psa", "dav", "admin"} {
			tc.token.Scopes = []string{scope}
			if err := tc.token.CheckLimits(); (err == nil) != slices.Contains(tc.scopes, scope) {
				t.Errorf("CheckLimits of %+v = %v", tc.token, err)
			}
		}
	}
}

func TestOldAdminTokenKeepsItsLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	if _, _, err := openTokens(t, path).Create(identity.Token{Scopes: []string{"admin"}, Owner: "app"}, time.Now()); err != nil {
		t.Fatal(err)
	}
	if got := openTokens(t, path).Tokens()[0].Scopes; slices.Contains(got, "admin") || !slices.Contains(got, "pin") {
		t.Errorf("scopes = %v, want pin, but not admin", got)
	}
}
