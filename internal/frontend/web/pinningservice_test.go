//go:build secondtier

package web_test

import "testing"

func TestCreateTokenForPinningService(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/computer", desktop)
	b.unfold("programs")
	b.enter("input[name=app]", "laptop")
	b.enter("input[name=quota]", "10")
	b.press("Create a token")
	b.sees("ipfs pin remote service add pinfold http://HOST:PORT/psa secret-id")
	b.sees("Secret access token")
	b.views("pinning-service")
	if made := a.tokens[len(a.tokens)-1]; made.Owner != "laptop" || made.Quota != 10*gb || made.Scopes[0] != "psa" {
		t.Errorf("token %+v", made.Token)
	}
}
