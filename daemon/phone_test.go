package daemon_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
)

// Access can be switched off while the peer does not run, and then nobody logs the phones out.
func TestLostPhoneStaysOutWhenAccessIsSwitchedOnAgain(t *testing.T) {
	t.Parallel()
	p, ctx := NewOverTCP(t, 1, nil).Peers[0], t.Context()
	phone := Must(p.AddToken(ctx, api.Token{Note: "web page in Safari on iPhone over your network", Scopes: []string{"admin"}}, ""))
	NoError(t, client.Do(ctx, p, api.SetPhoneAccess, api.Switch{On: true}))
	if slices.ContainsFunc(Must(p.Tokens(ctx)), func(token api.Token) bool { return token.ID == phone.ID }) {
		t.Error("the phone is still logged in")
	}
}

func TestLoginLinksEndWithAccessForPhones(t *testing.T) {
	t.Parallel()
	p, ctx := NewOverTCP(t, 1, map[string]string{"api.listen": "127.0.0.1:0"}).Peers[0], t.Context()
	logIn := func(link string) int {
		resp := Must(http.DefaultTransport.RoundTrip(Must(http.NewRequestWithContext(ctx, "GET", link, nil))))
		defer resp.Body.Close()
		return resp.StatusCode
	}
	NoError(t, client.Do(ctx, p, api.SetPhoneAccess, api.Switch{On: true}))
	old := Must(p.LoginLinks(ctx))[0]
	NoError(t, client.Do(ctx, p, api.SetPhoneAccess, api.Switch{}))
	if status := logIn(old); status != http.StatusUnauthorized {
		t.Errorf("a link from before: status %d", status)
	}
	if status := logIn(Must(p.LoginLinks(ctx))[0]); status != http.StatusSeeOther {
		t.Errorf("a new link: status %d", status)
	}
}
