//go:build secondtier

package peers_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
)

// Access can be switched off while the peer does not run, and then nobody logs the phones out.
func TestLostPhoneStaysOutWhenAccessIsSwitchedOnAgain(t *testing.T) {
	t.Parallel()
	p := daemontest.NewOverTCP(t, 1, nil).Peers[0]
	ctx := t.Context()
	phone := daemontest.Must(p.AddToken(ctx, api.Token{Note: "web page in Safari on iPhone over your network", Scopes: []string{"admin"}}, ""))
	daemontest.NoError(t, p.Do(ctx, api.SetPhoneAccess, api.Switch{On: true}))
	if slices.ContainsFunc(daemontest.Must(p.Tokens(ctx)), func(token api.Token) bool { return token.ID == phone.ID }) {
		t.Error("the phone is still logged in")
	}
}

func TestLoginLinksEndWithAccessForPhones(t *testing.T) {
	t.Parallel()
	p := daemontest.NewOverTCP(t, 1, map[string]string{"api.listen": "127.0.0.1:0"}).Peers[0]
	ctx := t.Context()
	logIn := func(link string) int {
		resp := daemontest.Must(http.DefaultTransport.RoundTrip(daemontest.Must(http.NewRequestWithContext(ctx, "GET", link, nil))))
		defer resp.Body.Close()
		return resp.StatusCode
	}

	daemontest.NoError(t, p.Do(ctx, api.SetPhoneAccess, api.Switch{On: true}))
	old := daemontest.Must(p.LoginLinks(ctx))[0]
	daemontest.NoError(t, p.Do(ctx, api.SetPhoneAccess, api.Switch{}))
	if status := logIn(old); status != http.StatusUnauthorized {
		t.Errorf("a link from before: status %d", status)
	}
	if status := logIn(daemontest.Must(p.LoginLinks(ctx))[0]); status != http.StatusSeeOther {
		t.Errorf("a new link: status %d", status)
	}
}
