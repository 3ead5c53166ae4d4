//go:build secondtier

package web_test

import (
	"strings"
	"testing"
)

func TestChangeSecret(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/members", desktop)
	b.press("Change the secret")
	b.sees("Invites without limits stop working")
	b.accessible()
	b.picture("members-secret")
	b.press("Make a new key")
	b.sees("The cluster has a new rendezvous key")
	if got := a.lastRequest(); !strings.Contains(got, "/cluster/secret/rotate") {
		t.Errorf("the page has sent %s", got)
	}
}
