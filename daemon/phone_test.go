package daemon_test

import (
	"slices"
	"testing"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
)

// Access can be switched off while the peer does not run, and then nobody logs the phones out.
func TestLostPhoneStaysOutWhenAccessIsSwitchedOnAgain(t *testing.T) {
	t.Parallel()
	p, ctx := newRigOverTCP(t, 1, nil).peers[0], t.Context()
	phone := valueOf(p.AddToken(ctx, api.Token{Note: "web page in Safari on iPhone over your network", Scopes: []string{"admin"}}, ""))
	noError(t, client.Do(ctx, p, api.SetPhoneAccess, api.Switch{On: true}))
	if slices.ContainsFunc(valueOf(p.Tokens(ctx)), func(token api.Token) bool { return token.ID == phone.ID }) {
		t.Error("the phone is still logged in")
	}
}
